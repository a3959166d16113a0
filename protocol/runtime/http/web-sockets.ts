/**
 * Routes an HTTP server's WebSocket upgrades by path. Some clients offer HTTP/2 on every request, so an
 * upgrade that matches no route is served as an ordinary request.
 */
import { type IncomingMessage, type Server, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { type Cidr, resolveClientAddress } from '../addresses.js';

/** Takes over an upgrade's socket. `head` holds the bytes that followed the request. */
export type WebSocketUpgradeHandler = (request: IncomingMessage, socket: Duplex, head: Buffer) => void;

interface WebSocketRoute {
  matches: (path: string) => boolean;
  handle: WebSocketUpgradeHandler;
}

/** The part of a Fastify instance that is used here. */
interface WebApp {
  server: Server;
  addHook(name: 'preClose', hook: () => Promise<void>): unknown;
}

const routesByServer = new WeakMap<Server, WebSocketRoute[]>();

/**
 * Adds a route, whose sockets are closed when the server stops. Call it before the connection limits and the proxy
 * secret are enforced, because they watch upgrades only if the server has a route.
 */
export function addWebSocketRoute(app: WebApp, route: WebSocketRoute): void {
  const routes = routesByServer.get(app.server) ?? listenForUpgrades(app);
  routesByServer.set(app.server, routes);
  routes.push(route);
}

/** Returns the client's IP address, as far as trusted proxies report it. */
export function getUpgradeClientAddress({ socket, headers }: IncomingMessage, proxies: readonly Cidr[]): string {
  return resolveClientAddress(socket.remoteAddress ?? '', headers['x-forwarded-for'], proxies);
}

/** Responds to an upgrade request with an error status, and closes the socket. */
export function refuseUpgrade(socket: Duplex, status: number): void {
  socket.on('error', () => socket.destroy());
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`;
  socket.end(head, () => socket.destroy());
}

function listenForUpgrades(app: WebApp): WebSocketRoute[] {
  const routes: WebSocketRoute[] = [];
  const sockets = new Set<Duplex>();
  let isClosing = false;
  const findRoute = ({ method, headers, url = '' }: IncomingMessage) => {
    const isWebSocket = method === 'GET' && headers.upgrade?.toLowerCase() === 'websocket';
    const [path = ''] = url.split('?');
    return isWebSocket ? routes.find(({ matches }) => matches(path)) : undefined;
  };
  // Fastify has already created the server, so this cannot be passed as an option.
  Object.assign(app.server, { shouldUpgradeCallback: (request: IncomingMessage) => findRoute(request) !== undefined });
  app.server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    const route = findRoute(request);
    if (route === undefined || isClosing) refuseUpgrade(socket, 503);
    else {
      sockets.add(socket);
      socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket));
      route.handle(request, socket, head);
    }
  });
  app.addHook('preClose', async () => {
    isClosing = true;
    for (const socket of sockets) socket.destroy();
  });
  return routes;
}
