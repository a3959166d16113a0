/** Holds the sockets of an HTTP server to what a `ConnectionRoom` decides. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { clientOf } from '../addresses.js';
import type { Clock } from '../clock.js';
import { ConnectionRoom, type RoomLimits } from './connection-room.js';
import { refuseConnection } from './early-replies.js';
import { openFilesMax } from './open-files.js';

/** A browser keeps six connections, so 1000 open pages fit before room is scarce. */
export const ROOM_LIMITS: RoomLimits = { connectionsMax: 8192, perClientMax: 512 };
/** Connections that the system holds until they are accepted. A class that opens a page at once brings some 600. */
export const BACKLOG = 4096;
/** Refused connections that are still being told why. Further ones are closed without a word. */
const REFUSED_MAX = 64;

export interface WebConnectionsDeps {
  /** Without it a refused connection is closed without a word. */
  clock: Clock | undefined;
  /** A trusted proxy stands for many clients, so its connections have no share. */
  isProxy: (address: string) => boolean;
  /** The client for whom a trusted proxy sends a request. The share then applies to that client's requests. */
  clientBehind?: (proxy: string, forwardedFor: string | string[]) => string;
}

const overShare = new WeakSet<IncomingMessage>();

/** Whether the request came through a proxy, while connections were scarce, for a client that already used its share. */
export function exceedsShare(request: IncomingMessage): boolean {
  return overShare.has(request);
}

/** Call it before the server listens, and after whoever serves WebSockets has begun to listen for upgrades. */
export function keepRoom(server: Server, deps: WebConnectionsDeps, limits: RoomLimits): void {
  // Connections must not take the descriptors that the store and the jobs need.
  const connectionsMax = Math.min(limits.connectionsMax, Math.floor((openFilesMax() ?? Infinity) / 2));
  // An address keeps its share of a room that is smaller.
  const perClientMax = Math.ceil((limits.perClientMax * connectionsMax) / limits.connectionsMax);
  const room = new ConnectionRoom<Socket>({ connectionsMax, perClientMax });
  const queued = new QueuedAnswers();
  let refused = 0;

  // Caddy has no limit for one address, and opens a connection to this server for each request under way.
  const proxied = new Map<string, number>();
  const countProxied = (request: IncomingMessage): (() => void) | undefined => {
    const forwardedFor = request.headers['x-forwarded-for'];
    const proxy = forwardedFor && room.has(request.socket) ? request.socket.remoteAddress : undefined;
    if (!forwardedFor || !proxy || !deps.clientBehind || !deps.isProxy(proxy)) return undefined;
    const client = clientOf(deps.clientBehind(proxy, forwardedFor));
    const count = proxied.get(client) ?? 0;
    if (room.isScarce && count >= perClientMax) overShare.add(request);
    proxied.set(client, count + 1);
    return () => {
      const left = (proxied.get(client) ?? 1) - 1;
      if (left === 0) proxied.delete(client);
      else proxied.set(client, left);
    };
  };

  server.on('connection', (socket: unknown) => {
    // The streams of peers have bounds of their own.
    if (!(socket instanceof Socket)) return;
    // An upgrade that nobody wanted is handed back to the server.
    if (room.has(socket)) return room.requestEnded(socket);
    const address = socket.remoteAddress;
    // Gone already.
    if (address === undefined) return void socket.destroy();
    const leaving = room.enter(socket, deps.isProxy(address) ? undefined : clientOf(address));
    if (leaving !== socket) {
      leaving?.destroy();
      // A WebSocket that is passed on has as many listeners as Node.js takes without a warning.
      socket.setMaxListeners(socket.getMaxListeners() + 1);
      socket.once('close', () => {
        room.leave(socket);
        queued.close(socket);
      });
    } else if (deps.clock !== undefined && refused < REFUSED_MAX) {
      refused++;
      socket.once('close', () => refused--);
      refuseConnection(socket, deps.clock);
    } else socket.destroy();
  });

  server.prependListener('request', (request: IncomingMessage, response: ServerResponse) => {
    const { socket } = request;
    const ended = () => room.requestEnded(socket);
    room.requestBegan(socket);
    // An answer that is passed on or streamed has as many listeners as Node.js takes without a warning, before these two.
    response.setMaxListeners(response.getMaxListeners() + 2);
    if (response.socket === null) queued.add(socket, response);
    const uncount = countProxied(request);
    response.once('close', () => {
      uncount?.();
      // A client that is still sending has not read the answer yet.
      if (request.complete) ended();
      else request.once('end', ended);
    });
  });

  // A listener where there is none would keep the server from answering such requests itself.
  if (server.listenerCount('upgrade') > 0) {
    server.prependListener('upgrade', ({ socket }: IncomingMessage) => room.requestBegan(socket));
  }
}

/**
 * A client may send requests without waiting for answers. An answer that waits behind another gets no `close` from Node.js
 * when the connection ends, so whatever is held until then (a turn at the gateway, a place in a tunnel) would be held for ever.
 */
class QueuedAnswers {
  private readonly waiting = new WeakMap<Socket, Set<ServerResponse>>();

  add(socket: Socket, response: ServerResponse): void {
    const answers = this.waiting.get(socket) ?? new Set();
    this.waiting.set(socket, answers.add(response));
    const leave = () => answers.delete(response);
    response.once('socket', leave).once('close', leave);
  }

  close(socket: Socket): void {
    for (const response of this.waiting.get(socket) ?? []) response.destroy().emit('close');
  }
}
