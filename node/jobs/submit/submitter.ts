/**
 * This folder turns requests to run tools into accepted jobs.
 *
 * The submitter rejects invalid jobs before anything is written, commits the jobs' log entries and queue records in
 * batches, and only then responds.
 */

import { rm } from 'node:fs/promises';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { ReleaseGate } from '../../../protocol/releases/gate.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import { chooseJobCredentials } from '../../accounts/tool-credentials/groups.js';
import { buildImportSubmissionDrafts } from '../../data/model-store/import-job.js';
import { assertCopyOpen, hasControlledCopies, refreshCopyControls } from '../../data/sharing/copy-control.js';
import { hasUnpairedDataset } from '../../toolbox/parameters/data-reference.js';
import type { Tool } from '../../toolbox/tool.js';
import type { CollectionOperationRunner } from '../collection-ops/operator.js';
import type { DataManagers } from '../data-managers/data-managers.js';
import { jobErrors } from '../errors.js';
import type {
  HistoryImportSubmission,
  ImplicitCollection,
  JobSubmission,
  JobSubmitOptions,
  PrecomputedJobOutcome,
  SpooledUploadItem,
  SubmittedJob,
  UploadJobSubmission,
} from '../job.js';
import type { JobQueue, JobQueueRecord } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getEpochForRankingJobOutcomes, tagJobsWithTemporaryHome } from '../rules/failover-jobs.js';
import { findClosedInput } from '../rules/job-inputs.js';
import type { DatatypeConversionDeps } from './conversions.js';
import { sealUploadOrigins, type UploadOriginSealer } from './deferred.js';
import { addInheritedDatasetPermissions } from './new-access.js';
import { writeInPipelinedBatches } from './overlapping-batches.js';
import { pinReferenceData, pinToolCodeIdentity, type ReferenceDataPinningDeps } from './references.js';
import { assertSubmissionsRunnable } from './refusals.js';
import { planFailedJobReplacement } from './replacement.js';
import type { PastedTextSpool } from './spool.js';
import {
  assertJobsFitInLog,
  dropExistingItemDrafts,
  JOBS_PER_SUBMIT_BATCH,
  type JobAndOutputIds,
  type JobSubmissionLogDrafts,
  planImplicitCollections,
  planSubmission,
  planUploadJob,
  resumeImplicitCollections,
  UPLOAD_ITEMS_MAX,
  WORKFLOW_JOBS_PER_BATCH,
} from './submission.js';
import { addTransferPlan, type TransferPlanDeps } from './transfer-plan.js';

export interface JobSubmissionWriteBatch {
  drafts: DraftLogEntry[];
  also: KeyValueWriteOp[];
  notes: readonly JobQueueRecord[];
}

/** The part of the job tracker that takes over accepted jobs. */
interface AcceptedJobTracker {
  early: {
    append(account: string, build: (view: AccountView) => JobSubmissionWriteBatch): ReturnType<AccountLog['append']>;
  };
  operations: { operator: CollectionOperationRunner; done(jobs: readonly string[]): Promise<void> };
  accepting?: Set<readonly JobQueueRecord[]>;
  track(note: JobQueueRecord, record: undefined, isReserved: boolean): TrackedJob;
  consider(item: TrackedJob, view: AccountView): void;
  wake(jobs: Iterable<string>): void;
  of(account: string): TrackedJob[];
}

export interface JobSubmitterDeps extends DatatypeConversionDeps, Pick<ReferenceDataPinningDeps, 'capabilities'> {
  log: Pick<AccountLog, 'view'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
  queue: JobQueue<TrackedJob>;
  keeper: AcceptedJobTracker;
  dataManagers: Pick<DataManagers, 'admit'> | undefined;
  /** Stores pasted text until its upload runs. */
  spool: PastedTextSpool;
  secrets: (UploadOriginSealer & TransferPlanDeps['secrets']) | undefined;
  /** Throws if the account has no storage quota left for new outputs. */
  requireRoom: (account: string) => Promise<void>;
  releaseGate: Pick<ReleaseGate, 'require' | 'isOpen'>;
  clock: Pick<Clock, 'now'>;
  logger: Pick<Logger, 'info'>;
  ids: { next(): string };
  /** Derives the id of a job's output from the job id and the output's name. */
  derivedId: (parent: string, name: string) => string;
}

const isJob = ({ type }: DraftLogEntry) => type === 'job.submitted';

type PlanWith = (identity: JobAndOutputIds, hid: number, now: number, before: AccountView) => JobSubmissionLogDrafts;

interface PendingJob {
  plan: PlanWith;
  known?: PrecomputedJobOutcome | undefined;
  history: string;
  job?: string;
  fetch?: SpooledUploadItem[];
  /** Whether to write the job's entry last, so that a partial log replica never has the job without its outputs. */
  isWhole?: boolean;
}

/** Checks items in batches and yields between them, so that a large request does not block other users. */
async function checkInBatches<T>(
  all: readonly T[],
  check: (some: T[], first: number) => void | Promise<void>,
): Promise<void> {
  for (let first = 0; first < all.length; first += JOBS_PER_SUBMIT_BATCH) {
    if (first > 0) await yieldToEventLoop();
    await check(all.slice(first, first + JOBS_PER_SUBMIT_BATCH), first);
  }
}

export class JobSubmitter {
  constructor(
    private readonly deps: JobSubmitterDeps,
    /** PeerId of this node. */
    private readonly peerId: string,
  ) {}

  /**
   * Validates and durably accepts the jobs of one request.
   * @throws `jobs/queue-full`, `jobs/too-large`, `jobs/partly-accepted`, a log or store error, or a toolbox error if
   * the tool's programs are missing
   */
  async submit(
    account: string,
    requested: JobSubmission[],
    implicit: ImplicitCollection[] = [],
    options: JobSubmitOptions = {},
  ): Promise<SubmittedJob[]> {
    const { replaces, replacedIn, jobs, collections, drafts = [], request, waitsForPrograms, credentials } = options;
    const admitted = requested.map((one) => this.authorize(account, one));
    const before = await this.deps.log.view(account);
    if (hasControlledCopies(before)) {
      await refreshCopyControls(before);
      await checkInBatches(admitted, (some) => {
        for (const one of some) assertCopyOpen(before, findClosedInput(before, one));
      });
    }
    const submissions = await pinReferenceData(
      this.deps,
      before,
      pinToolCodeIdentity(this.deps, this.withCredentials(before, admitted, credentials)),
    );
    let longBytes = 0;
    await checkInBatches(submissions, (some, first) => {
      longBytes = assertJobsFitInLog(some, first, longBytes);
    });
    if (replaces !== undefined && submissions.length > 1) {
      throw jobErrors('not-replaceable', {
        job: replaces,
        reason: `this request would create ${submissions.length} jobs instead of one.`,
      });
    }
    // The log would reject only the batch that has such a job, or even only its outcome.
    if (longBytes > 0) await this.deps.releaseGate.require('A job with so many datasets or values');
    // Release 0.6.0 would run such a job as if it had no input, or without the level that the tool expects.
    if (submissions.some(({ state }) => hasUnpairedDataset(state)))
      await this.deps.releaseGate.require('Giving single datasets to a "paired or unpaired" input');
    await this.deps.requireRoom(account);
    const view = await this.deps.log.view(account);
    const running = submissions.filter(({ known }) => known === undefined);
    const checked = waitsForPrograms ? { ...this.deps, programs: undefined } : this.deps;
    const elementCounts = new Map<JobSubmission, ReadonlyMap<string, number>>();
    await checkInBatches(running, async (some) => {
      assertSubmissionsRunnable(checked, view, some, { peerId: this.peerId, now: this.deps.clock.now() });
      for (const one of some) {
        const job = { ...one, params: one.state, createdAt: this.deps.clock.now() };
        const counts = !one.skipped && (await this.deps.keeper.operations.operator.check(view, job));
        if (counts && implicit.length === 0) elementCounts.set(one, counts);
      }
    });
    // Assign all job ids first, because the implicit collections in the first batch refer to every job's outputs.
    const identities = submissions.map((_, index) => this.identityOf(jobs?.[index] ?? this.deps.ids.next()));
    const wanted = submissions.flatMap((submission, index) => {
      const identity = identities[index] as JobAndOutputIds;
      return view.get('job', identity.job) === undefined ? [{ submission, identity, index }] : [];
    });
    const resume = () => collections?.resume() ?? resumeImplicitCollections(view, implicit, submissions, identities);
    let around = wanted[0]?.index ? resume() : undefined;
    const opening = (hid: number, now: number) => {
      around ??= collections?.plan(hid, now) ?? planImplicitCollections(implicit, submissions, identities, hid, now);
      return around;
    };
    const toRun = (some: typeof wanted) => some.filter(({ submission }) => submission.known === undefined).length;
    const release = this.deps.queue.reserve(toRun(wanted));
    const accepted: SubmittedJob[] = [];
    const toBatch = ({ submission, identity: { job }, index }: (typeof wanted)[number]): PendingJob => ({
      history: submission.history,
      job,
      known: submission.known,
      isWhole: jobs !== undefined,
      plan: (identity, hid, now, before) => {
        if (replaces !== undefined)
          return planFailedJobReplacement(before, replaces, submission, identity, hid, now, replacedIn);
        const isFirst = index === 0;
        const outer = isFirst ? opening(hid, now) : around;
        const skipped = isFirst ? (outer?.hids ?? 0) : 0;
        const numbered = this.reserveElementHids(before, submission, identity, elementCounts.get(submission));
        const jobPlan = planSubmission(numbered, identity, hid + skipped, now, outer?.around[index]);
        if (outer && implicit.length > 0) jobPlan.submitted.implicit = outer.ids;
        if (!isFirst) return jobPlan;
        return {
          ...jobPlan,
          drafts: [...drafts, ...(outer?.drafts ?? []), ...jobPlan.drafts],
          hids: jobPlan.hids + skipped,
        };
      },
    });
    try {
      await writeInPipelinedBatches(wanted, jobs === undefined ? JOBS_PER_SUBMIT_BATCH : WORKFLOW_JOBS_PER_BATCH, {
        // Do not overlap the writes of a workflow step's job batches. No client is waiting for them, and this leaves
        // the event loop free for other users during each fsync.
        write: (some, staged) => this.accept(account, some.map(toBatch), request, jobs ? undefined : staged),
        written: (some) => accepted.push(...some),
      });
      // Wake the jobs that the failed job had paused, so that they wait for its replacement.
      if (replaces !== undefined) this.deps.keeper.wake(this.deps.keeper.of(account).map(({ job }) => job));
    } catch (error) {
      release(toRun(wanted.slice(accepted.length)));
      if (accepted.length === 0 || isDomainError(error, 'store/unknown')) throw error;
      const data = { accepted: accepted.length, total: wanted.length, reason: describeError(error) };
      throw jobErrors('partly-accepted', data, { cause: error });
    }
    // Wait for collection operations, so that the response includes their results.
    await this.deps.keeper.operations.done(accepted.map(({ job }) => job));
    return accepted;
  }

  /**
   * Submits an upload. If it is accepted, the job owns and later removes the files; otherwise the caller still owns
   * them.
   */
  async submitFetch(account: string, fetch: UploadJobSubmission): Promise<SubmittedJob> {
    const count = fetch.items.length;
    if (count === 0 && !fetch.collections?.length) throw jobErrors('nothing-to-upload');
    if (count > UPLOAD_ITEMS_MAX) throw jobErrors('too-many-files', { count, max: UPLOAD_ITEMS_MAX });
    await this.deps.requireRoom(account);
    const release = this.deps.queue.reserve(1);
    const job = this.deps.ids.next();
    let spooled: string[] = [];
    try {
      const { files, written } = await this.deps.spool.filesFor(job, fetch.items);
      spooled = written;
      const { items, buildDrafts } = sealUploadOrigins(this.deps.secrets, account, files);
      const plan: PlanWith = (identity, hid, now, before) => {
        const planned = planUploadJob(fetch, identity, hid, now, this.peerId);
        return {
          ...planned,
          drafts: buildDrafts(before).concat(addTransferPlan(this.deps, before, planned.drafts, items)),
        };
      };
      const [submitted] = await this.accept(
        account,
        [{ plan, history: fetch.history, job, fetch: items }],
        fetch.request,
      );
      return submitted as SubmittedJob;
    } catch (error) {
      release(1);
      // Retain the spooled files if the write may have succeeded. If it did not, the next startup removes them.
      if (!isDomainError(error, 'store/unknown')) for (const path of spooled) await rm(path, { force: true });
      throw error;
    }
  }

  /** Submits the import of a history. The caller has checked the quota, before it stored an uploaded archive. */
  async submitImport(account: string, submission: HistoryImportSubmission): Promise<string> {
    const [job, history] = [this.deps.ids.next(), this.deps.ids.next()];
    const plan: PlanWith = (_identity, _hid, createdAt, before) => ({
      drafts: buildImportSubmissionDrafts(before, submission, { id: job, history, createdAt }),
      hids: 0,
      submitted: { job, outputs: {} },
    });
    const release = this.deps.queue.reserve(1);
    try {
      await this.accept(account, [{ plan, history, job }], submission.request);
      return job;
    } catch (error) {
      release(1);
      throw error;
    }
  }

  /**
   * Checks admin rights for data manager jobs. All submissions pass through this check, including those of workflows.
   */
  private authorize(account: string, submission: JobSubmission): JobSubmission {
    const { toolbox, dataManagers } = this.deps;
    const tool = dataManagers && toolbox.tool(submission.tool, submission.toolVersion);
    if (!dataManagers || !tool?.dataManager) return submission;
    return { ...submission, state: dataManagers.admit(account, tool, submission.state) };
  }

  /** Records each job's credential groups, so that a later change of the user's selection does not affect the job. */
  private withCredentials(
    view: AccountView,
    submissions: JobSubmission[],
    requested?: readonly string[],
  ): JobSubmission[] {
    const chosen = new Map<Tool, string[]>();
    return submissions.map((submission) => {
      const tool = this.deps.toolbox.tool(submission.tool, submission.toolVersion);
      if (!tool || submission.known || !(tool.credentials || requested?.length)) return submission;
      if (!chosen.has(tool)) chosen.set(tool, chooseJobCredentials(view, tool, requested));
      return { ...submission, credentials: chosen.get(tool) };
    });
  }

  /** Commits the jobs' log entries and queue records in one batch, then passes the jobs to the job tracker. */
  private async accept(
    account: string,
    wanted: PendingJob[],
    request: string | undefined,
    staged?: () => void,
  ): Promise<SubmittedJob[]> {
    const notes: JobQueueRecord[] = [];
    const planned: JobSubmissionLogDrafts[] = [];
    const build = (before: AccountView) => {
      const epoch = getEpochForRankingJobOutcomes(this.deps.leases.current(account)) ?? 0;
      const hids = new Map<string, number>();
      const now = this.deps.clock.now();
      for (const { plan, history, job: given, fetch, known, isWhole } of wanted) {
        const job = given ?? this.deps.ids.next();
        const hid = hids.get(history) ?? before.nextHid(history);
        const jobPlan = plan(this.identityOf(job), hid, now, before);
        hids.set(history, hid + jobPlan.hids);
        planned.push(jobPlan);
        if (known) jobPlan.drafts.push(this.knownOutcome(job, epoch, now, known));
        if (isWhole) {
          jobPlan.drafts = dropExistingItemDrafts(before, jobPlan.drafts).sort(
            (a, b) => Number(isJob(a)) - Number(isJob(b)),
          );
        }
        if (known) continue;
        notes.push({
          account,
          job,
          order: this.deps.queue.nextOrder(),
          epoch,
          forgiven: 0,
          ...(fetch ? { fetch } : {}),
          ...(request ? { request } : {}),
        });
      }
      const drafts = addInheritedDatasetPermissions(
        before,
        planned.flatMap(({ drafts }) => tagJobsWithTemporaryHome(this.deps.leases.current(account), drafts)),
      );
      staged?.();
      return { drafts, notes, also: notes.map((note) => this.deps.queue.record(note)) };
    };
    const { keeper, logger } = this.deps;
    keeper.accepting?.add(notes);
    try {
      const { view } = await keeper.early.append(account, build);
      if (request) logger.info({ request, account, jobs: notes.map(({ job }) => job) }, 'accepted jobs');
      for (const note of notes) keeper.consider(keeper.track(note, undefined, true), view);
    } finally {
      keeper.accepting?.delete(notes);
    }
    return planned.map(({ submitted }) => submitted);
  }

  /** Leaves item numbers free for the elements of a collection operation, which precede their collection in Galaxy. */
  private reserveElementHids(
    view: AccountView,
    submission: JobSubmission,
    identity: JobAndOutputIds,
    counts: ReadonlyMap<string, number> | undefined,
  ): JobSubmission {
    const collections = submission.collections?.map((collection) => {
      const id = identity.output(`collection/${collection.name}`);
      // A collection from an interrupted submission already has its number.
      if (counts === undefined || view.get('collection', id)) return collection;
      const reservedHids = counts.get(collection.name) ?? 0;
      this.deps.keeper.operations.operator.reservedHids.set(id, reservedHids);
      return { ...collection, reservedHids };
    });
    return collections ? { ...submission, collections } : submission;
  }

  private knownOutcome(id: string, epoch: number, endedAt: number, known: PrecomputedJobOutcome): DraftLogEntry {
    const nothing = { exitCode: null, commandLine: '', stdout: '', stderr: '', startedAt: null };
    const run = { id, epoch, attempt: 1, executor: this.peerId, endedAt };
    return createDraftEntry('job.outcome', { ...nothing, ...known, ...run });
  }

  private identityOf(job: string): JobAndOutputIds {
    return { job, output: (name) => this.deps.derivedId(job, name) };
  }
}
