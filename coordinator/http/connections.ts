/** The limits of the network's address for connections. Requests have a bound of their own (client-turns.ts). */
import type { Server, ServerOptions } from 'node:http';
import { type Cidr, clientAddress, isAmong } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { RoomLimits } from '../../protocol/runtime/http/connection-room.js';
import { keepRoom, ROOM_LIMITS } from '../../protocol/runtime/http/web-connections.js';
import { KEEP_ALIVE_MS } from '../../protocol/runtime/p2p/listen.js';

export interface ConnectionLimits extends RoomLimits {
  /** From the first moment of a connection, or of its next request, to the end of the headers. */
  headersTimeoutMs: number;
  /** Between two requests. */
  keepAliveMs: number;
}

export const CONNECTION_LIMITS: ConnectionLimits = {
  ...ROOM_LIMITS,
  headersTimeoutMs: 10_000,
  keepAliveMs: KEEP_ALIVE_MS,
};

/** For `createServer`. Node.js looks for connections whose time is up now and then: so much longer may they stay. */
export function serverOptions({ headersTimeoutMs }: ConnectionLimits): ServerOptions {
  return { headersTimeout: headersTimeoutMs, connectionsCheckingInterval: Math.ceil(headersTimeoutMs / 4) };
}

/** Call it before the server listens. */
export function boundConnections(
  server: Server,
  limits: ConnectionLimits,
  trustedProxies: readonly Cidr[],
  clock?: Clock,
): void {
  keepRoom(
    server,
    {
      clock,
      isProxy: (address) => isAmong(address, trustedProxies),
      clientBehind: (proxy, forwardedFor) => clientAddress(proxy, forwardedFor, trustedProxies),
    },
    limits,
  );
}
