/**
 * Hands one request to a node over `/galaxy/http/1` and its answer back, both streamed, never buffered.
 *
 * What happened is told apart exactly, because it decides whether another node may be asked: `unreached` means that not
 * one byte of the request left; `broken` that it may have taken effect and no answer came; `moved` that the node says
 * that the account is at home elsewhere, or does not know yet that it is at home there, and that it has done nothing;
 * `answered` that the client has got at least the head of an answer.
 */

import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import type { Clock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import { POLICY_HEADER, proxiedPolicy } from '../runtime/http/content-policy.js';
import { REQUEST_ID_HEADER } from '../runtime/http/request-id.js';
import { within } from '../runtime/waiting/deadline.js';
import type { Places, TunnelAgent } from './http-tunnel.js';
import { LIMITS } from './limits.js';
import { KeptShare, SentBody } from './sent-body.js';

export type ProxyOutcome =
  | { kind: 'answered' }
  | { kind: 'moved' }
  | { kind: 'unreached'; error: Error }
  | { kind: 'broken'; error: Error };

export interface ProxyTarget {
  peerId: string;
  /** For `X-Galaxy-Node`, when the node does not say it. */
  name: string;
}

export interface ForwardedFor {
  client: string;
  proto: string;
  host: string;
  /** The PeerId of the node that relayed the request to the coordinator. */
  entrance?: string | undefined;
}

export interface ProxyOptions {
  /** More headers of the answer: the affinity cookie. */
  extra?: Record<string, string>;
  /** Keep an answer `moved` back from the client, who then knows nothing of it. */
  holdMoved?: boolean;
  /** The target is the coordinator, which needs the network's cookies. */
  isRelay?: boolean;
  /** To be sent again by the caller when the outcome allows it; left out, it streams through. */
  body?: Pick<SentBody, 'sendTo' | 'stop' | 'release'>;
}

export interface ProxyDeps {
  agent: TunnelAgent;
  places: Places;
  clock: Clock;
}

/** Headers for one hop (RFC 9110, section 7.6.1), and what only a trusted proxy may say. */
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
const KEEP_NOTHING = new KeptShare({ eachMax: 0, allMax: 0 });
const ENTRANCE_HEADER = 'x-galaxy-entrance';
const OURS = new Set([
  ENTRANCE_HEADER,
  'forwarded',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
  'x-real-ip',
  'cookie',
]);

export function proxy(
  deps: ProxyDeps,
  request: IncomingMessage,
  response: ServerResponse,
  target: ProxyTarget,
  forwarded: ForwardedFor,
  options: ProxyOptions = {},
): Promise<ProxyOutcome> {
  const { clock, places } = deps;
  // Only a request that has to wait needs a deadline, which is dear to make.
  const place = places.hasRoom(target.peerId)
    ? places.take(target.peerId)
    : within(clock, LIMITS.http.deadlineMs / 2, undefined, (limit) => places.take(target.peerId, limit));
  return place.then(
    (release) => send(deps, request, response, target, forwarded, options).finally(release),
    (error: unknown) => ({ kind: 'unreached', error: asError(error) }),
  );
}

function send(
  deps: ProxyDeps,
  request: IncomingMessage,
  response: ServerResponse,
  target: ProxyTarget,
  forwarded: ForwardedFor,
  { extra = {}, holdMoved = false, isRelay = false, body = new SentBody(request, KEEP_NOTHING) }: ProxyOptions,
): Promise<ProxyOutcome> {
  return new Promise((resolve) => {
    let reached = false;
    let isSettled = false;
    const upstream = http.request({
      agent: deps.agent,
      host: target.peerId,
      method: request.method,
      path: request.url,
      headers: headersForNode(request, forwarded, isRelay),
      setHost: false,
      // Counts silence in both directions; a long job is answered by polling, not by a silent connection.
      timeout: LIMITS.http.deadlineMs * 2,
    });
    const abandon = () => response.writableFinished || upstream.destroy(new Error('the client went away'));
    response.once('close', abandon);
    const settle = (outcome: ProxyOutcome) => {
      isSettled = true;
      response.off('close', abandon);
      resolve(outcome);
    };

    upstream.once('socket', () => {
      reached = true;
      // What becomes of the client is seen at `response`.
      body.sendTo(upstream);
    });
    upstream.on('timeout', () => upstream.destroy(new Error('the node was silent for too long')));
    upstream.on('information', () => {});
    upstream.once('response', (answer) => {
      if (holdMoved && saysMoved(answer) && (isSafe(request) || hadNoEffect(answer))) {
        body.stop(upstream);
        answer.on('error', () => {}).resume();
        // The connection is good for another request only when this one was sent to its end.
        if (!upstream.writableEnded) upstream.destroy();
        return settle({ kind: 'moved' });
      }
      body.release();
      const passed = headersForClient(answer, target, extra);
      const policy = passed[POLICY_HEADER];
      if (typeof policy === 'string') passed[POLICY_HEADER] = proxiedPolicy(policy, request.url ?? '/');
      response.writeHead(answer.statusCode ?? 502, answer.statusMessage, passed);
      if (answer.headers['content-type']?.startsWith('text/event-stream')) response.flushHeaders();
      passOn(answer, response, () => {
        upstream.destroy();
        settle({ kind: 'answered' });
      });
    });
    upstream.on('error', (error) => {
      // By now the client may be getting the answer of another node.
      if (isSettled) return;
      if (response.headersSent) {
        response.destroy();
        settle({ kind: 'answered' });
      } else settle(reached ? { kind: 'broken', error } : { kind: 'unreached', error });
    });
    upstream.once('close', () => {
      if (!isSettled && !response.headersSent)
        settle({ kind: 'broken', error: new Error('the node closed the connection') });
    });
  });
}

/**
 * What breaks off on one side breaks off on the other, so half an answer never looks whole. Rejected: `pipeline`, which
 * makes an abort signal and two errors with their stacks for every answer that goes well.
 */
function passOn(answer: IncomingMessage, response: ServerResponse, onOver: () => void): void {
  answer.on('error', () => response.destroy());
  // No `close` follows when the client has gone already.
  if (response.destroyed) onOver();
  else answer.pipe(response.on('error', () => response.destroy()).once('close', onOver));
}

/** By the header, which a node adds to its redirect of a page and to its 410 for everything else. */
function saysMoved({ statusCode, headers }: IncomingMessage): boolean {
  return (statusCode === 410 || statusCode === 307) && headers['x-galaxy-moved'] !== undefined;
}

/** The node's own word, which it gives for each request: it knows what was done before the account left. */
function hadNoEffect({ headers }: IncomingMessage): boolean {
  return headers['x-galaxy-effect'] === 'none';
}

function headersForNode(request: IncomingMessage, forwarded: ForwardedFor, isRelay: boolean): http.OutgoingHttpHeaders {
  const headers: http.OutgoingHttpHeaders = {};
  const named = namedByConnection(request.headers.connection);
  for (const [name, value] of Object.entries(request.headers)) {
    if (!HOP_BY_HOP.has(name) && !OURS.has(name) && !named.has(name)) headers[name] = value;
  }
  if (request.headers['transfer-encoding'] !== undefined) headers['transfer-encoding'] = 'chunked';
  const cookie = isRelay ? request.headers.cookie : cookiesForNode(request.headers.cookie);
  if (cookie !== undefined) headers.cookie = cookie;
  // The door has settled it; a client that names it in `Connection` does not take it away.
  const id = request.headers[REQUEST_ID_HEADER];
  if (id !== undefined) headers[REQUEST_ID_HEADER] = id;
  headers['x-forwarded-for'] = forwarded.client;
  headers['x-forwarded-proto'] = forwarded.proto;
  headers['x-forwarded-host'] = forwarded.host;
  if (forwarded.entrance !== undefined) headers[ENTRANCE_HEADER] = forwarded.entrance;
  return headers;
}

function headersForClient(
  answer: IncomingMessage,
  target: ProxyTarget,
  extra: Record<string, string>,
): http.OutgoingHttpHeaders {
  const headers: http.OutgoingHttpHeaders = {};
  const named = namedByConnection(answer.headers.connection);
  for (const [name, value] of Object.entries(answer.headers)) {
    if (!HOP_BY_HOP.has(name) && !named.has(name)) headers[name] = value;
  }
  // With it a node's service worker could take over the whole origin, and so the operator's page.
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

/**
 * Whether it may be sent twice. Behind strict proxies clients name another method in a header (TUS), which the node obeys;
 * the method of the request says nothing then.
 */
export function isSafe({
  method,
  headers,
}: {
  method?: string | undefined;
  headers: Record<string, string | string[] | undefined>;
}): boolean {
  return (method === 'GET' || method === 'HEAD') && headers['x-http-method-override'] === undefined;
}

/** The `Cookie` header as a node may see it: without the network's own cookies. */
export function cookiesForNode(header: string | undefined): string | undefined {
  if (header === undefined) return undefined;
  const kept = header.split(';').filter((pair) => !pair.trim().startsWith('galaxy_network'));
  const text = kept.join(';').trim();
  return text === '' ? undefined : text;
}

/** The peer through whose tunnel a request came, as proven by the connection. */
export function tunnelPeerOf({ socket }: IncomingMessage): string | undefined {
  return (socket as { remotePeer?: string }).remotePeer;
}

/** The peers that can read a request and its response. The header is not proven, so it may only restrict access. */
export function proxiesOf(request: IncomingMessage): string[] {
  const peer = tunnelPeerOf(request);
  const entrance = request.headers[ENTRANCE_HEADER];
  if (peer === undefined) return [];
  return typeof entrance === 'string' ? [peer, entrance] : [peer];
}
