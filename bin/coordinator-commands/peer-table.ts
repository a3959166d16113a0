/** Formats the output of `galaxy-coordinator peers` as an aligned table, with names sanitised for a terminal. */
import type { PublicPeersPageData } from '../../coordinator/dashboard/pages.js';
import { formatDeletionStatus } from '../../protocol/deletion/deletion-text.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { FIRST_RELEASE_VERSION } from '../../protocol/wire/versions.js';
import { formatColumns } from '../cli/columns.js';
import { formatPeerVersionSkew } from '../shared-commands/peers-behind.js';
import { formatCoordinatorStorageRebuild, formatCoordinatorStorageUsage } from './repository-text.js';

export function formatPeerTable(listing: PublicPeersPageData): string[] {
  const header = ['NAME', 'STATE', 'PRESENCE', 'LOCATION', 'JOBS', 'ACCOUNTS', 'AT RISK', 'FREE', 'SEEN', 'VERSION'];
  const rows = listing.peers.map((peer) => [
    peer.name,
    peer.receipt === null ? peer.state : `${peer.state} (receipt ${peer.receipt})`,
    peer.stop && !peer.awayUntilMs ? 'stopped' : peer.presence,
    peer.location ? `${peer.location.lat.toFixed(1)},${peer.location.lon.toFixed(1)}` : '-',
    `${peer.running}/${peer.slots}${peer.queued > 0 ? ` +${peer.queued}` : ''}`,
    String(peer.accounts),
    peer.atRiskBytes > 0 ? formatBytes(peer.atRiskBytes) : '-',
    formatBytes(peer.freeBytes),
    peer.lastHeardMs === null ? 'never' : `${Math.max(0, Math.round((listing.now - peer.lastHeardMs) / 1000))} s ago`,
    peer.version,
  ]);
  const { blobs, bytes, freeBytes } = listing.repository;
  const left = listing.peers.filter(({ presence }) => presence === 'left').length;
  const summary = `${listing.network}: ${pluralise(rows.length - left, 'node')}${left > 0 ? ` and ${left} that left` : ''}; repository ${pluralise(blobs, 'blob')}, ${formatBytes(bytes)}, ${formatBytes(freeBytes)} free`;
  const more =
    listing.leftBefore > 0
      ? [
          '',
          `${pluralise(listing.leftBefore, 'node')} left over a month ago. To list all nodes: galaxy-coordinator peers --all`,
        ]
      : [];
  // A running 0.1.0 coordinator omits `notice` and `awayUntilMs`.
  const notices = listing.notice ? ['', sanitiseForDisplay(listing.notice)] : [];
  if (listing.repository.problem)
    notices.push('', sanitiseForDisplay(formatCoordinatorStorageUsage(listing.repository)));
  if (listing.rebuild)
    notices.push('', sanitiseForDisplay(formatCoordinatorStorageRebuild(listing.rebuild, listing.now)));
  if (listing.deletion) notices.push(...formatDeletionStatus(listing.deletion).map(sanitiseForDisplay));
  if (rows.length === 0 && more.length > 0) return [summary, ...notices, ...more];
  if (rows.length === 0)
    return [summary, ...notices, 'No node has joined yet. Invite one: galaxy-coordinator invite --name "…"'];
  const away = listing.peers.flatMap(({ name, awayUntilMs }) =>
    awayUntilMs
      ? [`${sanitiseForDisplay(name)} is temporarily away, expected back by ${formatUtcDateTime(awayUntilMs)}.`]
      : [],
  );
  const stopped = listing.peers.flatMap(({ name, stop }) => {
    if (stop === undefined) return [];
    const data = stop.waitingText ? `Only this node has ${stop.waitingText}.` : 'All its data had a copy elsewhere.';
    return [`${sanitiseForDisplay(name)} was stopped at ${formatUtcDateTime(stop.atMs)}. ${data}`];
  });
  const problems = listing.peers.flatMap(({ name, problem }) =>
    problem === null ? [] : [`Problem at ${sanitiseForDisplay(name)}: ${sanitiseForDisplay(problem)}`],
  );
  const localOnly = listing.peers.flatMap(({ name, localOnlyBytes }) =>
    localOnlyBytes
      ? [
          `${sanitiseForDisplay(name)} also has ${formatBytes(localOnlyBytes)} of local-only data, with fewer copies because its institution has too few nodes.`,
        ]
      : [],
  );
  const behind = formatPeerVersionSkew(listing.version ?? FIRST_RELEASE_VERSION, listing.peers);
  return [
    summary,
    ...notices,
    '',
    ...formatColumns([header, ...rows]),
    ...(behind.length > 0 ? ['', ...behind] : []),
    ...(localOnly.length > 0 ? ['', ...localOnly] : []),
    ...(stopped.length > 0 ? ['', ...stopped] : []),
    ...(away.length > 0 ? ['', ...away] : []),
    ...(problems.length > 0 ? ['', ...problems] : []),
    ...more,
  ];
}
