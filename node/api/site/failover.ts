/**
 * While the coordinator is away, any node does for users what the network's address does: a request for an account that is
 * served elsewhere is passed on to that node. It is never redirected, so cookies, keys and bodies stay with the address that
 * she chose, and nodes behind a firewall are reached too. Here the account is only named; who she is, that node checks.
 */
import type { Writable } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { Whom } from '../../../protocol/calls/detour.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { isSafe, proxy } from '../../../protocol/wire/http-proxy.js';
import { KeptShare, SentBody } from '../../../protocol/wire/sent-body.js';
import { accountOfApiKey } from '../../accounts/auth/api-keys.js';
import { detourErrors } from '../../network/failover/errors.js';
import { homeErrors } from '../../network/homes/home-errors.js';
import { ARRIVAL_WAIT_MS } from '../../network/homes/homes.js';
import { isAdministration } from '../http/administration.js';
import { isMasterKey, isSecure, keyOf, SESSION_COOKIE } from '../http/auth.js';
import { entryPage } from '../http/entry-page.js';
import { isPageLoad, localTarget } from '../http/moved.js';
import type { ApiContext } from '../http/route-file.js';
import { basicAuth } from '../users/user-keys.js';

type Body = Pick<SentBody, 'isWhole' | 'sendTo' | 'stop' | 'release'>;

const AGAIN_MS = 250;
const PAGE_RETRY_SECONDS = 5;
const named = z.object({ login: z.string().min(1).max(2048) });

/** Before anything asks who calls. */
export function installDetours(app: FastifyInstance, context: ApiContext): void {
  const share = new KeptShare();
  const isNeeded = () => context.server.detour?.()?.guide.isNeeded ?? false;

  app.addHook('onRequest', async (request, reply) => {
    if (!isNeeded() || request.routeOptions.config?.public) return;
    const whom = whose(request, context);
    if (whom === undefined) return;
    if ('account' in whom && context.accounts.isAdmin(whom.account) && isAdministration(request)) return;
    const body = new SentBody(request.raw, share);
    try {
      await passOn(context, request, reply, whom, () => body);
    } catch (error) {
      if (!isDomainError(error, 'detour/no-way') || !isPageLoad(request)) throw error;
      return tellToWait(request, reply, describeError(error));
    } finally {
      body.release();
    }
  });

  // Whose a sign-in is stands in its body, which has been read by now.
  app.addHook('preHandler', async (request, reply) => {
    if (!isNeeded() || request.routeOptions.url !== '/user/login') return;
    const { data: whom } = named.safeParse(request.body);
    if (whom !== undefined) await passOn(context, request, reply, whom, () => asJson(request));
  });
}

function whose(request: FastifyRequest, { accounts, options }: ApiContext): Whom | undefined {
  if (request.routeOptions.url === '/api/authenticate/baseauth') return named.safeParse(basicAuth(request)).data;
  const key = keyOf(request);
  const token = request.cookies[SESSION_COOKIE];
  if (key !== undefined) {
    const account = isMasterKey(key, options) ? undefined : accountOfApiKey(key);
    return account === undefined ? undefined : { account };
  }
  const session = token ? accounts.sessions.open(token) : undefined;
  return session === undefined || session.visitor ? undefined : { account: session.account };
}

/** Resolves when another node has answered, or when the request is this node's own to answer. */
async function passOn(
  { server, clock, options }: ApiContext,
  request: FastifyRequest,
  reply: FastifyReply,
  whom: Whom,
  bodyOf: () => Body,
): Promise<void> {
  const detour = server.detour?.();
  if (detour === undefined) return;
  const { guide, tunnel, nameOf } = detour;
  const client = request.clientAddress;
  const proto = isSecure(request, options.publicUrl) ? 'https' : 'http';
  const host = String(request.headers['x-forwarded-host'] ?? request.headers.host ?? '');
  const moving = () => detourErrors('no-way', { reason: 'it is just moving to another node' });
  const end = clock.monotonic() + ARRIVAL_WAIT_MS;
  for (;;) {
    const peerId = await guide.wayTo(whom, client);
    if (peerId === undefined) {
      // A body that went to another node before cannot be read here any more.
      if (request.raw.readableDidRead && request.body === undefined) throw moving();
      return;
    }
    if ('remotePeer' in request.raw.socket) {
      // A request is passed on once, so that it cannot go in circles. Both nodes search anew.
      guide.forget(whom);
      throw homeErrors('moved');
    }
    const target = { peerId, name: nameOf(peerId) };
    const body = bodyOf();
    const forwarded = { client, proto, host };
    const { kind } = await proxy(tunnel, request.raw, reply.raw, target, forwarded, { holdMoved: true, body });
    if (kind === 'answered' || reply.raw.destroyed) return void reply.hijack();
    guide.forget(whom);
    if (kind === 'broken' && !isSafe(request)) throw detourErrors('broken', { node: target.name });
    if (!body.isWhole || clock.monotonic() >= end) throw moving();
    await sleep(clock, AGAIN_MS);
  }
}

/** The form that was read here, written again; the request's headers are made to fit it. */
function asJson({ body, raw: { headers } }: FastifyRequest): Body {
  const bytes = Buffer.from(JSON.stringify(body));
  delete headers['transfer-encoding'];
  Object.assign(headers, { 'content-type': 'application/json', 'content-length': String(bytes.length) });
  return { isWhole: true, sendTo: (node: Writable) => void node.end(bytes), stop: () => {}, release: () => {} };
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
