/**
 * Fetches the input files that waiting jobs lack. If one cannot be fetched, it adds the cause to the job's reason, and has
 * the file made again.
 */
import type { AccountView, JobRecord } from '../../../../protocol/account/records.js';
import type { BlobStore } from '../../../../protocol/blobs/blob.js';
import { explainFetchFailure } from '../../../../protocol/blobs/fetch-failure.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../../protocol/runtime/waiting/backoff.js';
import type { MetadataRefresher } from '../../../data/datasets/metadata-refresher.js';
import type { JobPhase, TrackedJob } from '../../queue/tracked.js';
import type { WaitingJobIndex } from '../../queue/waiters.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';
import type { JobSchedulingDecision } from '../placement.js';
import { type InputRecomputer, isFileUnavailable } from '../recompute/recomputer.js';

const NO_COPY = 'this node has no intact copy, and no other node provides one at the moment';

type AwaitedBlobs = Extract<JobSchedulingDecision, { blobs: string[] }>;

export interface InputFetcherDeps {
  keeper: {
    get(job: string): TrackedJob | undefined;
    move(item: TrackedJob, phase: JobPhase, reason: string, isHindered: boolean): void;
    wake(jobs: Iterable<string>): void;
    searches: { isDue(item: TrackedJob, job: JobRecord): boolean; screen(item: TrackedJob): void } | undefined;
  };
  waiters: WaitingJobIndex;
  recomputer: Pick<InputRecomputer, 'unfetchable' | 'mayBeIntermediate' | 'regain' | 'repeatTask'>;
  blobs: Pick<BlobStore, 'has'>;
  /** Fetches a blob of the account to this node. Rejects if no holder is reachable. */
  bringBlob: (account: string, blob: string, signal: AbortSignal, from?: string, size?: number) => Promise<void>;
  refresher: Pick<MetadataRefresher, 'isOutdated'> | undefined;
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

export class InputFetcher {
  /** Set by the offloader. Returns true if it has deferred the fetch of these files, and will wake the job. */
  onInputsMissing: ((item: TrackedJob, files: { blob: string; size: number }[]) => boolean) | undefined;
  /** Each job's reason without and with its notice, and the file that the notice is about. */
  private readonly shown = new WeakMap<TrackedJob, { plain: string; reason: string; blob: string; isLost: boolean }>();

  /** By blob, for as long as it is being fetched. */
  private readonly recomputations = new Map<string, AbortController>();

  constructor(
    private readonly deps: InputFetcherDeps,
    private readonly options: { retryMs: number; retryMaxMs: number },
  ) {}

  fetchFor(item: TrackedJob, view: AccountView, awaited: AwaitedBlobs): void {
    // A job cannot go to its inputs while some of them are being computed again.
    if (awaited.blobs.length === 0 || (!('recompute' in awaited) && this.defersFetch(item, view, awaited))) return;
    for (const blob of new Set(awaited.blobs))
      this.fetchBlob(item.account, blob, item.note.loan?.home, awaited.sizes?.get(blob));
  }

  /**
   * Whether the job's inputs are not fetched yet, because the job may go to them. Only this node can refresh metadata
   * and reuse a published result.
   */
  private defersFetch(item: TrackedJob, view: AccountView, { blobs, sizes }: AwaitedBlobs): boolean {
    if (item.inputFetch !== undefined || item.note.loan !== undefined || this.onInputsMissing === undefined)
      return item.inputFetch === 'deferred';
    const job = view.get('job', item.job) as JobRecord;
    if (this.deps.keeper.searches?.isDue(item, job)) {
      this.deps.keeper.searches.screen(item);
      return true;
    }
    const inputs = listJobInputDatasets(view, job);
    if (inputs.some(({ dataset }) => dataset && this.deps.refresher?.isOutdated(view, dataset))) return false;
    const unrequested = [...new Set(blobs)].filter((blob) => !this.deps.waiters.isBeingFetched(blob));
    return this.onInputsMissing(
      item,
      unrequested.map((blob) => ({ blob, size: sizes?.get(blob) ?? 0 })),
    );
  }

  /** Fetches a blob, retrying until it arrives or no job needs it. */
  private fetchBlob(account: string, blob: string, from?: string, size?: number): void {
    const { background, blobs, clock, keeper, logger, waiters } = this.deps;
    if (!waiters.begin(blob)) return;
    let misses = 0;
    background.repeat('fetching an input', {
      clock,
      details: { blob },
      pass: async (signal) => {
        if (!waiters.isAwaited('blob', blob) || blobs.has(blob)) {
          waiters.finish(blob);
          this.endRecomputation(blob);
          keeper.wake(waiters.settle('blob', blob));
          return 'done';
        }
        try {
          await this.deps.bringBlob(account, blob, signal, from, size);
          return 'again';
        } catch (error) {
          signal.throwIfAborted();
          logger.debug({ blob, err: error }, 'failed to fetch a job input, will retry');
          for (const job of waiters.of('blob', blob)) {
            const item = keeper.get(job);
            if (item !== undefined) this.showFailure(item, blob, error);
          }
          this.beginRecomputation(blob, error);
          return getExponentialDelayMs(misses++, { firstMs: this.options.retryMs, mostMs: this.options.retryMaxMs });
        }
      },
    });
  }

  private beginRecomputation(blob: string, error: unknown): void {
    const { keeper, recomputer, waiters } = this.deps;
    if (!isFileUnavailable(error)) return;
    const readers = waiters.of('blob', blob).flatMap((job) => keeper.get(job) ?? []);
    const reader = readers.find(({ note }) => note.loan === undefined);
    if (reader === undefined || this.recomputations.has(blob)) return;
    const unwanted = new AbortController();
    this.recomputations.set(blob, unwanted);
    // The readers' decisions ask for the repeat if the file is an intermediate's, and `regain` does if it is not.
    recomputer.unfetchable.add(blob);
    const isLost = explainFetchFailure(error)?.is === 'lost';
    const pass = async (signal: AbortSignal) => {
      if (await recomputer.mayBeIntermediate(readers, blob)) keeper.wake(waiters.settle('blob', blob));
      await recomputer.regain(reader.account, reader.job, blob, isLost, signal);
      return 'done' as const;
    };
    recomputer.repeatTask(reader.account, pass, unwanted.signal);
  }

  private endRecomputation(blob: string): void {
    this.deps.recomputer.unfetchable.delete(blob);
    this.recomputations.get(blob)?.abort();
    this.recomputations.delete(blob);
  }

  /** A notice follows the changing cause for one file, and only a lost file displaces the notice about another. */
  private showFailure(item: TrackedJob, blob: string, error: unknown): void {
    const failure = explainFetchFailure(error);
    const isLost = failure?.is === 'lost';
    const last = this.shown.get(item);
    const own = last?.reason === item.reason ? last : undefined;
    if (item.isHindered && (own === undefined || (own.blob !== blob && (own.isLost || !isLost)))) return;
    const plain = own?.plain ?? item.reason;
    const reason = `${plain}; ${failure?.reason ?? NO_COPY}`;
    this.shown.set(item, { plain, reason, blob, isLost });
    this.deps.keeper.move(item, item.phase, reason, true);
  }
}
