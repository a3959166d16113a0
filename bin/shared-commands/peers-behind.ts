/** Lists the members that run an older or newer version than the coordinator. */
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { compareVersions } from '../../protocol/wire/versions.js';

const NAMED_MAX = 10;

interface PeerVersion {
  name: string;
  /** The node's software version, or an empty string if the node has never registered. */
  version: string;
  state: string;
  presence: string;
}

export function formatPeerVersionSkew(coordinator: string, peers: readonly PeerVersion[]): string[] {
  const members = peers.filter((peer) => peer.version !== '' && peer.state !== 'revoked' && peer.presence !== 'left');
  const behind = members.filter(({ version }) => compareVersions(version, coordinator) < 0);
  const ahead = members.filter(({ version }) => compareVersions(version, coordinator) > 0);
  const own = sanitiseForDisplay(coordinator);
  return [
    ...(behind.length > 0 ? [`Nodes with an older version than the coordinator (${own}): ${formatPeers(behind)}`] : []),
    ...(ahead.length > 0 ? [`Nodes with a newer version than the coordinator (${own}): ${formatPeers(ahead)}`] : []),
  ];
}

function formatPeers(peers: readonly PeerVersion[]): string {
  const names = peers.slice(0, NAMED_MAX).map(({ name, version }) => sanitiseForDisplay(`${name} (${version})`));
  return `${names.join(', ')}${peers.length > NAMED_MAX ? ` and ${peers.length - NAMED_MAX} more` : ''}`;
}
