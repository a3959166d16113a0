/* The administrator's part of the page /node: is all well, may I switch off, jobs, who uses what, caps and hours. */
import { ask, byId, bytes, counted, dot, fill, make, say, show } from './parts.js';

const JOBS = [
  ['running', 'Running'],
  ['queued', 'Queued'],
  ['waiting', 'Waiting for inputs'],
  ['paused', 'Paused'],
  ['ok', 'Done since start'],
  ['error', 'Failed since start'],
];

/** `unit` is how many of the option's own unit make one of what is typed. */
const FIELDS = [
  { option: 'jobs.slots', label: 'Job slots', hint: 'Jobs that run at once', unit: 1, isLocal: true },
  { option: 'replication.maxBytesPerSecond', label: 'Copying, MB a second', hint: 'Empty: no cap', unit: 1e6 },
  { option: 'replication.hours', label: 'Hours for further copies', hint: 'Like 22:00-06:00. Empty: always' },
  { option: 'storage.capacityBytes', label: 'Room for others, GB', hint: 'Empty: all that is free', unit: 1e9 },
];

const OVERRULERS = { flag: 'A flag of the start command', environment: 'An environment variable' };
/** The node itself gives up after a minute. */
const SLOW_MS = 90_000;
const TOOLS_SHOWN = 25;

/** Option → its input, and the text that the node's value gave it last. */
const inputs = new Map();
let isSwitching = false;

export async function drawAdmin({ isAdmin, network }) {
  show('admin', isAdmin);
  if (!isAdmin) return;
  if (inputs.size === 0) begin();
  const { health, stop, jobs, switches } = await ask('/api/node/admin');
  const worst = { problem: 'bad', notice: 'wait' }[health.concerns[0]?.level] ?? 'good';
  fill('health-say', [worst, health.say], () => [dot(worst), health.say]);
  fill('concerns', health.concerns, () =>
    health.concerns.map(({ what, mend }) =>
      make('li', [what, ' ', make('span', withCode(mend), { className: 'quiet' })]),
    ),
  );
  fill('stop-say', stop, () => [dot(stop.may ? 'good' : 'wait'), stop.say]);
  fill('jobs', jobs, () =>
    JOBS.map(([state, title]) => make('div', [make('dt', title), make('dd', jobs[state].toLocaleString('en'))])),
  );
  for (const id of ['copying', 'stop-ask']) show(id, Boolean(network));
  for (const { option, isLocal } of FIELDS) inputs.get(option).box.hidden = !network && !isLocal;
  if (!isSwitching) drawSwitches(switches);
}

function begin() {
  for (const [index, field] of FIELDS.entries()) {
    const id = `field-${index}`;
    const input = make('input', '', { id, inputMode: field.unit ? 'decimal' : 'text', autocomplete: 'off' });
    input.setAttribute('aria-describedby', `${id}-hint`);
    const label = make('label', field.label, { htmlFor: id });
    const box = make('div', [label, input, make('small', field.hint, { id: `${id}-hint` })]);
    inputs.set(field.option, { input, box, shown: '' });
    byId('fields').append(box);
  }
  byId('copying-on').addEventListener('change', ({ target }) => save([['replication.paused', !target.checked]]));
  byId('switches').addEventListener('submit', (event) => {
    event.preventDefault();
    const changed = FIELDS.filter(({ option }) => inputs.get(option).input.value !== inputs.get(option).shown);
    save(changed.map((field) => [field.option, typedValue(field)]));
  });
  byId('stop-ask').addEventListener('click', drawLeaving);
  byId('users-ask').addEventListener('click', drawUsers);
  byId('missing-ask').addEventListener('click', drawMissingTools);
  drawUsers();
  drawMissingTools();
}

/** What is no number goes to the node as it was typed, and the node says what is wrong with it. */
function typedValue({ option, unit }) {
  const text = inputs.get(option).input.value.trim();
  if (text === '') return null;
  const number = Number(text);
  return unit && Number.isFinite(number) ? Math.round(number * unit) : text;
}

/** What somebody has typed and not saved yet is left alone, unless it is `saved`. */
function drawSwitches(switches, saved) {
  const copying = byId('copying-on');
  copying.checked = !switches['replication.paused'];
  copying.setAttribute('aria-checked', String(copying.checked));
  for (const { option, unit } of FIELDS) {
    const field = inputs.get(option);
    const value = switches[option];
    const text = value === null ? '' : String(unit ? value / unit : value);
    if (option === saved || field.input.value === field.shown) field.input.value = text;
    field.shown = text;
  }
}

async function save(changes) {
  isSwitching = true;
  say('switches-say', '');
  try {
    const sentences = [changes.length === 0 ? 'Nothing was changed.' : 'Saved, and in force.'];
    for (const [option, value] of changes) {
      const { switches, overruledBy } = await ask('/api/node/admin/switches', { option, value });
      drawSwitches(switches, option);
      if (overruledBy) sentences.push(`${OVERRULERS[overruledBy]} sets ${option} back at the next reload or start.`);
    }
    say('switches-say', sentences.join(' '));
  } catch (error) {
    say('switches-say', `Not saved. ${error.message}`);
  } finally {
    isSwitching = false;
  }
}

async function drawLeaving() {
  const lines = await ask('/api/node/admin/can-stop', undefined, SLOW_MS).then(
    ({ text }) => text.slice(1),
    (error) => [`The node could not say: ${error.message}`],
  );
  fill('stop-more', lines, () => lines.map((line) => make('li', withCode(line))));
}

/** It makes the node read every account, so it is asked when the page opens and when somebody wants it. */
async function drawUsers() {
  say('users-say', 'Counting…');
  try {
    const { largest, total } = await ask('/api/node/admin/users', undefined, SLOW_MS);
    const some = total > largest.length ? `; these ${largest.length} keep the most` : '';
    say('users-say', `${counted(total, 'user')} at home here at ${new Date().toLocaleTimeString()}${some}.`);
    fill('users-rows', largest, () => largest.map((user) => userRow(user, largest[0].bytes)));
  } catch (error) {
    say('users-say', `They could not be counted: ${error.message}`);
  }
}

/** The node reads every stored workflow for this list, so the page does not poll it. */
async function drawMissingTools() {
  say('missing-say', 'Checking…');
  try {
    const { tools, total } = await ask('/api/node/admin/missing-tools', undefined, SLOW_MS);
    const more = total > TOOLS_SHOWN ? ' `galaxy-node workflow missing` lists more.' : '';
    const advice = `Install one with \`galaxy-node tool install --programs TOOL\`.${more}`;
    const text = total === 0 ? 'No workflow lacks a tool.' : `Workflows lack ${counted(total, 'tool')}. ${advice}`;
    fill('missing-say', text, () => withCode(text));
    fill('missing-rows', tools, () => tools.slice(0, TOOLS_SHOWN).map(missingToolRow));
    show('missing-table', total > 0);
  } catch (error) {
    say('missing-say', `The workflows could not be checked: ${error.message}`);
  }
}

function missingToolRow({ id, users, workflows }) {
  const counts = [users, workflows].map((count) => make('td', String(count), { className: 'number' }));
  return make('tr', [make('td', id, { className: 'name' }), ...counts]);
}

function userRow(user, most) {
  const used = make('span', '', { className: 'used' });
  used.style.width = `${most === 0 ? 0 : (100 * user.bytes) / most}%`;
  const number = (text) => make('td', text, { className: 'number' });
  return make('tr', [
    make('td', user.state === 'active' ? user.email : `${user.email} (${user.state})`, { className: 'name' }),
    number(bytes(user.bytes)),
    make('td', make('div', used, { className: 'bar' }), { className: 'share' }),
    number(user.quotaBytes === null ? 'none' : bytes(user.quotaBytes)),
    number(String(user.histories)),
    number(String(user.openJobs)),
  ]);
}

/** The node's sentences have commands in backquotes. */
function withCode(text) {
  return text.split('`').map((part, index) => (index % 2 === 1 ? make('code', part) : part));
}
