/** The kinds of connection between two peers, and their order of preference. */

/** Asks `P2pHost.connect` to try the relays that the host is connected to, after all other addresses. */
export const ANY_RELAY_ADDRESS = '/p2p-circuit';

/** Best first. Only `tcp` can have fast transfer channels, and `relay` spends a third machine's bandwidth. */
export const PEER_ROUTE_KINDS = ['tcp', 'web-socket', 'relay'] as const;
export type PeerRouteKind = (typeof PEER_ROUTE_KINDS)[number];

export function getRouteKind(address: string): PeerRouteKind {
  if (address.includes(ANY_RELAY_ADDRESS)) return 'relay';
  return /\/tcp\/\d+(\/tls)?\/ws(\/|$)/.test(address) ? 'web-socket' : 'tcp';
}

/** Returns the kind of a host's best connection to the peer, or undefined if it has none. */
export function getRouteTo(
  host: { remoteAddress?(peer: string): string | undefined },
  peer: string,
): PeerRouteKind | undefined {
  const address = host.remoteAddress?.(peer);
  return address === undefined ? undefined : getRouteKind(address);
}

export function isBetterRoute(one: PeerRouteKind, other: PeerRouteKind): boolean {
  return PEER_ROUTE_KINDS.indexOf(one) < PEER_ROUTE_KINDS.indexOf(other);
}
