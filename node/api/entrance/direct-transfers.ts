/**
 * Lets large downloads and resumable uploads bypass the proxy. The home decides, because it knows the size, so this
 * works behind the coordinator and behind every entrance. The client repeats its own `x-api-key` header, so no URL
 * carries a credential.
 */
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { isLoopbackHost, isPublicAddress, parseIpAddress } from '../../../protocol/runtime/addresses.js';
import { TUS_UPLOAD_URL_PATH } from '../../data/uploads/uploads.js';
import { isDirectClientRequest } from '../http/administration.js';
import { isHttpsRequest, SHARING_LINKS_COOKIE } from '../http/cookies.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';
import type { RequestToForwardToPeer } from './forwarding.js';
import { hasApiKeyInUrl, isAddressedToNetworkWideHost } from './requests.js';

/** Request header that enables (`1`) or disables (`0`) transfers that bypass the proxy. */
const DIRECT_HEADER = 'x-galaxy-direct';
/** User agents that follow redirects by default and resend their headers. curl is excluded, since it needs `-L`. */
const FOLLOWING_CLIENTS = /^(python-requests|bioblend|wget)\//i;
/** Host names that the public DNS does not resolve. */
const INTERNAL_NAMES = /^[^.]+$|\.(internal|local|localdomain|lan|home\.arpa)$/;

type Deps = Pick<ApiRouteDepsAndOptions, 'options'> & Partial<Pick<ApiRouteDepsAndOptions, 'server'>>;

/** Returns this node's URL if a transfer should bypass the proxy. `bytes` is undefined if the size is unknown. */
export function getDirectTransferUrl(request: FastifyRequest, { options, server }: Deps, bytes: number | undefined) {
  const url = server?.detour?.()?.routes?.directUrl;
  const bytesMin = options['network.directBytesMin'];
  if (server === undefined || url === undefined || bytesMin === null) return undefined;
  // An upload created at the network's host name counts as proxied, because later chunks may reach other machines.
  const isProxied =
    !isDirectClientRequest(request) || (request.method === 'POST' && isAddressedToNetworkWideHost(request, { server }));
  if (!isProxied || (bytes ?? bytesMin) < bytesMin || !canFollow(request)) return undefined;
  const { protocol, hostname } = new URL(url);
  if (protocol !== 'https:' && isHttpsRequest(request, options.publicUrl)) return undefined;
  const client = isDirectClientRequest(request) ? request.clientAddress : String(request.headers['x-forwarded-for']);
  return mayReach(client, hostname) ? url : undefined;
}

/**
 * Like `getDirectTransferUrl`, for a new upload. Its URL must outlast this node, so it stays at the proxy unless the
 * client asks otherwise, or the account's placement rules exclude a machine behind the network's address.
 */
export function getDirectUploadUrl(request: FastifyRequest, deps: Deps, account: string, bytes: number | undefined) {
  const isRestricted = deps.server?.detour?.()?.routes?.mayUseNetworkName(account) === false;
  return isRestricted || request.headers[DIRECT_HEADER] === '1'
    ? getDirectTransferUrl(request, deps, bytes)
    : undefined;
}

/**
 * Redirects an upload chunk to the network's address if the account has moved and this node may not proxy for it. A
 * direct upload's URL still points at the former home. Returns whether a response was sent.
 */
export function redirectMovedAccountUploadChunk(
  { context, detour: { routes }, request, reply }: RequestToForwardToPeer,
  account: string,
): boolean {
  const url = context.server.networkUrl?.();
  const isChunk = request.routeOptions.url === `${TUS_UPLOAD_URL_PATH}/:upload` && request.url.startsWith('/');
  if (url === undefined || !isChunk || !canFollow(request) || isAddressedToNetworkWideHost(request, context))
    return false;
  if (!url.startsWith('https:') && isHttpsRequest(request, context.options.publicUrl)) return false;
  if (!routes?.mayUseNetworkName(account)) return false;
  routes.lastProxiedAt = context.clock.monotonic();
  reply.header('cache-control', 'no-store').redirect(url + request.url, 307);
  return true;
}

export function installDirectDownloads(app: FastifyInstance, context: ApiRouteDepsAndOptions): void {
  app.addHook('onSend', (request, reply, payload, done) => {
    const isDownload = request.method === 'GET' && reply.statusCode < 300 && reply.hasHeader('content-disposition');
    if (!isDownload || !(payload instanceof Readable) || !request.url.startsWith('/')) return done();
    const length = reply.getHeader('content-length');
    const url = getDirectTransferUrl(request, context, length === undefined ? undefined : Number(length));
    if (url === undefined) return done();
    payload.destroy();
    for (const name of ['content-length', 'content-range', 'content-disposition', 'etag']) reply.removeHeader(name);
    reply.code(307).type('text/plain').header('cache-control', 'no-store');
    reply.header('location', url + request.url);
    done(null, '');
  });
}

/**
 * Whether the client can plausibly reach `hostname`. A URL that the coordinator verified may be loopback or private.
 */
function mayReach(client: string, hostname: string): boolean {
  if (isLoopbackHost(hostname)) return isLoopbackHost(client);
  const isInternal = parseIpAddress(hostname) ? !isPublicAddress(hostname) : INTERNAL_NAMES.test(hostname);
  return !isInternal || (parseIpAddress(client) !== undefined && !isPublicAddress(client));
}

function canFollow(request: FastifyRequest): boolean {
  const { caller, cookies, headers } = request;
  // Do not redirect a request that relies on cookies, because a client does not send them to another host.
  if (
    caller?.via === 'session' ||
    caller?.via === 'visitor' ||
    cookies[SHARING_LINKS_COOKIE] ||
    hasApiKeyInUrl(request)
  )
    return false;
  const stated = headers[DIRECT_HEADER];
  if (stated !== undefined) return stated === '1';
  // A redirect to another host drops `Authorization`, which a reverse proxy in front of the home may require.
  return headers.authorization === undefined && FOLLOWING_CLIENTS.test(headers['user-agent'] ?? '');
}
