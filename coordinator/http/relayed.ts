/**
 * The checks for requests that a node relays to the network's address through the tunnel. See
 * docs/design/protocol/entrances.md.
 */
import type { IncomingMessage } from 'node:http';
import { type AccountProxyNodePolicy, proxyPermissionErrors } from '../../protocol/placement/proxies.js';
import { parseIpAddress } from '../../protocol/runtime/addresses.js';
import { getTunnelPeer } from '../../protocol/wire/http-proxy.js';
import type { AccountDirectoryEntry } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';

export interface RelayedRequestCheckDeps {
  proxies: AccountProxyNodePolicy;
  registry: Pick<MemberNodeRegistry, 'get'>;
}

/**
 * Returns the client address of a relayed request. Only approved entrances are trusted to state it; all clients of any
 * other node count as one.
 */
export function getRelayedClientAddress(
  { proxies }: RelayedRequestCheckDeps,
  request: IncomingMessage,
): string | undefined {
  const peer = getTunnelPeer(request);
  if (peer === undefined) return undefined;
  const stated = String(request.headers['x-forwarded-for']);
  return proxies.isEntrance(peer) && parseIpAddress(stated) !== undefined ? stated : peer;
}

/**
 * Checks that the relaying node, if any, may proxy requests for this account.
 * @throws `entrance/not-approved`
 */
export function requireApprovedProxy(
  { proxies, registry }: RelayedRequestCheckDeps,
  request: IncomingMessage,
  account?: AccountDirectoryEntry,
): void {
  const peer = getTunnelPeer(request);
  if (peer === undefined || proxies.isProxyFor(account, peer)) return;
  throw proxyPermissionErrors('not-approved', { node: registry.get(peer)?.record.name ?? peer });
}

/**
 * Enforces the entrance restrictions before a request is proxied.
 * @throws `entrance/interactive-tool`, `entrance/forbidden`
 */
export function enforceEntranceRestrictions(
  { proxies, registry }: RelayedRequestCheckDeps,
  request: IncomingMessage,
  account?: AccountDirectoryEntry,
) {
  if (request.url?.startsWith('/interactivetool/') && proxies.hasEntrances)
    throw proxyPermissionErrors('interactive-tool');
  const peer = getTunnelPeer(request);
  if (peer === undefined || account === undefined) return;
  const rejection = proxies.refusal(account, peer, registry.get(account.home)?.record.publicUrl);
  if (rejection !== undefined) throw rejection;
}
