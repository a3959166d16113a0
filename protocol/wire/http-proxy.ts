/**
 * Proxies one HTTP request to a node over `/galaxy/http/1`, streaming in both directions. The outcome determines
 * whether the request can be retried on another node:
 * - `unreached`: nothing was sent;
 * - `broken`: the request may have taken effect, but no response arrived;
 * - `moved`: the node did nothing, because it is not, or does not yet know that it is, the account's home;
 * - `answered`: the client has received at least the response headers.
 */

import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { finished } from 'node:stream';
import type { Clock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import { isChangeWait, MAY_WAIT_HEADER } from '../runtime/http/change-waits.js';
import { REQUEST_ID_HEADER } from '../runtime/http/request-id.js';
import { REQUEST_BODY_DISCARD_BYTES_MAX } from '../runtime/http/rest-of-body.js';
import { isJobSubmission, SUBMISSION_BURST_HEADER, SUBMISSION_SLOT_WAIT_MS } from '../runtime/http/submission-queue.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import {
  identifyTunnel,
  type KeyedSemaphore,
  TUNNEL_ID_HEADER,
  type TunnelAgent,
  type TunnelSocket,
} from './http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS } from './limits.js';
import { ReplayableRequestBody, RequestReplayMemoryBudget } from './replayable-body.js';
import { isLargeUploadChunk } from './upload-chunks.js';

export type HttpProxyOutcome =
  { kind: 'answered' } | { kind: 'moved' } | { kind: 'unreached'; error: Error } | { kind: 'broken'; error: Error };

export interface HttpProxyTargetNode {
  peerId: string;
  /** The node's name, used for the `X-Galaxy-Node` header if the response lacks it. */
  name: string;
}

export interface ForwardedRequestOrigin {
  client: string;
  proto: string;
  host: string;
  /** The PeerId of the node that relayed the request to the coordinator. */
  entrance?: string | undefined;
  /** Whether a burst of submissions competes with other requests at the gateway. */
  isInBurst?: boolean;
  /** Whether the request is a page's wait for a change, for which the proxy has reserved a place of its own. */
  mayWait?: boolean;
}

export interface HttpProxyRequestOptions {
  /** Additional response headers, such as the affinity cookie. */
  extra?: Record<string, string>;
  /** Whether to withhold a "moved" response from the client, so that the caller can retry on another node. */
  holdMoved?: boolean;
  /** Whether the target is the coordinator, which needs the network's cookies. */
  isRelay?: boolean;
  /** A replayable request body, for retries. By default the body is streamed without buffering. */
  body?: Pick<ReplayableRequestBody, 'sendTo' | 'stop' | 'release'>;
}

export interface HttpProxyDeps {
  agent: TunnelAgent;
  places: KeyedSemaphore;
  clock: Clock;
}

/** Hop-by-hop headers, which a proxy must not forward (RFC 9110, section 7.6.1). */
const HOP_BY_HOP = new Set([
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);
const NO_BUFFERING = new RequestReplayMemoryBudget({ eachMax: 0, allMax: 0 });
/** Bodies of at least this size bypass the HTTP parser, which saves more than opening another tunnel costs. */
export const UNPARSED_BODY_BYTES_MIN = 16 * 2 ** 20;
const ENTRANCE_HEADER = 'x-galaxy-entrance';
const PROXY_HEADERS = new Set([
  ENTRANCE_HEADER,
  MAY_WAIT_HEADER,
  SUBMISSION_BURST_HEADER,
  TUNNEL_ID_HEADER,
  'forwarded',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
  'x-real-ip',
  'cookie',
  // The secret of a sign-in proxy, which may be in front of a coordinator or of a node that does not use it.
  'gx-secret',
  'gx_secret',
]);

export function proxyRequestToNode(
  deps: HttpProxyDeps,
  request: IncomingMessage,
  response: ServerResponse,
  target: HttpProxyTargetNode,
  forwarded: ForwardedRequestOrigin,
  options: HttpProxyRequestOptions = {},
): Promise<HttpProxyOutcome> {
  const { clock, places } = deps;
  if (forwarded.mayWait) return send(deps, request, response, target, forwarded, options);
  const isSubmission = isJobSubmission(request);
  const waitMs = isSubmission ? SUBMISSION_SLOT_WAIT_MS : LIBP2P_PROTOCOL_LIMITS.http.deadlineMs / 2;
  // Deadlines are costly, so create one only if the request may have to wait for a slot.
  const slot =
    !isSubmission && places.hasRoom(target.peerId)
      ? places.take(target.peerId)
      : runWithTimeout(clock, waitMs, undefined, (limit) =>
          isSubmission ? places.takeForSubmission(target.peerId, limit) : places.take(target.peerId, limit),
        );
  return slot.then(
    (release) => send(deps, request, response, target, forwarded, options).finally(release),
    (error: unknown) => ({ kind: 'unreached', error: asError(error) }),
  );
}

function send(
  deps: HttpProxyDeps,
  request: IncomingMessage,
  response: ServerResponse,
  target: HttpProxyTargetNode,
  forwarded: ForwardedRequestOrigin,
  {
    extra = {},
    holdMoved = false,
    isRelay = false,
    body = new ReplayableRequestBody(request, NO_BUFFERING),
  }: HttpProxyRequestOptions,
): Promise<HttpProxyOutcome> {
  // A client that left while it waited for its slot emits no further `close`, so the request would hang.
  if (response.destroyed) return Promise.resolve({ kind: 'unreached', error: new Error('the client disconnected') });
  return new Promise((resolve) => {
    let reached = false;
    let isSettled = false;
    const headers = headersForNode(request, forwarded, isRelay);
    const tunnel = deps.agent.createTunnelId(target.peerId);
    if (tunnel !== undefined) headers[TUNNEL_ID_HEADER] = tunnel;
    const isChunk = isLargeUploadChunk(request);
    if (isChunk) headers.expect = '100-continue';
    const upstream = http.request({
      agent: deps.agent,
      host: target.peerId,
      method: request.method,
      path: request.url,
      headers,
      setHost: false,
      // This is an idle timeout for both directions. A waiting page gets a sign of life sooner.
      timeout: LIBP2P_PROTOCOL_LIMITS.http.deadlineMs * 2,
    });
    const abandon = () => response.writableFinished || upstream.destroy(new Error('the client disconnected'));
    response.once('close', abandon);
    const settle = (outcome: HttpProxyOutcome) => {
      isSettled = true;
      response.off('close', abandon);
      resolve(outcome);
    };

    const sendBody = () => {
      reached = true;
      // A client disconnect is handled through `response`, not through the body stream.
      body.sendTo(upstream);
    };
    upstream.once('socket', (socket) => {
      identifyTunnel({ socket, headers });
      if (isChunk) upstream.once('continue', sendBody);
      else sendBody();
    });
    upstream.on('timeout', () => upstream.destroy(new Error('the node did not respond in time')));
    upstream.on('information', () => {});
    upstream.once('response', (upstreamResponse) => {
      if (
        holdMoved &&
        isMovedResponse(upstreamResponse) &&
        (isSafeToRetryRequest(request) || hadNoEffect(upstreamResponse))
      ) {
        body.stop(upstream);
        upstreamResponse.on('error', () => {}).resume();
        // The connection can be reused only if the request was sent completely.
        if (!upstream.writableEnded) upstream.destroy();
        return settle({ kind: 'moved' });
      }
      body.release();
      const passed = headersForClient(upstreamResponse, target, extra);
      if (isChunk && isChunkCutShort(request, upstreamResponse)) {
        isSettled = true;
        body.stop(upstream);
        upstreamResponse.on('error', () => {});
        upstream.destroy();
        return void finished(request.resume(), () => {
          response.writeHead(204, passed).end();
          settle({ kind: 'answered' });
        });
      }
      response.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.statusMessage, passed);
      if (upstreamResponse.headers['content-type']?.startsWith('text/event-stream')) response.flushHeaders();
      pipeResponse(upstreamResponse, response, () => {
        upstream.destroy();
        settle({ kind: 'answered' });
      });
    });
    upstream.on('error', (error) => {
      // Leave the response alone: another node may be answering the client by now.
      if (isSettled) return;
      if (response.headersSent) {
        response.destroy();
        settle({ kind: 'answered' });
      } else settle(reached ? { kind: 'broken', error } : { kind: 'unreached', error });
    });
    upstream.once('close', () => {
      if (!isSettled && !response.headersSent)
        settle({
          kind: isChunk && !reached ? 'unreached' : 'broken',
          error: new Error('the node closed the connection'),
        });
    });
  });
}

/**
 * Pipes the upstream response to the client and propagates aborts, so that a truncated response never looks complete.
 * Avoids `pipeline`, which creates an abort signal and two errors even on success.
 */
function pipeResponse(upstreamResponse: IncomingMessage, response: ServerResponse, onDone: () => void): void {
  upstreamResponse.on('error', () => response.writableEnded || response.destroy());
  // If the client has already disconnected, no `close` event will follow.
  if (response.destroyed) {
    onDone();
    return;
  }
  response.on('error', () => response.destroy()).once('close', onDone);
  const length = Number(upstreamResponse.headers['content-length']);
  const hasBody = response.req.method !== 'HEAD' && [200, 206].includes(response.statusCode);
  if (hasBody && length >= UNPARSED_BODY_BYTES_MIN) copyUnparsedBody(upstreamResponse, response, length);
  else upstreamResponse.pipe(response);
}

/**
 * Writes a body of known length straight from the tunnel to the client, because the HTTP parser copies every byte into
 * new memory. The parser never sees the end of the response, so the tunnel is not reused.
 */
function copyUnparsedBody(upstreamResponse: IncomingMessage, response: ServerResponse, length: number): void {
  const tunnel = upstreamResponse.socket as unknown as TunnelSocket;
  tunnel.expect?.(length);
  // Another tunnel, unlike a TCP socket, may still hold the bytes after a write has completed.
  const copiesWrites = response.socket instanceof Socket;
  let left = length;
  const write = (bytes: Buffer, onWritten?: (error: Error | null | undefined) => void) => {
    if (bytes.length > left) throw new Error('the node sent more than the announced length');
    left -= bytes.length;
    response.write(bytes, onWritten);
    if (left === 0) response.end();
  };
  upstreamResponse.on('data', write).prependOnceListener('end', () => delete tunnel.divert);
  tunnel.divert = async (bytes) => {
    // Send the bytes that arrived with the headers first. Each `read` emits them as `data`.
    while (tunnel.read() !== null || upstreamResponse.read() !== null);
    await new Promise<void>((resolve, reject) => write(bytes, (error) => (error ? reject(error) : resolve())));
    if (copiesWrites) tunnel.giveBack?.(bytes);
  };
}

/**
 * Whether a node has stored only the start of a chunk, because the account is moving. Most clients read no response
 * before they have sent everything, so the proxy first discards the rest, however slowly it arrives.
 */
function isChunkCutShort({ complete, headers }: IncomingMessage, { statusCode }: IncomingMessage): boolean {
  return statusCode === 204 && !complete && Number(headers['content-length']) <= REQUEST_BODY_DISCARD_BYTES_MAX;
}

/** Whether a response says that the account has moved: a 307 (pages) or 410 with the `x-galaxy-moved` header. */
function isMovedResponse({ statusCode, headers }: IncomingMessage): boolean {
  return (statusCode === 410 || statusCode === 307) && headers['x-galaxy-moved'] !== undefined;
}

/** Whether the node reports that the request had no effect before the account moved. */
function hadNoEffect({ headers }: IncomingMessage): boolean {
  return headers['x-galaxy-effect'] === 'none';
}

function headersForNode(
  request: IncomingMessage,
  forwarded: ForwardedRequestOrigin,
  isRelay: boolean,
): http.OutgoingHttpHeaders {
  const headers: http.OutgoingHttpHeaders = {};
  const named = namedByConnection(request.headers.connection);
  for (const [name, value] of Object.entries(request.headers)) {
    if (!HOP_BY_HOP.has(name) && !PROXY_HEADERS.has(name) && !named.has(name)) headers[name] = value;
  }
  if (request.headers['transfer-encoding'] !== undefined) headers['transfer-encoding'] = 'chunked';
  const cookie = isRelay ? request.headers.cookie : stripNetworkCookies(request.headers.cookie);
  if (cookie !== undefined) headers.cookie = cookie;
  // Always forward the request id, even if the client lists it in `Connection`.
  const id = request.headers[REQUEST_ID_HEADER];
  if (id !== undefined) headers[REQUEST_ID_HEADER] = id;
  headers['x-forwarded-for'] = forwarded.client;
  headers['x-forwarded-proto'] = forwarded.proto;
  headers['x-forwarded-host'] = forwarded.host;
  if (forwarded.isInBurst) headers[SUBMISSION_BURST_HEADER] = '1';
  if (forwarded.mayWait) headers[MAY_WAIT_HEADER] = '1';
  if (forwarded.entrance !== undefined) headers[ENTRANCE_HEADER] = forwarded.entrance;
  return headers;
}

function headersForClient(
  upstreamResponse: IncomingMessage,
  target: HttpProxyTargetNode,
  extra: Record<string, string>,
): http.OutgoingHttpHeaders {
  const headers: http.OutgoingHttpHeaders = {};
  const named = namedByConnection(upstreamResponse.headers.connection);
  for (const [name, value] of Object.entries(upstreamResponse.headers)) {
    if (!HOP_BY_HOP.has(name) && !named.has(name)) headers[name] = value;
  }
  // This header would let a node's service worker control the whole origin, including the operator's dashboard.
  delete headers['service-worker-allowed'];
  headers['x-galaxy-node'] ??= encodeURI(target.name);
  for (const [name, value] of Object.entries(extra)) {
    const before = headers[name];
    if (name === 'set-cookie' && before !== undefined) headers[name] = [...[before].flat().map(String), value];
    else headers[name] = value;
  }
  return headers;
}

function namedByConnection(value: string | undefined): Set<string> {
  return new Set((value ?? '').split(',').map((name) => name.trim().toLowerCase()));
}

/** Whether a request is safe to retry: a GET or HEAD without a method override header, which TUS clients use. */
export function isSafeToRetryRequest({
  method,
  headers,
}: {
  method?: string | undefined;
  headers: Record<string, string | string[] | undefined>;
}): boolean {
  return (method === 'GET' || method === 'HEAD') && headers['x-http-method-override'] === undefined;
}

/** For the gateway, which has no route table. A test compares it with the node's routes that state `createsItem`. */
const CREATING_GETS = /^\/(history\/create_new_current|tool_runner|workflow\/imp)\/?(\?|$)/;

/** Whether a request can be sent again although the node may already have handled it. */
export function mayResendRequest(request: Pick<IncomingMessage, 'method' | 'url' | 'headers'>): boolean {
  return isSafeToRetryRequest(request) && !CREATING_GETS.test(request.url ?? '');
}

/** Removes the network's own cookies from a `Cookie` header before it is forwarded to a node. */
export function stripNetworkCookies(header: string | undefined): string | undefined {
  if (header === undefined) return undefined;
  const kept = header.split(';').filter((pair) => !pair.trim().startsWith('galaxy_network'));
  const text = kept.join(';').trim();
  return text === '' ? undefined : text;
}

/** Returns the authenticated PeerId of the peer that tunnelled a request, if any. */
export function getTunnelPeer({ socket }: IncomingMessage): string | undefined {
  return (socket as { remotePeer?: string }).remotePeer;
}

/** Whether a request waits for changes, and may stay open because it holds no ordinary slot of a proxying peer. */
export function mayHoldRequest(request: IncomingMessage): boolean {
  return isChangeWait(request) && (getTunnelPeer(request) === undefined || MAY_WAIT_HEADER in request.headers);
}

/**
 * Returns the peers that proxied a request and can read it. The entrance node's identity is not authenticated, so use
 * the result only to restrict access.
 */
export function getProxyingPeers(request: IncomingMessage): string[] {
  const peer = getTunnelPeer(request);
  const entrance = request.headers[ENTRANCE_HEADER];
  if (peer === undefined) return [];
  return typeof entrance === 'string' ? [peer, entrance] : [peer];
}
