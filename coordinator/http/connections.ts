/** Connection limits of the network's HTTP server. Requests are limited separately by `PerClientConcurrencyLimiter`. */
import type { Server, ServerOptions } from 'node:http';
import { type Cidr, isAddressInRanges, resolveClientAddress } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { HttpConnectionLimits } from '../../protocol/runtime/http/connection-limiter.js';
import {
  DEFAULT_HTTP_CONNECTION_LIMITS,
  enforceConnectionLimits,
} from '../../protocol/runtime/http/web-connections.js';
import { HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS } from '../../protocol/runtime/p2p/listen.js';

export interface GatewayHttpConnectionLimits extends HttpConnectionLimits {
  /** Time allowed for receiving the headers, from the start of the connection or of the next request. */
  headersTimeoutMs: number;
  /** How long an idle connection stays open between requests. */
  keepAliveMs: number;
}

export const GATEWAY_HTTP_CONNECTION_LIMITS: GatewayHttpConnectionLimits = {
  ...DEFAULT_HTTP_CONNECTION_LIMITS,
  headersTimeoutMs: 10_000,
  keepAliveMs: HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS,
};

/**
 * Returns the options for `createServer`. Node.js checks timeouts periodically, so a connection may outlive its timeout
 * by one interval.
 */
export function getGatewayServerOptions({ headersTimeoutMs }: GatewayHttpConnectionLimits): ServerOptions {
  return { headersTimeout: headersTimeoutMs, connectionsCheckingInterval: Math.ceil(headersTimeoutMs / 4) };
}

/** Applies the connection limits to a server. Call it before the server listens. */
export function applyGatewayConnectionLimits(
  server: Server,
  limits: GatewayHttpConnectionLimits,
  trustedProxies: readonly Cidr[],
  clock?: Clock,
): void {
  enforceConnectionLimits(
    server,
    {
      clock,
      isProxy: (address) => isAddressInRanges(address, trustedProxies),
      clientBehind: (proxy, forwardedFor) => resolveClientAddress(proxy, forwardedFor, trustedProxies),
    },
    limits,
  );
}
