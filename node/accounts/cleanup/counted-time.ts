/**
 * The time in which clean-up periods are measured. It never comes from the wall clock.
 * - A node's *running time* adds up the monotonic time during which it has served, across restarts.
 * - An account's *counted time* follows the running time of its home. The account's log has readings of both, so the next
 *   home continues from the last reading.
 * A fault can lose time, which delays a rule, but cannot add any.
 */
import type { CleanupClockReading } from '../../../protocol/account/kinds/cleanup.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

const NS = NODE_DATABASE_NAMESPACES.institution;
const KEY = 'cleanup-time';

interface SavedRunningTime {
  runningMs: number;
  /** For each unreachable member, the running time at which it was last reachable. */
  silentSince: Record<string, number>;
}

export class RunningTime {
  private saved: SavedRunningTime = { runningMs: 0, silentSince: {} };
  /** The monotonic time that `saved` covers. Undefined while no time counts. */
  private savedAt: number | undefined;

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'get' | 'commit'>; clock: Clock }) {}

  async load(): Promise<void> {
    this.saved = parseStoredJson<SavedRunningTime>(await this.deps.store.get(NS, KEY)) ?? this.saved;
  }

  /** The running time that is on disk. Periods end by it, since a crash cannot take it back. */
  get savedMs(): number {
    return this.saved.runningMs;
  }

  /** The running time including what is not saved yet. Periods start at it. */
  get currentMs(): number {
    const now = this.deps.clock.monotonic();
    return this.savedMs + Math.ceil(now - (this.savedAt ?? now));
  }

  /** For how long some member has been unreachable. It may have served users as a temporary home meanwhile. */
  get unconfirmedMs(): number {
    return this.savedMs - Math.min(this.savedMs, ...Object.values(this.saved.silentSince));
  }

  pause(): void {
    this.savedAt = undefined;
  }

  /** Adds the time since the last call, up to `stepMsMax`, because a longer gap means that the process was suspended. */
  async advance(stepMsMax: number, silentMembers: readonly string[]): Promise<void> {
    const now = this.deps.clock.monotonic();
    const { runningMs, silentSince } = this.saved;
    const next = {
      runningMs: runningMs + Math.floor(Math.min(stepMsMax, now - (this.savedAt ?? now))),
      silentSince: Object.fromEntries(silentMembers.map((peer) => [peer, silentSince[peer] ?? runningMs])),
    };
    await this.deps.store.commit([{ ns: NS, key: KEY, value: JSON.stringify(next) }]);
    this.saved = next;
    this.savedAt = now;
  }
}

export type CleanupHome = Pick<
  CleanupClockReading,
  'epoch' | 'node' | 'storeId' | 'tracksUse' | 'isLockedOut' | 'olderRun'
>;

export function getCountedMs(reading: CleanupClockReading, runningMs: number): number {
  return reading.isLockedOut ? reading.countedMs : Math.max(0, reading.countedMs + runningMs - reading.runningMs);
}

/** Whether the reading refers to this home's running time. */
export function isReadingOf(reading: CleanupClockReading, home: Pick<CleanupHome, 'epoch' | 'storeId'>): boolean {
  return reading.epoch === home.epoch && reading.storeId === home.storeId;
}

/** Returns the reading that follows `last` at this home. */
export function takeReading(
  last: CleanupClockReading | undefined,
  home: CleanupHome,
  time: Pick<RunningTime, 'savedMs' | 'currentMs'>,
): CleanupClockReading {
  const serial = (last?.serial ?? 0) + 1;
  const start = `${home.epoch}.${serial}.${home.storeId}`;
  // An older release may have served the user from this folder without recording use.
  const wasDowngraded = last?.storeId === home.storeId && (last.olderRun ?? 0) !== (home.olderRun ?? 0);
  if (last !== undefined && isReadingOf(last, home)) {
    const runningMs = Math.max(last.runningMs, last.isLockedOut ? time.currentMs : time.savedMs);
    const starts = wasDowngraded ? { ...last.starts, 'expire-unused': start } : last.starts;
    return { ...last, ...home, isMixed: false, serial, starts, runningMs, countedMs: getCountedMs(last, runningMs) };
  }
  // A restored folder may lack the change with which the user has kept an item.
  const kept = last?.node === home.node && last.storeId !== home.storeId ? undefined : last?.starts;
  // After a reading from a network with nodes before 0.5.0, one of those may have been the home, and recorded no use.
  const isUseKnown = !last?.isMixed && !wasDowngraded;
  const starts = {
    'purge-deleted': kept?.['purge-deleted'] ?? start,
    'expire-unused': kept && isUseKnown ? kept['expire-unused'] : start,
  };
  return { ...home, isMixed: false, serial, starts, runningMs: time.currentMs, countedMs: last?.countedMs ?? 0 };
}
