/**
 * Requests for a WebSocket go through the same routes and hooks as any other, so that who calls is decided in one place.
 *
 * A server that listens for upgrades gets all of them, and some programs offer HTTP/2 with every request. Those are given back
 * to the server without their offer, and answered as if nobody listened.
 */
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { FastifyInstance } from 'fastify';

/** Tells of a request whether it asks for a WebSocket: then its socket is the route's to keep. */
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
    // The server has let go of the socket, and passes on no events of it.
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
