/**
 * The hooks by which a node proxies requests for accounts that are served elsewhere (docs/ENTRANCES.md). An entrance does so
 * for every user, any node for its own institution's scripts, and every node for everybody while the coordinator is away.
 * Here the account is only named. The node that serves it checks the credentials.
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
const KEEP_NOTHING = new KeptShare({ eachMax: 0, allMax: 0 });

/** Install it before authentication. */
export function installDetours(app: FastifyInstance, context: ApiContext): void {
  const share = new KeptShare();

  app.addHook('onRequest', async (request, reply) => {
    const detour = detourFor(request, context);
    if (detour === undefined) return;
    const body = new SentBody(request.raw, share);
    try {
      if ((await route({ context, detour, request, reply, body })) && !reply.sent) return reply;
    } catch (error) {
      if (!isDomainError(error) || error.kind !== 'unavailable' || !isPageLoad(request)) throw error;
      return tellToWait(request, reply, describeError(error));
    } finally {
      body.release();
    }
  });

  // A sign-in form names its account in the body, which has been read by now.
  app.addHook('preHandler', async (request, reply) => {
    const detour = request.routeOptions.url === '/user/login' ? detourFor(request, context) : undefined;
    const whom = detour?.guide.isNeeded ? loginIn(request.body) : undefined;
    if (detour === undefined || whom === undefined) return;
    request.raw.headers['content-type'] = 'application/json';
    const body = bodyFromText(request, JSON.stringify(request.body));
    await sendToHome({ context, detour, request, reply, body }, whom, isAlwaysProxied(request, context));
  });
}

/**
 * Proxies a request whose account left this node while the request was being served. The caller has made sure that it changed
 * nothing. Resolves with false if this node neither proxies nor redirects it.
 */
export async function followAccount(context: ApiContext, request: FastifyRequest, reply: FastifyReply) {
  const detour = detourFor(request, context);
  if (detour === undefined || !isAlwaysProxied(request, context)) return false;
  const whom = whose(request, context);
  if (whom === undefined || administersHere(request, context, whom)) return false;
  const text = keptBodyOf(request);
  const streamed = request.raw.readableDidRead ? CONSUMED_BODY : new SentBody(request.raw, KEEP_NOTHING);
  const body = text === undefined ? streamed : bodyFromText(request, text);
  const exchange = { context, detour, request, reply, body };
  if (await sendToHome(exchange, whom, true, { prefersRelay: true })) return true;
  return 'account' in whom && redirectChunk(exchange, whom.account);
}

function detourFor(request: FastifyRequest, context: ApiContext): DetourLine | undefined {
  return isUnderToolsName(request, context) ? undefined : context.server.detour?.();
}

/** Resolves with true when the request is answered. */
async function route(exchange: Exchange): Promise<boolean> {
  const { context, detour, request } = exchange;
  const peer = tunnelPeerOf(request.raw);
  if (peer === undefined && isUnderNetworkName(request, context)) {
    markForHome(request);
    if (await serveNetworkName(exchange)) return true;
  }
  const { routes, guide } = detour;
  if (peer !== undefined && routes !== undefined && peer !== routes.coordinator) {
    // The proxy then tries the coordinator, whose member list is the newest.
    if (!(await routes.accepts(peer, whose(request, context)))) throw homeErrors('moved');
  }
  if (request.routeOptions.config?.public) return false;
  const isAlways = isAlwaysProxied(request, context);
  const whom = isAlways || guide.isNeeded ? whose(request, context) : undefined;
  if (whom === undefined || administersHere(request, context, whom)) return false;
  return sendToHome(exchange, whom, isAlways);
}

function administersHere(request: FastifyRequest, { accounts }: ApiContext, whom: Whom): boolean {
  return 'account' in whom && accounts.isAdmin(whom.account) && isAdministration(request);
}

/** A page at a node's own address is told that the account has moved, so that the browser goes to its home. */
function isAlwaysProxied(request: FastifyRequest, context: ApiContext): boolean {
  return isDirect(request) && (isScript(request) || isUnderNetworkName(request, context));
}

function tellToWait(request: FastifyRequest, reply: FastifyReply, why: string): FastifyReply {
  const page = entryPage({
    title: 'Your Galaxy cannot be reached at the moment',
    text: [why, 'This page tries again by itself.'],
    link: { url: localTarget(request.url), text: 'Try again now' },
    retrySeconds: PAGE_RETRY_SECONDS,
    request: request.id,
  });
  return reply.code(503).header('retry-after', String(PAGE_RETRY_SECONDS)).type('text/html; charset=utf-8').send(page);
}
