/** `galaxy-coordinator peers` as text: columns as wide as they need to be, names made safe for a terminal. */
import type { PeerListing } from '../../coordinator/dashboard/pages.js';
import { deletionText } from '../../protocol/deletion/deletion-text.js';
import { printable } from '../../protocol/runtime/errors.js';
import { counted, inBytes, inDate } from '../../protocol/runtime/text/amounts.js';
import { FIRST_VERSION } from '../../protocol/wire/versions.js';
import { columns } from '../cli/columns.js';
import { peersBehindText } from '../shared-commands/peers-behind.js';
import { rebuildText, repositoryText } from './repository-text.js';

export function peerTable(listing: PeerListing): string[] {
  const header = ['NAME', 'STATE', 'REACHED', 'PLACE', 'JOBS', 'ACCOUNTS', 'AT RISK', 'FREE', 'HEARD', 'VERSION'];
  const rows = listing.peers.map((peer) => [
    peer.name,
    peer.receipt === null ? peer.state : `${peer.state} (receipt ${peer.receipt})`,
    peer.presence,
    peer.location ? `${peer.location.lat.toFixed(1)},${peer.location.lon.toFixed(1)}` : '-',
    `${peer.running}/${peer.slots}${peer.queued > 0 ? ` +${peer.queued}` : ''}`,
    String(peer.accounts),
    peer.atRiskBytes > 0 ? inBytes(peer.atRiskBytes) : '-',
    inBytes(peer.freeBytes),
    peer.lastHeardMs === null ? 'never' : `${Math.max(0, Math.round((listing.now - peer.lastHeardMs) / 1000))} s ago`,
    peer.version,
  ]);
  const { blobs, bytes, freeBytes } = listing.repository;
  const left = listing.peers.filter(({ presence }) => presence === 'left').length;
  const summary = `${listing.network}: ${counted(rows.length - left, 'node')}${left > 0 ? ` and ${left} that left` : ''}; repository ${counted(blobs, 'blob')}, ${inBytes(bytes)}, ${inBytes(freeBytes)} free`;
  const more =
    listing.leftBefore > 0
      ? ['', `${listing.leftBefore} that left over a month ago: galaxy-coordinator peers --all`]
      : [];
  // A coordinator of version 0.1.0 that still runs leaves out `notice` and `awayUntilMs`.
  const told = listing.notice ? ['', printable(listing.notice)] : [];
  if (listing.repository.problem) told.push('', printable(repositoryText(listing.repository)));
  if (listing.rebuild) told.push('', printable(rebuildText(listing.rebuild, listing.now)));
  if (listing.deletion) told.push(...deletionText(listing.deletion).map(printable));
  if (rows.length === 0 && more.length > 0) return [summary, ...told, ...more];
  if (rows.length === 0)
    return [summary, ...told, 'No node has joined yet. Invite one: galaxy-coordinator invite --name "…"'];
  const away = listing.peers.flatMap(({ name, awayUntilMs }) =>
    awayUntilMs ? [`${printable(name)} is away for a while, expected back by ${inDate(awayUntilMs)}.`] : [],
  );
  const problems = listing.peers.flatMap(({ name, problem }) =>
    problem === null ? [] : [`Problem at ${printable(name)}: ${printable(problem)}`],
  );
  const behind = peersBehindText(listing.version ?? FIRST_VERSION, listing.peers);
  return [
    summary,
    ...told,
    '',
    ...columns([header, ...rows]),
    ...(behind.length > 0 ? ['', ...behind] : []),
    ...(away.length > 0 ? ['', ...away] : []),
    ...(problems.length > 0 ? ['', ...problems] : []),
    ...more,
  ];
}
