/** Builds the table of a run: a row for each sample, a column for each step, and totals. Pure. */
import { type InMemoryActiveJobState, type JobState, TERMINAL_JOB_STATES } from '../../data/datasets/job-state.js';
import type { JobFigures } from '../../data/provenance/job-figures.js';
import { BUILT_IN_STEP_TITLES, type WorkflowStep } from '../definition.js';
import { resolveStepOutput } from '../invocations/progress.js';
import { type LeftOutSample, listLeftOutSamples } from '../revisions/sample-changes.js';
import type { RunState, SampleState } from './answer.js';
import { FAILED_JOB_STATES, type IndexedJob, type IndexedRun } from './job-index.js';
import type { RunSample } from './run-samples.js';
import type { RunStep } from './run-steps.js';

export interface SampleRow extends RunSample {
  state: SampleState;
  jobs: IndexedJob[];
  leftOut?: LeftOutSample;
  /** The id of the failed dataset among the sample's own files for which it counts as failed. */
  failedFile?: string;
}

export type TableStep = IndexedRun['steps'][number] & {
  /** Whether the step has a column. */
  isPerSample: boolean;
  /** The jobs that combine samples, or that read none. */
  sharedJobs: IndexedJob[];
  awaitsReview: boolean;
};

export interface SampleTable extends Pick<IndexedRun, 'run' | 'inputs'> {
  state: RunState;
  rows: SampleRow[];
  /** The tool steps, and the pause steps that wait for a review. */
  steps: TableStep[];
  stateOf(job: IndexedJob): JobState;
}

/** A figure is absent if it was measured for no job. */
export type FigureTotals = Omit<JobFigures, 'startedAt' | 'endedAt' | 'isReused'> & { reusedCount: number };

/** `local` returns the state of a job that this node works on. */
export function buildSampleTable(
  { run, inputs, samples, failedFiles, steps: all }: IndexedRun,
  local: (job: string) => InMemoryActiveJobState | undefined,
): SampleTable {
  const stateOf = ({ id, state }: IndexedJob): JobState => {
    const current = (TERMINAL_JOB_STATES.has(state) ? undefined : local(id)?.state) ?? state;
    return current === 'waiting' ? 'new' : current;
  };
  const jobsBySample = new Map(samples.map(({ name }): [string, IndexedJob[]] => [name, []]));
  const steps = all.flatMap((step): TableStep[] => {
    const awaitsReview = isAwaitingReview(step);
    if (step.step.type !== 'tool' && !awaitsReview) return [];
    for (const job of step.jobs) for (const name of job.samples) jobsBySample.get(name)?.push(job);
    const sharedJobs = step.jobs.filter((job) => job.samples.length === 0);
    return [{ ...step, sharedJobs, awaitsReview, isPerSample: sharedJobs.length < step.jobs.length }];
  });
  const state = decideRunState(run.record.ended?.state, steps, stateOf);
  // A run that has failed plans its remaining steps once the cause is removed.
  const isPlanned = run.record.ended !== undefined && run.record.ended.state !== 'failed';
  const rows = samples.map((sample): SampleRow => {
    const jobs = jobsBySample.get(sample.name) ?? [];
    const failedFile = failedFiles.get(sample.name);
    // Some tools take failed datasets.
    if (failedFile !== undefined && !(jobs.length > 0 && jobs.every((job) => job.state === 'ok')))
      return { ...sample, jobs, state: 'failed', failedFile };
    return { ...sample, jobs, state: decideSampleState(jobs.map(stateOf), state, isPlanned) };
  });
  for (const leftOut of listLeftOutSamples(run.record))
    rows.push({ name: leftOut.name, elements: [], jobs: [], state: 'left_out', leftOut });
  return { run, inputs, state, rows, steps, stateOf };
}

/** Lists the jobs that have ended without a result, in the order of their steps. */
export function listFailedJobs({ steps }: SampleTable): IndexedJob[] {
  return steps.flatMap(({ jobs }) => jobs.filter(({ state }) => FAILED_JOB_STATES.has(state)));
}

export function isActiveJobState(state: JobState): boolean {
  return state !== 'paused' && !TERMINAL_JOB_STATES.has(state);
}

function decideRunState(
  ended: 'scheduled' | 'cancelled' | 'failed' | undefined,
  steps: readonly TableStep[],
  stateOf: SampleTable['stateOf'],
): RunState {
  if (ended === 'cancelled') return 'cancelled';
  const found = new Set<JobState>();
  for (const { jobs } of steps) for (const job of jobs) found.add(stateOf(job));
  if (found.values().some(isActiveJobState)) return 'running';
  if (ended === 'failed') return 'failed';
  if (found.has('paused') || steps.some(({ awaitsReview }) => awaitsReview)) return 'blocked';
  if (ended === undefined) return 'running';
  return found.isDisjointFrom(FAILED_JOB_STATES) ? 'ok' : 'failed';
}

function decideSampleState(jobs: readonly JobState[], run: RunState, isPlanned: boolean): SampleState {
  if (jobs.some((state) => FAILED_JOB_STATES.has(state)))
    return run === 'cancelled' && !jobs.includes('error') ? 'cancelled' : 'failed';
  if (jobs.some(isActiveJobState)) return 'running';
  if (jobs.includes('paused')) return 'paused';
  // Steps that have no jobs yet may still get one for this sample.
  if (!isPlanned) return run === 'running' ? 'running' : 'paused';
  return jobs.length === 0 && run === 'cancelled' ? 'cancelled' : 'ok';
}

function isAwaitingReview({ step, invocation, index }: RunStep): boolean {
  if (step.type !== 'pause' || invocation === undefined) return false;
  const { ended, reviews } = invocation.record;
  if (ended !== undefined || reviews[index] !== undefined) return false;
  return step.connections.every(({ from }) => resolveStepOutput(invocation, from.step, from.output).is !== 'open');
}

/** From the state that most needs attention to the one that least does. */
const STATE_ORDER: readonly JobState[] = [
  ...FAILED_JOB_STATES,
  ...(['running', 'queued', 'new', 'paused', 'ok', 'skipped'] as const),
];

/** Sorts the jobs of a cell so that the first one gives the cell its state. */
export function sortByUrgency({ stateOf }: SampleTable, jobs: readonly IndexedJob[]): IndexedJob[] {
  const byState = Map.groupBy(jobs, stateOf);
  return STATE_ORDER.flatMap((state) => byState.get(state) ?? []);
}

const SUMMED_FIGURES = ['runtimeSeconds', 'cpuSeconds', 'inputBytes', 'outputBytes'] as const;

/** Adds times and bytes, and takes the highest peak of memory. */
export function sumFigures(jobs: Iterable<Pick<IndexedJob, 'figures' | 'repeatFigures'>>): FigureTotals {
  const totals: FigureTotals = { reusedCount: 0 };
  for (const figures of Iterator.from(jobs).flatMap((job) => [job.figures, ...(job.repeatFigures ?? [])])) {
    if (figures === undefined) continue;
    if (figures.isReused) totals.reusedCount += 1;
    for (const name of SUMMED_FIGURES) {
      const value = figures[name];
      if (value !== undefined) totals[name] = (totals[name] ?? 0) + value;
    }
    const peak = figures.memoryPeakBytes;
    if (peak !== undefined) totals.memoryPeakBytes = Math.max(totals.memoryPeakBytes ?? 0, peak);
  }
  return totals;
}

/** Names a step as the run's page does: by its number, and its label or tool. */
export function describeRunStep(
  { key, step, enclosing }: RunStep,
  findToolName: (tool: NonNullable<WorkflowStep['tool']>) => string | undefined,
): { number: string; label: string } {
  const nameOf = ({ type, label, tool, subworkflow }: WorkflowStep) => {
    if (type === 'tool') return label ?? (tool && (findToolName(tool) ?? tool.id));
    return label ?? (type === 'subworkflow' ? subworkflow?.name : BUILT_IN_STEP_TITLES[type]);
  };
  return {
    number: key.replace(/\d+/g, (index) => String(Number(index) + 1)),
    label: [...enclosing, step].map(nameOf).join(' › '),
  };
}
