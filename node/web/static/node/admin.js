/**
 * The administrator's section of the /node page: health, shutdown readiness, jobs, volunteers and disk usage.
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
  withCode,
} from './parts.js';
import { prepareSettings } from './settings.js';

const JOBS = [
  ['running', 'Running'],
  ['queued', 'Queued'],
  ['waiting', 'Waiting for inputs'],
  ['paused', 'Paused'],
  ['ok', 'Done since start'],
  ['error', 'Failed since start'],
];

/** Timeout for slow requests, longer than the node's own limit of one minute. */
const SLOW_MS = 90_000;
const TOOLS_SHOWN = 25;
const VOLUNTEER_DOTS = { working: 'good', idle: 'good', suspended: 'bad' };
const STORAGE_DOTS = { ok: 'good', missing: 'bad', unresponsive: 'bad', 'read-only': 'bad', refusing: 'bad' };
const NO_VOLUNTEERS =
  "There are none. `galaxy-node pool invite` lets a workstation or cloud machine run this node's jobs.";

const LEAVING_REFRESH_MS = 10_000;

let isInitialized = false;
/** The details of leaving, while they are open: the summary for which they were last requested, and when. */
let leaving;

export async function drawAdmin({ isAdmin, network }) {
  for (const part of document.querySelectorAll('[data-admin]')) part.hidden = !isAdmin;
  if (!isAdmin) return;
  if (!isInitialized) initialize();
  const drawSettings = prepareSettings(Boolean(network));
  const report = await requestJson('/api/node/admin');
  const { health, stop, jobs, volunteers, storage } = report;
  const worst = { problem: 'bad', notice: 'wait' }[health.concerns[0]?.level] ?? 'good';
  renderIfChanged('health-say', [worst, health.say], () => [createStatusDot(worst), health.say]);
  renderIfChanged('concerns', health.concerns, () =>
    health.concerns.map(({ what, mend }) =>
      createElement('li', [...withCode(what), ' ', createElement('span', withCode(mend), { className: 'quiet' })]),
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
  drawSettings(report);
  setVisible('stop-ask', Boolean(network));
  refreshLeaving(stop.say);
}

function initialize() {
  isInitialized = true;
  byId('stop-ask').addEventListener('click', toggleLeaving);
  byId('users-ask').addEventListener('click', drawUsers);
  byId('missing-ask').addEventListener('click', drawMissingTools);
  drawUsers();
  drawMissingTools();
}

function toggleLeaving() {
  leaving = leaving ? undefined : { at: 0 };
  byId('stop-ask').setAttribute('aria-expanded', String(Boolean(leaving)));
  drawLeaving(leaving ? ['Estimating…'] : []);
  refreshLeaving();
}

/** The estimate costs more than the rest of the page, so it is renewed only now and then, or with a new summary. */
async function refreshLeaving(summary) {
  const opened = leaving;
  if (opened === undefined || opened.isLoading) return;
  if (summary === opened.summary && Date.now() - opened.at < LEAVING_REFRESH_MS) return;
  opened.isLoading = true;
  const lines = await requestJson('/api/node/admin/can-stop', undefined, SLOW_MS).then(
    ({ text }) => text.slice(1),
    (error) => [`Could not get the shutdown estimate: ${error.message}`],
  );
  Object.assign(opened, { isLoading: false, summary, at: Date.now() });
  if (leaving === opened) drawLeaving(lines);
}

function drawLeaving(lines) {
  renderIfChanged('stop-more', lines, () => lines.map((line) => createElement('li', withCode(line))));
}

/** Shows disk usage by user. The request is expensive, so it is sent only on page load and on demand. */
async function drawUsers() {
  setText('users-say', 'Counting…');
  try {
    const { largest, total, homed } = await requestJson('/api/node/admin/users', undefined, SLOW_MS);
    const others =
      total > homed
        ? ` The list also has ${formatCount(total - homed, 'user')} of this institution at other nodes.`
        : '';
    const some = total > largest.length ? ` These ${largest.length} use the most space.` : '';
    setText(
      'users-say',
      `This node is home to ${formatCount(homed, 'user')} as of ${new Date().toLocaleTimeString()}.${others}${some}`,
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
  const notes = [...(user.state === 'active' ? [] : [user.state]), ...(user.isHome ? [] : ['at another node'])];
  return createElement('tr', [
    createElement('td', notes.length === 0 ? user.email : `${user.email} (${notes.join(', ')})`, { className: 'name' }),
    number(formatGalaxySize(user.bytes)),
    shareCell(user.bytes, most),
    number(user.quotaBytes === null ? 'unlimited' : formatGalaxySize(user.quotaBytes)),
    number(String(user.histories)),
    number(String(user.openJobs)),
  ]);
}
