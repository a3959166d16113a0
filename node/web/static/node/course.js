/** The trainers' page of a course. Polls the course's report while the page is visible, and redraws what changed. */
import {
  byId,
  createElement,
  createStatusDot,
  formatCount,
  formatDuration,
  renderIfChanged,
  setText,
  setVisible,
} from './parts.js';

const POLL_INTERVAL_MS = 5000;
const REQUEST_TIMEOUT_MS = 20_000;
const STATES = {
  ok: 'done',
  error: 'failed',
  running: 'running',
  queued: 'queued',
  new: 'waiting',
  paused: 'paused',
  deleted: 'cancelled',
};
const { course, places } = byId('report').dataset;

const total = (counts) => Object.values(counts).reduce((sum, count) => sum + count, 0);
const statesIn = (counts) => Object.keys(STATES).filter((state) => counts[state] > 0);
const describeCounts = (counts) =>
  statesIn(counts)
    .map((state) => `${counts[state].toLocaleString('en')} ${STATES[state]}`)
    .join(', ');
const cell = (content, className = '') => createElement('td', content, { className });
const clock = new Intl.DateTimeFormat([], { weekday: 'short', hour: '2-digit', minute: '2-digit' });
const formatTime = (time) => (time === null ? '–' : clock.format(new Date(time)));

/** Creates a bar from pairs of a state and its share. The text beside each bar says the same. */
function createBar(parts, offset = 0) {
  const spans = parts.map(([state, share]) => {
    const span = createElement('span', '', { className: `is-${state}` });
    span.style.width = `${100 * share}%`;
    return span;
  });
  if (spans.length > 0) spans[0].style.marginLeft = `${100 * offset}%`;
  const bar = createElement('div', spans, { className: 'bar' });
  bar.setAttribute('aria-hidden', 'true');
  return bar;
}

const createCountsBar = (counts, most) => createBar(statesIn(counts).map((state) => [state, counts[state] / most]));

function drawTable(id, items, note, createRow, key = items) {
  setText(`${id}-say`, note);
  setVisible(`${id}-table`, items.length > 0);
  renderIfChanged(`${id}-rows`, key, () => items.map((item) => createElement('tr', createRow(item))));
}

function drawTotals({ counts, participants }) {
  renderIfChanged('states-bar', counts, () => createCountsBar(counts, total(counts)));
  renderIfChanged('states', counts, () =>
    Object.entries(STATES).map(([state, label]) =>
      createElement('div', [
        createElement('dt', [createStatusDot(`is-${state}`), label[0].toUpperCase() + label.slice(1)]),
        createElement('dd', (counts[state] ?? 0).toLocaleString('en')),
      ]),
    ),
  );
  const missing = participants.filter((one) => one.not_shown !== null);
  const reasons = [...new Set(missing.map((one) => one.not_shown))].map((reason) => {
    const names = missing.filter((one) => one.not_shown === reason).map(({ name }) => name);
    const more = names.length > 10 ? ` and ${names.length - 10} more` : '';
    return `Not counted: ${names.slice(0, 10).join(', ')}${more}. ${reason}`;
  });
  renderIfChanged('missing', reasons, () => reasons.map((text) => createElement('li', text)));
}

function drawCounts({ participants, tools }) {
  const createCountsCell = (items) => {
    const most = Math.max(...items.map(({ counts }) => total(counts)));
    return (counts) => cell([describeCounts(counts) || 'none yet', createCountsBar(counts, most)], 'share wide');
  };
  const [ofPerson, ofTool] = [createCountsCell(participants), createCountsCell(tools)];
  const taken = `${formatCount(participants.length, 'participant')}${places ? ` in ${formatCount(Number(places), 'place')}` : ''}.`;
  drawTable('people', participants, participants.length > 0 ? taken : 'Nobody has joined yet.', (one) => [
    cell([one.name, one.node === null ? '' : createElement('small', `at ${one.node}`)], 'name'),
    one.not_shown === null ? ofPerson(one.counts) : cell(`Not shown. ${one.not_shown}`, 'quiet'),
    cell(formatTime(one.last_job)),
  ]);
  drawTable('tools', tools, tools.length > 0 ? '' : 'No jobs yet.', ({ name, counts }) => [
    cell(name, 'name'),
    ofTool(counts),
  ]);
}

function drawRecent({ recent_jobs: jobs, time }) {
  const spans = jobs.map((job) => {
    const created = Date.parse(job.created);
    const started = job.started === null ? undefined : Math.max(created, Date.parse(job.started));
    // The time at which a job was cancelled may be unknown.
    const end = Date.parse(job.ended ?? (job.state === 'deleted' ? (job.started ?? job.created) : time));
    return { job, created, started, end: Math.max(end, started ?? created) };
  });
  const first = Math.min(...spans.map(({ created }) => created));
  const length = Math.max(1, ...spans.map(({ end }) => end - first));
  const note = `The newest jobs, at most ten of each participant. The timeline covers ${formatDuration(length)}, and shows waiting hatched.`;
  const createRow = ({ job, created, started, end }) => {
    const waited = (started ?? end) - created;
    const ran = started === undefined ? [] : [[job.state, (end - started) / length]];
    return [
      cell(formatTime(job.created), 'state'),
      cell(job.participant, 'name'),
      cell(job.tool, 'name'),
      cell([createStatusDot(`is-${job.state}`), STATES[job.state]], 'state'),
      cell(formatDuration(waited), 'state'),
      cell(started === undefined ? '–' : formatDuration(end - started), 'state'),
      cell(createBar([['new', waited / length], ...ran], (0.97 * (created - first)) / length), 'share'),
    ];
  };
  drawTable('recent', spans, jobs.length > 0 ? note : 'No jobs yet.', createRow);
}

async function refresh() {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const response = await fetch(`/api/courses/${course}/jobs`, { cache: 'no-store', signal });
  // A page load follows an account that has moved, or leads to the sign-in.
  if ([401, 403, 410].includes(response.status)) return location.reload();
  const report = await response.json();
  if (response.status >= 500) throw new Error(report.err_msg);
  setText('notice', response.ok ? '' : report.err_msg);
  setVisible('report', response.ok);
  for (const draw of response.ok ? [drawTotals, drawCounts, drawRecent] : []) draw(report);
}

async function poll() {
  if (!document.hidden) {
    await refresh().catch(() => setText('notice', 'The node does not respond, so this page is not current. Retrying…'));
  }
  setTimeout(poll, document.hidden ? 500 : POLL_INTERVAL_MS);
}

poll();
