/**
 * The histories of other users that a viewer's pages follow. The viewer's right to read one is checked at every look,
 * so a subscription reveals nothing that a request for the history would not.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { UserRequestingDataAccess } from '../sharing/access.js';

export const SUBSCRIPTIONS_PER_VIEWER_MAX = 200;
const VIEWERS_MAX = 4096;
/** A look at a history of another home node is a call to that node, so a viewer with many histories looks less often. */
const PAUSE_MS = { min: 400, perHistory: 100 };
const RETRY_MS = 10_000;
/** Closed pages do not unsubscribe. The client subscribes again whenever its stream opens. */
const UNUSED_MS_MAX = 60_000;
/** Another tab may keep the stream open. This is longer than a stream's life. */
const UNRENEWED_MS_MAX = 20 * 60_000;

export interface HistorySubscriptionsDeps {
  clock: Clock;
  /** Returns when a history last changed, or undefined if the reader may not read it. Rejects if that is in doubt. */
  readChangeTime(reader: UserRequestingDataAccess, id: string): Promise<number | undefined>;
}

interface Viewer {
  histories: Map<string, { changedAt?: number; nextAt: number; addedAt: number }>;
  /** When this node noticed each history's last change. Replaced, never changed. */
  noticed: ReadonlyMap<string, number>;
  usedAt: number;
}

const NONE: ReadonlyMap<string, number> = new Map();

export class HistorySubscriptions {
  private readonly viewers = new LruCache<string, Viewer>(VIEWERS_MAX);

  constructor(private readonly deps: HistorySubscriptionsDeps) {}

  /** Beyond the limit, the oldest subscriptions end. */
  add(key: string, ids: readonly string[]): void {
    const viewer = this.use(key) ?? { histories: new Map(), noticed: NONE, usedAt: this.deps.clock.monotonic() };
    this.viewers.set(key, viewer);
    for (const id of ids) {
      const known = viewer.histories.get(id);
      viewer.histories.delete(id);
      viewer.histories.set(id, Object.assign(known ?? { nextAt: 0 }, { addedAt: viewer.usedAt }));
    }
    this.remove(key, [...viewer.histories.keys()].slice(0, -SUBSCRIPTIONS_PER_VIEWER_MAX));
  }

  remove(key: string, ids: readonly string[]): void {
    const viewer = this.viewers.get(key);
    if (viewer === undefined) return;
    for (const id of ids) viewer.histories.delete(id);
    viewer.noticed = new Map([...viewer.noticed].filter(([id]) => viewer.histories.has(id)));
  }

  hasAny(key: string): boolean {
    return (this.use(key)?.histories.size ?? 0) > 0;
  }

  /**
   * Returns when the changes were noticed, as the same object until there is another. The looks that are due run in the
   * background, so that a silent node delays nothing else. The first look at a history counts as a change.
   */
  read(key: string, getReader: () => UserRequestingDataAccess): ReadonlyMap<string, number> {
    const viewer = this.use(key);
    if (viewer === undefined) return NONE;
    for (const [id, { nextAt, addedAt }] of viewer.histories) {
      if (viewer.usedAt - addedAt > UNRENEWED_MS_MAX) this.remove(key, [id]);
      else if (nextAt <= viewer.usedAt) void this.look(key, viewer, id, getReader());
    }
    return viewer.noticed;
  }

  private async look(key: string, viewer: Viewer, id: string, reader: UserRequestingDataAccess): Promise<void> {
    const { clock } = this.deps;
    const history = viewer.histories.get(id)!;
    history.nextAt = Number.POSITIVE_INFINITY;
    try {
      const changedAt = await this.deps.readChangeTime(reader, id);
      if (changedAt === undefined) return this.remove(key, [id]);
      if (changedAt !== history.changedAt && viewer.histories.has(id))
        viewer.noticed = new Map(viewer.noticed).set(id, clock.now());
      history.changedAt = changedAt;
      history.nextAt = clock.monotonic() + Math.max(PAUSE_MS.min, viewer.histories.size * PAUSE_MS.perHistory);
    } catch {
      // The viewer's own requests for the history report the cause.
      history.nextAt = clock.monotonic() + RETRY_MS;
    }
  }

  private use(key: string): Viewer | undefined {
    const viewer = this.viewers.get(key);
    const now = this.deps.clock.monotonic();
    if (viewer === undefined || now - viewer.usedAt > UNUSED_MS_MAX) return undefined;
    viewer.usedAt = now;
    return viewer;
  }
}
