/**
 * Hooks that proxy requests for accounts served by other nodes (docs/operate/entrances.md). An entrance proxies for all
 * users, any node for its own institution's scripts, and every node for all users while the coordinator is down. These
 * hooks only identify the account; the serving node checks the credentials.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { AccountIdOrLogin } from '../../../protocol/calls/fallback-routing.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { getTunnelPeer } from '../../../protocol/wire/http-proxy.js';
import { ReplayableRequestBody, RequestReplayMemoryBudget } from '../../../protocol/wire/replayable-body.js';
import type { NodeToNodeHttpProxyServices } from '../../network/failover/fallback-router.js';
import { accountHomeErrors } from '../../network/homes/home-errors.js';
import { redirectMovedAccountUploadChunk } from '../entrance/direct-transfers.js';
import {
  CONSUMED_BODY,
  createForwardableBody,
  forwardToHomeNode,
  type RequestToForwardToPeer,
} from '../entrance/forwarding.js';
import { handleNetworkHostnameRequest } from '../entrance/network-name.js';
import {
  getRequestUserRef,
  hasApiCredentials,
  isAddressedToNetworkWideHost,
  parseLoginField,
  resolveRequestUserRef,
} from '../entrance/requests.js';
import { isInteractiveToolHost } from '../entrance/tool-origin.js';
import { isAdministrationRequest, isDirectClientRequest, markForHomeRouting } from '../http/administration.js';
import { getBufferedBody } from '../http/bodies.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';

const PAGE_RETRY_SECONDS = 5;
const NO_BUFFERING = new RequestReplayMemoryBudget({ eachMax: 0, allMax: 0 });

/** Installs the hooks that proxy requests to an account's home node. Call before `installAuth`. */
export function installHomeNodeProxying(app: FastifyInstance, context: ApiRouteDepsAndOptions): void {
  const share = new RequestReplayMemoryBudget();

  app.addHook('onRequest', async (request, reply) => {
    const detour = getProxyServices(request, context);
    if (detour === undefined) return;
    const body = new ReplayableRequestBody(request.raw, share);
    try {
      if ((await route({ context, detour, request, reply, body })) && !reply.sent) return reply;
    } catch (error) {
      if (!isDomainError(error) || error.kind !== 'unavailable' || !isPageLoad(request)) throw error;
      return sendRetryPage(request, reply, describeError(error));
    } finally {
      body.release();
    }
  });

  // A sign-in form names its account in the body, which has been read by now.
  app.addHook('preHandler', async (request, reply) => {
    const detour = request.routeOptions.url === '/user/login' ? getProxyServices(request, context) : undefined;
    const user = detour?.guide.isNeeded ? parseLoginField(request.body) : undefined;
    if (detour === undefined || user === undefined) return;
    request.raw.headers['content-type'] = 'application/json';
    const body = createForwardableBody(request, JSON.stringify(request.body));
    await forwardToHomeNode({ context, detour, request, reply, body }, user, isAlwaysProxied(request, context));
  });
}

/**
 * Proxies a request whose account moved away while it was being served. The caller must have checked that the request
 * changed nothing. Returns false if the request was neither proxied nor redirected.
 */
export async function forwardAfterAccountMove(
  context: ApiRouteDepsAndOptions,
  request: FastifyRequest,
  reply: FastifyReply,
) {
  const detour = getProxyServices(request, context);
  if (detour === undefined || !isAlwaysProxied(request, context)) return false;
  const user = await resolveRequestUserRef(request, context);
  if (user === undefined || administersHere(request, context, user)) return false;
  const text = getBufferedBody(request);
  const streamed = request.raw.readableDidRead ? CONSUMED_BODY : new ReplayableRequestBody(request.raw, NO_BUFFERING);
  const body = text === undefined ? streamed : createForwardableBody(request, text);
  const exchange = { context, detour, request, reply, body };
  if (await forwardToHomeNode(exchange, user, true, { prefersRelay: true })) return true;
  return 'account' in user && redirectMovedAccountUploadChunk(exchange, user.account);
}

function getProxyServices(
  request: FastifyRequest,
  context: ApiRouteDepsAndOptions,
): NodeToNodeHttpProxyServices | undefined {
  return isInteractiveToolHost(request, context) ? undefined : context.server.detour?.();
}

/** Forwards the request if another node should serve it. Returns whether a response was sent. */
async function route(exchange: RequestToForwardToPeer): Promise<boolean> {
  const { context, detour, request } = exchange;
  const peer = getTunnelPeer(request.raw);
  if (peer === undefined && isAddressedToNetworkWideHost(request, context)) {
    markForHomeRouting(request);
    if (await handleNetworkHostnameRequest(exchange)) return true;
  }
  const { routes, guide } = detour;
  if (peer !== undefined && routes !== undefined && peer !== routes.coordinator) {
    // Reject a proxying peer that this node does not accept. That peer then retries through the coordinator, which has
    // the newest member list.
    if (!(await routes.accepts(peer, getRequestUserRef(request, context)))) throw accountHomeErrors('moved');
  }
  if (request.routeOptions.config?.public) return false;
  const isAlways = isAlwaysProxied(request, context);
  const user = isAlways || guide.isNeeded ? await resolveRequestUserRef(request, context) : undefined;
  if (user === undefined || administersHere(request, context, user)) return false;
  return forwardToHomeNode(exchange, user, isAlways);
}

function administersHere(
  request: FastifyRequest,
  { accounts }: ApiRouteDepsAndOptions,
  user: AccountIdOrLogin,
): boolean {
  return 'account' in user && accounts.isAdmin(user.account) && isAdministrationRequest(request);
}

/**
 * Whether to proxy the request even while the coordinator is up. Browsers at a node's own URL are redirected instead.
 */
function isAlwaysProxied(request: FastifyRequest, context: ApiRouteDepsAndOptions): boolean {
  return (
    isDirectClientRequest(request) && (hasApiCredentials(request) || isAddressedToNetworkWideHost(request, context))
  );
}

function sendRetryPage(request: FastifyRequest, reply: FastifyReply, why: string): FastifyReply {
  const page = renderInterstitialPage({
    title: 'Your Galaxy cannot be reached at the moment',
    text: [why, 'This page will retry automatically.'],
    link: { url: toSafeRedirectPath(request.url), text: 'Try again now' },
    retrySeconds: PAGE_RETRY_SECONDS,
    request: request.id,
  });
  return reply.code(503).header('retry-after', String(PAGE_RETRY_SECONDS)).type('text/html; charset=utf-8').send(page);
}
