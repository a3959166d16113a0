/**
 * This folder holds the HTTP server support that both programs share. This file applies the decisions of a
 * `HttpConnectionLimiter` to a server's sockets.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { getClientIpOrSubnet } from '../addresses.js';
import type { Clock } from '../clock.js';
import { HttpConnectionLimiter, type HttpConnectionLimits } from './connection-limiter.js';
import { refuseConnectionWith503 } from './early-replies.js';
import { readOpenFileLimit } from './open-files.js';

/**
 * Default connection limits. A browser opens six connections, so 1,000 open pages fit before per-client limits apply.
 */
export const DEFAULT_HTTP_CONNECTION_LIMITS: HttpConnectionLimits = { connectionsMax: 8192, perClientMax: 512 };
/** The TCP listen backlog. A class of students opening a page simultaneously creates about 600 connections. */
export const TCP_LISTEN_BACKLOG = 4096;
/** Maximum number of rejected connections that are being sent an error response. Further ones are simply closed. */
const REFUSED_MAX = 64;

export interface HttpConnectionLimitingDeps {
  /**
   * The clock that limits how long a rejected connection stays open for its error response. Without a clock, rejected
   * connections are closed with no response.
   */
  clock: Clock | undefined;
  /** Whether an address is a trusted proxy, which is exempt from the per-client limit. */
  isProxy: (address: string) => boolean;
  /** Returns the client address behind a trusted proxy. The per-client limit then applies to that client's requests. */
  clientBehind?: (proxy: string, forwardedFor: string | string[]) => string;
}

const overShare = new WeakSet<IncomingMessage>();

/** Whether a proxied request exceeded its client's limit while the server was near capacity. */
export function exceedsPerClientConnectionLimit(request: IncomingMessage): boolean {
  return overShare.has(request);
}

/**
 * Enforces connection limits on a server. Call before it listens, and after WebSocket upgrade listeners are registered.
 */
export function enforceConnectionLimits(
  server: Server,
  deps: HttpConnectionLimitingDeps,
  limits: HttpConnectionLimits,
): void {
  // Leave half of the file descriptors for the store and jobs.
  const connectionsMax = Math.min(limits.connectionsMax, Math.floor((readOpenFileLimit() ?? Infinity) / 2));
  // Scale the per-client limit in proportion to the total.
  const perClientMax = Math.ceil((limits.perClientMax * connectionsMax) / limits.connectionsMax);
  const limiter = new HttpConnectionLimiter<Socket>({ connectionsMax, perClientMax });
  const queued = new QueuedResponses();
  let refused = 0;

  // Count requests per proxied client, because Caddy has no per-address limit and opens a connection per request.
  const proxied = new Map<string, number>();
  const countProxied = (request: IncomingMessage): (() => void) | undefined => {
    const forwardedFor = request.headers['x-forwarded-for'];
    const proxy = forwardedFor && limiter.has(request.socket) ? request.socket.remoteAddress : undefined;
    if (!forwardedFor || !proxy || !deps.clientBehind || !deps.isProxy(proxy)) return undefined;
    const client = getClientIpOrSubnet(deps.clientBehind(proxy, forwardedFor));
    const count = proxied.get(client) ?? 0;
    if (limiter.isScarce && count >= perClientMax) overShare.add(request);
    proxied.set(client, count + 1);
    return () => {
      const left = (proxied.get(client) ?? 1) - 1;
      if (left === 0) proxied.delete(client);
      else proxied.set(client, left);
    };
  };

  server.on('connection', (socket: unknown) => {
    // Tunnelled peer streams have their own limits.
    if (!(socket instanceof Socket)) return;
    // A known socket is emitted again when an unhandled upgrade is returned to the server.
    if (limiter.has(socket)) return limiter.requestEnded(socket);
    const address = socket.remoteAddress;
    // The socket has already closed.
    if (address === undefined) return void socket.destroy();
    const evicted = limiter.enter(socket, deps.isProxy(address) ? undefined : getClientIpOrSubnet(address));
    if (evicted !== socket) {
      evicted?.destroy();
      // A proxied WebSocket is already at Node's listener warning threshold.
      socket.setMaxListeners(socket.getMaxListeners() + 1);
      socket.once('close', () => {
        limiter.leave(socket);
        queued.close(socket);
      });
    } else if (deps.clock !== undefined && refused < REFUSED_MAX) {
      refused++;
      socket.once('close', () => refused--);
      refuseConnectionWith503(socket, deps.clock);
    } else socket.destroy();
  });

  server.prependListener('request', (request: IncomingMessage, response: ServerResponse) => {
    const { socket } = request;
    const ended = () => limiter.requestEnded(socket);
    limiter.requestBegan(socket);
    // A proxied or streamed response is already at Node's listener warning threshold, and this adds two listeners.
    response.setMaxListeners(response.getMaxListeners() + 2);
    if (response.socket === null) queued.add(socket, response);
    const uncount = countProxied(request);
    response.once('close', () => {
      uncount?.();
      // The connection is not idle while the client is still sending, since it has not read the response yet.
      if (request.complete) ended();
      else request.once('end', ended);
    });
  });

  // Adding the first 'upgrade' listener would stop the server from answering upgrade requests itself.
  if (server.listenerCount('upgrade') > 0) {
    server.prependListener('upgrade', ({ socket }: IncomingMessage) => limiter.requestBegan(socket));
  }
}

/**
 * Emits `close` on pipelined responses when their connection closes. Early releases of Node.js 26 do not do so for a
 * queued response, so resources released on `close` (gateway or tunnel slots) would leak.
 */
class QueuedResponses {
  private readonly waiting = new WeakMap<Socket, Set<ServerResponse>>();

  add(socket: Socket, response: ServerResponse): void {
    const responses = this.waiting.get(socket) ?? new Set();
    this.waiting.set(socket, responses.add(response));
    const leave = () => responses.delete(response);
    response.once('socket', leave).once('close', leave);
  }

  close(socket: Socket): void {
    const responses = this.waiting.get(socket);
    if (!responses?.size) return;
    // Those that Node.js closes itself have left the set by then.
    setImmediate(() => {
      for (const response of responses) response.destroy().emit('close');
    });
  }
}
