/**
 * Lets large downloads and resumable uploads bypass the proxy. The home decides, because it knows the size, so this works behind
 * the coordinator and behind every entrance. The client repeats its own `x-api-key` header, so no URL carries a credential.
 */
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { isLoopbackHost, isPublicAddress, parseAddress } from '../../../protocol/runtime/addresses.js';
import { UPLOAD_PATH } from '../../data/uploads/uploads.js';
import { isDirect } from '../http/administration.js';
import { isSecure, LINKS_COOKIE } from '../http/auth.js';
import type { ApiContext } from '../http/route-file.js';
import type { Exchange } from './forwarding.js';
import { hasKeyInUrl, isUnderNetworkName } from './requests.js';

/** `1` asks for direct transfers, and `0` forbids them. */
const DIRECT_HEADER = 'x-galaxy-direct';
/** These clients follow a redirect by default and keep their headers. Nothing in a request shows whether curl has `-L`. */
const FOLLOWING_CLIENTS = /^(python-requests|bioblend|wget)\//i;
/** Host names that the public DNS does not resolve. */
const INTERNAL_NAMES = /^[^.]+$|\.(internal|local|localdomain|lan|home\.arpa)$/;

type Deps = Pick<ApiContext, 'options'> & Partial<Pick<ApiContext, 'server'>>;

/** The address at which the client should make this transfer. `bytes` is undefined if the size is not known in advance. */
export function directUrlFor(request: FastifyRequest, { options, server }: Deps, bytes: number | undefined) {
  const url = server?.detour?.()?.routes?.directUrl;
  const bytesMin = options['network.directBytesMin'];
  if (server === undefined || url === undefined || bytesMin === null) return undefined;
  // The later chunks of an upload under the network's name would reach other machines.
  const isProxied = !isDirect(request) || (request.method === 'POST' && isUnderNetworkName(request, { server }));
  if (!isProxied || (bytes ?? bytesMin) < bytesMin || !canFollow(request)) return undefined;
  const { protocol, hostname } = new URL(url);
  if (protocol !== 'https:' && isSecure(request, options.publicUrl)) return undefined;
  const client = isDirect(request) ? request.clientAddress : String(request.headers['x-forwarded-for']);
  return mayReach(client, hostname) ? url : undefined;
}

/**
 * A direct upload keeps its address when the account moves. A former home that may not proxy for the account therefore redirects
 * each further chunk to the network's address. Returns whether the request is answered.
 */
export function redirectChunk({ context, detour: { routes }, request, reply }: Exchange, account: string): boolean {
  const url = context.server.networkUrl?.();
  const isChunk = request.routeOptions.url === `${UPLOAD_PATH}/:upload` && request.url.startsWith('/');
  if (url === undefined || !isChunk || !canFollow(request) || isUnderNetworkName(request, context)) return false;
  if (!url.startsWith('https:') && isSecure(request, context.options.publicUrl)) return false;
  if (!routes?.mayUseNetworkName(account)) return false;
  routes.lastProxiedAt = context.clock.monotonic();
  reply.header('cache-control', 'no-store').redirect(url + request.url, 307);
  return true;
}

export function installDirectDownloads(app: FastifyInstance, context: ApiContext): void {
  app.addHook('onSend', (request, reply, payload, done) => {
    const isDownload = request.method === 'GET' && reply.statusCode < 300 && reply.hasHeader('content-disposition');
    if (!isDownload || !(payload instanceof Readable) || !request.url.startsWith('/')) return done();
    const length = reply.getHeader('content-length');
    const url = directUrlFor(request, context, length === undefined ? undefined : Number(length));
    if (url === undefined) return done();
    payload.destroy();
    for (const name of ['content-length', 'content-range', 'content-disposition', 'etag']) reply.removeHeader(name);
    reply.code(307).type('text/plain').header('cache-control', 'no-store');
    reply.header('location', url + request.url);
    done(null, '');
  });
}

/** A coordinator on the same machine or private network verifies a URL that a client elsewhere cannot use. */
function mayReach(client: string, hostname: string): boolean {
  if (isLoopbackHost(hostname)) return isLoopbackHost(client);
  const isInternal = parseAddress(hostname) ? !isPublicAddress(hostname) : INTERNAL_NAMES.test(hostname);
  return !isInternal || (parseAddress(client) !== undefined && !isPublicAddress(client));
}

function canFollow(request: FastifyRequest): boolean {
  const { caller, cookies, headers } = request;
  // A client does not send its cookies to another host.
  if (caller?.via === 'session' || caller?.via === 'visitor' || cookies[LINKS_COOKIE] || hasKeyInUrl(request))
    return false;
  const stated = headers[DIRECT_HEADER];
  if (stated !== undefined) return stated === '1';
  // A redirect to another host drops `Authorization`, which a reverse proxy in front of the home may require.
  return headers.authorization === undefined && FOLLOWING_CLIENTS.test(headers['user-agent'] ?? '');
}
