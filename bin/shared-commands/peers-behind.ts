/** Who in a network is behind, in words for the coordinator's operator. Pure. */
import { printable } from '../../protocol/runtime/errors.js';
import { compareVersions } from '../../protocol/wire/versions.js';

const NAMED_MAX = 10;

interface Listed {
  name: string;
  /** Empty: it never registered. */
  version: string;
  state: string;
  presence: string;
}

export function peersBehindText(coordinator: string, peers: readonly Listed[]): string[] {
  const members = peers.filter((peer) => peer.version !== '' && peer.state !== 'revoked' && peer.presence !== 'left');
  const behind = members.filter(({ version }) => compareVersions(version, coordinator) < 0);
  const ahead = members.filter(({ version }) => compareVersions(version, coordinator) > 0);
  const own = printable(coordinator);
  return [
    ...(behind.length > 0 ? [`Behind the coordinator (${own}): ${named(behind)}`] : []),
    ...(ahead.length > 0 ? [`The coordinator (${own}) is behind: ${named(ahead)}`] : []),
  ];
}

function named(peers: readonly Listed[]): string {
  const names = peers.slice(0, NAMED_MAX).map(({ name, version }) => printable(`${name} (${version})`));
  return `${names.join(', ')}${peers.length > NAMED_MAX ? ` and ${peers.length - NAMED_MAX} more` : ''}`;
}
