/**
 * Makes a result again if a waiting job needs its file and no node can send it. A node that dies in the middle of a study
 * nearly always has results whose outcomes were replicated, but whose files were not.
 *
 * Nothing is recorded. A file is named by its hash, so the repeated run either yields that very file or has no effect.
 */
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import type { BlobStore } from '../../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../../protocol/runtime/clock.js';
import { describeError } from '../../../../protocol/runtime/errors.js';
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../../protocol/runtime/lru-cache.js';
import { KeyedMutex } from '../../../../protocol/runtime/waiting/keyed-mutex.js';
import type { NextPass } from '../../../../protocol/runtime/waiting/supervised-loop.js';
import { createTrackedJob, type TrackedJob } from '../../queue/tracked.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';
import { getObstacleCode } from '../../rules/reuse-obstacles.js';
import type { JobSchedulingDecision } from '../placement.js';
import type { RepeatRuns } from '../repeat-runs.js';

/** A node that restarts is back by then. One that stays away is awaited for as long as the job ran, if that is longer. */
export const RECOMPUTE_AFTER_MS_MIN = 30_000;
const RETRY_MS = 600_000;
/** Bounds the search through copies of copies, and through results of results. */
const CHAIN_MAX = 100;
const REMEMBERED_JOBS_MAX = 10_000;

export interface InputRecomputerDeps {
  log: Pick<AccountLog, 'view'>;
  blobs: Pick<BlobStore, 'has'>;
  bringBlob(account: string, blob: string, signal: AbortSignal, from?: string, size?: number): Promise<void>;
  repeats: Pick<RepeatRuns, 'run'>;
  keeper: { placeOf(item: TrackedJob, view: AccountView, record: JobRecord): JobSchedulingDecision };
  clock: Clock;
  logger: Logger;
}

/** Whether another run of a finished job can give the same files, and has no effect outside its folder. */
export function isRepeatable({ outcome }: Pick<JobRecord, 'outcome'>): boolean {
  if (outcome?.state !== 'ok' || outcome.digests === undefined) return false;
  const { fingerprint, obstacle } = outcome.digests;
  // A program of unknown version prevents reuse only because nothing would check the result.
  return obstacle === undefined ? fingerprint !== undefined : getObstacleCode(obstacle) === 'program';
}

export class InputRecomputer {
  private readonly producing = new KeyedMutex();
  /** The jobs whose repeated run has given other files. A further one would not help. */
  private readonly differing = new LruCache<string, true>(REMEMBERED_JOBS_MAX);
  /** For each job, the input that has each of its files. */
  private readonly inputsByBlob = new WeakMap<JobRecord, Map<string, string>>();

  constructor(private readonly deps: InputRecomputerDeps) {}

  /** Tries to make `blob`, which the job `reader` needs. `signal` aborts when the file has come or is not needed. */
  async recompute(account: string, reader: string, blob: string, signal: AbortSignal): Promise<NextPass> {
    const { log, clock, logger } = this.deps;
    await sleep(clock, RECOMPUTE_AFTER_MS_MIN, signal);
    const view = await log.view(account);
    const producer = this.findProducer(view, view.get('job', reader), blob);
    if (producer?.outcome === undefined) return 'done';
    const { endedAt, startedAt } = producer.outcome;
    const ranMs = endedAt - (startedAt ?? endedAt);
    if (ranMs > RECOMPUTE_AFTER_MS_MIN) await sleep(clock, ranMs - RECOMPUTE_AFTER_MS_MIN, signal);
    try {
      await this.repeat(account, producer.id, blob, signal, 0);
      return 'done';
    } catch (error) {
      signal.throwIfAborted();
      // The cause may pass: a locked queue, a missing tool, or an input that comes back.
      logger.info({ blob, reason: describeError(error) }, 'could not compute a missing file again');
      return this.differing.get(producer.id) ? 'done' : RETRY_MS;
    }
  }

  private repeat(account: string, id: string, blob: string, signal: AbortSignal, depth: number): Promise<void> {
    const { blobs } = this.deps;
    return this.producing.take(id, async () => {
      if (!blobs.has(blob) && !this.differing.get(id)) await this.runOnce(account, id, signal, depth);
      if (blobs.has(blob)) return;
      this.differing.set(id, true);
      throw new Error(`the job ${id} has given another result`);
    });
  }

  /** Runs a finished job, after fetching its inputs or making them again in turn. */
  private async runOnce(account: string, id: string, signal: AbortSignal, depth: number): Promise<void> {
    const { bringBlob, repeats, logger } = this.deps;
    const before = await this.assess(account, id);
    const missing = before.decision.in === 'waiting' ? before.decision : undefined;
    for (const blob of new Set(missing?.blobs)) {
      await bringBlob(account, blob, signal, undefined, missing?.sizes?.get(blob)).catch((error: unknown) => {
        const producer =
          signal.aborted || depth >= CHAIN_MAX ? undefined : this.findProducer(before.view, before.job, blob);
        if (producer === undefined) throw error;
        return this.repeat(account, producer.id, blob, signal, depth + 1);
      });
    }
    const { view, job, decision } = await this.assess(account, id);
    if (decision.in !== 'queue') throw new Error(`the job ${id} could not run now`);
    logger.info({ job: id }, 'running a job again, because no node provides its result');
    await repeats.run(view, job, signal);
  }

  /** Applies the conditions of any job's start, such as the owner's access to the inputs. */
  private async assess(account: string, id: string) {
    const view = await this.deps.log.view(account);
    const job = view.get('job', id);
    if (job === undefined) throw new Error(`the job ${id} no longer exists`);
    const item = createTrackedJob({ account, job: id, order: 0, epoch: 0, forgiven: 0 }, { attempt: 0, crashes: 0 });
    const { outcome: _, ...unfinished } = job;
    return { view, job, decision: this.deps.keeper.placeOf(item, view, unfinished) };
  }

  /** Returns the repeatable job that made one of the reader's input files. Collection operations make only copies. */
  private findProducer(view: AccountView, reader: JobRecord | undefined, blob: string): JobRecord | undefined {
    if (reader === undefined) return undefined;
    const inputs = this.inputsByBlob.getOrInsertComputed(reader, () => indexInputsByBlob(view, reader));
    let id = inputs.get(blob);
    for (let copies = 0; id !== undefined && copies < CHAIN_MAX; copies++) {
      const dataset: DatasetRecord | undefined = view.get('dataset', id);
      const job = dataset?.job === undefined ? undefined : view.get('job', dataset.job);
      if (job !== undefined && isRepeatable(job)) return job;
      id = dataset?.copiedFrom;
    }
    return undefined;
  }
}

function indexInputsByBlob(view: AccountView, job: JobRecord): Map<string, string> {
  return new Map(
    listJobInputDatasets(view, job).flatMap(({ id, dataset }) =>
      ((dataset && getDatasetContent(view, dataset))?.files ?? []).map(({ blob }) => [blob, id] as const),
    ),
  );
}
