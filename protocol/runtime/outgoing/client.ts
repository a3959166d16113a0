/**
 * This folder sends requests to other services, through the site's forward proxy if there is one.
 *
 * This file is the HTTP client. The proxy libraries choose a tunnel's target from the URL, but downloads must be able to
 * tunnel to an address that they have checked, and FTP needs the bare tunnel.
 */
import { once } from 'node:events';
import http, { type ClientRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import https from 'node:https';
import { connect as connectTcp, isIP, isIPv6, type LookupFunction, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { extendConnectionAttempts } from './connection-attempts.js';
import { getBareHostname, getBasicAuthorization, getUrlPort, selectProxy } from './proxy-settings.js';

const IDLE_MS = 5 * 60_000;
const TUNNEL_MS = 60_000;
const ADDRESSES_MAX = 4;
const BODILESS_STATUSES = [204, 205, 304];

// Every process and thread that contacts other services loads this module, also in a program that embeds a node.
extendConnectionAttempts();

/** How a request reaches its server. */
export interface OutgoingRoute {
  proxy?: URL | undefined;
  /** The only addresses to connect to. Without them, the proxy or the system resolves the URL's host. */
  addresses?: readonly string[] | undefined;
}

export interface OutgoingRequest {
  method: string;
  headers: Record<string, string>;
  body?: string | Buffer | undefined;
  signal: AbortSignal;
  /** How long the server may send nothing. */
  idleMs: number;
}

/** The proxy is unreachable or rejected a request. Users may see the message, so it omits the proxy's URL. */
export class ForwardProxyError extends Error {
  constructor(
    message: string,
    /** The proxy's HTTP status, if it responded. */
    readonly status?: number,
  ) {
    super(message);
  }
}

export function isTunnelForbidden(error: unknown): error is ForwardProxyError {
  return error instanceof ForwardProxyError && (error.status === 403 || error.status === 405);
}

export class IdleConnectionError extends Error {}

/** Sends one request on a new connection, because an open one may lead to an address that is not in the route. */
export async function sendOutgoingRequest(
  url: URL,
  { proxy, addresses }: OutgoingRoute,
  request: OutgoingRequest,
): Promise<IncomingMessage> {
  const { method, signal } = request;
  const isTls = url.protocol === 'https:';
  const options = { method, signal, headers: { host: url.host, ...request.headers }, timeout: request.idleMs };
  const send = (connection: RequestOptions) =>
    awaitResponse((isTls ? https : http).request(url, { ...options, ...connection }), request);
  if (proxy === undefined) return send({ agent: false, lookup: addresses && createFixedLookup(addresses) });
  if (!isTls && addresses === undefined) return forward(proxy, url, request);

  const host = getBareHostname(url);
  const socket = await tryAddresses(addresses ?? [host], (one) => openProxyTunnel(proxy, one, getUrlPort(url), signal));
  try {
    const connection = isTls ? await startTls(socket, host, signal, request.idleMs) : socket;
    return await send({ createConnection: () => connection });
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/** Like `fetch`, but obeys the proxy variables. Through a proxy it buffers the request's body and never redirects. */
export const outgoingFetch: typeof fetch = async (input, init) => {
  const url = new URL(input instanceof Request ? input.url : input);
  const proxy = selectProxy(url);
  if (proxy === undefined) return fetch(input, init);
  const request = new Request(input, init);
  const response = await sendOutgoingRequest(
    url,
    { proxy },
    {
      method: request.method,
      headers: {
        'user-agent': 'distributed-galaxy',
        'accept-encoding': 'identity',
        ...Object.fromEntries(request.headers),
      },
      body: request.body === null ? undefined : Buffer.from(await request.arrayBuffer()),
      // A request's own signal stops following the caller's once the request has been garbage-collected.
      signal: init?.signal ?? request.signal,
      idleMs: IDLE_MS,
    },
  );
  const { statusCode: status = 0, statusMessage: statusText = '' } = response;
  const headers = new Headers();
  for (const [name, values = []] of Object.entries(response.headersDistinct))
    for (const value of values) headers.append(name, value);
  const hasBody = request.method !== 'HEAD' && !BODILESS_STATUSES.includes(status);
  if (!hasBody) response.resume();
  return new Response(hasBody ? (Readable.toWeb(response) as ReadableStream) : null, { status, statusText, headers });
};

/**
 * Connects to a URL's server, with TLS for https. If the proxy variables name a proxy, the socket is a tunnel, and only
 * the proxy resolves the host's name.
 * @throws `ForwardProxyError`, or the socket's error
 */
export async function connectToServer(url: URL, signal: AbortSignal): Promise<Socket> {
  const [proxy, host, port] = [selectProxy(url), getBareHostname(url), getUrlPort(url)];
  const socket = proxy === undefined ? connectTcp({ host, port }) : await openProxyTunnel(proxy, host, port, signal);
  try {
    if (proxy === undefined) await once(socket, 'connect', { signal });
    socket.setNoDelay();
    return url.protocol === 'https:' ? await startTls(socket, host, signal, IDLE_MS) : socket;
  } catch (error) {
    socket.on('error', () => {}).destroy();
    throw error;
  }
}

/**
 * Completes a TLS handshake on an open socket. Send the request before any further I/O: Node.js refuses a socket with
 * unread bytes, and the server's handshake messages and session tickets are such bytes.
 */
async function startTls(socket: Socket, host: string, signal: AbortSignal, idleMs: number): Promise<Socket> {
  const secured = connectTls({ socket, host, servername: serverNameOf(host) });
  const onTimeout = () => secured.destroy(idleError(idleMs));
  secured.setTimeout(idleMs, onTimeout);
  try {
    await once(secured, 'secureConnect', { signal });
    return secured.setTimeout(0).off('timeout', onTimeout);
  } catch (error) {
    secured.on('error', () => {}).destroy();
    throw error;
  }
}

/**
 * Opens a TCP connection through a proxy with CONNECT.
 * @throws `ForwardProxyError`
 */
export function openProxyTunnel(proxy: URL, host: string, port: number, signal: AbortSignal): Promise<Socket> {
  const target = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
  return new Promise((resolve, reject) => {
    const options = { method: 'CONNECT', path: target, headers: { host: target }, signal, timeout: TUNNEL_MS };
    const outgoing = requestFromProxy(proxy, options);
    outgoing.on('timeout', () => outgoing.destroy(new IdleConnectionError()));
    outgoing.on('error', (error) => reject(signal.aborted ? signal.reason : unreachableError(error)));
    outgoing.on('connect', ({ statusCode = 0 }, socket, head) => {
      if (statusCode < 200 || statusCode >= 300) {
        socket.destroy();
        return reject(rejectionError(statusCode, target));
      }
      // An FTP server's greeting can arrive together with the proxy's response.
      if (head.length > 0) socket.unshift(head);
      resolve(socket.setTimeout(0).on('error', reject));
    });
    outgoing.end();
  });
}

/** Puts IPv4 first, because a missing IPv6 route may cost a timeout. */
function sortByFamily(addresses: readonly string[]): string[] {
  return addresses.toSorted((a, b) => isIP(a) - isIP(b));
}

/** Returns the first connection that succeeds. */
export async function tryAddresses<T>(
  addresses: readonly string[],
  connect: (address: string) => Promise<T>,
): Promise<T> {
  let failure: unknown;
  for (const address of sortByFamily(addresses).slice(0, ADDRESSES_MAX)) {
    try {
      return await connect(address);
    } catch (error) {
      failure ??= error;
    }
  }
  throw failure;
}

/** Lets the proxy fetch a plain http URL. Most proxies allow tunnels only to port 443. */
async function forward(proxy: URL, url: URL, request: OutgoingRequest): Promise<IncomingMessage> {
  const { method, signal, idleMs } = request;
  const authorization = getBasicAuthorization(url);
  const headers = { host: url.host, ...(authorization && { authorization }), ...request.headers };
  const path = url.origin + url.pathname + url.search;
  const outgoing = requestFromProxy(proxy, { method, path, headers, signal, timeout: idleMs });
  const response = await awaitResponse(outgoing, request).catch((error: Error) => {
    throw signal.aborted || error instanceof IdleConnectionError ? error : unreachableError(error);
  });
  const { statusCode = 0 } = response;
  if (statusCode === 407) {
    response.destroy();
    throw rejectionError(statusCode, url.host);
  }
  // The proxy's own errors cannot be told from the server's.
  if (statusCode >= 400) response.statusMessage += ' (through the proxy)';
  return response;
}

function requestFromProxy(proxy: URL, options: RequestOptions): ClientRequest {
  const host = getBareHostname(proxy);
  const authorization = getBasicAuthorization(proxy);
  // Without `servername`, the proxy's certificate would be checked against the Host header.
  const connection = { host, port: getUrlPort(proxy), servername: serverNameOf(host), agent: false };
  const outgoing = (proxy.protocol === 'https:' ? https : http).request({ ...options, ...connection });
  return authorization === undefined ? outgoing : outgoing.setHeader('proxy-authorization', authorization);
}

function awaitResponse(outgoing: ClientRequest, { body, idleMs }: OutgoingRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    outgoing.on('error', reject).on('response', (response) => {
      // Node.js ends a body of unknown length normally after a reset or a timeout, so a part would pass for the whole.
      // For any other body, it reports a timeout as a reset.
      outgoing.on('error', (error) => {
        const isMisreported = isDelimitedByClose(response) || error instanceof IdleConnectionError;
        if (!response.complete && isMisreported) response.destroy(error);
      });
      resolve(response);
    });
    // Node.js closes the request without an error after status 101.
    outgoing.on('close', () => reject(new Error('its server ended the exchange without a usable response')));
    outgoing.setTimeout(idleMs, () => outgoing.destroy(idleError(idleMs)));
    outgoing.end(body);
  });
}

/** Whether only the end of the connection marks the end of the body (RFC 9112, 6.3). */
function isDelimitedByClose({ headers }: IncomingMessage): boolean {
  return headers['content-length'] === undefined && !/chunked$/i.test(headers['transfer-encoding'] ?? '');
}

function idleError(idleMs: number): IdleConnectionError {
  return new IdleConnectionError(`its server sent nothing for ${idleMs / 1000} seconds`);
}

function unreachableError({ code = 'no response' }: NodeJS.ErrnoException): ForwardProxyError {
  return new ForwardProxyError(`the connection to the proxy failed (${code})`);
}

function rejectionError(status: number, target: string): ForwardProxyError {
  const reason = [401, 407].includes(status)
    ? 'requires a valid user name and password in the proxy variables'
    : `${status >= 500 ? 'could not open' : 'does not allow'} a connection to ${target}`;
  return new ForwardProxyError(`the proxy ${reason} (status ${status})`, status);
}

/** TLS does not allow an IP address as the server name (RFC 6066, 3). */
function serverNameOf(host: string): string {
  return isIP(host) ? '' : host;
}

function createFixedLookup(addresses: readonly string[]): LookupFunction {
  const known = sortByFamily(addresses).map((address) => ({ address, family: isIP(address) }));
  return (_host, { all }, done) => {
    if (all) done(null, known);
    else done(null, known[0]?.address ?? '', known[0]?.family);
  };
}
