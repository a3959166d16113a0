/** Serialises the table of a run's samples. docs/reference/study-api.md describes the fields. */
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { getComputedDatasetState, NO_LIVE_JOB_STATES } from '../../data/datasets/item-info.js';
import type { JobState } from '../../data/datasets/job-state.js';
import { ReaderView } from '../../data/sharing/reader-view.js';
import type { JobService } from '../../jobs/job.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { findStepTool } from '../../workflows/invocations/step-tool.js';
import type {
  SampleCellAnswer,
  SampleJobAnswer,
  SampleTableAnswer,
  TotalsAnswer,
} from '../../workflows/samples/answer.js';
import { SAMPLE_STATES } from '../../workflows/samples/answer.js';
import { findErrorLine, readLastErrorLine } from '../../workflows/samples/error-line.js';
import { FAILED_JOB_STATES, type IndexedJob } from '../../workflows/samples/job-index.js';
import {
  describeRunStep,
  type SampleRow,
  type SampleTable,
  sortByUrgency,
  sumFigures,
} from '../../workflows/samples/table.js';
import { formatGalaxyTime } from './time.js';

export interface SampleTableSerializerDeps {
  toolbox: Toolbox;
  blobs: Pick<BlobStore, 'size' | 'read'>;
  jobs: Pick<JobService, 'local'>;
}

/** With details, a cell lists so many jobs, and a job so many outputs. */
const DETAILED_ITEMS_MAX = 50;

export class SampleTableSerializer {
  private readonly view: AccountView;

  /** Without `hasDetails`, a cell has only its first job, and no record is read but those of failed jobs. */
  constructor(
    private readonly deps: SampleTableSerializerDeps,
    private readonly table: SampleTable,
    private readonly hasDetails: boolean,
  ) {
    this.view = table.run.view;
  }

  /** Returns everything but the rows. */
  async summarise(): Promise<Omit<SampleTableAnswer, 'samples' | 'total_matches'>> {
    const { view, table } = this;
    const { record, definition } = table.run;
    const counts = Object.fromEntries(SAMPLE_STATES.map((state) => [state, 0])) as SampleTableAnswer['counts'];
    for (const { state } of table.rows) counts[state] += 1;
    const steps: SampleTableAnswer['steps'] = [];
    for (const step of table.steps) {
      const states: Partial<Record<JobState, number>> = {};
      for (const state of step.jobs.map(table.stateOf)) states[state] = (states[state] ?? 0) + 1;
      steps.push({
        ...describeRunStep(step, (tool) => findStepTool(this.deps.toolbox, view, tool)?.name),
        tool_id: step.step.tool?.id ?? null,
        per_sample: step.isPerSample,
        awaits_review: step.awaitsReview,
        states,
        totals: serializeTotals(step.jobs),
        shared: step.sharedJobs.length > 0 ? await this.serializeCell(step.sharedJobs) : null,
      });
    }
    return {
      id: record.id,
      workflow_name: view.get('workflow', record.workflow)?.name ?? definition.name,
      history_id: record.history,
      state: table.state,
      read_only: view.unfiltered !== undefined,
      inputs: table.inputs.map(({ step, label, collection }) => ({
        ...{ step, label, id: collection.id },
        collection_type: collection.collectionType,
        columns: collection.sheet?.columns.map(({ name, type, optional }) => ({ name, type, optional })) ?? [],
      })),
      steps,
      counts,
      totals: serializeTotals(table.steps.flatMap(({ jobs }) => jobs)),
    };
  }

  async serializeRow({
    name,
    state,
    elements,
    jobs,
    leftOut,
    failedFile,
  }: SampleRow): Promise<SampleTableAnswer['samples'][number]> {
    const byStep = Map.groupBy(jobs, ({ step }) => step);
    const cells: (SampleCellAnswer | null)[] = [];
    for (const { key } of this.table.steps) {
      const own = byStep.get(key);
      cells.push(own ? await this.serializeCell(own) : null);
    }
    return {
      name,
      state,
      inputs: elements.map(({ step }) => step),
      left_out: leftOut
        ? { user: leftOut.by, time: formatGalaxyTime(leftOut.at), reason: leftOut.reason ?? null }
        : null,
      input_error: failedFile === undefined ? null : this.describeFailedFile(failedFile),
      cells,
      totals: serializeTotals(jobs),
    };
  }

  private async serializeCell(all: readonly IndexedJob[]): Promise<SampleCellAnswer> {
    const sorted = sortByUrgency(this.table, all);
    const state = this.table.stateOf(sorted[0] as IndexedJob);
    const jobs: SampleJobAnswer[] = [];
    // The reader of a shared run gets the states of all jobs, as in its summary, but no job that they may not open.
    for (const job of sorted.filter(({ figures }) => figures).slice(0, this.hasDetails ? DETAILED_ITEMS_MAX : 1))
      jobs.push(await this.serializeJob(job));
    const countInState = sorted.filter((job) => this.table.stateOf(job) === state).length;
    return { state, job_count: all.length, jobs_in_state: countInState, jobs };
  }

  private async serializeJob(job: IndexedJob): Promise<SampleJobAnswer> {
    const { view } = this;
    const { id, earlierAttempts } = job;
    const summary = {
      id,
      state: this.table.stateOf(job),
      error: FAILED_JOB_STATES.has(job.state) ? await this.readError(id) : null,
      reused: job.figures?.isReused ?? false,
      attempt_count: earlierAttempts.length + 1,
    };
    if (!this.hasDetails) return summary;
    const attempts: NonNullable<SampleJobAnswer['earlier_attempts']> = [];
    for (const earlier of earlierAttempts.slice(-DETAILED_ITEMS_MAX))
      if (view.isListed?.('job', earlier) !== false)
        attempts.push({ id: earlier, error: await this.readError(earlier) });
    // The reason why a job waits can name an input and quote its error.
    const mayReadReason = !(view instanceof ReaderView) || view.mayReadConsole(id);
    return {
      ...summary,
      waiting_reason: (mayReadReason && this.deps.jobs.local(id)?.reason) || null,
      totals: serializeTotals([job]),
      outputs: this.serializeOutputs(view.get('job', id) as JobRecord),
      earlier_attempts: attempts,
    };
  }

  private describeFailedFile(id: string): string {
    const dataset = this.view.get('dataset', id);
    if (dataset === undefined || dataset.isWithheld) return 'An input has failed.';
    const cause = findErrorLine(getComputedDatasetState(this.view, dataset, NO_LIVE_JOB_STATES).info);
    return `The input "${dataset.name}" has failed${cause ? `: ${cause}` : '.'}`;
  }

  private async readError(id: string): Promise<string | null> {
    const record = this.view.get('job', id);
    return (record && (await readLastErrorLine(this.deps.blobs, record))) ?? null;
  }

  /** Lists the datasets of output collections too, because a nested collection has no page of its own. */
  private serializeOutputs({ outputs, outputCollections = {} }: JobRecord): NonNullable<SampleJobAnswer['outputs']> {
    const { view } = this;
    const declared = Object.values(outputs).flatMap((id) => view.get('dataset', id) ?? []);
    const elements = Object.values(outputCollections).flatMap((id) => {
      const collection = view.get('collection', id);
      return collection ? [...Iterator.from(iterateCollectionDatasets(view, collection)).take(DETAILED_ITEMS_MAX)] : [];
    });
    const datasets = new Map([...declared, ...elements].map((dataset) => [dataset.id, dataset]));
    return [...datasets.values()]
      .filter(({ isWithheld }) => !isWithheld)
      .slice(0, DETAILED_ITEMS_MAX)
      .map((one) => ({ id: one.id, name: one.name, purged: one.purged, recomputable: isIntermediate(one) }));
  }
}

function serializeTotals(jobs: readonly IndexedJob[]): TotalsAnswer {
  const { runtimeSeconds, cpuSeconds, memoryPeakBytes, inputBytes, outputBytes, reusedCount } = sumFigures(jobs);
  const round = (seconds: number | undefined) => (seconds === undefined ? null : Math.round(seconds * 1000) / 1000);
  return {
    job_count: jobs.length,
    reused_count: reusedCount,
    runtime_seconds: round(runtimeSeconds),
    cpu_seconds: round(cpuSeconds),
    memory_peak_bytes: memoryPeakBytes ?? null,
    input_bytes: inputBytes ?? null,
    output_bytes: outputBytes ?? null,
  };
}
