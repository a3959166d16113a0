/**
 * This folder finds equal jobs among the user's own and the published ones. See docs/design/decisions/131-published-results.md.
 *
 * A job that asks for the cache comes here once its inputs are ready, instead of entering the queue. The search ends
 * with one write: the job's outcome, or `job.not_reused`, after which the job is queued. Nothing else is stored, so
 * after a crash or a move the search simply starts again.
 */

import { join } from 'node:path';
import { createDraftEntry, type JobOutcome } from '../../../protocol/account/entries.js';
import { NOT_REUSED_REASON_CHARS_MAX, NOT_REUSED_REASONS_MAX } from '../../../protocol/account/kinds/job.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { clipText, fitOutcomeToLog, shrinkOutcomeToFit } from '../../data/datasets/outcome-size.js';
import { hasIdenticalInputs } from '../../data/datasets/same-inputs.js';
import { hasControlledCopies, refreshCopyControls } from '../../data/sharing/copy-control.js';
import { withoutUrlSecrets } from '../../data/sharing/url-secrets.js';
import { listUsedTableNames, usesDataTables } from '../../toolbox/data-tables/used-lines.js';
import { type PreparedJobRun, prepareJobRun } from '../dispatch/prepared-run.js';
import type { JobTracker, JobTrackerDeps, JobTrackerOptions, ResultSearches } from '../dispatch/tracker.js';
import { buildOutcomeEntries } from '../handover/outcome-entries.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getEpochForRankingJobOutcomes } from '../rules/failover-jobs.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { describeReuseObstacle, type ReuseObstacle } from '../rules/reuse-obstacles.js';
import { withReasonCode } from '../rules/reuse-reasons.js';
import { createConvertedInputLookup, findJobTool, getRequiredConversions } from '../submit/conversions.js';
import { computeDataDigest, toFingerprintedInput } from '../submit/fingerprint.js';
import { withAbsentPaths, withoutDeletions } from './absent-inputs.js';
import { findRunDifference, findStandingObstacle, type WantedResult } from './equal-runs.js';
import { findOwnResult, hasOwnJobWithData, isOwnResultIntact } from './own-results.js';
import { EXCLUDED_TOOL, type PublishedResult, type PublishedResults } from './published-results.js';
import { type TakenResult, type TakenResultDeps, takeOwnResult, takeResult } from './taken-result.js';

export interface PublishedResultSource {
  results: PublishedResults;
  /** Fetches a file of a result. For a local-only account, it asks no other institution. */
  fetch(account: string, blob: string, size: number | undefined, signal: AbortSignal): Promise<void>;
}

export interface ResultReuserDeps extends JobTrackerDeps, PublishedResultSource {
  blobs: JobTrackerDeps['blobs'] & Pick<BlobStore, 'read' | 'keep'>;
  tracker: JobTracker;
}

type PreparedSearch = WantedResult & { prepared: PreparedJobRun };

type Match = TakenResult & { prepared: PreparedJobRun } & ({ original: PublishedResult } | { copiedFrom: string });

/** Returns a result whose files are all here, the reasons why the job must run, or undefined if it is too early to say. */
type Search = (signal: AbortSignal) => Promise<Match | string[] | undefined>;

const OFF = withReasonCode(
  'off',
  "None of the owner's jobs is equal, and the option reuse.enabled is off at this node.",
);
const RENAMED = withReasonCode('edited-output', 'an output with discovered datasets was renamed.');
const WITHDRAWN = withReasonCode('withdrawn', 'it was withdrawn or changed while its files were fetched.');
/** Leaves room for the rest of a reason, which ends with its code. */
const ERROR_CHARS_MAX = 250;
/** A request waits for this comparison, which may have to hash reference data. */
const SUBMISSION_WAIT_MS = 5000;
const SEARCH_MS = 30_000;
const SEARCHES_PER_ACCOUNT_MAX = 8;

export class ResultReuser implements ResultSearches {
  private readonly searches = new Map<string, AbortController>();
  /** One line for each account, so that a large collection does not hold up other users. */
  private readonly lines = new Map<string, Semaphore>();

  constructor(
    private readonly deps: ResultReuserDeps,
    private readonly options: Pick<JobTrackerOptions, 'executor' | 'jobsFolder' | 'retryMs'>,
  ) {}

  isDue({ note, attempt }: TrackedJob, job: JobRecord): boolean {
    return job.useCached === true && !job.notReused && attempt === 0 && !note.loan;
  }

  async isCurrent(view: AccountView, job: JobRecord, withoutFiles: boolean): Promise<boolean> {
    // Preparing fails if it needs an input that is not on this node. The new job is then compared once it is.
    const { clock, background } = this.deps;
    const shown = withoutFiles ? withoutDeletions(view) : view;
    const blobs = withoutFiles ? withAbsentPaths(this.deps.blobs, this.options.jobsFolder) : this.deps.blobs;
    const wanted = await runWithTimeout(clock, SUBMISSION_WAIT_MS, background.signal, (limit) =>
      raceWithAbortSignal(this.prepare(shown, job, undefined, blobs), limit),
    ).catch(() => undefined);
    return typeof wanted === 'object' && findRunDifference({ view, job }, wanted) === undefined;
  }

  begin(item: TrackedJob): void {
    this.start(item, (signal) => this.findMatch(item, signal));
  }

  screen(item: TrackedJob): void {
    this.start(item, async (signal) => {
      const { log, results } = this.deps;
      const view = await log.view(item.account);
      const job = view.get('job', item.job) as JobRecord;
      if (results.isExcluded(job.tool)) return [`No result can be reused, because ${EXCLUDED_TOOL}.`];
      const read = listJobInputDatasets(
        view,
        job,
        createConvertedInputLookup(getRequiredConversions(this.deps, view, job)),
      );
      const data = computeDataDigest(read.flatMap(({ dataset }) => toFingerprintedInput(view, dataset)));
      if (!(await hasOwnJobWithData({ view, job }, data))) {
        if (!results.isEnabled) return [OFF];
        const found = await this.withDeadline(signal, (limit) => results.findByData({ view, job }, data, limit));
        if (Array.isArray(found)) return found;
      }
      item.inputFetch = 'settled';
      return undefined;
    });
  }

  private withDeadline<T>(signal: AbortSignal, work: (limit: AbortSignal) => Promise<T>): Promise<T> {
    return runWithTimeout(this.deps.clock, SEARCH_MS, signal, (limit) => raceWithAbortSignal(work(limit), limit));
  }

  private start(item: TrackedJob, find: Search): void {
    const { tracker, background, clock } = this.deps;
    if (this.searches.has(item.job)) return;
    if (!tracker.dispatcher.isTaking) {
      tracker.move(item, 'waiting', 'this node is not starting jobs at the moment');
      return;
    }
    const search = new AbortController();
    this.searches.set(item.job, search);
    tracker.move(item, 'waiting', 'looking for an earlier result');
    background.repeat('reusing a published result', {
      clock,
      until: search.signal,
      retryMs: this.options.retryMs,
      details: { job: item.job },
      pass: async (signal) => {
        try {
          await this.inLine(item.account, () => this.search(item, find, signal));
        } catch (error) {
          // The account is moving. If it stays after all, the next pass succeeds.
          if (isDomainError(error, 'log/not-home') || isDomainError(error, 'log/sealed')) return this.options.retryMs;
          throw error;
        }
        if (this.searches.get(item.job) === search) this.searches.delete(item.job);
        tracker.wake([item.job]);
        return 'done';
      },
    });
  }

  abort(job: string): void {
    this.searches.get(job)?.abort();
    this.searches.delete(job);
  }

  private async inLine(account: string, work: () => Promise<void>): Promise<void> {
    const line = this.lines.get(account) ?? new Semaphore(SEARCHES_PER_ACCOUNT_MAX);
    this.lines.set(account, line);
    await line.run(work).finally(() => line.taken === 0 && this.lines.delete(account));
  }

  private async search(item: TrackedJob, find: Search, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    await yieldToEventLoop();
    const found = await find(signal).catch((error: unknown) => this.explainFailure(item, error, signal));
    if (found !== undefined) await this.record(item, found, signal);
  }

  private async findMatch(item: TrackedJob, signal: AbortSignal): Promise<Match | string[]> {
    const view = await this.deps.log.view(item.account);
    const wanted = await this.prepare(view, view.get('job', item.job) as JobRecord, item.note);
    if (typeof wanted === 'string') return [`No result can be reused, because ${wanted}.`];
    const own = await findOwnResult(wanted);
    const takeOwn = async () => (typeof own === 'object' ? this.takeOwn(item, own, wanted, signal) : own ? [own] : []);
    const takePublished = async () => (this.deps.results.isEnabled ? this.takePublished(item, wanted, signal) : []);
    // A repetition keeps what the user has had computed. For other datasets, a published result has precedence.
    const isRepetition = typeof own === 'object' && hasIdenticalInputs(view, own, wanted.job.params);
    const reasons: string[] = [];
    for (const take of isRepetition ? [takeOwn, takePublished] : [takePublished, takeOwn]) {
      const found = await take().catch((error: unknown) => this.explainFailure(item, error, signal));
      if (!Array.isArray(found)) return found;
      reasons.push(...found);
    }
    return reasons.length > 0 ? reasons : [OFF];
  }

  private explainFailure({ job }: TrackedJob, err: unknown, signal: AbortSignal): string[] {
    signal.throwIfAborted();
    this.deps.logger.info({ job, err }, 'failed to search for an earlier result');
    return [describeFailure('The search failed', err)];
  }

  private async takeOwn(
    item: TrackedJob,
    job: JobRecord,
    wanted: PreparedSearch,
    signal: AbortSignal,
  ): Promise<Match | string[]> {
    const { view, prepared } = wanted;
    const reject = (why: string) => [`The owner's job ${job.id} matched, but ${why}`];
    let taken: TakenResult | undefined;
    try {
      taken = await takeOwnResult(this.buildTransfer(item, 'an earlier result'), { view, job }, wanted, signal);
    } catch (error) {
      signal.throwIfAborted();
      return reject(describeFailure('its files could not be fetched', error));
    }
    if (taken === undefined) return reject(RENAMED);
    const isKept = isOwnResultIntact({ view, job }) && (await this.keepFiles(taken));
    return isKept ? { ...taken, prepared, copiedFrom: job.id } : reject(WITHDRAWN);
  }

  private async takePublished(
    item: TrackedJob,
    wanted: PreparedSearch,
    signal: AbortSignal,
  ): Promise<Match | string[]> {
    const { results } = this.deps;
    const { view, prepared } = wanted;
    const original = await this.withDeadline(signal, (limit) => results.find(wanted, limit));
    if (Array.isArray(original)) return original;
    const reject = (why: string) => [`History ${original.job.history}: Its job ${original.job.id} matched, but ${why}`];
    let taken: TakenResult | undefined;
    try {
      taken = await takeResult(this.buildTransfer(item, 'a published result'), original, wanted, signal);
    } catch (error) {
      signal.throwIfAborted();
      if ((error as Error).name === 'TimeoutError') results.pause(original.job.history);
      return reject(describeFailure('its files could not be fetched', error));
    }
    if (taken === undefined) return reject(RENAMED);
    if (hasControlledCopies(view)) await refreshCopyControls(view);
    // `keep` comes last, because it protects the files of an erased account for only a few seconds.
    const isKept = (await results.confirm(original, wanted)) && (await this.keepFiles(taken));
    return isKept ? { ...taken, prepared, original } : reject(WITHDRAWN);
  }

  private buildTransfer(item: TrackedJob, what: string): TakenResultDeps {
    const { tracker, blobs, clock, background } = this.deps;
    const fetch = (blob: string, size: number | undefined, limit: AbortSignal) => {
      limit.throwIfAborted();
      tracker.move(item, 'waiting', `fetching ${what}`);
      return this.deps.fetch(item.account, blob, size, limit);
    };
    return { blobs, fetch, clock, stopped: background.signal };
  }

  private async keepFiles({ blobs }: TakenResult): Promise<boolean> {
    return (await this.deps.blobs.keep(blobs)).size === blobs.length;
  }

  /** Builds the run that the job would have here, without starting it. Returns a clause if there is none to compare. */
  private async prepare(
    view: AccountView,
    job: JobRecord,
    note?: TrackedJob['note'],
    blobs: Pick<BlobStore, 'path'> = this.deps.blobs,
  ): Promise<PreparedSearch | string> {
    const { tracker, results, tables, capabilities } = this.deps;
    const { router } = tracker.dispatcher;
    const tool = findJobTool(this.deps, view, job);
    if (results.isExcluded(job.tool)) return EXCLUDED_TOOL;
    if (tool?.credentials) return describeObstacle('credentials');
    if (tool?.confine) return describeObstacle('user-tool');
    const route = router.route(view, job, note);
    if (route.is !== 'placed' || route.destination.institution !== undefined)
      return withReasonCode('routing', 'the routing rules do not let the job run at this node');
    if (tool && usesDataTables(tool) && (await tables.untilCurrent?.(listUsedTableNames(tool))) === false)
      return describeObstacle('reference');
    for (const reference of job.references ?? []) await capabilities?.references.verify(reference);
    const { destination } = route;
    const folder = join(this.options.jobsFolder, `${job.id}-1`);
    const run = { ...router.provision({ note: {}, destination }), attempt: 1, folder };
    const request = { job, view, fetch: undefined, run, sharedHome: folder, destination };
    const prepared = await prepareJobRun({ ...this.deps, blobs, isolation: undefined }, request);
    const isDeclared = results.isDeclared(job);
    const { tool: toolDigest = '', fingerprint } = prepared.digests ?? {};
    const obstacle = findStandingObstacle(prepared.digests, isDeclared);
    if (obstacle !== undefined || fingerprint === undefined) return obstacle ?? describeObstacle('reference');
    return { view, job, toolDigest, fingerprint, isDeclared, prepared };
  }

  private async record(item: TrackedJob, found: Match | string[], signal: AbortSignal): Promise<void> {
    const { log, tracker, queue, blobs } = this.deps;
    let isFinished = false;
    await log.append(item.account, (view) => {
      // The job may have been cancelled, or have lost an input.
      if (signal.aborted || (!Array.isArray(found) && tracker.placeOf(item, view).in !== 'reuse')) return [];
      if (Array.isArray(found) || !found.blobs.every((blob) => blobs.has(blob))) {
        const all = Array.isArray(found)
          ? found
          : [withReasonCode('withdrawn', 'A file of the matching result was deleted.')];
        const reasons = all.slice(0, NOT_REUSED_REASONS_MAX).map((one) => clipText(one, NOT_REUSED_REASON_CHARS_MAX));
        return [createDraftEntry('job.not_reused', { id: item.job, reasons })];
      }
      isFinished = true;
      const copiedFrom = 'copiedFrom' in found ? found.copiedFrom : undefined;
      const origin = copiedFrom ? [createDraftEntry('job.reused', { id: item.job, copiedFrom })] : [];
      return {
        drafts: [...origin, ...buildOutcomeEntries(view, this.buildOutcome(item, found), found.list, copiedFrom)],
        also: [queue.forget(item.job)],
      };
    });
    if (!isFinished || Array.isArray(found)) return;
    if ('original' in found) this.deps.results.auditReuse(found.original, item.account);
    tracker.forget(item);
  }

  /** The digests serve its owner's job cache. Nobody else takes the result of a job that did not run. */
  private buildOutcome({ job, account, note }: TrackedJob, { outcome, prepared }: Match): JobOutcome {
    const { leases, clock } = this.deps;
    const { commandLine, inputBlobs, programs, digests } = prepared;
    const epoch = getEpochForRankingJobOutcomes(leases.current(account)) ?? note.epoch;
    const base = { id: job, epoch, attempt: 1, executor: this.options.executor, endedAt: clock.now() };
    const whole = shrinkOutcomeToFit({
      ...outcome,
      ...base,
      commandLine: clipText(commandLine, 16_384),
      inputBlobs,
      programs,
      digests,
    });
    return fitOutcomeToLog(this.deps.log, whole);
  }
}

function describeObstacle(obstacle: Exclude<ReuseObstacle, `program ${string}`>): string {
  return withReasonCode(obstacle, describeReuseObstacle(obstacle));
}

function describeFailure(what: string, error: unknown): string {
  return withReasonCode('failed', `${what}: ${clipText(withoutUrlSecrets(describeError(error)), ERROR_CHARS_MAX)}`);
}
