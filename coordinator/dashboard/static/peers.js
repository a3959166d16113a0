// Refreshes the table every second from /api/network/peers.json. Names are untrusted, so they are never inserted as
// HTML.
const INTERVAL_MS = 1000;
const TONES = { serving: 'good', drained: '', silent: 'bad', dead: 'bad', revoked: 'bad' };

function bytes(count) {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];
  let value = count;
  let unit = 0;
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${unit === 0 ? value : value.toFixed(value < 10 ? 1 : 0)} ${units[unit]}`;
}

function ago(then, now) {
  if (then === null) return 'never';
  const seconds = Math.max(0, Math.round((now - then) / 1000));
  if (seconds < 120) return `${seconds} s ago`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min ago` : `${Math.round(seconds / 3600)} h ago`;
}

function cell(text, tone, title) {
  const td = document.createElement('td');
  td.textContent = text;
  if (tone) td.className = tone;
  if (title) td.title = title;
  return td;
}

function statusCell({ status, awayUntilMs, receipt, problem, presence, reason }) {
  if (status === 'away') return cell(`away, back by ${new Date(awayUntilMs).toLocaleTimeString()}`, 'wait');
  const text = (status === 'silent' ? 'not responding' : status) + (receipt ? `, receipt ${receipt}` : '');
  if (problem) return cell(`${text}; ${problem}`, 'bad', problem);
  return cell(text, TONES[status] ?? 'wait', presence === 'alive' ? '' : reason);
}

function atRiskCell({ riskText, isAtRiskKnown, state }) {
  if (riskText === '') return isAtRiskKnown ? cell('nothing') : cell('unknown', 'wait');
  return cell(isAtRiskKnown ? riskText : `${riskText} when last seen`, state === 'revoked' ? 'bad' : 'wait');
}

function row(peer, now) {
  const hasLoad = peer.presence === 'alive' && peer.isLoadKnown !== false;
  const tr = document.createElement('tr');
  tr.append(
    cell(peer.name, '', peer.peerId),
    statusCell(peer),
    cell(peer.location ? `${peer.location.lat.toFixed(1)}, ${peer.location.lon.toFixed(1)}` : 'unknown'),
    cell(hasLoad ? `${peer.running} of ${peer.slots} running, ${peer.queued} queued` : '–'),
    cell(String(peer.accounts)),
    atRiskCell(peer),
    cell(hasLoad ? bytes(peer.freeBytes) : '–'),
    cell(peer.urlVerified ? peer.publicUrl : 'this address', '', peer.urlReason),
    cell(peer.lastHeardMs === null && peer.state !== 'joined' ? 'unknown' : ago(peer.lastHeardMs, now)),
    cell(peer.version),
  );
  return tr;
}

function left(shown, before) {
  if (shown + before === 0) return '';
  return before > 0 ? `, ${shown + before} have left (${before} of them long ago, not shown)` : `, ${shown} have left`;
}

function describeDeletion(deletion) {
  if (!deletion?.waiting.objects) return '';
  const { waiting, heldUp } = deletion;
  const names = heldUp.by.map(({ name }) => name);
  const by = names.length === 0 ? '' : `, waiting for ${names.slice(0, 10).join(', ')}`;
  return ` · ${bytes(waiting.bytes)} of it will be deleted${by}`;
}

function describeRebuild(rebuild) {
  if (!rebuild) return '';
  const left = rebuild.filesLeft > 0 ? `, ${rebuild.filesLeft} remaining` : '';
  return ` · recovering lost data from the nodes: ${rebuild.files} files (${bytes(rebuild.bytes)}) fetched${left}`;
}

async function refresh() {
  const summary = document.getElementById('summary');
  try {
    const response = await fetch('/api/network/peers.json', { signal: AbortSignal.timeout(5000) });
    if (!response.ok) throw new Error(`status ${response.status}`);
    const { network, peers, repository, rebuild, deletion, copies, now, leftBefore, notice } = await response.json();
    const present = peers.filter((peer) => peer.presence !== 'left').length;
    const serving = peers.filter((peer) => peer.status === 'serving').length;
    document.getElementById('network').textContent = network;
    document.title = `${serving} serving · ${network}`;
    document.getElementById('peers').replaceChildren(...peers.map((peer) => row(peer, now)));
    const noticeElement = document.getElementById('notice');
    noticeElement.textContent = notice ?? '';
    noticeElement.hidden = notice === null;
    summary.className = '';
    summary.textContent =
      `${serving} of ${present} serving${left(peers.length - present, leftBefore)} · data is safe with ${copies} copies · the repository holds ` +
      `${repository.blobs} files, ${bytes(repository.bytes)} (${bytes(repository.freeBytes)} free)${repository.problem ? ` and is not accepting new data: ${repository.problem}` : ''}${describeRebuild(rebuild)}${describeDeletion(deletion)}`;
  } catch (error) {
    summary.className = 'stale';
    summary.textContent = `The coordinator is not responding (${error.message}); the list may be out of date.`;
  }
  setTimeout(refresh, INTERVAL_MS);
}

refresh();
