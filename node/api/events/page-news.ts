/** Finds what is new to one event stream: histories, notifications, broadcasts, progress and the entry points of interactive tools. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { HistorySubscriptions } from '../../data/histories/subscriptions.js';
import { HistoryUpdateQueue, listChangedIds } from '../../data/histories/update-queue.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { readNotificationStatus } from '../users/notifications.js';

/** The names and the data are those of Galaxy, except for `work_progress`, which progress.js shows. */
export interface PageEvent {
  event:
    | 'history_update'
    | 'notification_update'
    | 'notification_status'
    | 'broadcast_update'
    | 'entry_point_update'
    | 'work_progress';
  data: object;
}

export type PageNewsDeps = Pick<
  ApiDeps,
  'accounts' | 'histories' | 'notifications' | 'broadcasts' | 'shareGrants' | 'interactive' | 'options' | 'clock'
> & { subscriptions: HistorySubscriptions };

export interface PageNewsOptions {
  caller: ApiCaller;
  /** The key of the caller's subscriptions. */
  viewer: string;
  /** The page knows the changes before this time. */
  since: number;
  /** Whether the page may lack more than the times show, because they may be another node's. */
  isInDoubt: boolean;
}

/** How often the things are read that can change without an entry in the account's log, such as a publication. */
const RECHECK_MS = 800;
/** More notifications than this at once are sent as one status. */
const SINGLE_NOTICES_MAX = 20;

type Times = ReadonlyMap<string, number>;

export class PageNews {
  /** The time up to which all changes have been returned, from which another stream can continue. */
  completeUntil: number;
  private readonly queue = new HistoryUpdateQueue();
  private known: { own: Times; subscribed: Times } | undefined;
  private view: AccountView | undefined;
  private current: string | undefined;
  private notices: Times | undefined;
  private entryPoints: { state: string; own: Times | undefined } | undefined;
  private hadWork = false;
  private recheckAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: PageNewsDeps,
    private readonly options: PageNewsOptions,
  ) {
    this.completeUntil = options.since;
  }

  /**
   * Whether `collect` is worth calling. It looks at the last view, because fetching one is most of an idle page's cost.
   * A view that the cache has replaced no longer changes, which the next recheck makes up for.
   */
  mayHaveNews(now: number): boolean {
    const { histories, subscriptions } = this.deps;
    const { view, known } = this;
    if (now >= this.recheckAt || !this.queue.isEmpty) return true;
    if (view === undefined || known === undefined) return false;
    return !histories.changeTimes.isCurrent(view, known.own) || subscriptions.hasAny(this.options.viewer);
  }

  /** Returns the events since the last call. `view` is undefined for a caller without an account. */
  async collect(view: AccountView | undefined): Promise<PageEvent[]> {
    const { clock } = this.deps;
    const now = clock.monotonic();
    const before = this.known?.own;
    this.view = view;
    const { ids, at } = view ? this.collectHistories(view, now) : { ids: [], at: clock.now() };
    const events: PageEvent[] = ids.length > 0 ? [{ event: 'history_update', data: { history_ids: ids } }] : [];
    if (now < this.recheckAt && before === this.known?.own) return events;
    const isTimed = now >= this.recheckAt;
    if (isTimed) this.recheckAt = now + RECHECK_MS;
    events.push(...(await this.collectNotices(view)));
    const work = view && isTimed ? this.deps.histories.progress.list(view) : undefined;
    if (work && (work.length > 0 || this.hadWork)) {
      this.hadWork = work.length > 0;
      events.push({ event: 'work_progress', data: work });
    }
    if (view && isTimed && (await this.haveEntryPointsChanged(view, ids.length > 0)))
      events.push({ event: 'entry_point_update', data: {} });
    if (this.queue.isEmpty) this.completeUntil = at;
    return events;
  }

  private collectHistories(view: AccountView, now: number): { ids: string[]; at: number } {
    const { histories, subscriptions, accounts } = this.deps;
    const { caller, viewer, since, isInDoubt } = this.options;
    const { times: own, at } = histories.changeTimes.read(view);
    const subscribed = subscriptions.read(viewer, () => {
      const { markIncomplete: _, ...reader } = caller;
      return { ...reader, view, admin: caller.admin && accounts.isAdmin(view.account) };
    });
    const { known, current: former } = this;
    if (known?.own !== own || known.subscribed !== subscribed) {
      this.known = { own, subscribed };
      this.current = histories.pickCurrent(view)?.id;
      const changed = known
        ? [...listChangedIds(known.own, own), ...listChangedIds(known.subscribed, subscribed)]
        : [...own, ...subscribed].filter(([, time]) => time >= since).map(([id]) => id);
      const purged = [...(known?.own.keys() ?? [])].filter((id) => !own.has(id));
      // A page learns that another one has switched histories by refreshing the one that it shows.
      const shown = known ? former !== this.current && former : isInDoubt && this.current;
      for (const id of [...changed, ...purged, ...(shown ? [shown] : [])])
        this.queue.add(id, now, { isDeleted: known !== undefined && view.get('history', id)?.deleted === true });
    }
    return { ids: this.queue.isEmpty ? [] : this.queue.take(this.current, now), at };
  }

  private async collectNotices(view: AccountView | undefined): Promise<PageEvent[]> {
    const { notifications, broadcasts } = this.deps;
    const own = (view ? notifications.shown(view) : []).map(({ id, applied }) => [id, applied] as const);
    const common = broadcasts.list({ waiting: false }).map(({ id, updatedAt }) => [id, updatedAt] as const);
    const before = this.notices;
    const all = [...own, ...common];
    if (before?.size === all.length && all.every(([id, time]) => before.get(id) === time)) return [];
    const now = new Map(all);
    this.notices = now;
    const changed = before && new Set(listChangedIds(before, now));
    const status = await readNotificationStatus(this.deps, view, (id, time) =>
      changed ? changed.has(id) : time >= this.options.since,
    );
    if (changed === undefined || changed.size > SINGLE_NOTICES_MAX)
      return [{ event: 'notification_status', data: status }];
    return [
      ...status.notifications.map((data) => ({ event: 'notification_update' as const, data })),
      ...status.broadcasts.map((data) => ({ event: 'broadcast_update' as const, data })),
      // The client counts only the notifications that it has, and is not told of those that are gone.
      { event: 'notification_status', data: { ...status, notifications: [], broadcasts: [] } },
    ];
  }

  private async haveEntryPointsChanged(view: AccountView, hasOtherChanges: boolean): Promise<boolean> {
    const { interactive, options } = this.deps;
    const before = this.entryPoints;
    const own = this.known?.own;
    // An entry point appears only with a job, but becomes active when its tool starts to answer.
    if (!interactive || !options['interactive.enabled'] || (before?.state === '' && before.own === own)) return false;
    const states = interactive.open(view).map(async (entry) => {
      const target = await interactive.target(entry).catch(() => '');
      return `${entry.id} ${entry.point.name} ${target}`;
    });
    const state = (await Promise.all(states)).join();
    this.entryPoints = { state, own };
    return before ? state !== before.state : state !== '' || hasOtherChanges;
  }
}
