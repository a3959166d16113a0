/**
 * Chooses the address for dialling a peer's fast transfer channel. The host always comes from an authenticated
 * connection, so a peer cannot direct this node at a third party.
 */
import { parseIpAddress } from '../addresses.js';
import type { TcpAddress } from './first-to-answer.js';
import { getRouteKind } from './routes.js';

export interface PeerConnectionAddressAndRtt {
  /** The remote's multiaddr. */
  address: string;
  /** Whether this node dialled the connection, in which case the peer listens on its remote port. */
  isOutbound: boolean;
  roundTripMs?: number | undefined;
}

/**
 * Returns the address of an outbound connection to the peer. With only inbound connections, returns an announced
 * address with the same IP. Undefined for a peer behind NAT that announces none.
 */
export function selectFastChannelAddress(
  connections: readonly PeerConnectionAddressAndRtt[],
  announced: readonly string[],
): TcpAddress | undefined {
  const outbound = connections.find(({ address, isOutbound }) => isOutbound && getRouteKind(address) === 'tcp');
  if (outbound !== undefined) return tcpAddress(outbound.address);
  for (const { address } of connections) {
    const host = tcpAddress(address)?.host;
    if (host === undefined) continue;
    const same = announced.map(tcpAddress).find((one) => one !== undefined && isSameIp(one.host, host));
    if (same !== undefined) return { host, port: same.port };
  }
  return undefined;
}

function tcpAddress(multiaddr: string): TcpAddress | undefined {
  const [, host, port] = /^\/(?:ip[46]|dns[46]?)\/([^/]+)\/tcp\/([1-9]\d{0,4})(?:\/p2p\/\w+)?$/.exec(multiaddr) ?? [];
  return host === undefined || Number(port) > 65_535 ? undefined : { host, port: Number(port) };
}

function isSameIp(one: string, other: string): boolean {
  const [a, b] = [parseIpAddress(one), parseIpAddress(other)];
  return a !== undefined && a.bits === b?.bits && a.value === b.value;
}
