/** Routes with which open pages learn of changes: /api/events, and /history/wait_for_change. */
import { PassThrough } from 'node:stream';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { getClientIpOrSubnet } from '../../../protocol/runtime/addresses.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { CHANGE_WAITS_PER_NODE_MAX, EVENT_STREAM_PATH } from '../../../protocol/runtime/http/change-waits.js';
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import { mayHoldRequest } from '../../../protocol/wire/http-proxy.js';
import { PageWatches } from '../../data/histories/page-watches.js';
import { parseTimestampToMs } from '../../data/histories/query.js';
import { HistorySubscriptions, SUBSCRIPTIONS_PER_VIEWER_MAX } from '../../data/histories/subscriptions.js';
import { getRequestApiKey, recheckCredentials } from '../http/auth.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { reads, rules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { registerChangeWaitRoute } from './change-wait.js';
import { PageNews, type PageNewsDeps } from './page-news.js';
import { EventStream } from './stream.js';

const SUBSCRIPTIONS_PATH = '/api/events/history-subscriptions';
const STREAMS_PER_VIEWER_MAX = 16;
/** A change is timed before it is stored, and the clock of the account's previous home may be ahead. */
const EVENT_ID_MARGIN_MS = 2000;
/** A page loads its data while it opens its first stream. */
const FIRST_LOOK_BACK_MS = 10_000;

/** The pause of a reader whose stream has no place. Without a session, a page can get only broadcasts. */
const POLL_MS = { usual: 3000, withoutSession: 45_000 };

const streamQuery = z.object({
  /** The default is below the minute after which common reverse proxies give up. */
  keepalive: z.coerce.number().min(5).max(50).default(45),
  /** Whether to begin with the latest changes, as a first stream does, even if the last event's id is newer. */
  recent: booleanParam.default(false),
});
const subscriptionsBody = z.object({ history_ids: z.array(entityId).max(SUBSCRIPTIONS_PER_VIEWER_MAX) });

type Uses = Exclude<keyof PageNewsDeps, 'subscriptions'> | 'log';

export const eventRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { accounts, histories, clock, log } = deps;
  const watches = new PageWatches(deps, CHANGE_WAITS_PER_NODE_MAX);
  const subscriptions = new HistorySubscriptions({
    clock,
    readChangeTime: (reader, id) => histories.readChangeTime(reader, id),
  });
  app.addHook('preClose', async () => watches.stop());
  registerChangeWaitRoute(app, deps, watches);

  // The admin pages of a node that is not the administrator's home open the stream too.
  const administration = (request: FastifyRequest) => getRequestApiKey(request) === undefined;

  app.get(EVENT_STREAM_PATH, reads({ ...UNCOMPRESSED, administration }), async (request, reply) => {
    const { keepalive, recent } = parseRequestInput(streamQuery, request.query);
    const { caller } = request;
    const { account, isAway } = caller;
    const viewer = getViewerKey(request);
    // An anonymous session gets its account with a later request.
    const awaitsAccount = request.session !== undefined && account === undefined;
    const mayHold = mayHoldRequest(request.raw) && !isAway && !awaitsAccount;
    const release = mayHold ? watches.places.take(viewer, STREAMS_PER_VIEWER_MAX) : undefined;
    const known = readLastEventTime(request, clock.now());
    const isFirst = known === undefined || recent;
    const since = Math.min(
      (known ?? Infinity) - EVENT_ID_MARGIN_MS,
      isFirst ? clock.now() - FIRST_LOOK_BACK_MS : Infinity,
    );
    const news = new PageNews(
      { ...deps, subscriptions },
      {
        caller,
        viewer,
        since,
        // At another node than its home, each refresh updates the account's copy, or finds that the page must move.
        isInDoubt: isFirst || release !== undefined || isAway === true,
      },
    );
    const body = new PassThrough();
    const stream = new EventStream(
      {
        clock,
        watches,
        news,
        readView: async () => (account === undefined ? undefined : histories.viewOf(account)),
        isHome: () => account === undefined || accounts.isHome(account),
        isAuthentic: () => isStillAuthentic(request, deps),
      },
      body,
    );
    const pollMs = account === undefined && !awaitsAccount ? POLL_MS.withoutSession : POLL_MS.usual;
    void (release ? stream.follow(keepalive * 1000) : stream.answerOnce(pollMs))
      .catch((err: unknown) => log.warn({ request: request.id, err }, 'an event stream failed'))
      .finally(() => {
        release?.();
        if (body.writableNeedDrain && release) body.destroy();
        else body.end();
      });
    // A stopping server would wait for the connection that an ended stream leaves open.
    if (release) reply.header('connection', 'close');
    return reply
      .headers({ 'cache-control': 'no-store, no-transform', 'x-accel-buffering': 'no' })
      .type('text/event-stream; charset=utf-8')
      .send(body);
  });

  // As in Galaxy, any id is accepted, so the answer does not say which histories exist.
  const subscribing = rules({ historyUse: 'none' });
  app.post(SUBSCRIPTIONS_PATH, subscribing, async (request, reply) => {
    const { history_ids: ids } = parseRequestInput(subscriptionsBody, request.body);
    if (request.caller.account !== undefined) subscriptions.add(getViewerKey(request), ids);
    return reply.code(204).send();
  });
  app.delete(SUBSCRIPTIONS_PATH, subscribing, async (request, reply) => {
    subscriptions.remove(getViewerKey(request), parseRequestInput(subscriptionsBody, request.body).history_ids);
    return reply.code(204).send();
  });
};

/** Names a browser or a script. The sessions of one user are apart, because each has opened other sharing links. */
function getViewerKey({ session, caller, clientAddress }: FastifyRequest): string {
  if (session !== undefined) return `session ${session.csrf}`;
  return caller.account === undefined ? `address ${getClientIpOrSubnet(clientAddress)}` : `key ${caller.account}`;
}

/** As in Galaxy, an event's id is a time, and any other id is ignored. */
function readLastEventTime({ headers }: FastifyRequest, now: number): number | undefined {
  const time = parseTimestampToMs(String(headers['last-event-id'] ?? '').slice(0, 100));
  return time !== undefined && time <= now ? time : undefined;
}

async function isStillAuthentic(request: FastifyRequest, deps: Pick<ApiDeps, 'accounts'>): Promise<boolean> {
  const { accounts } = deps;
  const { session, caller } = request;
  const admin = caller.actingAdmin?.account;
  try {
    if (session !== undefined) return (await accounts.viewOfSession(session)) !== undefined;
    await recheckCredentials(request, deps);
    return admin === undefined || accounts.isAdmin(admin);
  } catch (error) {
    if (isDomainError(error)) return false;
    throw error;
  }
}
