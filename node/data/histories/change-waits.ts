/** Lets a request wait until the current history changes, by repeating the test of `current_history_json`. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { PageWatches } from './page-watches.js';

/** How often the current history is chosen again, which can mean reading all histories. */
const PICK_MS = 3000;
/** A browser has six connections to a server over HTTP/1.1, which all its tabs share. */
const WAITS_PER_SESSION_MAX = 2;

/** `declined` tells the page to poll instead. */
export type ChangeWaitOutcome = 'changed' | 'unchanged' | 'declined';

export interface ChangeWaitRequest {
  account: string;
  /** Identifies the browser. */
  session: string;
  /** The history's last update time that the page knows. */
  since: number;
  waitMs: number;
  isAbandoned: () => boolean;
  /** Whether the page has other news to fetch. It is asked every few seconds, and ends the wait as `unchanged`. */
  hasOtherNews: (view: AccountView) => boolean;
}

export interface HistoryChangeWaitsDeps {
  clock: Clock;
  watches: PageWatches;
  view(account: string): Promise<AccountView>;
  isHome(account: string): boolean;
  histories: {
    pickCurrent(view: AccountView): HistoryRecord | undefined;
    changedAt(view: AccountView, record: HistoryRecord): number;
  };
}

export class HistoryChangeWaits {
  constructor(private readonly deps: HistoryChangeWaitsDeps) {}

  async wait(request: ChangeWaitRequest): Promise<ChangeWaitOutcome> {
    const release = this.deps.watches.places.take(request.session, WAITS_PER_SESSION_MAX);
    return release ? this.watch(request).finally(release) : 'declined';
  }

  private async watch(request: ChangeWaitRequest): Promise<ChangeWaitOutcome> {
    const { account, since, waitMs, isAbandoned, hasOtherNews } = request;
    const { clock, histories, watches } = this.deps;
    const until = clock.monotonic() + waitMs;
    let current = { id: '', at: Number.NEGATIVE_INFINITY };
    while (!watches.isStopping && !isAbandoned()) {
      // The page's next poll finds the new home.
      if (!this.deps.isHome(account)) return 'changed';
      const view = await this.deps.view(account);
      const now = clock.monotonic();
      const isDue = now - current.at >= PICK_MS;
      const record = isDue ? histories.pickCurrent(view) : view.get('history', current.id);
      if (record === undefined) return 'changed';
      if (isDue) current = { id: record.id, at: now };
      // A page that deletes its history chooses the next one itself. An immediate poll could create another.
      if (!record.deleted && histories.changedAt(view, record) > since) return 'changed';
      if (now >= until || (isDue && hasOtherNews(view))) return 'unchanged';
      await watches.untilNextTick();
    }
    return 'declined';
  }
}
