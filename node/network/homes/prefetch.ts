/**
 * Prefetches the files that a user is likely to open after the account moves to this node. This is only an
 * optimisation: skipped, failed or interrupted files are fetched on demand. The fetch itself applies the placement
 * rules.
 */
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import { type AccountView, getDatasetContent, listUnpurged } from '../../../protocol/account/records.js';
import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import type { AccountTombstoneStore } from '../../../protocol/erasure/tombstones.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { ReplicationRateLimiter } from '../replication/rate-limiter.js';
import type { HomeNodeChangeListener } from './arrivals.js';
import { giveFirstPageHeadStart } from './head-start.js';

/** Maximum size of a prefetched file. Larger files are streamed while they arrive, so prefetching would save little. */
export const NEW_HOME_PREFETCH_FILE_BYTES_MAX = 16 * 2 ** 20;
export const PREFETCH_HISTORY_AGE_MS_MAX = 14 * 24 * 3_600_000;
/** Minimum disk space that prefetching leaves free. The reserve is a quarter of the stored bytes if that is more. */
export const PREFETCH_FREE_DISK_BYTES_MIN = 2 ** 30;
const HISTORIES_MAX = 5;
const FILES_MAX = 2000;
const DATASETS_PER_TURN = 250;
const FAILURES_MAX = 32;
const ACCOUNT_MS = 5 * 60_000;
/** Extra delay before each prefetch, so that repairs waiting for the same bandwidth are not starved. */
const REPAIR_HEAD_START_MS = 10;

export interface RecentFilePrefetcherDeps {
  log: Pick<AccountLog, 'view'>;
  blobs: Pick<BlobStore, 'has' | 'usage'>;
  tombstones: Pick<AccountTombstoneStore, 'has' | 'onChange'>;
  fetch(file: BlobRef, signal: AbortSignal): Promise<void>;
  /** The bandwidth limit and hours of repairs, which also apply to prefetching. */
  allowance: Pick<ReplicationRateLimiter, 'isOpen' | 'fetchInMs' | 'chargeFetch'>;
  isPaused(): boolean;
  clock: Clock;
  logger: Logger;
}

export class RecentFilePrefetcher implements HomeNodeChangeListener, LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly accounts = new Map<string, AbortController>();
  /** Prefetches one account at a time, so that a mass failover leaves capacity for on-demand fetches. */
  private readonly mutex = new Semaphore(1);

  constructor(
    private readonly deps: RecentFilePrefetcherDeps,
    private readonly options: { bytesMax: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async adopted(account: string): Promise<void> {
    if (this.accounts.has(account)) return;
    const released = new AbortController();
    this.accounts.set(account, released);
    this.background.run('prefetch recent files', (signal) =>
      this.mutex.run(async () => {
        const limit = startDeadline(this.deps.clock, ACCOUNT_MS, signal, released.signal);
        // Abort on erasure: the eraser visits each file once, so it would miss a file that arrived afterwards.
        const { tombstones } = this.deps;
        const unsubscribe = tombstones.onChange(() => {
          if (tombstones.has(account)) released.abort(new Error('the account is being erased'));
        });
        try {
          if (!limit.signal.aborted && !tombstones.has(account)) await this.prefetch(account, limit.signal);
        } catch (error) {
          this.deps.logger.info({ account, reason: describeError(error) }, 'prefetching stopped early');
        } finally {
          unsubscribe();
          limit.cancel();
          if (this.accounts.get(account) === released) this.accounts.delete(account);
        }
      }),
    );
  }

  async released(account: string): Promise<void> {
    this.accounts.get(account)?.abort(new Error('the account has moved to another node'));
    this.accounts.delete(account);
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private async prefetch(account: string, signal: AbortSignal): Promise<void> {
    let failures = 0;
    await fetchBlobsConcurrently(this.filesToFetch(account, signal), signal, (file, stop) =>
      this.deps.fetch(file, stop).catch((error: unknown) => {
        if (++failures >= FAILURES_MAX) throw error;
      }),
    );
  }

  private async *filesToFetch(account: string, signal: AbortSignal): AsyncGenerator<BlobRef> {
    const { log, blobs, allowance, clock } = this.deps;
    const isOff = () => this.options.bytesMax === 0 || this.deps.isPaused() || !allowance.isOpen();
    if (isOff()) return;
    const { bytes, freeBytes } = blobs.usage();
    let space = freeBytes - Math.max(PREFETCH_FREE_DISK_BYTES_MIN, bytes / 4);
    // Files already on this node count against the prefetch size limit, or each merge of the log would prefetch that
    // many bytes again.
    let budget = this.options.bytesMax;
    const seen = new Set<string>();
    const view = await log.view(account);
    await giveFirstPageHeadStart(view, clock, signal);
    for await (const { blob, size } of recentFiles(view, clock.now())) {
      if (isOff() || seen.size >= FILES_MAX) return;
      if (seen.has(blob) || size > Math.min(budget, NEW_HOME_PREFETCH_FILE_BYTES_MAX)) continue;
      seen.add(blob);
      budget -= size;
      if (blobs.has(blob) || size > space) continue;
      space -= size;
      const waitMs = allowance.fetchInMs();
      if (waitMs >= 1) await sleep(clock, waitMs + REPAIR_HEAD_START_MS, signal);
      allowance.chargeFetch(size);
      yield { blob, size };
    }
  }
}

/**
 * Yields the files of the current history, then those of the most recent ones. Skips histories without a recent change.
 */
async function* recentFiles(view: AccountView, now: number): AsyncGenerator<BlobRef> {
  const current = view.get('account', view.account)?.currentHistory;
  const histories = [...listUnpurged(view, 'history')]
    .filter(isInUse)
    .sort((a, b) => Number(b.id === current) - Number(a.id === current) || b.writtenAt - a.writtenAt);
  for (const history of histories.slice(0, HISTORIES_MAX)) {
    const datasets = [];
    for (const [index, id] of view.itemIds(history.id, 'dataset').slice(-FILES_MAX).entries()) {
      if (index % DATASETS_PER_TURN === 0) await yieldToEventLoop();
      const dataset = view.get('dataset', id);
      if (dataset !== undefined && isInUse(dataset) && !isIntermediate(dataset)) datasets.push(dataset);
    }
    if ([history, ...datasets].every(({ writtenAt }) => now - writtenAt > PREFETCH_HISTORY_AGE_MS_MAX)) continue;
    for (const dataset of datasets.sort((a, b) => b.hid - a.hid)) {
      // The user may have deleted the history or the dataset while earlier files were fetched.
      if (isInUse(view.get('history', history.id)) && isInUse(view.get('dataset', dataset.id)))
        yield* getDatasetContent(view, dataset)?.files ?? [];
    }
  }
}

function isInUse(record: { deleted?: boolean | undefined; purged?: boolean | undefined } | undefined): boolean {
  return record !== undefined && !record.deleted && !record.purged;
}
