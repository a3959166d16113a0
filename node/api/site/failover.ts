/**
 * Hooks that proxy requests for accounts served by other nodes (docs/ENTRANCES.md). An entrance proxies for all users,
 * any node for its own institution's scripts, and every node for all users while the coordinator is down.
 * These hooks only identify the account; the serving node checks the credentials.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Whom } from '../../../protocol/calls/detour.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { tunnelPeerOf } from '../../../protocol/wire/http-proxy.js';
import { KeptShare, SentBody } from '../../../protocol/wire/sent-body.js';
import type { DetourLine } from '../../network/failover/detours.js';
import { homeErrors } from '../../network/homes/home-errors.js';
import { redirectChunk } from '../entrance/direct-transfers.js';
import { bodyFromText, CONSUMED_BODY, type Exchange, sendToHome } from '../entrance/forwarding.js';
import { serveNetworkName } from '../entrance/network-name.js';
import { isScript, isUnderNetworkName, loginIn, whose } from '../entrance/requests.js';
import { isUnderToolsName } from '../entrance/tool-origin.js';
import { isAdministration, isDirect, markForHome } from '../http/administration.js';
import { keptBodyOf } from '../http/bodies.js';
import { entryPage } from '../http/entry-page.js';
import { isPageLoad, localTarget } from '../http/moved.js';
import type { ApiContext } from '../http/route-file.js';

const PAGE_RETRY_SECONDS = 5;
const NO_BUFFERING = new KeptShare({ eachMax: 0, allMax: 0 });

/** Installs the hooks that proxy requests to an account's home node. Call before `installAuth`. */
export function installDetours(app: FastifyInstance, context: ApiContext): void {
  const share = new KeptShare();

  app.addHook('onRequest', async (request, reply) => {
    const detour = getProxyServices(request, context);
    if (detour === undefined) return;
    const body = new SentBody(request.raw, share);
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
    const user = detour?.guide.isNeeded ? loginIn(request.body) : undefined;
    if (detour === undefined || user === undefined) return;
    request.raw.headers['content-type'] = 'application/json';
    const body = bodyFromText(request, JSON.stringify(request.body));
    await sendToHome({ context, detour, request, reply, body }, user, isAlwaysProxied(request, context));
  });
}

/**
 * Proxies a request whose account moved away while it was being served. The caller must have checked that the request
 * changed nothing. Returns false if the request was neither proxied nor redirected.
 */
export async function followAccount(context: ApiContext, request: FastifyRequest, reply: FastifyReply) {
  const detour = getProxyServices(request, context);
  if (detour === undefined || !isAlwaysProxied(request, context)) return false;
  const user = whose(request, context);
  if (user === undefined || administersHere(request, context, user)) return false;
  const text = keptBodyOf(request);
  const streamed = request.raw.readableDidRead ? CONSUMED_BODY : new SentBody(request.raw, NO_BUFFERING);
  const body = text === undefined ? streamed : bodyFromText(request, text);
  const exchange = { context, detour, request, reply, body };
  if (await sendToHome(exchange, user, true, { prefersRelay: true })) return true;
  return 'account' in user && redirectChunk(exchange, user.account);
}

function getProxyServices(request: FastifyRequest, context: ApiContext): DetourLine | undefined {
  return isUnderToolsName(request, context) ? undefined : context.server.detour?.();
}

/** Forwards the request if another node should serve it. Returns whether a response was sent. */
async function route(exchange: Exchange): Promise<boolean> {
  const { context, detour, request } = exchange;
  const peer = tunnelPeerOf(request.raw);
  if (peer === undefined && isUnderNetworkName(request, context)) {
    markForHome(request);
    if (await serveNetworkName(exchange)) return true;
  }
  const { routes, guide } = detour;
  if (peer !== undefined && routes !== undefined && peer !== routes.coordinator) {
    // After this rejection the proxying node tries the coordinator, which has the newest member list.
    if (!(await routes.accepts(peer, whose(request, context)))) throw homeErrors('moved');
  }
  if (request.routeOptions.config?.public) return false;
  const isAlways = isAlwaysProxied(request, context);
  const user = isAlways || guide.isNeeded ? whose(request, context) : undefined;
  if (user === undefined || administersHere(request, context, user)) return false;
  return sendToHome(exchange, user, isAlways);
}

function administersHere(request: FastifyRequest, { accounts }: ApiContext, user: Whom): boolean {
  return 'account' in user && accounts.isAdmin(user.account) && isAdministration(request);
}

/**
 * Whether to proxy the request even while the coordinator is up. Browsers at a node's own URL are redirected instead.
 */
function isAlwaysProxied(request: FastifyRequest, context: ApiContext): boolean {
  return isDirect(request) && (isScript(request) || isUnderNetworkName(request, context));
}

function sendRetryPage(request: FastifyRequest, reply: FastifyReply, why: string): FastifyReply {
  const page = entryPage({
    title: 'Your Galaxy cannot be reached at the moment',
    text: [why, 'This page will retry automatically.'],
    link: { url: localTarget(request.url), text: 'Try again now' },
    retrySeconds: PAGE_RETRY_SECONDS,
    request: request.id,
  });
  return reply.code(503).header('retry-after', String(PAGE_RETRY_SECONDS)).type('text/html; charset=utf-8').send(page);
}
