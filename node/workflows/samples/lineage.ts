/**
 * Says which sample a job belongs to, by following its inputs back to the run's. Positions and names would mislead,
 * because collection operations filter, reorder and rename elements. No I/O.
 */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { COLLECTION_NESTING_MAX, iterateNestedCollections } from '../../data/collections/traversal.js';
import { getSubmittedJob } from '../../data/provenance/recomputed.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX } from '../../data/sharing/restrictions.js';
import { getToolStepOutputs } from '../invocations/progress.js';
import type { RunSample } from './run-samples.js';
import { isMappedStep, type RunStep } from './run-steps.js';

/** The names of samples. Empty for data that is the same for all samples, or that combines them. */
export type SampleNames = readonly string[];

const NO_SAMPLE: SampleNames = [];
/** A job that compares a few samples, each in a parameter of its own, belongs to each of them. */
const SAMPLES_PER_JOB_MAX = 4;

export class SampleLineage {
  /** The samples of datasets, collections and jobs, by id. */
  private readonly known = new Map<string, SampleNames>();
  private readonly byName = new Map<string, SampleNames>();
  /** For each step that needed it: the outermost identifier of each item in its output collections. */
  private readonly places = new Map<string, Map<string, string>>();

  constructor(private readonly view: AccountView) {}

  /** Call this for every sample before any job. */
  addSample({ name, elements }: RunSample): void {
    const own = [name];
    this.byName.set(name, own);
    for (const id of elements.flatMap((element) => this.listContents(element))) {
      const others = this.known.get(id);
      // Several samples can have the same file, such as a control.
      if (others === undefined) this.known.set(id, own);
      else if (!others.includes(name) && others.length <= SAMPLES_PER_JOB_MAX) this.known.set(id, [...others, name]);
    }
  }

  /** Returns the samples of a job. The jobs of the steps on which it depends must have been added. */
  addJob(step: RunStep, job: JobRecord): SampleNames {
    const samples = isMappedStep(step) ? this.findSamples(step, job) : NO_SAMPLE;
    this.assign(job, samples);
    return samples;
  }

  /** Gives a job the samples of the one that it replaces, whatever its own inputs are. */
  assign({ id, outputs, outputCollections }: JobRecord, samples: SampleNames): void {
    for (const made of [id, ...Object.values(outputs), ...Object.values(outputCollections ?? {})])
      this.known.set(made, samples);
  }

  private findSamples(step: RunStep, job: JobRecord): SampleNames {
    const values = (job.valuesFrom ?? []).map((id) => [{ kind: 'dataset' as const, id }]);
    const parts = [...Object.values(getSubmittedJob(job).inputs), ...values].map((items) => this.ofAll(items, 0));
    const traced = [...new Set(parts.flat())];
    if (traced.length === 1) return this.byName.get(traced[0] as string) ?? traced;
    // The name decides only what the data cannot: after a tool has read all samples and written a result for each,
    // and between samples that share a file.
    const named = this.byName.get(this.findPlace(step, job) ?? '');
    const hasSharedFile = parts.some((part) => part.length > 1);
    if (named && (traced.length === 0 || hasSharedFile)) return named;
    return traced.length <= SAMPLES_PER_JOB_MAX ? traced : NO_SAMPLE;
  }

  /** Returns the samples that all items with a sample have in common. */
  private ofAll(items: readonly { kind: 'dataset' | 'collection'; id: string }[], depth: number): SampleNames {
    let common: SampleNames | undefined;
    for (const { kind, id } of items) {
      const own = kind === 'dataset' ? this.ofDataset(id) : this.ofCollection(id, depth);
      if (own.length === 0) continue;
      common = common === undefined || common === own ? own : common.filter((name) => own.includes(name));
      if (common.length === 0) break;
    }
    return common ?? NO_SAMPLE;
  }

  private ofCollection(id: string, depth: number): SampleNames {
    const known = this.known.get(id);
    if (known?.length || depth > COLLECTION_NESTING_MAX) return known ?? NO_SAMPLE;
    return this.ofAll(this.view.get('collection', id)?.elements ?? [], depth + 1);
  }

  /** Collection operations copy datasets, and a discovered dataset is not among its job's declared outputs. */
  private ofDataset(id: string): SampleNames {
    let ofJob: SampleNames | undefined;
    let at: string | undefined = id;
    for (let length = 0; at !== undefined && length < COPIED_FROM_CHAIN_LENGTH_MAX; length++) {
      const known = this.known.get(at);
      if (known) return known;
      const dataset: { job?: string | undefined; copiedFrom?: string | undefined } = this.view.get('dataset', at) ?? {};
      ofJob ??= this.known.get(dataset.job ?? '');
      at = dataset.copiedFrom;
    }
    return ofJob ?? NO_SAMPLE;
  }

  private findPlace({ key, invocation, index }: RunStep, job: JobRecord): string | undefined {
    const places = this.places.getOrInsertComputed(key, () => {
      const outputs = [...((invocation && getToolStepOutputs(invocation, index))?.values() ?? [])];
      const elements = outputs.flatMap((one) =>
        one.kind === 'collection' ? (this.view.get('collection', one.id)?.elements ?? []) : [],
      );
      return new Map(elements.flatMap((one) => this.listContents(one).map((id) => [id, one.identifier] as const)));
    });
    const made = [...Object.values(job.outputs), ...Object.values(job.outputCollections ?? {})];
    return made.map((id) => places.get(id)).find((place) => place !== undefined);
  }

  /** Lists the id of an element, and those of everything in it. */
  private listContents({ kind, id }: { kind: 'dataset' | 'collection'; id: string }): string[] {
    const collection = kind === 'collection' ? this.view.get(kind, id) : undefined;
    const nested = collection ? [...iterateNestedCollections(this.view, collection)] : [];
    return [id, ...nested.flatMap(({ elements }) => elements.map((element) => element.id))];
  }
}
