/**
 * Works out what is new to an open history panel. Galaxy's client first polls the history with the last `update_time`
 * that it saw, and then asks for changed items by the browser's clock, which may be wrong. The first request therefore
 * supplies the limit for the second. See docs/design/decisions/108-browser-and-scripts.md.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { UPDATE_TIME_FILTER_MARGIN_MS } from '../datasets/contents.js';
import type { ComputedHistoryItemState } from '../datasets/item-info.js';

const ACCOUNTS_MAX = 1000;
/** Number of update times and of open polls that are remembered for one account's pages. */
const POLLS_MAX = 64;
const HELD_ITEMS_MAX = 3000;
/** Number of items that the panel loads at a time. It renders every item that it holds after each change. */
const PANEL_ITEMS_MAX = 100;

interface AccountPages {
  /** Each update time that a page was given, with the earliest time that a later change can have. */
  reported: LruCache<number, number>;
  /** Polls of a history that were not yet followed by a request for its items. */
  open: { from: number; at: number; isExact: boolean }[];
  /** Ids of the items that the pages were sent. */
  held: Set<string>;
  /** The pages may also hold items that were created before this time. */
  unknownBefore: number;
}

export class HistoryPanelPolls {
  private readonly accounts = new LruCache<string, AccountPages>(ACCOUNTS_MAX);

  constructor(private readonly deps: { clock: Pick<Clock, 'now'> }) {}

  /** Records that a page, which knew the changes up to `since`, was told of later ones up to `updatedAt`. */
  report(account: string, since: number | undefined, updatedAt: number): void {
    const pages = this.pagesOf(account);
    const now = this.deps.clock.now();
    if (since !== undefined) {
      const from = pages.reported.get(since);
      // The time came from another node or process, whose page may lack changes that this one applied earlier.
      if (from === undefined) pages.unknownBefore = now;
      pages.open = [...pages.open.slice(1 - POLLS_MAX), { from: from ?? since, at: now, isExact: from !== undefined }];
    }
    // Logged changes may be ahead of the clock, but a job that is queued or paused is timed by the clock.
    pages.reported.getOrMake(updatedAt, () => Math.min(updatedAt + 1, now));
  }

  /** Returns the time from which a page needs the changed items. `asked` is by the browser's clock. */
  takeLimit(account: string, asked: number): number {
    const pages = this.pagesOf(account);
    const now = this.deps.clock.now();
    const limitOf = ({ from, isExact }: AccountPages['open'][number]) =>
      isExact ? from : Math.min(from, asked) - UPDATE_TIME_FILTER_MARGIN_MS;
    const open = pages.open.filter(({ at }) => now - at < UPDATE_TIME_FILTER_MARGIN_MS);
    const [earliest] = open.sort((a, b) => limitOf(a) - limitOf(b));
    // An account's pages cannot be told apart, so the earliest limit applies until each has had its response.
    pages.open = open.slice(0, -1);
    return earliest ? limitOf(earliest) : asked - UPDATE_TIME_FILTER_MARGIN_MS;
  }

  /** Records the items of a listing as they are sent to a page. */
  *list(account: string, items: Iterable<ComputedHistoryItemState>): Generator<ComputedHistoryItemState> {
    for (const item of items) {
      this.hold(account, item.id);
      yield item;
    }
  }

  /**
   * Selects a poll's items from the changed ones, which must be newest first. Of the visible items that no page holds,
   * only the newest are sent; the panel loads the others when the user scrolls to them.
   */
  *poll(account: string, changed: Iterable<ComputedHistoryItemState>): Generator<ComputedHistoryItemState> {
    const pages = this.pagesOf(account);
    let count = 0;
    for (const item of changed) {
      if (item.visible && !item.deleted) {
        count += 1;
        const isHeld = pages.held.has(item.id) || item.record.createdAt < pages.unknownBefore;
        if (!isHeld && count > PANEL_ITEMS_MAX) continue;
        this.hold(account, item.id);
      }
      yield item;
    }
  }

  private hold(account: string, id: string): void {
    const pages = this.pagesOf(account);
    if (pages.held.add(id).size <= HELD_ITEMS_MAX) return;
    pages.held.clear();
    pages.unknownBefore = this.deps.clock.now();
  }

  private pagesOf(account: string): AccountPages {
    return this.accounts.getOrMake(account, () => ({
      reported: new LruCache(POLLS_MAX),
      open: [],
      held: new Set(),
      unknownBefore: 0,
    }));
  }
}
