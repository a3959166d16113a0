/**
 * This folder holds the /node status page. This script polls the node every two seconds and redraws only what changed.
 */
import { drawAdmin } from './admin.js';
import {
  byId,
  createElement,
  createStatusDot,
  foldIfEmpty,
  formatBytes,
  formatCount,
  formatDuration,
  formatGalaxySize,
  formatTime,
  renderIfChanged,
  requestJson,
  setText,
  setVisible,
  withCode,
} from './parts.js';
import { drawFailure, drawStanding } from './standing.js';

const POLL_INTERVAL_MS = 2000;
let network;
let failures = 0;

const FINDING_TONES = { lost: 'bad', unavailable: 'bad', 'only-copy': 'wait', 'few-copies': 'wait' };

function drawSafety({ copies, risk, accountRisk, network: joined, isAdmin }) {
  const { accepted, safe, wanted, localOnly } = copies;
  const { atRisk, lost, findings } = risk;
  const others = wanted === 1 ? 'one other place' : `${wanted} other places`;
  let sentence;
  if (lost.objects > 0) sentence = 'Some data is lost.';
  else if (Object.values(atRisk).some(Boolean)) sentence = 'Some data is at risk.';
  else if (accepted.objects === 0) sentence = 'No data is stored here yet.';
  else if (!joined) sentence = `Everything (${formatBytes(accepted.bytes)}) is on this machine only.`;
  else sentence = `Everything${localOnly ? ' except local-only data' : ''} is safe: it is in ${others} too.`;
  if (copies.institutionsNeeded) sentence += ` ${describeInstitutionsNeeded(copies)}`;
  if (localOnly)
    sentence += ` Local-only data (${formatBytes(localOnly.bytes)}) has fewer copies, because ${localOnly.reason}.`;
  if (copies.hasSecondHolder === false && !copies.paused) {
    sentence += ' No other node is accepting copies, so new changes are on this machine only.';
  }
  const [own] = accountRisk?.findings ?? [];
  if (own) sentence = `Some of your data is ${own.state}: see “My datasets”. As for the data on this node: ${sentence}`;
  setText('safety-say', sentence);
  for (const id of ['safety-bar', 'safety-figures', 'safety-words']) setVisible(id, Boolean(joined));
  renderIfChanged('safety-bar', [safe.bytes, atRisk.bytes], () => {
    const part = (className, share) => {
      const span = createElement('span', '', { className });
      span.style.width = `${share}%`;
      return span;
    };
    const all = safe.bytes + atRisk.bytes;
    if (all === 0) return [];
    return [part('good', (100 * safe.bytes) / all), part('wait', (100 * atRisk.bytes) / all)];
  });
  byId('safety-bar').setAttribute(
    'aria-label',
    `${formatBytes(safe.bytes)} safe, ${formatBytes(atRisk.bytes)} at risk`,
  );
  const figure = (id, value, more) =>
    renderIfChanged(id, [value, more], () => [value, ' ', createElement('small', more)]);
  figure('safe', formatBytes(safe.bytes), formatCount(safe.objects, 'file'));
  figure('risk', formatBytes(atRisk.bytes), formatCount(atRisk.objects, 'file'));
  figure('age', atRisk.objects === 0 ? 'none' : formatDuration(copies.atRisk.oldestAgeMs), '');
  figure('lag', atRisk.changes.toLocaleString('en'), '');
  const paused = copies.paused ? ' Replication is paused on this node (replication.paused).' : '';
  setText(
    'safety-words',
    `These figures cover all users of this node. Safe data is confirmed to be on disk in ${others} besides this node. Data at risk has fewer copies, and could be lost if a disk fails.${paused}`,
  );
  // The remedies for the whole node are its administrator's.
  drawFindings('findings', findings, ({ state }) => isAdmin && FINDING_TONES[state] === 'bad');
  drawFindings('waiting', accountRisk?.findings ?? [], () => true);
}

function drawFindings(id, findings, hasRemedy) {
  setVisible(id, findings.length > 0);
  renderIfChanged(id, findings, () =>
    findings.map((finding) => {
      const text = hasRemedy(finding) ? `${finding.text} ${finding.remedy}` : finding.text;
      return createElement('li', [createStatusDot(FINDING_TONES[finding.state]), text]);
    }),
  );
}

function describeInstitutionsNeeded({ institutionsNeeded, wanted }) {
  const who = wanted === 2 ? 'a second institution' : formatCount(institutionsNeeded, 'more institution');
  return `Data can become safe only when the network has ${who}.`;
}

const STATES = {
  safe: ['good', 'safe'],
  'at-risk': ['wait', 'at risk'],
  unavailable: ['bad', 'unavailable'],
  lost: ['bad', 'lost'],
  recomputable: ['', 'recomputable'],
  accepted: ['', 'no data yet'],
  linked: ['wait', 'linked, no copy'],
};

function drawDatasets({ name, items }, joined) {
  if (name === null) setText('mine-say', 'You have no current history.');
  else if (items.length === 0) setText('mine-say', `The current history “${name}” has no datasets.`);
  else setText('mine-say', `The latest datasets in the current history “${name}”, newest first.`);
  setVisible('mine', items.length > 0);
  foldIfEmpty('datasets', items.length === 0);
  renderIfChanged('mine-rows', [items, joined], () =>
    items.map(
      ({ id, hid, name: title, bytes: size, state: durability, holders, copies, staysAt, isElsewhere, missing }) => {
        const state = missing && durability !== 'lost' ? 'unavailable' : durability;
        const isNowhere = state === 'accepted' || state === 'lost';
        const [kind, word] = staysAt
          ? STATES.linked
          : joined || isNowhere || state === 'recomputable'
            ? STATES[state]
            : ['', 'saved'];
        // Omit the count if the files have enough copies and only the dataset's log entries are still at risk.
        const have =
          state === 'at-risk' && joined && !staysAt && holders.length < copies
            ? ` (${holders.length} of ${copies})`
            : '';
        const onlyAt = staysAt ?? missing?.node;
        const at = onlyAt ? `${onlyAt} only` : holders.map((holder) => holder.name).join(', ');
        return createElement('tr', [
          createElement('td', String(hid)),
          createElement('td', createElement('a', title, { href: `/datasets/${id}` }), { className: 'name' }),
          createElement('td', state === 'accepted' ? '–' : formatGalaxySize(size), { className: 'number' }),
          createElement('td', [createStatusDot(kind), word + have], { className: 'state' }),
          createElement('td', at || (isNowhere || isElsewhere ? '–' : 'this node only')),
        ]);
      },
    ),
  );
}

const PEER_STATUSES = {
  joined: ['', 'not started yet'],
  joining: ['wait', 'starting'],
  serving: ['good', 'serving'],
  draining: ['wait', 'leaving'],
  drained: ['', 'has left'],
  revoked: ['bad', 'revoked'],
  away: ['', 'away'],
  stopped: ['wait', 'stopped'],
  silent: ['wait', 'not responding'],
  dead: ['bad', 'dead'],
  unknown: ['', 'unknown'],
};

const HEARTBEAT_TITLES = ['Heartbeat', 'Jobs', 'Free slots', 'Free space', 'At risk'];

function drawPeers({ network: joined, peers }) {
  setVisible('alone', !joined);
  setVisible('peers-part', Boolean(joined));
  if (!joined) return;
  const lastContact =
    joined.heardAgoMs === null ? 'none since this node started' : `${formatDuration(joined.heardAgoMs)} ago`;
  const link = createElement('a', joined.url, { href: joined.url });
  renderIfChanged(
    'network-say',
    [joined.name, joined.url, joined.registered, joined.problem, joined.registered || lastContact],
    () => [`${joined.name}, `, link, ...withCode(describeRegistration(joined, lastContact))],
  );
  const detailed = peers.some(({ details }) => details);
  renderIfChanged('peers-head', detailed, () =>
    ['Institution', 'State', 'Connection', ...(detailed ? [...HEARTBEAT_TITLES, 'Address'] : [])].map((title) =>
      createElement('th', title, { scope: 'col' }),
    ),
  );
  renderIfChanged('peers-rows', peers, () =>
    peers.map(({ name, kind, status, connected, onDemand, awayUntil, heartbeat, details }) => {
      const [colour, word] = PEER_STATUSES[status] ?? PEER_STATUSES.unknown;
      const until = awayUntil ? `, back by ${formatTime(awayUntil)}` : '';
      const more = details
        ? [
            ...describeHeartbeat(heartbeat).map((text) => createElement('td', text)),
            createElement(
              'td',
              details.publicUrl ? createElement('a', details.publicUrl, { href: details.publicUrl }) : 'none',
            ),
          ]
        : [createElement('td', '', { colSpan: HEARTBEAT_TITLES.length + 1 })];
      return createElement('tr', [
        createElement('td', kind === 'repository' ? 'The main repository' : name, { className: 'name' }),
        createElement('td', [createStatusDot(colour), word + until], { className: 'state' }),
        createElement('td', describeConnection(connected, onDemand), { className: 'state' }),
        ...(detailed ? more : []),
      ]);
    }),
  );
}

function describeRegistration({ registered, problem }, lastContact) {
  if (problem) return `: the coordinator rejects this node. ${problem}`;
  if (registered) return ': this node is connected to the coordinator.';
  return `: the coordinator is unreachable (last contact: ${lastContact}). This node keeps working without it.`;
}

function describeHeartbeat(heartbeat) {
  if (!heartbeat) return ['none', '–', '–', '–', '–'];
  const { ageMs, running, queued, freeSlots, slots, freeBytes, atRiskBytes } = heartbeat;
  return [
    `${formatDuration(ageMs)} ago`,
    `${running} running, ${queued} queued`,
    `${freeSlots} of ${slots}`,
    formatBytes(freeBytes),
    formatBytes(atRiskBytes),
  ];
}

function describeConnection(connected, onDemand) {
  if (connected) return 'connected';
  return onDemand ? 'on demand' : 'not connected';
}

const capitalise = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function drawDrain({ drain }) {
  setVisible('drain', Boolean(drain));
  if (!drain) return;
  const isDone = drain.state === 'drained';
  setText('drain-title', isDone ? 'This node has left the network' : 'This node is leaving the network');
  const doing = isDone ? 'All users and data are at other nodes' : capitalise(drain.say ?? 'starting the drain');
  setText('drain-say', `${doing}.${drain.waiting ? ` Waiting: ${drain.waiting}` : ''}`);
  setVisible('drain-bar', !isDone);
  const bar = byId('drain-bar');
  if (drain.bytesTotal) bar.value = (drain.bytesDone ?? 0) / drain.bytesTotal;
  else bar.removeAttribute('value');
  const left = drain.left ? `${formatCount(drain.left.objects, 'object')}, ${formatBytes(drain.left.bytes)} left` : '';
  const rate = drain.bytesPerSecond ? `, ${formatBytes(drain.bytesPerSecond)} a second` : '';
  const end = drain.estimateMs ? `, about ${formatDuration(drain.estimateMs)} to go` : '';
  setText('drain-left', `${left}${rate}${end}`);
  renderIfChanged('drain-steps', [drain.steps, isDone], () =>
    drain.steps.map(({ say, done }) =>
      createElement('li', `${capitalise(say)}${done || isDone ? ': done' : ''}`, {
        className: done || isDone ? 'done' : '',
      }),
    ),
  );
}

function drawNode({ node, jobs, disk, deletion, network: joined }) {
  const reach = joined?.reachable;
  const facts = [
    ['Address', node.url],
    ...(reach
      ? [
          [
            'Reachable from outside',
            reach.ok ? 'yes' : `no (${reach.reason}); users connect through the network's address`,
          ],
        ]
      : []),
    ['Jobs', `${jobs.running} running in ${jobs.slots} slots, ${jobs.queued} waiting`],
    ...(jobs.transfers?.running > 0 || jobs.transfers?.queued > 0
      ? [['Downloads', `${jobs.transfers.running} running, ${jobs.transfers.queued} waiting`]]
      : []),
    [
      'Data on this disk',
      `${formatBytes(disk.bytes)} in ${formatCount(disk.objects, 'file')}, ${formatBytes(disk.freeBytes)} free`,
    ],
    ...(deletion?.waiting.objects > 0 ? [['To be deleted', toBeDeleted(deletion)]] : []),
    ['Version', node.version],
    ['PeerId', node.peerId],
  ];
  renderIfChanged('facts', facts, () =>
    facts.flatMap(([term, text]) => [createElement('dt', term), createElement('dd', text)]),
  );
}

function toBeDeleted({ waiting, heldUp, lookedAt, countedAt = lookedAt }) {
  const time = new Date(countedAt).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'short' });
  const amount = `${formatBytes(waiting.bytes)} in ${formatCount(waiting.objects, 'file')} that nothing refers to any more (counted ${time})`;
  const names = heldUp.by.map(({ name }) => name);
  return names.length === 0 ? amount : `${amount}; waiting for ${names.slice(0, 10).join(', ')}`;
}

/**
 * In a network, loads follow.js once so that this page also follows the user to a new home node. An administrator's page
 * is about this node, and stays.
 */
function followOnce({ network: joined, node, isAdmin }) {
  if (!joined || network || isAdmin) return;
  network = joined.url;
  window.galaxyNetwork = { url: joined.url, account: null, node: node.peerId };
  for (const name of ['page-requests.js', 'page-work.js', 'banner.js', 'follow.js']) {
    const script = createElement('script', '', { src: `/static/galaxy-node/${name}` });
    // Added scripts otherwise run in any order.
    script.async = false;
    document.body.append(script);
  }
}

async function refresh() {
  try {
    // The status comes first, because only its error says why a node has left the network.
    const status = await requestJson('/api/node/status');
    const mine = await requestJson('/api/node/datasets');
    failures = 0;
    if (!drawStanding(status)) return;
    drawNode(status);
    drawDrain(status);
    drawSafety(status);
    drawDatasets(mine, Boolean(status.network));
    drawPeers(status);
    await drawAdmin(status);
    setVisible('main', true);
    followOnce(status);
  } catch (error) {
    failures += 1;
    drawFailure(error, failures > 1);
  }
}

async function pollForever() {
  for (;;) {
    if (!document.hidden) await refresh();
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

// Make wide tables focusable so that they can be scrolled by keyboard. Not all browsers do this by default.
for (const box of document.querySelectorAll('.scroll')) box.tabIndex = 0;
pollForever();
