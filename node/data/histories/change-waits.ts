/**
 * Lets open pages wait until their current history changes (docs/design/decisions/147-pages-wait.md). The waits repeat
 * the test of the client's poll, on one shared timer, so that no kind of change can be missed.
 */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';

const CHECK_MS = 200;
/** How often the current history is chosen again, which can mean reading all histories. The client polls as often. */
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
  view(account: string): Promise<AccountView>;
  isHome(account: string): boolean;
  histories: {
    pickCurrent(view: AccountView): HistoryRecord | undefined;
    changedAt(view: AccountView, record: HistoryRecord): number;
  };
}

export class HistoryChangeWaits {
  private readonly sessions = new Map<string, number>();
  private count = 0;
  private isStopping = false;
  private nextCheck: Promise<void> | undefined;

  constructor(
    private readonly deps: HistoryChangeWaitsDeps,
    private readonly waitsMax: number,
  ) {}

  async wait(request: ChangeWaitRequest): Promise<ChangeWaitOutcome> {
    const { session } = request;
    if (this.count >= this.waitsMax || (this.sessions.get(session) ?? 0) >= WAITS_PER_SESSION_MAX) return 'declined';
    this.countWait(session, 1);
    try {
      return await this.watch(request);
    } finally {
      this.countWait(session, -1);
    }
  }

  /** Ends all waits at their next check. */
  stop(): void {
    this.isStopping = true;
  }

  private async watch(request: ChangeWaitRequest): Promise<ChangeWaitOutcome> {
    const { account, since, waitMs, isAbandoned, hasOtherNews } = request;
    const { clock, histories } = this.deps;
    const until = clock.monotonic() + waitMs;
    let current = { id: '', at: Number.NEGATIVE_INFINITY };
    while (!this.isStopping && !isAbandoned()) {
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
      await this.untilNextCheck();
    }
    return 'declined';
  }

  private untilNextCheck(): Promise<void> {
    this.nextCheck ??= sleep(this.deps.clock, CHECK_MS).then(() => {
      this.nextCheck = undefined;
    });
    return this.nextCheck;
  }

  private countWait(session: string, change: 1 | -1): void {
    this.count += change;
    const left = (this.sessions.get(session) ?? 0) + change;
    if (left === 0) this.sessions.delete(session);
    else this.sessions.set(session, left);
  }
}
