/**
 * Monitors writes to the store, for readiness and metrics. An unready program may receive no requests, so nothing would
 * reveal that its disk has recovered. After a failed write, readiness checks therefore trigger a no-op write.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../runtime/clock.js';
import { isDomainError } from '../../runtime/errors.js';
import type { BackgroundTasks } from '../../runtime/lifecycle.js';
import type { KeyValueStore } from '../../runtime/store/store.js';
import type { Metrics } from './metrics.js';
import type { DatabaseWriteHealth } from './readiness.js';

export type WriteMonitoredDatabase = Pick<KeyValueStore, 'commit' | 'onBatch'>;

const PROBE_INTERVAL_MS = 5000;
const SIZE_EVERY_MS = 60_000;
const BUCKETS = [0.0005, 0.002, 0.01, 0.025, 0.1, 0.25, 1, 5];

export class DatabaseWriteHealthMonitor {
  private store: WriteMonitoredDatabase | undefined;
  private lastWrite: DatabaseWriteHealth['lastWrite'] = 'saved';
  private begunAt: number | undefined;
  private endedAt = 0;
  private commits = 0;
  private failures = 0;
  private sizeBytes: number | undefined;
  private readonly duration: { observe(seconds: number): void } | undefined;

  constructor(private readonly deps: { clock: Clock; background: BackgroundTasks; metrics: Metrics | undefined }) {
    const { metrics } = deps;
    metrics?.total('galaxy_store_commits_total', 'Changes that were saved in the store.', () => this.commits);
    metrics?.total('galaxy_store_write_failures_total', 'Writes to the store that failed.', () => this.failures);
    metrics?.gauge('galaxy_store_size_bytes', 'Size of the store, measured once a minute.', () => this.sizeBytes);
    this.duration = metrics?.histogram(
      'galaxy_store_write_duration_seconds',
      'Duration of one store write, including its fsync. Concurrent commits share a write.',
      [],
      BUCKETS,
    );
  }

  watch(store: WriteMonitoredDatabase, folder: string): void {
    const { clock, background, metrics } = this.deps;
    this.store = store;
    store.onBatch?.((batch) => {
      const now = clock.monotonic();
      if (batch.is === 'begun') {
        this.begunAt = now;
        return;
      }
      this.duration?.observe((now - (this.begunAt ?? now)) / 1000);
      this.begunAt = undefined;
      this.endedAt = now;
      if (batch.failure === undefined) {
        this.commits += batch.commits;
        this.lastWrite = 'saved';
      } else {
        this.failures += 1;
        this.lastWrite = isDomainError(batch.failure, 'store/full') ? 'no-space' : 'failed';
      }
    });
    if (metrics === undefined) return;
    // Measure the size in the background, not per scrape, because the number of files grows with the data.
    background.repeat('measure the store', {
      clock,
      pass: async (signal) => {
        this.sizeBytes = await sizeOf(folder, signal).catch(() => undefined);
        return SIZE_EVERY_MS;
      },
    });
  }

  /** Returns the result of the last write and the duration of the current one. */
  facts(): DatabaseWriteHealth {
    const { begunAt, lastWrite } = this;
    return { lastWrite, writingMs: begunAt === undefined ? 0 : this.deps.clock.monotonic() - begunAt };
  }

  /** Probes the store with a no-op write if the last write failed. The result appears in later calls to `facts`. */
  tryAgain(): void {
    const { clock, background } = this.deps;
    if (this.lastWrite === 'saved' || this.begunAt !== undefined) return;
    if (clock.monotonic() - this.endedAt < PROBE_INTERVAL_MS) return;
    background.run('trying the store', async () => {
      await this.store?.commit([{ ns: 'monitor', key: 'try', delete: true }]).catch(() => {});
    });
  }
}

async function sizeOf(folder: string, signal: AbortSignal): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(folder)) {
    signal.throwIfAborted();
    // A file may be gone by now, because the database deletes files during compaction.
    bytes += (await stat(join(folder, name)).catch(() => undefined))?.size ?? 0;
  }
  return bytes;
}
