/**
 * The administrator's section of the /node page: health, shutdown readiness, jobs, volunteers, disk usage and
 * replication settings.
 */
import {
  byId,
  createElement,
  createStatusDot,
  foldIfEmpty,
  formatBytes,
  formatCount,
  formatGalaxySize,
  renderIfChanged,
  requestJson,
  setText,
  setVisible,
} from './parts.js';

const JOBS = [
  ['running', 'Running'],
  ['queued', 'Queued'],
  ['waiting', 'Waiting for inputs'],
  ['paused', 'Paused'],
  ['ok', 'Done since start'],
  ['error', 'Failed since start'],
];

/** The editable options. The typed number is multiplied by `unit` to give the option's value. */
const FIELDS = [
  { option: 'jobs.slots', label: 'Job slots', hint: 'Jobs that run at the same time', unit: 1, isLocal: true },
  { option: 'replication.maxBytesPerSecond', label: 'Replication limit, MB/s', hint: 'Empty: no limit', unit: 1e6 },
  { option: 'replication.hours', label: 'Hours for additional copies', hint: 'For example 22:00-06:00. Empty: always' },
  { option: 'storage.capacityBytes', label: 'Space for other nodes, GB', hint: 'Empty: all free space', unit: 1e9 },
];

const OVERRIDE_SOURCES = { flag: 'A flag of the start command', environment: 'An environment variable' };
/** Timeout for slow requests, longer than the node's own limit of one minute. */
const SLOW_MS = 90_000;
const TOOLS_SHOWN = 25;
const VOLUNTEER_DOTS = { working: 'good', idle: 'good', suspended: 'bad' };
const STORAGE_DOTS = { ok: 'good', missing: 'bad', unresponsive: 'bad', 'read-only': 'bad', refusing: 'bad' };
const NO_VOLUNTEERS =
  "There are none. `galaxy-node pool invite` lets a workstation or cloud machine run this node's jobs.";

/** Each option's input element, with the text of the last value received from the node. */
const inputs = new Map();
let isSaving = false;

export async function drawAdmin({ isAdmin, network }) {
  for (const part of document.querySelectorAll('[data-admin]')) part.hidden = !isAdmin;
  if (!isAdmin) return;
  if (inputs.size === 0) initialize();
  const { health, stop, jobs, switches, volunteers, storage } = await requestJson('/api/node/admin');
  const worst = { problem: 'bad', notice: 'wait' }[health.concerns[0]?.level] ?? 'good';
  renderIfChanged('health-say', [worst, health.say], () => [createStatusDot(worst), health.say]);
  renderIfChanged('concerns', health.concerns, () =>
    health.concerns.map(({ what, mend }) =>
      createElement('li', [what, ' ', createElement('span', withCode(mend), { className: 'quiet' })]),
    ),
  );
  renderIfChanged('stop-say', stop, () => [
    createStatusDot(stop.may ? 'good' : 'wait'),
    createElement('span', withCode(stop.say)),
  ]);
  renderIfChanged('jobs', jobs, () =>
    JOBS.map(([state, title]) =>
      createElement('div', [createElement('dt', title), createElement('dd', jobs[state].toLocaleString('en'))]),
    ),
  );
  drawStorage(storage);
  drawVolunteers(volunteers);
  for (const id of ['copying', 'stop-ask']) setVisible(id, Boolean(network));
  for (const { option, isLocal } of FIELDS) inputs.get(option).box.hidden = !network && !isLocal;
  if (!isSaving) drawSwitches(switches);
}

function initialize() {
  for (const [index, field] of FIELDS.entries()) {
    const id = `field-${index}`;
    const input = createElement('input', '', { id, inputMode: field.unit ? 'decimal' : 'text', autocomplete: 'off' });
    input.setAttribute('aria-describedby', `${id}-hint`);
    const label = createElement('label', field.label, { htmlFor: id });
    const box = createElement('div', [label, input, createElement('small', field.hint, { id: `${id}-hint` })]);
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

/**
 * Converts a field's text to an option value. Non-numeric text is sent as typed, so that the node reports the error.
 */
function typedValue({ option, unit }) {
  const text = inputs.get(option).input.value.trim();
  if (text === '') return null;
  const number = Number(text);
  return unit && Number.isFinite(number) ? Math.round(number * unit) : text;
}

/** Shows the node's option values, preserving unsaved edits except in the option that was just `saved`. */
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
  isSaving = true;
  setText('switches-say', '');
  try {
    const sentences = [changes.length === 0 ? 'Nothing was changed.' : 'Saved and applied.'];
    for (const [option, value] of changes) {
      const { switches, overruledBy } = await requestJson('/api/node/admin/switches', { option, value });
      drawSwitches(switches, option);
      if (overruledBy)
        sentences.push(`${OVERRIDE_SOURCES[overruledBy]} will override ${option} at the next reload or start.`);
    }
    setText('switches-say', sentences.join(' '));
  } catch (error) {
    setText('switches-say', `Not saved. ${error.message}`);
  } finally {
    isSaving = false;
  }
}

async function drawLeaving() {
  const lines = await requestJson('/api/node/admin/can-stop', undefined, SLOW_MS).then(
    ({ text }) => text.slice(1),
    (error) => [`Could not get the shutdown estimate: ${error.message}`],
  );
  renderIfChanged('stop-more', lines, () => lines.map((line) => createElement('li', withCode(line))));
}

/** Shows disk usage by user. The request is expensive, so it is sent only on page load and on demand. */
async function drawUsers() {
  setText('users-say', 'Counting…');
  try {
    const { largest, total } = await requestJson('/api/node/admin/users', undefined, SLOW_MS);
    const some = total > largest.length ? `; these ${largest.length} use the most space` : '';
    setText(
      'users-say',
      `This node is home to ${formatCount(total, 'user')} as of ${new Date().toLocaleTimeString()}${some}.`,
    );
    renderIfChanged('users-rows', largest, () => largest.map((user) => userRow(user, largest[0].bytes)));
    foldIfEmpty('users', total === 0);
  } catch (error) {
    foldIfEmpty('users', false);
    setText('users-say', `Could not load the users: ${error.message}`);
  }
}

/** The node reads every stored workflow for this list, so the page does not poll it. */
async function drawMissingTools() {
  setText('missing-say', 'Checking…');
  try {
    const { tools, total } = await requestJson('/api/node/admin/missing-tools', undefined, SLOW_MS);
    const more = total > TOOLS_SHOWN ? ' `galaxy-node workflow missing` lists more.' : '';
    const advice = `Install one with \`galaxy-node tool install --programs TOOL\`.${more}`;
    const text = total === 0 ? 'No workflow lacks a tool.' : `Workflows lack ${formatCount(total, 'tool')}. ${advice}`;
    renderIfChanged('missing-say', text, () => withCode(text));
    renderIfChanged('missing-rows', tools, () => tools.slice(0, TOOLS_SHOWN).map(missingToolRow));
    setVisible('missing-table', total > 0);
    foldIfEmpty('missing', total === 0);
  } catch (error) {
    foldIfEmpty('missing', false);
    setText('missing-say', `The workflows could not be checked: ${error.message}`);
  }
}

function missingToolRow({ id, users, workflows }) {
  const counts = [users, workflows].map((count) => createElement('td', String(count), { className: 'number' }));
  return createElement('tr', [createElement('td', id, { className: 'name' }), ...counts]);
}

function drawStorage({ folders = [] } = {}) {
  setVisible('storage', folders.length > 0);
  renderIfChanged('storage-rows', folders, () => folders.map(storageRow));
}

function storageRow({ path, state, problem, files, bytes, freeBytes, sizeBytes }) {
  return createElement('tr', [
    createElement('td', path, { className: 'name' }),
    createElement('td', [createStatusDot(STORAGE_DOTS[state] ?? 'wait'), problem ? `${state}: ${problem}` : state]),
    number(files?.toLocaleString('en') ?? ''),
    ...[bytes, freeBytes].map((amount) => number(amount === null ? '' : formatBytes(amount))),
    shareCell(sizeBytes - freeBytes, sizeBytes ?? 0),
  ]);
}

function drawVolunteers({ say = NO_VOLUNTEERS, machines = [] } = {}) {
  renderIfChanged('volunteers-say', say, () => withCode(say));
  setVisible('volunteers-table', machines.length > 0);
  foldIfEmpty('volunteers', machines.length === 0);
  const most = Math.max(0, ...machines.map(({ coreSeconds }) => coreSeconds));
  renderIfChanged('volunteers-rows', machines, () => machines.map((machine) => volunteerRow(machine, most)));
}

function volunteerRow({ name, state, reason, running, cores, jobs, checks, coreSeconds }, most) {
  return createElement('tr', [
    createElement('td', name, { className: 'name' }),
    createElement('td', [createStatusDot(VOLUNTEER_DOTS[state] ?? 'wait'), reason ? `${state}: ${reason}` : state]),
    ...[running, cores, jobs, checks].map((count) => number(count.toLocaleString('en'))),
    number((coreSeconds / 3600).toFixed(2)),
    shareCell(coreSeconds, most),
  ]);
}

const number = (text) => createElement('td', text, { className: 'number' });

function shareCell(value, most) {
  const used = createElement('span', '', { className: 'used' });
  used.style.width = `${most === 0 ? 0 : (100 * value) / most}%`;
  return createElement('td', createElement('div', used, { className: 'bar' }), { className: 'share' });
}

function userRow(user, most) {
  return createElement('tr', [
    createElement('td', user.state === 'active' ? user.email : `${user.email} (${user.state})`, { className: 'name' }),
    number(formatGalaxySize(user.bytes)),
    shareCell(user.bytes, most),
    number(user.quotaBytes === null ? 'unlimited' : formatGalaxySize(user.quotaBytes)),
    number(String(user.histories)),
    number(String(user.openJobs)),
  ]);
}

/** Renders the backquoted parts of a message as code elements. */
function withCode(text) {
  return text.split('`').map((part, index) => (index % 2 === 1 ? createElement('code', part) : part));
}
