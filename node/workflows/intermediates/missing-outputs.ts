/**
 * Has the kept datasets of runs with intermediates restored when no node provides their files. While one cannot be, its
 * run counts as failed. It stores nothing: the search for missing files finds them again after a restart or a move.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { countInvocationChanges, MISSING_OUTPUT_INDEX_KEY } from '../../../protocol/account/kinds/invocation.js';
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import type { MissingOutput, OutputRestorer, RestorationReport } from '../../jobs/dispatch/recompute/restorer.js';
import { findOrigin } from '../../jobs/dispatch/recompute/sources.js';
import { RECOMPUTE_TASK_NAME } from '../../jobs/dispatch/recompute/supervisor.js';
import {
  getSubworkflowInvocation,
  iterateAllInvocationJobs,
  iterateStepJobs,
  type ResolvedWorkflowInvocation,
  resolveInvocation,
} from '../invocations/progress.js';
import { loadWorkflowDefinition } from '../versions.js';

const PASS_MS = 10_000;
/** How long after it became ordinary data a file that goes missing is taken to have had no copy. */
const RESTORABLE_MS = DAY_MS;
const DETAILS_CHARS_MAX = 2000;

interface MissingFile {
  blob: string;
  isLost: boolean;
  uses: readonly { account: string; datasets: readonly string[] }[];
}

export interface MissingOutputWatcherDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'onApplied' | 'listedFor'>;
  /** Whether this node is the account's regular home, and the account has runs with intermediates. */
  isWatched: (account: string) => boolean;
  hasIntermediates: (run: string) => Promise<boolean>;
  /** Lists the files that no responding holder has. Undefined while this node itself may be the one that is cut off. */
  listMissing: () => Iterable<MissingFile> | undefined;
  /** Returns those of the blobs that neither this node nor a responding holder has. */
  selectMissing: (blobs: readonly string[]) => Promise<string[]>;
  restore: OutputRestorer['restore'];
  /** Stops counting the copies of those files that nothing needs any more. */
  release: (blobs: readonly string[]) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

export class MissingOutputWatcher implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** When each missing file was first seen. */
  private since = new Map<string, number>();
  /** The accounts of the last pass, whose repeats are released once they miss nothing. */
  private accounts: string[] = [];
  private mayHaveFailedRuns = true;
  private unsubscribe = () => {};

  constructor(private readonly deps: MissingOutputWatcherDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied(({ entries }) => {
      if (entries.some(({ type }) => type === 'invocation.output_missing')) this.mayHaveFailedRuns = true;
    });
  }

  /** Starts watching. Call this once the node knows for which accounts it is the home node. */
  open(): void {
    this.background.repeat(RECOMPUTE_TASK_NAME, {
      clock: this.deps.clock,
      firstDelayMs: PASS_MS,
      pass: async (signal) => {
        await this.restoreAll(signal);
        if (this.mayHaveFailedRuns) await this.reviewFailedRuns(signal);
        return PASS_MS;
      },
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe();
    await this.background.stop();
  }

  private async restoreAll(signal: AbortSignal): Promise<void> {
    const { log, isWatched, listMissing, restore, release, clock } = this.deps;
    const missing = listMissing();
    // The repeats that are under way go on meanwhile.
    if (missing === undefined) return;
    const byAccount = new Map<string, Map<string, MissingOutput>>();
    const times = new Map<string, number>();
    const unpurgedRuns = new Map<string, Promise<boolean>>();
    for (const { blob, isLost, uses } of [...missing]) {
      for (const { account, datasets: all } of uses.filter((use) => isWatched(use.account))) {
        const since = times.get(blob) ?? this.since.get(blob) ?? clock.now();
        const datasets = await this.selectRestorable(account, all, since, unpurgedRuns);
        if (datasets.length === 0) continue;
        times.set(blob, since);
        const outputs = byAccount.getOrInsertComputed(account, () => new Map());
        for (const dataset of datasets) outputs.getOrInsert(dataset, { dataset, blob, since, isLost });
      }
    }
    this.since = times;
    const isMissing = (blob: string) => times.has(blob);
    for (const account of this.accounts) if (!byAccount.has(account)) await restore(account, [], isMissing);
    this.accounts = [...byAccount.keys()];
    for (const [account, outputs] of byAccount) {
      signal.throwIfAborted();
      await unlessMoving(async () => {
        const { replaced, failures } = await restore(account, [...outputs.values()], isMissing);
        if (replaced.length > 0) await release(replaced);
        const drafts = await Array.fromAsync(buildFailureDrafts(await log.view(account), failures, clock.now()));
        if (drafts.length > 0) await log.append(account, () => drafts);
      });
    }
  }

  /**
   * Selects the datasets that may have had no copy yet. People rely on the bytes of older ones, so a disk or a node that
   * is away must not have those replaced. A run is purged only when its kept outputs have their copies.
   */
  private async selectRestorable(
    account: string,
    ids: readonly string[],
    missingSince: number,
    unpurgedRuns: Map<string, Promise<boolean>>,
  ) {
    const view = await this.deps.log.view(account, { inPassing: true });
    const restorable: string[] = [];
    for (const id of ids) {
      const dataset = view.get('dataset', id);
      const original = dataset && findOrigin(view, dataset)?.original;
      if (dataset === undefined || original === undefined) continue;
      const isFormerIntermediate = dataset.intermediateOf !== undefined;
      // The log does not say when an intermediate was kept, only when this node last changed its record.
      const ordinarySince = isFormerIntermediate ? dataset.applied : (original.outcome?.endedAt ?? 0);
      if (missingSince - ordinarySince > RESTORABLE_MS) continue;
      const run = original.intermediates?.run;
      if (isFormerIntermediate || (run && (await unpurgedRuns.getOrInsertComputed(run, this.deps.hasIntermediates))))
        restorable.push(id);
    }
    return restorable;
  }

  /** Withdraws the failure of each run whose output has a file again, or was deleted. */
  private async reviewFailedRuns(signal: AbortSignal): Promise<void> {
    const { log, isWatched, selectMissing } = this.deps;
    const runs = await Array.fromAsync(log.listedFor(MISSING_OUTPUT_INDEX_KEY, 'invocation'));
    this.mayHaveFailedRuns = runs.length > 0;
    for (const { account, id } of runs.filter((run) => isWatched(run.account))) {
      signal.throwIfAborted();
      const view = await log.view(account, { inPassing: true });
      const dataset = view.get('dataset', view.get('invocation', id)?.missingOutput?.dataset ?? '');
      const files = dataset && !dataset.purged && !dataset.deleted ? getDatasetContent(view, dataset)?.files : [];
      const blobs = (files ?? []).map(({ blob }) => blob);
      if (blobs.some((blob) => this.since.has(blob)) || (await selectMissing(blobs)).length > 0) continue;
      const draft = createDraftEntry('invocation.output_missing', { id, missingOutput: null });
      await unlessMoving(() => log.append(account, () => [draft]));
    }
  }
}

/** The next home of an account that is moving decides instead. */
async function unlessMoving(write: () => Promise<unknown>): Promise<void> {
  try {
    await write();
  } catch (error) {
    if (!isDomainError(error, 'log/not-home') && !isDomainError(error, 'log/sealed')) throw error;
  }
}

type Failure = RestorationReport['failures'][number];

/** Fails each scheduled run for the first of its kept outputs that cannot be restored. */
async function* buildFailureDrafts(view: AccountView, failures: Failure[], at: number): AsyncGenerator<DraftLogEntry> {
  const outputs = failures.filter(({ dataset }) => (dataset.intermediateOf ?? dataset.copiedFrom) === undefined);
  for (const [id, ofRun] of Map.groupBy(outputs, ({ original }) => original.intermediates?.run ?? '')) {
    const record = view.get('invocation', id);
    const run = record?.ended?.state === 'scheduled' && resolveInvocation(view, record, loadWorkflowDefinition);
    const first = run && findFirstFailure(run, ofRun);
    if (!first) continue;
    const { dataset, reason, nameJob, step } = first;
    const text = `No node provides the file of "${dataset.name}", and it could not be computed again by ${await nameJob()}. ${reason}`;
    const changes = countInvocationChanges(run.record);
    const missingOutput = { dataset: dataset.id, step, details: clipText(text, DETAILS_CHARS_MAX), changes, at };
    yield createDraftEntry('invocation.output_missing', { id, missingOutput });
  }
}

function findFirstFailure(run: ResolvedWorkflowInvocation, failures: Failure[]) {
  const byJob = new Map(failures.map((failure) => [failure.original.id, failure]));
  for (const step of run.definition.steps.keys()) {
    const inner = getSubworkflowInvocation(run, step);
    // A job that a change of samples has superseded is in no step.
    for (const job of inner ? iterateAllInvocationJobs(inner) : iterateStepJobs(run, step)) {
      const failure = byJob.get(job.id);
      if (failure) return { ...failure, step };
    }
  }
  return undefined;
}
