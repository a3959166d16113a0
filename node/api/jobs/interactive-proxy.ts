/** /interactivetool/…: hands the requests and WebSockets of its owner to an interactive tool, streamed in both directions. */
import { type IncomingMessage, type OutgoingHttpHeaders, request as send } from 'node:http';
import type { Socket } from 'node:net';
import { pipeline } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { PATH_ROOT, prefixOf, readAddress } from '../../jobs/interactive/addresses.js';
import { interactiveErrors } from '../../jobs/interactive/errors.js';
import { headersForBrowser, headersForTool, pathForTool, type Way } from '../../jobs/interactive/passed-on.js';
import { type AuthDeps, type AuthOptions, refuseForeign, requireAccount } from '../http/auth.js';
import type { ApiDeps } from '../http/context.js';
import { requestAddress } from '../http/request-address.js';
import { routeWebSockets } from '../http/upgrades.js';

/** In both directions. A WebSocket may be silent for as long as its tool runs. */
const SILENCE_MS = 10 * 60_000;
const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const WEB_SOCKET = { connection: 'Upgrade', upgrade: 'websocket' };

type ProxyDeps = AuthDeps & Pick<ApiDeps, 'interactive'> & { server: AuthOptions };

export function interactiveProxyRoutes(app: FastifyInstance, deps: ProxyDeps): void {
  const { interactive, options } = deps;
  const asksForSocket = interactive === undefined ? () => false : routeWebSockets(app, PATH_ROOT);
  const serve = async (request: FastifyRequest, reply: FastifyReply) => {
    const address = readAddress(request.url);
    if (interactive === undefined || address === undefined) throw interactiveErrors('unknown');
    const { view } = requireOwner(request);
    const isWebSocket = asksForSocket(request.raw);
    // It begins as a GET, and then does whatever a page of any site tells it.
    if (isWebSocket && request.caller.via === 'session') refuseForeign(request, deps, deps.server);
    const entry = interactive.at(view, address);
    const prefix = prefixOf(address);
    // Relative links need the slash.
    if (!address.rest.startsWith('/')) return reply.redirect(`${prefix}/${address.rest}`, 307);
    const way = { prefix, point: entry.point, origin: requestAddress(request, options.publicUrl) };
    const path = pathForTool(address.rest, way);
    const socket = await interactive.connect(entry);
    await exchange(request, reply, { socket, way, path, isWebSocket }).catch((cause: unknown) => {
      socket.destroy();
      throw interactiveErrors('not-ready', { reason: 'it took the request and gave no answer in HTTP' }, { cause });
    });
    return reply;
  };
  // As a hook it comes before the body is read, which is the tool's alone.
  app.route({ method: METHODS, url: `${PATH_ROOT}*`, onRequest: serve, handler: async () => {} });
}

/** The tool's pages act with the session that opens them, and that of an administrator who acts as her leads back to his own. */
function requireOwner(request: FastifyRequest) {
  const owner = requireAccount(request);
  const named = request.headers['run-as'] ?? (request.query as Record<string, unknown>).run_as;
  if (owner.isActing || (owner.via !== 'session' && named)) throw interactiveErrors('owner-only');
  return owner;
}

/** Resolves when the head of an answer is passed on; until then the reply is still the node's to give. */
function exchange(
  { raw }: FastifyRequest,
  reply: FastifyReply,
  { socket, way, path, isWebSocket }: { socket: Socket; way: Way; path: string; isWebSocket: boolean },
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (raw.socket.destroyed) throw new Error('the client went away');
    const headers = { ...headersForTool(raw.headers, way), ...(isWebSocket ? WEB_SOCKET : {}) };
    const asked = send({ createConnection: () => socket, method: raw.method, path, headers });
    const headersOf = (answer: IncomingMessage): OutgoingHttpHeaders => ({
      ...headersForBrowser(answer.headers, way),
      'x-galaxy-node': reply.getHeader('x-galaxy-node') ?? '',
    });
    socket.setTimeout(SILENCE_MS, () => socket.destroy());
    reply.raw.once('close', () => socket.destroy());
    asked.on('error', reject).once('close', () => reject(new Error('the connection was closed')));
    asked.once('response', (answer) => {
      const { statusCode = 0 } = answer;
      try {
        if (statusCode < 200) throw new Error(`it answered with ${statusCode}`);
        reply.raw.writeHead(statusCode, headersOf(answer));
      } catch (error) {
        return reject(error);
      }
      reply.hijack().raw.flushHeaders();
      pipeline(answer, reply.raw, () => socket.destroy());
      resolve();
    });
    if (!isWebSocket) return void raw.pipe(asked);
    asked.once('upgrade', (answer, _socket, head) => {
      reply.hijack();
      raw.socket.write(switching({ ...headersOf(answer), ...WEB_SOCKET }));
      if (head.length > 0) socket.unshift(head);
      join(raw.socket, socket);
      resolve();
    });
    asked.end();
  });
}

function switching(headers: OutgoingHttpHeaders): Buffer {
  const lines = Object.entries(headers).flatMap(([name, value]) => [value].flat().map((one) => `${name}: ${one}\r\n`));
  return Buffer.from(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`, 'latin1');
}

/** A WebSocket is never half open: when one side has ended and its last bytes are out, both are closed. */
function join(browser: Socket, tool: Socket): void {
  const close = () => {
    browser.destroy();
    tool.destroy();
  };
  for (const socket of [browser, tool]) socket.setTimeout(0);
  pipeline(browser, tool, close);
  pipeline(tool, browser, close);
}
