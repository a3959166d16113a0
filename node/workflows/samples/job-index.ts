/**
 * Holds the sample, state and figures of each job of a run in memory. A page polls thousands of jobs, so an update reads
 * only those that are new or have changed. No I/O.
 */
import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import type { AccountView, InvocationRecord, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { getJobState, type JobState } from '../../data/datasets/job-state.js';
import { findCurrentAttempt, listEarlierAttempts } from '../../data/provenance/attempts.js';
import { getJobFigures, type JobFigures } from '../../data/provenance/job-figures.js';
import { deriveRepeatId, listRepeats, listSuccessfulRepeats } from '../../data/provenance/recomputed.js';
import { getDescribedJob } from '../../data/sharing/reader-view.js';
import { getStepJobId, getStepProgress, type ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { FailedSampleFiles } from './failed-files.js';
import { SampleLineage, type SampleNames } from './lineage.js';
import { listRunSamples, listSampleInputs, type RunSample, type SampleInput } from './run-samples.js';
import { listRunSteps, type RunStep } from './run-steps.js';

export interface IndexedJob {
  /** The latest attempt. */
  id: string;
  /** The failed jobs that it replaces, oldest first. */
  earlierAttempts: readonly string[];
  /** The key of its step. */
  step: string;
  samples: SampleNames;
  /** The state that the log gives. Only the node that runs an unfinished job knows more. */
  state: JobState;
  /** Undefined if the reader of a shared run may not open the job. */
  figures: JobFigures | undefined;
  /** Those of the jobs that computed its intermediates again. Absent if there are none. */
  repeatFigures?: JobFigures[];
}

export interface IndexedRun {
  run: ResolvedWorkflowInvocation;
  inputs: SampleInput[];
  samples: RunSample[];
  /** By sample: the id of a failed dataset among its own files. */
  failedFiles: ReadonlyMap<string, string>;
  /** All steps, each with its existing jobs in the order of their submission. */
  steps: (RunStep & { jobs: readonly IndexedJob[] })[];
}

/** How many runs of an account stay in memory, for as long as its view does. */
const RUNS_MAX = 4;

const indexes = new WeakMap<AccountViewChangeFeed, Map<string, RunJobIndex>>();

/** Returns the jobs of a run as its view shows them. Only an owner's view is remembered. */
export function loadIndexedRun(run: ResolvedWorkflowInvocation): Promise<IndexedRun> {
  const { changes } = run.view;
  if (changes === undefined) return new RunJobIndex().update(run);
  const recent = indexes.getOrInsertComputed(changes, () => {
    const all = new Map<string, RunJobIndex>();
    changes.onChange((kind, id) => {
      if (kind === 'job') for (const index of all.values()) index.markChanged(id);
    });
    return all;
  });
  const index = recent.get(run.record.id) ?? new RunJobIndex();
  recent.delete(run.record.id);
  recent.set(run.record.id, index);
  for (const id of [...recent.keys()].slice(0, -RUNS_MAX)) recent.delete(id);
  return index.update(run);
}

interface IndexedStep {
  /** The record from which `planned` was derived. */
  record: InvocationRecord;
  planned: string[];
  /** One for each of the first planned jobs, up to the first that does not exist. */
  jobs: IndexedJob[];
}

class RunJobIndex {
  private readonly lock = new KeyedMutex();
  private readonly steps = new Map<string, IndexedStep>();
  private readonly byId = new Map<string, IndexedJob>();
  /** The jobs to read again. A failed one stays, because only its outputs may show that it was replaced. */
  private readonly stale = new Set<IndexedJob>();
  private base: { key: string; samples: RunSample[]; lineage: SampleLineage; files: FailedSampleFiles } | undefined;

  markChanged(id: string): void {
    const job = this.byId.get(id);
    if (job) this.stale.add(job);
  }

  update(run: ResolvedWorkflowInvocation): Promise<IndexedRun> {
    return this.lock.take('', () => new EventLoopYielder('listing the samples of a run').run(this.read(run)));
  }

  private *read(requested: ResolvedWorkflowInvocation): Generator<void, IndexedRun> {
    const { view } = requested;
    const run = { ...requested, record: view.get('invocation', requested.record.id) ?? requested.record };
    const inputs = listSampleInputs(run);
    const all = listRunSteps(run);
    // Decided before the first pause, so that no step is read without the steps that it depends on.
    const started = all.filter(hasJobs);
    const key = inputs.map(({ collection, namedBy }) => [collection.id, collection.elements.length, namedBy]).join();
    if (this.base?.key !== key || !this.followPlans(started)) yield* this.reset(view, key, inputs);
    const { samples, lineage, files } = this.base as NonNullable<typeof this.base>;
    const failedFiles = yield* files.find();
    for (const job of [...this.stale]) {
      this.refresh(view, job, lineage);
      yield;
    }
    for (const step of started) {
      const { planned, jobs } = this.steps.getOrInsertComputed(step.key, () => ({ ...planOf(step), jobs: [] }));
      while (jobs.length < planned.length) {
        const record = view.get('job', planned[jobs.length] as string);
        if (record === undefined) break;
        const job: IndexedJob = {
          ...{ id: record.id, earlierAttempts: NO_ATTEMPTS, step: step.key, state: 'new', figures: undefined },
          samples: lineage.addJob(step, record),
        };
        jobs.push(job);
        this.refresh(view, job, lineage);
        yield;
      }
    }
    const steps = all.map((one) => ({ ...one, jobs: this.steps.get(one.key)?.jobs ?? [] }));
    return { run, inputs, samples, failedFiles, steps };
  }

  /** Returns false if a known step has been planned again. */
  private followPlans(started: readonly StartedStep[]): boolean {
    const current = new Map(started.map((step) => [step.key, step]));
    return this.steps.entries().every(([key, known]) => {
      const step = current.get(key);
      if (step === undefined || step.invocation.record === known.record) return step !== undefined;
      const { record, planned } = planOf(step);
      known.record = record;
      return planned.length === known.planned.length && planned.every((id, at) => id === known.planned[at]);
    });
  }

  private *reset(view: AccountView, key: string, inputs: readonly SampleInput[]): Generator<void> {
    this.base = undefined;
    for (const part of [this.steps, this.byId, this.stale]) part.clear();
    const samples = listRunSamples(inputs);
    const lineage = new SampleLineage(view);
    const files = new FailedSampleFiles(view);
    for (const sample of samples) {
      lineage.addSample(sample);
      files.addSample(sample);
      yield;
    }
    this.base = { key, samples, lineage, files };
  }

  private refresh(view: AccountView, job: IndexedJob, lineage: SampleLineage): void {
    const planned = view.get('job', job.earlierAttempts[0] ?? job.id) as JobRecord;
    const latest = findCurrentAttempt(view, planned);
    if (latest.id !== job.id) {
      job.earlierAttempts = listEarlierAttempts(view, latest, planned).map(({ id }) => id);
      lineage.assign(latest, job.samples);
    }
    const described = view.isListed?.('job', latest.id) === false ? undefined : getDescribedJob(view, latest.id);
    job.id = latest.id;
    job.state = getJobState(latest, undefined);
    job.figures = described && getJobFigures(described);
    this.byId.set(job.id, job);
    if (FAILED_JOB_STATES.has(job.state)) this.stale.add(job);
    else this.stale.delete(job);
    if (job.state === 'ok') this.followRepeats(view, job, latest);
  }

  /** The id of the next repeat is known in advance, so its first entry marks the job as changed. */
  private followRepeats(view: AccountView, job: IndexedJob, record: JobRecord): void {
    const count = listRepeats(view, job.id).length;
    for (let number = 0; number <= count; number++) this.byId.set(deriveRepeatId(job.id, number), job);
    if (count === 0) return;
    const listed = listSuccessfulRepeats(view, record).filter(({ id }) => view.isListed?.('job', id) !== false);
    job.repeatFigures = listed.map((repeat) => getJobFigures(getDescribedJob(view, repeat.id) ?? repeat));
  }
}

const NO_ATTEMPTS: readonly string[] = [];

/** The states of a job that has ended without a result. */
export const FAILED_JOB_STATES: ReadonlySet<JobState> = new Set(['error', 'failed', 'deleted', 'stopped']);

type StartedStep = RunStep & { invocation: ResolvedWorkflowInvocation };

function hasJobs(one: RunStep): one is StartedStep {
  const { step, invocation, index } = one;
  return step.type === 'tool' && invocation?.view.get('job', getStepJobId(invocation.record, index, 0)) !== undefined;
}

function planOf({ invocation: { record }, index }: StartedStep): Omit<IndexedStep, 'jobs'> {
  const length = getStepProgress(record, index)?.jobs ?? 1;
  return { record, planned: Array.from({ length }, (_, number) => getStepJobId(record, index, number)) };
}
