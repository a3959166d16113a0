/** Formats the output of `galaxy-coordinator peers` as an aligned table, with names sanitised for a terminal. */
import type { OperatorPeerListing } from '../../coordinator/app/status.js';
import { formatDeletionStatus } from '../../protocol/deletion/deletion-text.js';
import { describeMemberStatus } from '../../protocol/membership/member-status.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, formatDuration, pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { formatPeerVersionSkew } from '../shared-commands/peers-behind.js';
import { formatConditions } from './condition-text.js';
import { formatCoordinatorStorageRebuild, formatCoordinatorStorageUsage } from './repository-text.js';

export function formatPeerTable(listing: OperatorPeerListing): string[] {
  const header = ['NAME', 'STATE', 'LOCATION', 'JOBS', 'ACCOUNTS', 'AT RISK', 'FREE', 'SEEN', 'VERSION'];
  const hasSharedNames = new Set(listing.peers.map(({ name }) => name)).size < listing.peers.length;
  if (hasSharedNames) header.push('PEER ID');
  const rows = listing.peers.map((peer) => [
    peer.name,
    formatStatus(peer),
    peer.location ? `${peer.location.lat.toFixed(1)},${peer.location.lon.toFixed(1)}` : '-',
    hasLoad(peer) ? `${peer.running}/${peer.slots}${peer.queued > 0 ? ` +${peer.queued}` : ''}` : '-',
    // The accounts of a revoked node get a new home when they are next used.
    peer.state === 'revoked' && peer.accounts > 0 ? `${peer.accounts} to move` : String(peer.accounts),
    formatAtRisk(peer),
    hasLoad(peer) ? formatBytes(peer.freeBytes) : '-',
    formatLastContact(peer, listing.now),
    peer.version,
    ...(hasSharedNames ? [peer.peerId] : []),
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
  const notices = listing.notice ? ['', sanitiseForDisplay(listing.notice)] : [];
  if (listing.repository.problem)
    notices.push('', sanitiseForDisplay(formatCoordinatorStorageUsage(listing.repository)));
  if (listing.rebuild)
    notices.push('', sanitiseForDisplay(formatCoordinatorStorageRebuild(listing.rebuild, listing.now)));
  notices.push(...formatDeletionStatus(listing.deletion).map(sanitiseForDisplay));
  if (rows.length === 0 && more.length > 0) return [summary, ...notices, ...more];
  if (rows.length === 0)
    return [summary, ...notices, 'No node has joined yet. Invite one: galaxy-coordinator invite --name "…"'];
  const problems = formatConditions(
    listing.conditions.filter(({ node }) => node !== null),
    listing.now,
  );
  const localOnly = listing.peers.flatMap(({ name, localOnlyBytes }) =>
    localOnlyBytes
      ? [
          `${sanitiseForDisplay(name)} also has ${formatBytes(localOnlyBytes)} of local-only data, with fewer copies because its institution has too few nodes.`,
        ]
      : [],
  );
  const behind = formatPeerVersionSkew(listing.version, listing.peers);
  return [
    summary,
    ...notices,
    '',
    ...formatColumns([header, ...rows]),
    ...(behind.length > 0 ? ['', ...behind] : []),
    ...(localOnly.length > 0 ? ['', ...localOnly] : []),
    ...(problems.length > 0 ? ['', ...problems] : []),
    ...more,
  ];
}

type ListedPeer = OperatorPeerListing['peers'][number];
/** A coordinator that still runs 0.6.0 after this version was installed sends neither `status` nor `riskText`. */
type PeerRow = Omit<ListedPeer, 'status' | 'riskText'> & Partial<ListedPeer>;

function formatStatus({ status, state, presence, receipt }: PeerRow): string {
  const text = status === undefined ? `${state}, ${presence}` : describeMemberStatus(status);
  if (receipt !== null) return `${text} (receipt ${receipt})${presence === 'left' ? ', left' : ''}`;
  return state === 'draining' && (status ?? state) !== state ? `${text} (drain unfinished)` : text;
}

function hasLoad({ presence, isLoadKnown }: PeerRow): boolean {
  return presence === 'alive' && isLoadKnown;
}

function formatAtRisk({ atRiskBytes, isAtRiskKnown, ...peer }: PeerRow): string {
  const riskText = peer.riskText ?? (atRiskBytes === 0 ? '' : formatBytes(atRiskBytes));
  if (riskText === '') return isAtRiskKnown ? '-' : 'unknown';
  return riskText + (isAtRiskKnown ? '' : '?');
}

function formatLastContact({ lastHeardMs, state }: PeerRow, now: number): string {
  if (lastHeardMs === null) return state === 'joined' ? 'never' : 'unknown';
  return now - lastHeardMs < 500 ? '0 s ago' : `${formatDuration(now - lastHeardMs)} ago`;
}
