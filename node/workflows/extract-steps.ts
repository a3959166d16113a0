/** Groups the jobs of an extraction into steps, and finds which step or input feeds which parameter. Pure. */
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import {
  iterateCollectionDatasets,
  iterateJobProducedParts,
  iterateNestedCollections,
} from '../data/collections/traversal.js';
import { findDataReferencePaths } from '../data/provenance/job-references.js';
import { getCopiedFromChain, HistoryItemCopyIndex, type HistoryItemRecord } from '../data/provenance/lineage.js';

/** One run of a tool: a single job, or all jobs of a run over a collection. */
export interface ExtractedWorkflowToolStep {
  jobs: [JobRecord, ...JobRecord[]];
  /** Ids of the step's output datasets and collections, by output name. */
  outputs: Map<string, string>;
}

export interface ExtractedWorkflowStepOutput {
  step: ExtractedWorkflowToolStep | HistoryItemRecord;
  output: string;
}

/**
 * Groups jobs into workflow steps. Selecting any job of a run that was mapped over a collection selects the whole run.
 */
export function groupJobsIntoSteps(view: AccountView, jobs: readonly JobRecord[]): ExtractedWorkflowToolStep[] {
  const stepOf = new Map<string, ExtractedWorkflowToolStep>();
  for (const history of new Set(jobs.map((job) => job.history))) {
    for (const whole of view.items(history).collections) {
      // Skip a copied collection whose original is in the same account, because the original may hold the outputs of
      // the same jobs.
      if (!whole.implicit || view.get('collection', whole.copiedFrom ?? '')) continue;
      const parts = [...iterateJobProducedParts(view, whole)];
      const [first, ...others] = parts.flatMap(({ job }) => view.get('job', job ?? '') ?? []);
      const output = parts[0]?.output;
      if (first === undefined || output === undefined) continue;
      const step: ExtractedWorkflowToolStep = stepOf.get(first.id) ?? { jobs: [first, ...others], outputs: new Map() };
      if (!step.outputs.has(output)) step.outputs.set(output, whole.id);
      for (const { id } of step.jobs) stepOf.set(id, step);
    }
  }
  for (const job of jobs) {
    const outputs = new Map(Object.entries({ ...job.outputs, ...job.outputCollections }));
    if (!stepOf.has(job.id)) stepOf.set(job.id, { jobs: [job], outputs });
  }
  return [...new Set(jobs.flatMap(({ id }) => stepOf.get(id) ?? []))];
}

interface Container {
  source: ExtractedWorkflowStepOutput;
  /** Ids of the collection's datasets and nested collections. */
  parts: ReadonlySet<string>;
  /** Ids of the earliest originals from which the collection's datasets were copied. */
  originals: ReadonlySet<string>;
}

/**
 * Maps history items to the workflow input or step output that provides them. A copy has the same source as its
 * original.
 */
export class StepOutputsByHistoryItem {
  private readonly known: HistoryItemCopyIndex;
  private readonly whole = new Map<string, ExtractedWorkflowStepOutput>();
  /** The collections that contain each dataset, keyed by the id of the dataset's earliest original. */
  private readonly containers = new Map<string, Container[]>();

  constructor(private readonly view: AccountView) {
    this.known = new HistoryItemCopyIndex(view);
  }

  add(id: string, source: ExtractedWorkflowStepOutput): void {
    if (this.whole.has(id)) return;
    this.whole.set(id, source);
    this.known.add(id);
    const record = this.view.get('collection', id);
    if (record === undefined) return;
    const parts = new Set(
      [...iterateCollectionDatasets(this.view, record), ...iterateNestedCollections(this.view, record)].map(
        (one) => one.id,
      ),
    );
    for (const part of parts) this.known.add(part);
    const container = { source, parts, originals: new Set(this.originalsIn(id)) };
    for (const original of container.originals) {
      this.containers.set(original, [...(this.containers.get(original) ?? []), container]);
    }
  }

  /**
   * Returns the step outputs to connect to a parameter. Empty unless every item used for that parameter has a source.
   */
  feeding({ jobs }: ExtractedWorkflowToolStep, parameter: string): ExtractedWorkflowStepOutput[] {
    const idsOf = (job: JobRecord) => (job.inputs[parameter] ?? []).map(({ id }) => this.known.find(id) ?? id);
    const given = idsOf(jobs[0]);
    const all = new Set(jobs.flatMap(idsOf));
    const varies = all.size > new Set(given).size;
    const read = new Set([...all].flatMap((id) => this.originalsIn(id)));
    // Connect a collection to the extracted workflow step only if the step's jobs read all of its datasets.
    const covered = [...new Set([...read].flatMap((id) => this.containers.get(id) ?? []))].filter(
      ({ originals }) => (!varies || originals.size === read.size) && [...originals].every((id) => read.has(id)),
    );
    // A dataset can be both a history item and a collection element. An `element_identifier` shows that it was used as
    // an element.
    const isNamed = findDataReferencePaths(jobs[0].params, (reference) => 'element_identifier' in reference).has(
      parameter,
    );
    const sources = new Set<ExtractedWorkflowStepOutput>();
    for (const id of given) {
      const [original = ''] = this.view.get('dataset', id) ? this.originalsIn(id) : [];
      const enclosing = (
        covered.find(({ parts }) => parts.has(id)) ?? covered.find(({ originals }) => originals.has(original))
      )?.source;
      const itself = varies ? undefined : this.whole.get(id);
      const isElement = isNamed || itself?.step === enclosing?.step;
      const source = isElement ? (enclosing ?? itself) : (itself ?? enclosing);
      if (source === undefined) return [];
      sources.add(source);
    }
    return [...sources];
  }

  private originalsIn(id: string): string[] {
    const record = this.view.get('collection', id);
    const datasets = record ? Array.from(iterateCollectionDatasets(this.view, record), (one) => one.id) : [id];
    return datasets.flatMap((dataset) => getCopiedFromChain(this.view, dataset).slice(-1));
  }
}
