/**
 * Schedules the jobs that import histories (upload/history-importer.ts). The account's home runs them itself, without a
 * slot or a handler. They record no start, so a new home begins at once, and neither a drain nor a stop waits for them.
 */

import type { JobRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { historyErrors } from '../../data/histories/errors.js';
import { describeImportSource, isImportByUrl } from '../../data/model-store/import-job.js';
import { changeJobRecord } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import { JOB_LOST_ATTEMPTS_MAX, type JobPhase, type TrackedJob } from '../queue/tracked.js';
import type { TransferAllowance } from '../queue/transfer-allowance.js';
import type { HistoryImporter } from '../upload/history-importer.js';

export interface ImportJobsDeps {
  /** Undefined on a volunteer, which is no account's home. */
  historyImporter: Pick<HistoryImporter, 'run'> | undefined;
  keeper: {
    get(job: string): TrackedJob | undefined;
    move(item: TrackedJob, phase: JobPhase, reason: string): void;
  };
  transfers: Pick<TransferAllowance, 'run'>;
  queue: Pick<JobQueue<TrackedJob>, 'record'>;
  store: Pick<KeyValueStore, 'commit'>;
  clock: Clock;
  background: BackgroundTasks;
}

interface ImportRun {
  item: TrackedJob;
  /** Without its secrets. Undefined for an uploaded archive. */
  url: string | undefined;
  stop: AbortController;
  ended: Promise<void>;
  /** The files that the run has stored. */
  blobs: Set<string>;
}

export class ImportJobs {
  /** Includes the runs that have been stopped but have not ended yet. */
  private readonly runs = new Set<ImportRun>();
  private readonly current = new Map<string, ImportRun>();

  constructor(private readonly deps: ImportJobsDeps) {}

  /** Starts an import, unless it is running. */
  begin(item: TrackedJob, job: JobRecord, mayStart: boolean): void {
    const { historyImporter, transfers, keeper, background, clock } = this.deps;
    if (this.current.has(item.job)) return;
    keeper.move(item, 'waiting', mayStart ? 'preparing the import' : 'this node is not starting jobs at the moment');
    if (!mayStart || historyImporter === undefined || background.signal.aborted) return;
    const { ended, end } = createDeferred();
    const run: ImportRun = {
      item,
      url: isImportByUrl(job) ? describeImportSource(job) : undefined,
      stop: new AbortController(),
      ended,
      blobs: new Set(),
    };
    this.runs.add(run);
    this.current.set(item.job, run);
    background.repeat('importing a history', {
      clock,
      until: run.stop.signal,
      details: { job: item.job },
      pass: (signal) => {
        const onStatus = (phase: JobPhase, text: string) => {
          if (!signal.aborted) keeper.move(item, phase, text);
        };
        return historyImporter.run(item.account, item.job, {
          signal,
          onStatus,
          onStored: (blob) => run.blobs.add(blob),
          runTransfer: (work) =>
            transfers.run(item.account, signal, work, (why) => onStatus('waiting', `waiting to download; ${why}`)),
          runUnpacking: (work) => this.countCrashes(item, work),
        });
      },
      onEnd: () => {
        this.runs.delete(run);
        end();
      },
    });
  }

  /** Lists the jobs whose import has begun. */
  list(): TrackedJob[] {
    return Array.from(this.current.values(), ({ item }) => item);
  }

  /** Lists the imports that download their archive. */
  listDownloads(): { account: string; url: string }[] {
    return [...this.current.values()].flatMap(({ item, url }) => (url ? { account: item.account, url } : []));
  }

  /** Stops a job's import, if it has one. */
  abort(job: string): void {
    this.current.get(job)?.stop.abort();
    this.current.delete(job);
  }

  /** Stops an account's imports, and returns the files that they have stored. */
  async erase(account: string): Promise<string[]> {
    const runs = [...this.runs].filter(({ item }) => item.account === account);
    for (const { stop } of runs) stop.abort();
    await Promise.all(runs.map(({ ended }) => ended));
    return runs.flatMap(({ blobs }) => [...blobs]);
  }

  /** An archive is read in the node's own process, so one that exhausts its memory must not do so after every start. */
  private async countCrashes(item: TrackedJob, work: () => Promise<void>): Promise<void> {
    const { unpackings: count = 0 } = item.note;
    if (count >= JOB_LOST_ATTEMPTS_MAX) throw historyErrors('import-interrupted', { count });
    await this.recordUnpackings(item, count + 1);
    try {
      await work();
    } catch (error) {
      await this.recordUnpackings(item, count);
      throw error;
    }
  }

  private async recordUnpackings(item: TrackedJob, unpackings: number): Promise<void> {
    const { keeper, queue, store } = this.deps;
    // The record of a job that is no longer tracked has been deleted.
    if (keeper.get(item.job) !== item) return;
    changeJobRecord(item, { unpackings });
    await store.commit([queue.record(item.note)]);
  }
}
