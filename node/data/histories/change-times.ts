/** Tells open pages when each history of an account last changed, and reads the histories only after a change. */
import { type AccountView, listUnpurged } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LiveJobStates } from '../datasets/item-info.js';
import { getHistoryIndexes } from './account-indexes.js';
import { getHistoryUpdateTime } from './stats.js';

/** The pause after a reading, for each history in it, so that a busy account costs the same whatever its size. */
const PAUSE_PER_HISTORY_MS = 0.25;

export interface HistoryChangeTimes {
  /** The time of the last change of each history that is not purged. */
  times: ReadonlyMap<string, number>;
  /** When the times were read. They lack no earlier change. */
  at: number;
}

export class HistoryChangeTimeReader {
  private readonly latest = new WeakMap<AccountView, HistoryChangeTimes & { version: number; nextAt: number }>();

  constructor(private readonly deps: { clock: Clock; activity: LiveJobStates }) {}

  /** `times` is the same object until something in the account has changed. */
  read(view: AccountView): HistoryChangeTimes {
    const { clock, activity } = this.deps;
    const known = this.latest.get(view);
    const version = this.getVersion(view);
    if (known?.version === version) return { times: known.times, at: clock.now() };
    if (known !== undefined && clock.monotonic() < known.nextAt) return known;
    const times = new Map<string, number>();
    for (const record of listUnpurged(view, 'history'))
      times.set(record.id, getHistoryUpdateTime(view, record, activity));
    const read = { times, at: clock.now(), version, nextAt: clock.monotonic() + times.size * PAUSE_PER_HISTORY_MS };
    this.latest.set(view, read);
    return read;
  }

  /** Whether `read` would return these times again. */
  isCurrent(view: AccountView, times: HistoryChangeTimes['times']): boolean {
    const known = this.latest.get(view);
    return known?.times === times && known.version === this.getVersion(view);
  }

  private getVersion(view: AccountView): number {
    return (view.patchCount ?? Number.NaN) + (getHistoryIndexes(view, this.deps.activity)?.jobMoveCount ?? 0);
  }
}
