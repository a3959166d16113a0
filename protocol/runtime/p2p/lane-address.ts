/**
 * Where a peer's fast lane may be dialled. Pure. The machine is always the one at the other end of an authenticated
 * connection, so a peer cannot aim us at anybody else.
 */
import { parseAddress } from '../addresses.js';
import type { TcpAddress } from './first-to-answer.js';

export interface OpenConnection {
  /** The remote's multiaddr. */
  address: string;
  /** We have dialled it, so its port is one that the peer listens on. */
  isOutbound: boolean;
  roundTripMs?: number | undefined;
}

/**
 * The very address that we have reached the peer at. If only the peer has dialled, `told` supplies the port, and only an
 * address with the IP that it came from counts: a peer behind a NAT that announces nothing is not tried at all.
 */
export function laneAddress(connections: readonly OpenConnection[], told: readonly string[]): TcpAddress | undefined {
  const outbound = connections.find(({ isOutbound }) => isOutbound);
  if (outbound !== undefined) return tcpAddress(outbound.address);
  for (const { address } of connections) {
    const host = tcpAddress(address)?.host;
    if (host === undefined) continue;
    const same = told.map(tcpAddress).find((one) => one !== undefined && isSameIp(one.host, host));
    if (same !== undefined) return { host, port: same.port };
  }
  return undefined;
}

function tcpAddress(multiaddr: string): TcpAddress | undefined {
  const [, host, port] = /^\/(?:ip[46]|dns[46]?)\/([^/]+)\/tcp\/([1-9]\d{0,4})(?:\/p2p\/\w+)?$/.exec(multiaddr) ?? [];
  return host === undefined || Number(port) > 65_535 ? undefined : { host, port: Number(port) };
}

function isSameIp(one: string, other: string): boolean {
  const [a, b] = [parseAddress(one), parseAddress(other)];
  return a !== undefined && a.bits === b?.bits && a.value === b.value;
}
