/**
 * Fetches the missing part of one segment from a holder. The next response is requested while the current one is
 * applied, and concurrent pulls from several holders download a long segment only once.
 */
import { type AccountLogSegmentKey, formatSegmentKey } from '../account/entry.js';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import { raceWithAbortSignal, waitAtMost } from '../runtime/waiting/deadline.js';
import { createDeferred } from '../runtime/waiting/deferred.js';
import type { AccountLog } from './account-log.js';
import type { LogSegmentEntryBatch } from './segment.js';

/** Number of missing entries from which waiting for another holder's download is cheaper than repeating it. */
const SHARED_ENTRIES_MIN = 1000;
/** How long a download may store nothing before the other holders are read as well. */
const STALL_MS = 1000;

export interface SegmentPullRequest {
  key: AccountLogSegmentKey;
  /** The segment's length on this node. `wanted` is its length at the holder. */
  have: number;
  wanted: number;
  /** Requests consecutive batches from the holder. The last one must end at or after entry `from`. */
  read(from: number): Promise<LogSegmentEntryBatch[]>;
}

export class SegmentPuller {
  /** The end of the latest download of each segment, while it is in progress. */
  private readonly downloads = new Map<string, Promise<void>>();

  /** Without a clock, a stalled download cannot be detected, so every pull downloads for itself. */
  constructor(private readonly deps: { log: Pick<AccountLog, 'receive' | 'vector'>; clock: Clock | undefined }) {}

  /** Resolves with the segment's length once at least `wanted` entries are fsynced. */
  async pull(request: SegmentPullRequest, signal: AbortSignal): Promise<number> {
    const { log, clock } = this.deps;
    const { key, wanted } = request;
    const name = formatSegmentKey(key);
    let { have } = request;
    const isLong = wanted - have >= SHARED_ENTRIES_MIN;
    while (clock && isLong && have < wanted) {
      const other = this.downloads.get(name);
      if (other === undefined) break;
      await waitAtMost(clock, STALL_MS, raceWithAbortSignal(other, signal));
      const stored = (await log.vector(key.account))[name]?.seq ?? 0;
      if (stored <= have) break;
      have = stored;
    }
    if (have >= wanted) return have;
    const { ended, end } = createDeferred();
    this.downloads.set(name, ended);
    try {
      return await this.download({ ...request, have });
    } finally {
      if (this.downloads.get(name) === ended) this.downloads.delete(name);
      end();
    }
  }

  private async download({ have, wanted, read }: SegmentPullRequest): Promise<number> {
    let stored = have;
    let next: Promise<LogSegmentEntryBatch[]> | undefined;
    while (stored < wanted) {
      const runs: LogSegmentEntryBatch[] = await (next ?? read(stored + 1));
      const through = Math.max(stored, ...runs.map(({ from, entries }) => from + entries.length - 1));
      next = through < wanted ? read(through + 1) : undefined;
      // The request is never awaited if the download ends first.
      next?.catch(() => {});
      stored = await this.store(runs);
    }
    return stored;
  }

  /** Stores consecutive batches without waiting for each fsync, and returns the segment's length. */
  private async store(runs: readonly LogSegmentEntryBatch[]): Promise<number> {
    const pending = [];
    for (const run of runs) {
      if (pending.length > 0) await yieldToEventLoop();
      pending.push(Promise.allSettled([this.deps.log.receive(run)]));
    }
    let stored = 0;
    for (const [result] of await Promise.all(pending)) {
      if (result.status === 'rejected') throw result.reason;
      stored = result.value.seq;
    }
    return stored;
  }
}
