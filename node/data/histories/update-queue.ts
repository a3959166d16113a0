/** Decides which changed histories a page is told of, and when. Pure: the caller supplies the times. */

/**
 * The client sends requests for each history in an event, and stalls after 100 in a minute. So a few updates in a row
 * are sent at once, and further ones at this pace.
 */
const PACE = { burstMax: 10, intervalMs: 2000 };
/** A page that deletes its history chooses the next one itself. An immediate refresh could create another. */
const DELETED_DELAY_MS = 3000;
/** Far more than a page shows. The latest changes are sent first. */
const IDS_PER_EVENT_MAX = 1000;

/** Returns the histories whose time in `now` is another than in `before`, or that `before` lacks. */
export function listChangedIds(before: ReadonlyMap<string, number>, now: ReadonlyMap<string, number>): string[] {
  return before === now ? [] : [...now.keys()].filter((id) => now.get(id) !== before.get(id));
}

export class HistoryUpdateQueue {
  /** The time from which each history's update may be sent. */
  private readonly dueAt = new Map<string, number>();
  /** The current history has its own pace, so that jobs in other histories do not delay it. */
  private readonly busyUntil = { current: Number.NEGATIVE_INFINITY, others: Number.NEGATIVE_INFINITY };

  get isEmpty(): boolean {
    return this.dueAt.size === 0;
  }

  add(id: string, now: number, { isDeleted = false } = {}): void {
    this.dueAt.set(id, now + (isDeleted ? DELETED_DELAY_MS : 0));
  }

  /** Removes and returns the histories to send now. */
  take(current: string | undefined, now: number): string[] {
    const due = [...this.dueAt].filter(([, at]) => at <= now).map(([id]) => id);
    const own = due.filter((id) => id === current);
    const others = due.filter((id) => id !== current).slice(1 - IDS_PER_EVENT_MAX);
    const taken = [...this.pace('current', own, now), ...this.pace('others', others, now)];
    for (const id of taken) this.dueAt.delete(id);
    return taken;
  }

  private pace(lane: 'current' | 'others', ids: string[], now: number): string[] {
    const from = Math.max(this.busyUntil[lane], now);
    if (ids.length === 0 || from - now > (PACE.burstMax - 1) * PACE.intervalMs) return [];
    this.busyUntil[lane] = from + Math.min(ids.length, PACE.burstMax) * PACE.intervalMs;
    return ids;
  }
}
