/** The route with which scripts, and the pages that a node of 0.6.0 has served, wait for one change. */
import { hash } from 'node:crypto';
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { CHANGE_WAIT_PATH } from '../../../protocol/runtime/http/change-waits.js';
import { mayHoldRequest } from '../../../protocol/wire/http-proxy.js';
import { type ChangeWaitOutcome, HistoryChangeWaits } from '../../data/histories/change-waits.js';
import type { PageWatches } from '../../data/histories/page-watches.js';
import { parseTimestampToMs } from '../../data/histories/query.js';
import type { ApiDeps } from '../http/context.js';
import { reads } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

/** Below the minute after which common reverse proxies give up. */
const WAIT_SECONDS_MAX = 50;

const waitQuery = z.object({
  since: z.string().max(100),
  seconds: z.coerce.number().min(0).max(WAIT_SECONDS_MAX),
  /** The digest of the notifications and broadcasts that the page has. Another one ends the wait. */
  notices: z.string().max(100).optional(),
});

type Uses = 'histories' | 'accounts' | 'notifications' | 'broadcasts' | 'clock';

export function registerChangeWaitRoute(app: FastifyInstance, deps: Pick<ApiDeps, Uses>, watches: PageWatches): void {
  const { histories, accounts, notifications, broadcasts, clock } = deps;
  const waits = new HistoryChangeWaits({
    clock,
    watches,
    histories,
    view: (account) => histories.viewOf(account),
    isHome: (account) => accounts.isHome(account),
  });
  const digestNotices = (view: AccountView) => {
    const own = notifications.shown(view).map(({ id, applied }) => `${id} ${applied}`);
    const common = broadcasts.list({ waiting: false }).map(({ id, updatedAt }) => `${id} ${updatedAt}`);
    return hash('sha256', [...own, ...common].join()).slice(0, 16);
  };

  // The answer carries no data, because the caller's rights may have ended during the wait.
  app.get(
    CHANGE_WAIT_PATH,
    reads(),
    async (request, reply): Promise<{ outcome: ChangeWaitOutcome; notices?: string }> => {
      const query = parseRequestInput(waitQuery, request.query);
      const since = parseTimestampToMs(query.since);
      const { caller, session } = request;
      reply.header('cache-control', 'no-store');
      if (!mayHoldRequest(request.raw) || caller.account === undefined || session === undefined)
        return { outcome: 'declined' };
      if (since === undefined || histories.isFutureTime(since)) return { outcome: 'declined' };
      let { notices } = query;
      const outcome = await waits.wait({
        account: caller.account,
        session: session.csrf,
        since,
        waitMs: query.seconds * 1000,
        isAbandoned: () => request.raw.socket.destroyed,
        hasOtherNews: (view) => {
          notices = digestNotices(view);
          return query.notices !== undefined && notices !== query.notices;
        },
      });
      return notices === undefined ? { outcome } : { outcome, notices };
    },
  );
}
