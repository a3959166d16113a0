/**
 * Streaming reverse proxy for /interactivetool/…: forwards the owner's requests and WebSockets to an interactive tool.
 */
import { type IncomingMessage, type OutgoingHttpHeaders, request as send } from 'node:http';
import type { Socket } from 'node:net';
import { pipeline } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import {
  entryPointPathPrefix,
  INTERACTIVE_TOOL_PATH_ROOT,
  parseEntryPointUrl,
} from '../../jobs/interactive/addresses.js';
import { interactiveToolErrors } from '../../jobs/interactive/errors.js';
import {
  filterHeadersForBrowser,
  filterHeadersForTool,
  type InteractiveToolProxyRoute,
  rewriteInteractiveToolUrlPath,
} from '../../jobs/interactive/proxy-headers.js';
import type { AuthDeps, AuthOptions } from '../http/auth.js';
import type { ApiDeps } from '../http/context.js';
import { rejectCrossSiteRequest } from '../http/cross-site.js';
import { getRequestBaseUrl } from '../http/request-address.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { routeWebSockets } from '../http/upgrades.js';

/** Idle timeout for proxied HTTP connections. WebSockets have no idle timeout. */
const IDLE_TIMEOUT_MS = 10 * 60_000;
const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const WEB_SOCKET = { connection: 'Upgrade', upgrade: 'websocket' };

type ProxyDeps = AuthDeps & Pick<ApiDeps, 'interactive'> & { server: AuthOptions };

export function interactiveProxyRoutes(app: FastifyInstance, deps: ProxyDeps): void {
  const { interactive, options } = deps;
  const isWebSocketRequest = interactive === undefined ? () => false : routeWebSockets(app, INTERACTIVE_TOOL_PATH_ROOT);
  const serve = async (request: FastifyRequest, reply: FastifyReply) => {
    const address = parseEntryPointUrl(request.url);
    if (interactive === undefined || address === undefined) throw interactiveToolErrors('unknown');
    const { view } = requireOwner(request);
    const isWebSocket = isWebSocketRequest(request.raw);
    // A WebSocket handshake is a GET, which skips the CSRF check, so check its origin explicitly.
    if (isWebSocket && request.caller.via === 'session') rejectCrossSiteRequest(request, deps, deps.server);
    const entry = interactive.at(view, address);
    const prefix = entryPointPathPrefix(address);
    // Redirect to add the trailing slash, which the tool's relative links need.
    if (!address.rest.startsWith('/')) return reply.redirect(`${prefix}/${address.rest}`, 307);
    const way = { prefix, point: entry.point, origin: getRequestBaseUrl(request, options.publicUrl) };
    const path = rewriteInteractiveToolUrlPath(address.rest, way);
    const socket = await interactive.connect(entry);
    await proxyToTool(request, reply, { socket, way, path, isWebSocket }).catch((cause: unknown) => {
      socket.destroy();
      throw interactiveToolErrors(
        'not-ready',
        { reason: 'it accepted the connection but sent no HTTP response' },
        { cause },
      );
    });
    return reply;
  };
  // Proxy in the `onRequest` hook, so that the body reaches the tool without being parsed.
  app.route({
    method: METHODS,
    url: `${INTERACTIVE_TOOL_PATH_ROOT}*`,
    ...reads({ ids: { '*': null } }),
    onRequest: serve,
    handler: async () => {},
  });
}

/**
 * Returns the caller, rejecting impersonation. A tool's pages run with the browser's session, and an impersonated
 * session can be switched back to the administrator's account.
 */
function requireOwner(request: FastifyRequest) {
  const owner = requireSignedInUser(request);
  const named = request.headers['run-as'] ?? (request.query as Record<string, unknown>).run_as;
  if (owner.isActing || (owner.via !== 'session' && named)) throw interactiveToolErrors('owner-only');
  return owner;
}

/** Proxies one request to the tool. Resolves once response headers are forwarded; until then an error can be sent. */
function proxyToTool(
  { raw }: FastifyRequest,
  reply: FastifyReply,
  {
    socket,
    way,
    path,
    isWebSocket,
  }: { socket: Socket; way: InteractiveToolProxyRoute; path: string; isWebSocket: boolean },
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (raw.socket.destroyed) throw new Error('the client disconnected');
    const headers = { ...filterHeadersForTool(raw.headers, way), ...(isWebSocket ? WEB_SOCKET : {}) };
    const upstream = send({ createConnection: () => socket, method: raw.method, path, headers });
    const headersOf = (response: IncomingMessage): OutgoingHttpHeaders => ({
      ...filterHeadersForBrowser(response.headers, way),
      'x-galaxy-node': reply.getHeader('x-galaxy-node') ?? '',
    });
    socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy());
    reply.raw.once('close', () => socket.destroy());
    upstream.on('error', reject).once('close', () => reject(new Error('the connection was closed')));
    upstream.once('response', (response) => {
      const { statusCode = 0 } = response;
      try {
        if (statusCode < 200) throw new Error(`the tool responded with the unexpected status ${statusCode}`);
        reply.raw.writeHead(statusCode, headersOf(response));
      } catch (error) {
        return reject(error);
      }
      reply.hijack().raw.flushHeaders();
      pipeline(response, reply.raw, () => socket.destroy());
      resolve();
    });
    if (!isWebSocket) return void raw.pipe(upstream);
    upstream.once('upgrade', (response, _socket, head) => {
      reply.hijack();
      raw.socket.write(switching({ ...headersOf(response), ...WEB_SOCKET }));
      if (head.length > 0) socket.unshift(head);
      join(raw.socket, socket);
      resolve();
    });
    upstream.end();
  });
}

function switching(headers: OutgoingHttpHeaders): Buffer {
  const lines = Object.entries(headers).flatMap(([name, value]) => [value].flat().map((one) => `${name}: ${one}\r\n`));
  return Buffer.from(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`, 'latin1');
}

/** Pipes two sockets together, and closes both once either has ended and been flushed. */
function join(browser: Socket, tool: Socket): void {
  const close = () => {
    browser.destroy();
    tool.destroy();
  };
  for (const socket of [browser, tool]) socket.setTimeout(0);
  pipeline(browser, tool, close);
  pipeline(tool, browser, close);
}
