/** The WebSockets of a node's web server: those of users, and those that carry peer connections. */
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { FastifyInstance } from 'fastify';
import { addWebSocketRoute, refuseUpgrade } from '../../../protocol/runtime/http/web-sockets.js';
import type { ApiRouteModuleInstaller } from './route-file.js';

/** Takes over the socket of a WebSocket upgrade. If it rejects, the client gets status 503. */
export type PeerSocketAcceptor = (request: IncomingMessage, socket: Duplex, head: Buffer) => Promise<void>;

/**
 * Passes WebSocket upgrades below the path `under` through the normal routes and hooks, so that they are authenticated
 * like any request. Returns a predicate for such requests, whose route owns the socket.
 */
export function routeWebSockets(app: FastifyInstance, under: string): (request: IncomingMessage) => boolean {
  const upgrades = new WeakSet<IncomingMessage>();
  addWebSocketRoute(app, {
    matches: (path) => path.startsWith(under),
    handle: (request, socket, head) => {
      if (head.length > 0) socket.unshift(head);
      upgrades.add(request);
      const response = new ServerResponse(request);
      response.shouldKeepAlive = false;
      response.assignSocket(socket as Socket);
      // After an upgrade the HTTP server no longer forwards the socket's events, so forward `drain` manually.
      socket.on('drain', () => response.emit('drain'));
      response.once('finish', () => socket.end(() => socket.destroy()));
      app.routing(request, response);
    },
  });
  return (request) => upgrades.has(request);
}

/**
 * Hands the upgrades at `path` to `accept`, without authentication: a peer proves its key inside the WebSocket. They
 * count towards the connection limits, but are not requests that a drain waits for.
 */
export function peerSocketRoute(path: string, accept: PeerSocketAcceptor): ApiRouteModuleInstaller {
  return (app, { log }) =>
    addWebSocketRoute(app, {
      matches: (requested) => requested === path,
      handle: (request, socket, head) =>
        void accept(request, socket, head).catch((error: unknown) => {
          log.debug({ path, err: error }, 'failed to accept a WebSocket');
          refuseUpgrade(socket, 503);
        }),
    });
}
