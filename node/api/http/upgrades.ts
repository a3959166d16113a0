/**
 * Passes WebSocket upgrades through the normal routes and hooks, so that they are authenticated like any request.
 * An `upgrade` listener receives all upgrade requests, and some clients offer HTTP/2 on every request. Those are handed
 * back to the server without the Upgrade header.
 */
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { FastifyInstance } from 'fastify';

/**
 * Routes WebSocket upgrades below the path `under`. Returns a predicate for such requests, whose route owns the socket.
 */
export function routeWebSockets(app: FastifyInstance, under: string): (request: IncomingMessage) => boolean {
  const upgrades = new WeakSet<IncomingMessage>();
  const sockets = new Set<Socket>();
  app.server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    if (head.length > 0) socket.unshift(head);
    const isWebSocket = request.method === 'GET' && request.headers.upgrade?.toLowerCase() === 'websocket';
    if (!isWebSocket || !request.url?.startsWith(under)) {
      socket.unshift(withoutOffer(request));
      app.server.emit('connection', socket);
      return;
    }
    upgrades.add(request);
    sockets.add(socket);
    socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket));
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    // After an upgrade the HTTP server no longer forwards the socket's events, so forward `drain` manually.
    socket.on('drain', () => response.emit('drain'));
    response.once('finish', () => socket.end(() => socket.destroy()));
    app.routing(request, response);
  });
  app.addHook('preClose', async () => {
    for (const socket of sockets) socket.destroy();
  });
  return (request) => upgrades.has(request);
}

function withoutOffer({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  const lines = rawHeaders.flatMap((name, at) =>
    at % 2 === 1 || name.toLowerCase() === 'upgrade' ? [] : [`${name}: ${rawHeaders[at + 1]}\r\n`],
  );
  return Buffer.from(`${method} ${url} HTTP/${httpVersion}\r\n${lines.join('')}\r\n`, 'latin1');
}
