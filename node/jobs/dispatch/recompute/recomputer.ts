/** Submits repeats and switches jobs to stand-ins, as the scheduling decisions ask for. */

import { getPrimaryFile } from '../../../../protocol/account/entries.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import type { BlobStore } from '../../../../protocol/blobs/blob.js';
import { explainFetchFailure } from '../../../../protocol/blobs/fetch-failure.js';
import { fetchBlobsConcurrently } from '../../../../protocol/blobs/fetch-many.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import type { NextPass } from '../../../../protocol/runtime/waiting/supervised-loop.js';
import { getJobFigures } from '../../../data/provenance/job-figures.js';
import { getContentById, indexRunOutputs, listRepeats } from '../../../data/provenance/recomputed.js';
import { mayDrawRandomNumbers } from '../../../toolbox/repeatability.js';
import type { IntermediateRequest, IntermediateSupply } from '../../job.js';
import type { TrackedJob } from '../../queue/tracked.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';
import { type DatatypeConversionDeps, findJobTool } from '../../submit/conversions.js';
import type { JobDispatcher } from '../dispatcher.js';
import { acceptHelperJobs, type HelperJobDeps } from '../inputs/helper-jobs.js';
import type { JobSchedulingDecision } from '../placement.js';
import { buildSwitchCorrection, RecomputeDrafts } from './drafts.js';
import { checkConvertedIntermediates, checkIntermediates, type RecomputeWork } from './readiness.js';
import {
  explainFailure,
  findIntermediateSource,
  findOrigin,
  isRecomputable,
  isRepeatable,
  isUnfinished,
  type RecomputeFailure,
  type SourceContext,
} from './sources.js';
import { RECOMPUTE_TASK_NAME, type RepeatSupervisor } from './supervisor.js';

/** A node that restarts is back by then. One that stays away is awaited for as long as the job ran, if that is longer. */
export const RECOMPUTE_AFTER_MS_MIN = 30_000;
/** Limits one write. The rest follows when the readers are evaluated again. */
const BATCH = { readers: 200, repeats: 200 };

export interface InputRecomputerDeps extends HelperJobDeps, Pick<DatatypeConversionDeps, 'toolbox'> {
  keeper: HelperJobDeps['keeper'] & {
    get(job: string): TrackedJob | undefined;
    placeOf(item: TrackedJob, view: AccountView): JobSchedulingDecision;
    wake(jobs: Iterable<string>): void;
    isHome(account: string): boolean;
  };
  dispatcher: Pick<JobDispatcher, 'holds' | 'endWithout'>;
  supervisor: Pick<RepeatSupervisor, 'watch' | 'holdForRun'>;
  log: Pick<AccountLog, 'view' | 'append'>;
  blobs: Pick<BlobStore, 'has'>;
  bringBlob(account: string, blob: string, signal: AbortSignal, from?: string, size?: number): Promise<void>;
  /** Names the step and the sample of a workflow's job. */
  describeJob(view: AccountView, job: JobRecord): Promise<string | undefined>;
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

/** Whether a failed fetch means that another run could help. */
export function isFileUnavailable(error: unknown): boolean {
  const failure = explainFetchFailure(error)?.is;
  return failure !== 'withheld' && failure !== 'no-space';
}

export class InputRecomputer {
  /** The awaited blobs that no node has provided. */
  readonly unfetchable = new Set<string>();
  /** The jobs that wait for a write, by account. */
  private readonly readers = new Map<string, Set<string>>();
  /** For each job, the input that has each of its files. */
  private readonly inputsByBlob = new WeakMap<JobRecord, Map<string, DatasetRecord>>();
  readonly context: SourceContext;

  constructor(
    private readonly deps: InputRecomputerDeps,
    private readonly options: { retryMs: number },
  ) {
    this.context = {
      hasBlob: (blob) => deps.blobs.has(blob),
      isUnfetchable: (blob) => this.unfetchable.has(blob) && !deps.blobs.has(blob),
      isMissing: () => false,
      isRunning: (job) => deps.dispatcher.holds(job) || deps.keeper.get(job)?.phase === 'elsewhere',
      mayUseChance: (view, job) => {
        const { commandLine: code = '', digests } = job.outcome ?? {};
        const tool = findJobTool(deps, view, job);
        return (
          tool !== undefined && mayDrawRandomNumbers({ tool, state: job.params, code }, digests?.obstacle === 'random')
        );
      },
    };
  }

  checkInputs(view: AccountView, job: JobRecord, inputs: readonly DatasetRecord[]) {
    const whyPaused = (id: string) => {
      const item = this.deps.keeper.get(id);
      return item?.phase === 'paused' ? item.reason : undefined;
    };
    return checkIntermediates(view, job, inputs, { ...this.context, whyPaused });
  }

  checkConverted(view: AccountView, converted: readonly DatasetRecord[]) {
    return checkConvertedIntermediates(view, converted, this.context);
  }

  /** Returns the message for a reader whose input cannot be computed again. */
  async explain(view: AccountView, { reason, original }: Omit<RecomputeFailure, 'is'>): Promise<string> {
    if (original === undefined) return reason;
    return explainFailure(await this.nameJob(view, original), reason);
  }

  async nameJob(view: AccountView, job: JobRecord): Promise<string> {
    const tool = findJobTool(this.deps, view, job)?.name ?? job.tool;
    return (await this.deps.describeJob(view, job)) ?? `the tool "${tool}"`;
  }

  /** Fails a job whose input cannot be computed again. Naming the step takes a moment, so it is checked once more. */
  fail(item: TrackedJob): void {
    const { log, keeper, dispatcher } = this.deps;
    this.repeatTask(item.account, async () => {
      const view = await log.view(item.account);
      const decide = () =>
        keeper.get(item.job) === item && !dispatcher.holds(item.job) ? keeper.placeOf(item, view) : undefined;
      const decision = decide();
      const message = decision?.in === 'outcome' ? await this.explain(view, decision) : undefined;
      const now = decide();
      if (message !== undefined && now?.in === 'outcome' && now.original)
        await dispatcher.endWithout(item, 'error', message);
      else keeper.wake([item.job]);
      return 'done';
    });
  }

  /** Writes in the background what the job's scheduling decision asks for, and wakes the job. */
  request({ account, job }: TrackedJob): void {
    const known = this.readers.get(account);
    const readers = (known ?? new Set<string>()).add(job);
    if (known !== undefined) return;
    this.readers.set(account, readers);
    this.repeatTask(account, async () => {
      const some = [...readers.values().take(BATCH.readers)];
      if (this.deps.keeper.isHome(account)) await this.write(account, (view) => this.listWork(view, some));
      for (const id of some) readers.delete(id);
      this.deps.keeper.wake(some);
      if (readers.size > 0) return 'again';
      this.readers.delete(account);
      return 'done';
    });
  }

  private listWork(view: AccountView, readers: readonly string[]): ReaderWork[] {
    const { keeper } = this.deps;
    return readers.flatMap((id) => {
      const [item, reader] = [keeper.get(id), view.get('job', id)];
      const decision = item?.phase === 'waiting' ? keeper.placeOf(item, view) : undefined;
      const work = decision?.in === 'waiting' ? decision.recompute : undefined;
      return work && reader ? [{ ...work, reader, since: reader.createdAt }] : [];
    });
  }

  /** Whether one of the readers has the blob from an intermediate, or from a conversion, which may be one. */
  async mayBeIntermediate(readers: readonly TrackedJob[], blob: string): Promise<boolean> {
    for (const item of readers) {
      const view = await this.deps.log.view(item.account);
      const job = view.get('job', item.job);
      const input = job && this.findInput(view, job, blob);
      if (input ? input.intermediateOf !== undefined : job?.intermediates !== undefined) return true;
    }
    return false;
  }

  private findInput(view: AccountView, job: JobRecord, blob: string): DatasetRecord | undefined {
    return this.inputsByBlob.getOrInsertComputed(job, () => indexInputsByBlob(view, job)).get(blob);
  }

  /**
   * Tries to regain `blob`, a file of ordinary data that the job `reader` needs. Such a dataset may come back with its node,
   * so only the same bytes can replace it, unless restorer.ts applies. `signal` aborts when the file has come or is not needed.
   */
  async regain(account: string, reader: string, blob: string, isLost: boolean, signal: AbortSignal): Promise<void> {
    const { log, clock } = this.deps;
    const view = await log.view(account);
    const job = view.get('job', reader);
    const input = job && this.findInput(view, job, blob);
    const origin = input && !isRecomputable(view, input) ? findOrigin(view, input) : undefined;
    if (job === undefined || origin === undefined || !isRepeatable(origin.original)) return;
    const { original, output } = origin;
    const ranMs = (getJobFigures(original).runtimeSeconds ?? 0) * 1000;
    // The job that needs a repeat has waited already.
    if (!isLost && job.repeats === undefined) await sleep(clock, Math.max(RECOMPUTE_AFTER_MS_MIN, ranMs), signal);
    await this.write(account, (now) => {
      const last = listRepeats(now, original.id).at(-1);
      const made =
        last?.outcome?.state === 'ok' ? getContentById(now, indexRunOutputs(now, last).get(output)) : undefined;
      const mayHelp = made
        ? getPrimaryFile(made)?.id === getPrimaryFile(getContentById(now, output))?.id
        : last === undefined || (!isUnfinished(last) && last.createdAt < job.createdAt);
      const repeats = mayHelp && !signal.aborted ? [{ original, run: original.intermediates?.run }] : [];
      return [{ repeats, since: job.createdAt }];
    });
  }

  /** Fetches the intermediates that a workflow step reads while it is planned, or has them computed again. */
  async provide(account: string, request: IntermediateRequest, signal: AbortSignal): Promise<IntermediateSupply> {
    const { log, bringBlob, supervisor } = this.deps;
    const { datasets, since, invocation } = request;
    const failed = new Set<string>();
    const context = { ...this.context, isUnfetchable: (blob: string) => failed.has(blob) };
    const resolve = (view: AccountView) =>
      datasets.flatMap((id) => {
        const input = view.get('dataset', id);
        if (input === undefined || !isRecomputable(view, input)) return [];
        const first = findIntermediateSource(view, input, since, context);
        const dataset = first.is === 'stand-in' ? first.dataset : input;
        const source = dataset === input ? first : findIntermediateSource(view, dataset, since, context);
        return [{ id, dataset, source }];
      });
    const view = await log.view(account);
    const files = resolve(view).flatMap(({ dataset, source }) =>
      source.is === 'own' && source.blobs.length > 0 ? (getDatasetContent(view, dataset)?.files ?? []) : [],
    );
    await fetchBlobsConcurrently(files, signal, ({ blob, size }, stop) =>
      bringBlob(account, blob, stop, undefined, size).catch((error: unknown) => {
        if (stop.aborted || !isFileUnavailable(error)) throw error;
        failed.add(blob);
      }),
    );
    for (;;) {
      const found = resolve(await log.view(account));
      for (const { source } of found)
        if (source.is === 'failed') return { is: 'failed', reason: await this.explain(view, source) };
      const jobs = found.flatMap(({ source }) => (source.is === 'under way' ? source.repeat : []));
      supervisor.holdForRun(jobs, invocation);
      if (!found.some(({ source }) => source.is === 'absent')) {
        const job = jobs.at(-1);
        return job
          ? { is: 'under way', job }
          : { is: 'here', datasets: new Map(found.map((one) => [one.id, one.dataset])) };
      }
      await this.write(account, (now) => {
        const repeats = resolve(now).flatMap(({ dataset, source }) =>
          source.is === 'absent' ? [{ original: source.original, run: dataset.intermediateOf }] : [],
        );
        return [{ repeats, since }];
      });
    }
  }

  /** Corrects the inputs of jobs whose outcome has come from another node, or met a switch that another home wrote. */
  checkOutcomes(account: string, jobs: readonly string[]): void {
    const { log, keeper } = this.deps;
    const plan = (view: AccountView) =>
      jobs.flatMap((id) => view.get('job', id) ?? []).flatMap((job) => buildSwitchCorrection(view, job));
    this.repeatTask(account, async () => {
      if (keeper.isHome(account) && plan(await log.view(account)).length > 0) await log.append(account, plan);
      return 'done';
    });
  }

  /** Returns the ids of the new repeats. */
  async write(account: string, select: (view: AccountView) => ReaderWork[]): Promise<string[]> {
    const { clock, logger, supervisor } = this.deps;
    let jobs: string[] = [];
    await acceptHelperJobs(this.deps, account, (view) => {
      const all = select(view);
      const drafts = new RecomputeDrafts(view, Math.max(clock.now(), ...all.map(({ since }) => since)));
      for (const { repeats, conversions = [], standIns, reader } of all) {
        for (const { original, run } of repeats)
          if (drafts.jobs.length < BATCH.repeats) drafts.addRepeat(original, run);
        for (const id of conversions) drafts.addPurge(id);
        if (reader && standIns?.size) drafts.addSwitch(reader, standIns);
      }
      jobs = drafts.jobs;
      return { drafts: drafts.drafts, jobs: jobs.map((job) => ({ job })) };
    });
    if (jobs.length > 0) logger.info({ account, jobs }, 'running jobs again, because no node provides their results');
    for (const job of jobs) supervisor.watch(job);
    return jobs;
  }

  /** Runs `pass` again later if the account is being handed over, which may be cancelled. */
  repeatTask(account: string, pass: (signal: AbortSignal) => Promise<NextPass>, until?: AbortSignal): void {
    const { background, clock, keeper } = this.deps;
    const { retryMs } = this.options;
    background.repeat(RECOMPUTE_TASK_NAME, {
      clock,
      retryMs,
      details: { account },
      ...(until && { until }),
      pass: (signal) =>
        pass(signal).catch((error: unknown) => {
          if (!isDomainError(error, 'log/not-home') && !isDomainError(error, 'log/sealed')) throw error;
          return until === undefined || keeper.isHome(account) ? retryMs : 'done';
        }),
    });
  }
}

/** `since` is when the reader, or the run of a step, was submitted. */
type ReaderWork = Partial<RecomputeWork> & Pick<RecomputeWork, 'repeats'> & { reader?: JobRecord; since: number };

function indexInputsByBlob(view: AccountView, job: JobRecord): Map<string, DatasetRecord> {
  return new Map(
    listJobInputDatasets(view, job).flatMap(({ dataset }) =>
      dataset ? (getDatasetContent(view, dataset)?.files ?? []).map(({ blob }) => [blob, dataset] as const) : [],
    ),
  );
}
