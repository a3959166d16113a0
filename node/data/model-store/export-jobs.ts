/**
 * Serialises the jobs of an exported archive. They refer only to items in the archive, using copies in place of absent
 * originals. No I/O.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  type DatasetRecord,
  getLastChangeTime,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { getGalaxyVersionOfJob } from '../../version.js';
import { iterateJobProducedParts, iterateNestedCollections } from '../collections/traversal.js';
import { redactNodePaths } from '../datasets/command-line.js';
import { isUploadJob } from '../datasets/job-state.js';
import { serializeEarlierAttempts } from '../provenance/attempts.js';
import { getRanSoftware } from '../provenance/job-programs.js';
import { type HistoryItemIdMapper, redactJob, remapJobItemIds } from '../provenance/job-references.js';
import {
  findHistoryItem,
  findProducingJob,
  getCopiedFromChain,
  HistoryItemCopyIndex,
  type HistoryItemRecord,
  type ReadPermissionCheck,
} from '../provenance/lineage.js';
import { DISCOVERED_OUTPUT_PREFIX } from './attributes.js';

interface ExportedJob {
  record: JobRecord;
  /** The exported datasets that the job produced, with their output names (undefined for discovered datasets). */
  datasets: { id: string; output: string | undefined }[];
  /** Ids of the implicit collections to which the job contributed, by output name. */
  mapped: Map<string, string>;
}

export class ExportArchiveJobSerializer {
  private readonly items: HistoryItemCopyIndex;
  private readonly jobs = new Map<string, ExportedJob>();
  /** Job ids of each run that was mapped over a collection, keyed by the first job's id. */
  private readonly runs = new Map<string, string[]>();
  private readonly mapped = new Map<string, { output: string; job: JobRecord }>();
  /** Id of the top-level collection that contains each element, by the element's item id. */
  private readonly outer = new Map<string, string>();

  /** `mayRead` is given if the archive is for a user other than the owner. */
  constructor(
    private readonly view: AccountView,
    private readonly mayRead?: ReadPermissionCheck,
  ) {
    this.items = new HistoryItemCopyIndex(view);
  }

  addJob(id: string): ExportedJob | undefined {
    const record = this.jobs.has(id) || this.mayRead?.('job', id) === false ? undefined : this.view.get('job', id);
    if (record) this.jobs.set(id, { record, datasets: [], mapped: new Map() });
    return this.jobs.get(id);
  }

  hasJob(id: string): boolean {
    return this.jobs.has(id);
  }

  addDataset(record: DatasetRecord): void {
    this.items.add(record.id);
    const producer = findProducingJob(this.view, record);
    const job = producer && this.addJob(producer.job);
    job?.datasets.push({ id: record.id, output: producer?.output });
  }

  *addCollection(record: CollectionRecord): Generator<void> {
    for (const { id, job, elements } of iterateNestedCollections(this.view, record)) {
      this.items.add(id);
      if (job !== undefined) this.addJob(job);
      for (const element of elements) this.outer.set(element.id, record.id);
      yield;
    }
    if (!record.implicit) return;
    const parts: HistoryItemRecord[] = [];
    const jobs: ExportedJob[] = [];
    for (const part of iterateJobProducedParts(this.view, record)) {
      const job = this.addJob(part.job ?? '');
      parts.push(part);
      if (job) jobs.push(job);
      yield;
    }
    const output = parts[0]?.output;
    if (jobs[0] === undefined || output === undefined || jobs.length < parts.length) return;
    for (const { mapped } of jobs) if (!mapped.has(output)) mapped.set(output, record.id);
    this.mapped.set(record.id, { output, job: jobs[0].record });
    this.runs.set(
      jobs[0].record.id,
      jobs.map((job) => job.record.id),
    );
  }

  /** Returns the ids of the other items in the archive from which this item was copied. */
  originalsOf(item: HistoryItemRecord): string[] {
    const ancestors = new Set([item.id]);
    // Unlike `getCopiedFromChain`, this loop also follows the copies made by collection operations.
    for (const id of ancestors) {
      const original = findHistoryItem(this.view, id)?.copiedFrom;
      for (const one of original && findHistoryItem(this.view, original)
        ? [original]
        : getCopiedFromChain(this.view, id))
        ancestors.add(one);
    }
    return [...new Set([...ancestors].flatMap((id) => this.items.find(id) ?? []))].filter((id) => id !== item.id);
  }

  /** Returns the attributes that mark a collection as the result of mapping a tool over other collections. */
  mappingOf({ id }: CollectionRecord): JsonObject {
    const { output = null, job } = this.mapped.get(id) ?? {};
    const inputs = Object.entries(job?.inputs ?? {}).flatMap(([name, [first]]) => {
      const over = first && this.outer.get(this.items.find(first.id) ?? '');
      return over ? [{ name, input_dataset_collection: over }] : [];
    });
    return { implicit_output_name: output, implicit_input_collections: inputs };
  }

  /** Returns the `ImplicitCollectionJobs` records: those in `listed`, which come from an invocation, and all others. */
  implicitLines(listed: readonly JsonObject[]): JsonObject[] {
    const known = new Set(listed.flatMap(({ jobs }) => (Array.isArray(jobs) ? jobs : [])));
    const others = [...this.runs].filter(([first]) => !known.has(first));
    const common = { model_class: 'ImplicitCollectionJobs', populated_state: 'ok' };
    return [...listed, ...others.map(([first, jobs]) => ({ ...common, encoded_id: first, jobs }))];
  }

  /**
   * Serialises the jobs, oldest first so that an import preserves their order. `wanted` holds the ids of the datasets
   * exported with content.
   */
  *lines(wanted: ReadonlySet<string>, redact = (job: JobRecord) => job): Iterable<JsonObject> {
    const rename: HistoryItemIdMapper = (_, id) => this.items.find(id);
    const ordered = Array.from(this.jobs.values(), (job) => ({ job, at: getLastChangeTime(job.record) }));
    for (const { job } of ordered.sort((a, b) => a.at - b.at)) {
      const record = this.mayRead
        ? redactJob(job.record, rename, this.mayRead, this.items.identifiers)
        : remapJobItemIds(job.record, rename);
      // Console output can quote the deleted or hidden data that the archive leaves out.
      if (record.outcome && job.datasets.length > 0 && !job.datasets.some(({ id }) => wanted.has(id))) {
        record.outcome = { ...record.outcome, stdout: '', stderr: '', message: '', commandLine: '' };
      }
      yield this.serializeJob({
        ...job,
        record: this.mayRead && isUploadJob(record) ? { ...record, params: {} } : redact(record),
      });
    }
  }

  private serializeJob({ record: job, datasets, mapped }: ExportedJob): JsonObject {
    const { outcome } = job;
    const inputs = (wanted: 'dataset' | 'collection' | 'element') =>
      Object.fromEntries(
        Object.entries(job.inputs).flatMap(([name, list]) => {
          const ids = list
            .filter(({ kind, id }) => (kind === 'collection' && this.outer.has(id) ? 'element' : kind) === wanted)
            .map(({ id }) => id);
          return ids.length > 0 || wanted === 'dataset' ? [[name, ids]] : [];
        }),
      );
    const outputs = (pairs: [string, string][]) => Object.fromEntries(pairs.map(([name, id]) => [name, [id]]));
    const collections = Object.entries(job.outputCollections ?? {});
    const software = getRanSoftware(job);
    return {
      model_class: 'Job',
      encoded_id: job.id,
      tool_id: job.tool,
      tool_version: job.toolVersion,
      galaxy_version: getGalaxyVersionOfJob(job),
      // Galaxy has no such field, and ignores it.
      ...(software && { software: software as JsonObject }),
      state: outcome?.state ?? 'new',
      info: outcome?.message ?? null,
      traceback: null,
      ...serializeEarlierAttempts(this.view, job),
      command_line: redactNodePaths(outcome?.commandLine ?? ''),
      stdout: outcome?.stdout ?? '',
      stderr: outcome?.stderr ?? '',
      tool_stdout: outcome?.stdout ?? '',
      tool_stderr: outcome?.stderr ?? '',
      exit_code: outcome?.exitCode ?? null,
      create_time: formatModelStoreTime(job.createdAt),
      update_time: formatModelStoreTime(outcome?.endedAt ?? job.createdAt),
      params: job.params,
      input_dataset_mapping: inputs('dataset'),
      input_dataset_collection_mapping: inputs('collection'),
      input_dataset_collection_element_mapping: inputs('element'),
      output_dataset_mapping: outputs([
        ...datasets.map(({ id, output }, index): [string, string] => [
          output ?? `${DISCOVERED_OUTPUT_PREFIX}output|${index}__`,
          id,
        ]),
        ...Object.entries(job.outputs),
      ]),
      output_dataset_collection_mapping: outputs([...collections.filter(([, id]) => !this.outer.has(id)), ...mapped]),
      implicit_output_dataset_collection_mapping: outputs(collections.filter(([, id]) => this.outer.has(id))),
    };
  }
}

export function formatModelStoreTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString().replace('T', ' ').replace('Z', '000');
}
