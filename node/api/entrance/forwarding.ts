/**
 * This folder routes requests for accounts whose home is another node.
 *
 * Forwards HTTP requests to other peers through the tunnel, retrying only when no effect can be duplicated.
 */
import type { Writable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { AccountIdOrLogin } from '../../../protocol/calls/fallback-routing.js';
import { proxyPermissionErrors } from '../../../protocol/placement/proxies.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { CHANGE_WAITS_PER_ADDRESS_MAX } from '../../../protocol/runtime/http/change-waits.js';
import {
  type HttpProxyOutcome,
  mayHoldRequest,
  mayResendRequest,
  proxyRequestToNode,
} from '../../../protocol/wire/http-proxy.js';
import {
  DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS,
  type ReplayableRequestBody,
} from '../../../protocol/wire/replayable-body.js';
import { fallbackUserRoutingErrors } from '../../network/failover/errors.js';
import type { NodeToNodeHttpProxyServices } from '../../network/failover/fallback-router.js';
import type { AccountProxyDecision, AccountProxyTargetQuery } from '../../network/failover/proxy-routes.js';
import { accountHomeErrors } from '../../network/homes/home-errors.js';
import { ACCOUNT_ARRIVAL_WAIT_MS } from '../../network/homes/homes.js';
import { isDirectClientRequest } from '../http/administration.js';
import { isStateChangingRequest } from '../http/auth.js';
import { isHttpsRequest } from '../http/cookies.js';
import { isPageLoad, setHomeUrlForMovedResponse, toSafeRedirectPath } from '../http/moved.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';
import { canForwardPassword, getRequestHost, hasApiKeyInUrl } from './requests.js';
import { isInteractiveToolRequest } from './tool-origin.js';

export type ForwardableBody = Pick<ReplayableRequestBody, 'isWhole' | 'sendTo' | 'stop' | 'release'>;

export interface RequestToForwardToPeer {
  context: ApiRouteDepsAndOptions;
  detour: NodeToNodeHttpProxyServices;
  request: FastifyRequest;
  reply: FastifyReply;
  body: ForwardableBody;
}

const RETRY_DELAY_MS = 250;

/** Placeholder for a request body that was read without being buffered, and so cannot be forwarded. */
export const CONSUMED_BODY: ForwardableBody = { isWhole: false, sendTo: () => {}, stop: () => {}, release: () => {} };

/** Forwards a request to the account's home node. Returns true if a response was sent, false to handle it locally. */
export async function forwardToHomeNode(
  exchange: RequestToForwardToPeer,
  user: AccountIdOrLogin,
  isAlwaysProxied: boolean,
  { prefersRelay = false } = {},
): Promise<boolean> {
  const { context, detour, request, body } = exchange;
  if (!(await canForwardPassword(request, context, user))) return false;
  const { clock } = context;
  const guide = detour.routes ?? detour.guide;
  const end = clock.monotonic() + ACCOUNT_ARRIVAL_WAIT_MS;
  // A large body is not buffered and cannot be resent, so refresh the cached route to avoid a former home node.
  if (mayBeLarge(request)) detour.routes?.refresh(user);
  for (let attempt = 0; ; attempt++) {
    const route = await chooseRoute(detour, {
      whom: user,
      client: request.clientAddress,
      isAlwaysProxied,
      prefersRelay,
    });
    if (route.to === 'here') {
      if (attempt > 0 && request.raw.readableDidRead && request.body === undefined) return relayBack(exchange, user);
      if (route.homeUrl !== undefined) setHomeUrlForMovedResponse(request, route.homeUrl);
      return false;
    }
    if (!isDirectClientRequest(request)) {
      // To prevent loops, never forward a request that another peer has already forwarded. That peer and this node both
      // look up the account's home again.
      guide.forget(user);
      throw accountHomeErrors('moved');
    }
    if (route.to === 'forbidden') return redirectOrThrow(exchange, route.homeUrl, route.error);
    if (isInteractiveToolRequest(request))
      return redirectOrThrow(exchange, route.homeUrl, proxyPermissionErrors('interactive-tool'));
    if (!body.isWhole) throw proxyPermissionErrors('moving');
    if ((await proxyToPeer(exchange, route.peer)) === 'answered') return true;
    guide.forget(user);
    if (!body.isWhole || clock.monotonic() >= end) throw proxyPermissionErrors('moving');
    prefersRelay = route.peer !== detour.routes?.coordinator && (detour.routes?.mayRelay(user) ?? false);
    if (!prefersRelay || attempt > 0) await sleep(clock, RETRY_DELAY_MS);
  }
}

/**
 * Resends a request through the gateway when the account moved to this node after the body stream was consumed. Only a
 * new request can be parsed.
 */
async function relayBack(exchange: RequestToForwardToPeer, user: AccountIdOrLogin): Promise<true> {
  const { routes } = exchange.detour;
  if (routes?.mayRelay(user) && (await proxyToPeer(exchange, routes.coordinator)) === 'answered') return true;
  throw proxyPermissionErrors('moving');
}

/**
 * Proxies the request to a peer once. Any result but `answered` means that a retry is safe.
 * @throws `detour/broken`, `tunnel/busy`
 */
export async function proxyToPeer(exchange: RequestToForwardToPeer, peerId: string): Promise<HttpProxyOutcome['kind']> {
  const { context, detour, request, reply, body } = exchange;
  const isRelay = peerId === detour.routes?.coordinator;
  const target = { peerId, name: isRelay ? 'coordinator' : detour.nameOf(peerId) };
  const proto = isHttpsRequest(request, context.options.publicUrl) ? 'https' : 'http';
  const client = request.clientAddress;
  const release = mayHoldRequest(request.raw)
    ? detour.tunnel.waits.take(client, CHANGE_WAITS_PER_ADDRESS_MAX)
    : undefined;
  const forwarded = { client, proto, host: getRequestHost(request), mayWait: release !== undefined };
  // When relaying through the coordinator's gateway, do not retry an "account moved" response: the gateway has already
  // waited for the move.
  const options = { holdMoved: !isRelay, isRelay, body };
  const outcome = await proxyRequestToNode(detour.tunnel, request.raw, reply.raw, target, forwarded, options).finally(
    release,
  );
  if (outcome.kind === 'answered' || reply.raw.destroyed) {
    reply.hijack();
    return 'answered';
  }
  if (outcome.kind === 'unreached' && isDomainError(outcome.error, 'tunnel/busy')) throw outcome.error;
  if (outcome.kind === 'broken' && (!mayResendRequest(request) || isStateChangingRequest(request))) {
    throw fallbackUserRoutingErrors('broken', { node: isRelay ? 'the coordinator' : target.name });
  }
  return outcome.kind;
}

/** Wraps an already read body for forwarding, and updates the request's length headers to match. */
export function createForwardableBody({ raw: { headers } }: FastifyRequest, text: string): ForwardableBody {
  const bytes = Buffer.from(text);
  delete headers['transfer-encoding'];
  headers['content-length'] = String(bytes.length);
  return { isWhole: true, sendTo: (node: Writable) => void node.end(bytes), stop: () => {}, release: () => {} };
}

/** Chooses the node to serve a request. Falls back to `guide` if an embedding program supplies no `routes`. */
async function chooseRoute(
  { routes, guide }: NodeToNodeHttpProxyServices,
  query: AccountProxyTargetQuery,
): Promise<AccountProxyDecision> {
  if (routes !== undefined) return routes.choose(query);
  const peer = await guide.wayTo(query.whom, query.client);
  return peer === undefined ? { to: 'here' } : { to: 'peer', peer };
}

function mayBeLarge({ headers }: FastifyRequest): boolean {
  return (
    headers['transfer-encoding'] !== undefined ||
    Number(headers['content-length']) > DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS.eachMax
  );
}

/** Redirects a browser to the home node. A script gets the error, or it would keep sending its key to this node. */
function redirectOrThrow({ request, reply }: RequestToForwardToPeer, homeUrl: string | undefined, error: Error): true {
  if (homeUrl === undefined || !isPageLoad(request) || hasApiKeyInUrl(request)) throw error;
  reply.header('cache-control', 'no-store').redirect(homeUrl + toSafeRedirectPath(request.url), 307);
  return true;
}
