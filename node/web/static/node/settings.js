/** The administrator's settings on the /node page. The node describes the form, and saves all of its changes or none. */
import { byId, createElement, requestJson, setText, setVisible } from './parts.js';

const PATH = '/api/node/admin/switches';
const PAUSED = 'replication.paused';
const OVERRIDE_SOURCES = { flag: 'A flag of the start command', environment: 'An environment variable' };

/** Each option's input element, with the text of the last value received from the node. */
const inputs = new Map();
/** Counts the starts and ends of saves, so that a poll that overlaps one does not bring the old values back. */
let version = 0;
let isSaving = false;

/** Returns a function that draws the settings from the response to a request which is sent after this call. */
export function prepareSettings(isMember) {
  const asked = version;
  return (settings) => {
    if (inputs.size === 0) createForm(settings.form);
    setVisible('copying', isMember);
    for (const { option, isLocal } of settings.form) inputs.get(option).box.hidden = !isMember && !isLocal;
    if (!isSaving && version === asked) drawValues(settings, {});
  };
}

function createForm(form) {
  for (const [index, { option, label, hint, isNumber }] of form.entries()) {
    const id = `field-${index}`;
    const input = createElement('input', '', { id, inputMode: isNumber ? 'decimal' : 'text', autocomplete: 'off' });
    input.setAttribute('aria-describedby', `${id}-hint`);
    const title = createElement('label', label, { htmlFor: id });
    const box = createElement('div', [title, input, createElement('small', hint, { id: `${id}-hint` })]);
    inputs.set(option, { input, box, label, shown: '' });
    byId('fields').append(box);
  }
  byId('copying-on').addEventListener('change', ({ target }) => save({ option: PAUSED, value: !target.checked }));
  byId('switches').addEventListener('submit', (event) => {
    event.preventDefault();
    const changed = [...inputs].filter(([, { input, shown }]) => input.value !== shown);
    if (changed.length > 0) save({ form: Object.fromEntries(changed.map(([name, { input }]) => [name, input.value])) });
    else showResult('Nothing was changed.');
  });
}

/** Shows the node's values, preserving unsaved edits. `sent` has the texts that were just saved. */
function drawValues({ switches, form }, sent) {
  const copying = byId('copying-on');
  copying.checked = !switches[PAUSED];
  copying.setAttribute('aria-checked', String(copying.checked));
  for (const { option, text } of form) {
    const field = inputs.get(option);
    if (field.input.value === field.shown || field.input.value === sent[option]) field.input.value = text;
    field.shown = text;
  }
}

async function save(body) {
  isSaving = true;
  version += 1;
  showResult('');
  try {
    const saved = await requestJson(PATH, body);
    drawValues(saved, body.form ?? {});
    const notes = Object.entries(saved.overruled).map(([option, source]) => {
      const label = inputs.get(option)?.label ?? byId('copying').textContent.trim();
      return `${OVERRIDE_SOURCES[source]} will override “${label}” at the next reload or start.`;
    });
    showResult(['Saved and applied.', ...notes].join(' '));
  } catch (error) {
    // Without a response, the node may have saved the changes.
    if (error.status === undefined) showResult('The node did not respond. Reload the page to see what it has saved.');
    else showResult(`Nothing was saved. ${error.message}`, true);
  } finally {
    isSaving = false;
    version += 1;
  }
}

/** Shows a message, and marks the fields that an error names. */
function showResult(text, isError = false) {
  setText('switches-say', text);
  if (isError) byId('switches-say').scrollIntoView({ block: 'nearest' });
  for (const { input, label } of inputs.values())
    input.setAttribute('aria-invalid', String(isError && text.includes(`“${label}”`)));
}
