/** Sends a request on through the tunnel, and repeats it only when that cannot do anything twice. */
import type { Writable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Whom } from '../../../protocol/calls/detour.js';
import { entranceErrors } from '../../../protocol/placement/proxies.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { isSafe, type ProxyOutcome, proxy } from '../../../protocol/wire/http-proxy.js';
import { KEPT_BYTES, type SentBody } from '../../../protocol/wire/sent-body.js';
import type { DetourLine } from '../../network/failover/detours.js';
import { detourErrors } from '../../network/failover/errors.js';
import type { ProxyRoute, RouteQuery } from '../../network/failover/proxy-routes.js';
import { homeErrors } from '../../network/homes/home-errors.js';
import { ARRIVAL_WAIT_MS } from '../../network/homes/homes.js';
import { isDirect } from '../http/administration.js';
import { hasEffects, isSecure } from '../http/auth.js';
import { isPageLoad, localTarget, noteHome } from '../http/moved.js';
import type { ApiContext } from '../http/route-file.js';
import { hasKeyInUrl, hostOf } from './requests.js';
import { isToolRequest } from './tool-origin.js';

export type Body = Pick<SentBody, 'isWhole' | 'sendTo' | 'stop' | 'release'>;

export interface Exchange {
  context: ApiContext;
  detour: DetourLine;
  request: FastifyRequest;
  reply: FastifyReply;
  body: Body;
}

const AGAIN_MS = 250;

/** A body that this node has read and not kept. */
export const CONSUMED_BODY: Body = { isWhole: false, sendTo: () => {}, stop: () => {}, release: () => {} };

/** Resolves with true when the request is answered, and with false when it is this node's own to answer. */
export async function sendToHome(
  exchange: Exchange,
  whom: Whom,
  isAlwaysProxied: boolean,
  { prefersRelay = false } = {},
): Promise<boolean> {
  const { context, detour, request, body } = exchange;
  const { clock } = context;
  const guide = detour.routes ?? detour.guide;
  const end = clock.monotonic() + ARRIVAL_WAIT_MS;
  // A large body can be sent only once, so it must not go to a former home.
  if (mayBeLarge(request)) detour.routes?.refresh(whom);
  for (let attempt = 0; ; attempt++) {
    const route = await choose(detour, { whom, client: request.clientAddress, isAlwaysProxied, prefersRelay });
    if (route.to === 'here') {
      if (attempt > 0 && request.raw.readableDidRead && request.body === undefined) return relayBack(exchange, whom);
      if (route.homeUrl !== undefined) noteHome(request, route.homeUrl);
      return false;
    }
    if (!isDirect(request)) {
      // A node never passes on what came through the tunnel, so no request goes in circles. Both nodes search again.
      guide.forget(whom);
      throw homeErrors('moved');
    }
    if (route.to === 'forbidden') return redirectOrThrow(exchange, route.homeUrl, route.error);
    if (isToolRequest(request)) return redirectOrThrow(exchange, route.homeUrl, entranceErrors('interactive-tool'));
    if (!body.isWhole) throw entranceErrors('moving');
    if ((await sendTo(exchange, route.peer)) === 'answered') return true;
    guide.forget(whom);
    if (!body.isWhole || clock.monotonic() >= end) throw entranceErrors('moving');
    prefersRelay = route.peer !== detour.routes?.coordinator && (detour.routes?.mayRelay(whom) ?? false);
    if (!prefersRelay || attempt > 0) await sleep(clock, AGAIN_MS);
  }
}

/** The account has moved here after the body went to another node. Only a new request can be parsed, so the gateway sends one. */
async function relayBack(exchange: Exchange, whom: Whom): Promise<true> {
  const { routes } = exchange.detour;
  if (routes?.mayRelay(whom) && (await sendTo(exchange, routes.coordinator)) === 'answered') return true;
  throw entranceErrors('moving');
}

/** Makes one attempt. Any result but `answered` means that the request may be sent again. Errors: `detour/broken`, `tunnel/busy`. */
export async function sendTo(exchange: Exchange, peerId: string): Promise<ProxyOutcome['kind']> {
  const { context, detour, request, reply, body } = exchange;
  const isRelay = peerId === detour.routes?.coordinator;
  const target = { peerId, name: isRelay ? 'coordinator' : detour.nameOf(peerId) };
  const proto = isSecure(request, context.options.publicUrl) ? 'https' : 'http';
  const forwarded = { client: request.clientAddress, proto, host: hostOf(request) };
  // The gateway has waited for a moving account already, so its answer is final.
  const options = { holdMoved: !isRelay, isRelay, body };
  const outcome = await proxy(detour.tunnel, request.raw, reply.raw, target, forwarded, options);
  if (outcome.kind === 'answered' || reply.raw.destroyed) {
    reply.hijack();
    return 'answered';
  }
  if (outcome.kind === 'unreached' && isDomainError(outcome.error, 'tunnel/busy')) throw outcome.error;
  if (outcome.kind === 'broken' && (!isSafe(request) || hasEffects(request))) {
    throw detourErrors('broken', { node: isRelay ? 'the coordinator' : target.name });
  }
  return outcome.kind;
}

/** A body that this node has read already. The request's headers are made to fit it. */
export function bodyFromText({ raw: { headers } }: FastifyRequest, text: string): Body {
  const bytes = Buffer.from(text);
  delete headers['transfer-encoding'];
  headers['content-length'] = String(bytes.length);
  return { isWhole: true, sendTo: (node: Writable) => void node.end(bytes), stop: () => {}, release: () => {} };
}

/** A program that embeds the server may give it a guide without routes. */
async function choose({ routes, guide }: DetourLine, query: RouteQuery): Promise<ProxyRoute> {
  if (routes !== undefined) return routes.choose(query);
  const peer = await guide.wayTo(query.whom, query.client);
  return peer === undefined ? { to: 'here' } : { to: 'peer', peer };
}

function mayBeLarge({ headers }: FastifyRequest): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > KEPT_BYTES.eachMax;
}

/** A browser is sent to the home. A script gets the error, because after a redirect it would keep sending its key here. */
function redirectOrThrow({ request, reply }: Exchange, homeUrl: string | undefined, error: Error): true {
  if (homeUrl === undefined || !isPageLoad(request) || hasKeyInUrl(request)) throw error;
  reply.header('cache-control', 'no-store').redirect(homeUrl + localTarget(request.url), 307);
  return true;
}
