/** Groups the jobs of an extraction into steps, and finds which step or input feeds which parameter. Pure. */
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import { collectionsIn, datasetsIn, madeParts } from '../data/collections/places.js';
import { pathsWith } from '../data/provenance/job-references.js';
import { Counterparts, type Item, lineageOf } from '../data/provenance/lineage.js';

/** One run of a tool: a single job, or all jobs of a run over a collection. */
export interface ToolStep {
  jobs: [JobRecord, ...JobRecord[]];
  /** Output name → dataset or collection. */
  outputs: Map<string, string>;
}

export interface Source {
  step: ToolStep | Item;
  output: string;
}

/** Any one job of a run over a collection selects the whole run. */
export function toolSteps(view: AccountView, jobs: readonly JobRecord[]): ToolStep[] {
  const stepOf = new Map<string, ToolStep>();
  for (const history of new Set(jobs.map((job) => job.history))) {
    for (const whole of view.items(history).collections) {
      // A copy within the account stands for its original, which may hold the same jobs.
      if (!whole.implicit || view.get('collection', whole.copiedFrom ?? '')) continue;
      const parts = [...madeParts(view, whole)];
      const [first, ...others] = parts.flatMap(({ job }) => view.get('job', job ?? '') ?? []);
      const output = parts[0]?.output;
      if (first === undefined || output === undefined) continue;
      const step: ToolStep = stepOf.get(first.id) ?? { jobs: [first, ...others], outputs: new Map() };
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
  source: Source;
  /** The ids of its datasets and inner collections. */
  parts: ReadonlySet<string>;
  /** The first originals of its datasets. */
  originals: ReadonlySet<string>;
}

/** The outputs of a workflow's inputs and steps. A copy of an item has the same source as the item. */
export class Sources {
  private readonly known: Counterparts;
  private readonly whole = new Map<string, Source>();
  /** By the first original of each dataset in them. */
  private readonly containers = new Map<string, Container[]>();

  constructor(private readonly view: AccountView) {
    this.known = new Counterparts(view);
  }

  add(id: string, source: Source): void {
    if (this.whole.has(id)) return;
    this.whole.set(id, source);
    this.known.add(id);
    const record = this.view.get('collection', id);
    if (record === undefined) return;
    const parts = new Set([...datasetsIn(this.view, record), ...collectionsIn(this.view, record)].map((one) => one.id));
    for (const part of parts) this.known.add(part);
    const container = { source, parts, originals: new Set(this.originalsIn(id)) };
    for (const original of container.originals) {
      this.containers.set(original, [...(this.containers.get(original) ?? []), container]);
    }
  }

  /** The sources of a parameter. The list is empty unless everything that the step read there has a source. */
  feeding({ jobs }: ToolStep, parameter: string): Source[] {
    const idsOf = (job: JobRecord) => (job.inputs[parameter] ?? []).map(({ id }) => this.known.find(id) ?? id);
    const given = idsOf(jobs[0]);
    const all = new Set(jobs.flatMap(idsOf));
    const varies = all.size > new Set(given).size;
    const read = new Set([...all].flatMap((id) => this.originalsIn(id)));
    // A step that read only some elements must not get the whole collection.
    const covered = [...new Set([...read].flatMap((id) => this.containers.get(id) ?? []))].filter(
      ({ originals }) => (!varies || originals.size === read.size) && [...originals].every((id) => read.has(id)),
    );
    // A dataset can be an item of the history and an element at once. The job recorded in which role it got it.
    const isNamed = pathsWith(jobs[0].params, (reference) => 'element_identifier' in reference).has(parameter);
    const sources = new Set<Source>();
    for (const id of given) {
      const [original = ''] = this.view.get('dataset', id) ? this.originalsIn(id) : [];
      const around = (
        covered.find(({ parts }) => parts.has(id)) ?? covered.find(({ originals }) => originals.has(original))
      )?.source;
      const itself = varies ? undefined : this.whole.get(id);
      const isElement = isNamed || itself?.step === around?.step;
      const source = isElement ? (around ?? itself) : (itself ?? around);
      if (source === undefined) return [];
      sources.add(source);
    }
    return [...sources];
  }

  private originalsIn(id: string): string[] {
    const record = this.view.get('collection', id);
    const datasets = record ? Array.from(datasetsIn(this.view, record), (one) => one.id) : [id];
    return datasets.flatMap((dataset) => lineageOf(this.view, dataset).slice(-1));
  }
}
