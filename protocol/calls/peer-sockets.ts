/** Where peer connections are accepted as WebSockets, for sites that allow only outgoing HTTPS. */
import { toWebSocketAddress } from '../runtime/p2p/web-socket-address.js';

/** The paths below a node's address (`member`) and below the network's. They differ because an entrance serves both. */
export const PEER_SOCKET_PATHS = {
  member: '/api/network/peer',
  coordinator: '/api/network/coordinator',
  lobby: '/api/network/lobby',
} as const;

/** Returns the multiaddr of a peer's WebSocket, or nothing if the web address cannot be dialled. */
export function listPeerSocketAddresses(
  baseUrl: string | null | undefined,
  kind: keyof typeof PEER_SOCKET_PATHS,
): string[] {
  if (!baseUrl || !/^https?:/.test(baseUrl) || !URL.canParse(baseUrl)) return [];
  // A coordinator without `publicUrl` reports its listen address.
  if (['0.0.0.0', '[::]'].includes(new URL(baseUrl).hostname)) return [];
  return [toWebSocketAddress(baseUrl.replace(/\/$/, '') + PEER_SOCKET_PATHS[kind])];
}
