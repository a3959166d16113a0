/** Reads the values that datasets hold, for the parameters and the condition of one step. */

import { posix } from 'node:path';
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { explainFetchFailure } from '../../../protocol/blobs/fetch-failure.js';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import { hasIntactBlob } from '../../../protocol/blobs/integrity.js';
import { JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import type { DeferredContentRequest, JobService } from '../../jobs/job.js';
import { conversionFailedError, findRequestedDownloads } from '../../jobs/submit/conversions.js';
import { getEffectiveExtension } from '../../toolbox/dataset-attributes.js';
import { isObject, tryParseToolParameterJson } from '../../toolbox/parameters/data-reference.js';
import type { ToolInputCollectionElement, ToolParameterDataLookup } from '../../toolbox/tool.js';
import { containsWholeWord } from '../step-parameters.js';
import { invocationErrors } from './errors.js';
import type { MappedJobInput, StepInputsForCollectionElement } from './mapping.js';
import type { ResolvedWorkflowInvocation } from './progress.js';

const VALUE_BYTES_MAX = 1024 * 1024;
const FILE_PROPERTIES = ['class', 'basename', 'nameroot', 'nameext'];

/** Interrupts the planning of a step until a job has downloaded a deferred dataset, or computed an intermediate again. */
export class StepAwaitsDownloadError extends Error {
  constructor(readonly job: string) {
    super('the step is waiting for the content of a dataset');
  }
}

/**
 * Starts the missing downloads of deferred datasets. Returns the id of the first one's copy, once all have arrived.
 * @throws `StepAwaitsDownloadError`, `jobs/not-fetched`
 */
export async function requireDownloads(
  deps: Parameters<typeof findRequestedDownloads>[0] & { jobs: Pick<JobService, 'download'> },
  view: AccountView,
  request: DeferredContentRequest,
): Promise<string> {
  const downloads = findRequestedDownloads(deps, view, request);
  for (const one of downloads) if (one.is === 'failed') throw conversionFailedError(one, one.reason);
  const [first] = downloads;
  // Downloads run in order, so waiting for the last avoids planning the step again after each one.
  const open = downloads.findLast(({ is }) => is === 'under way') ?? downloads.find(({ is }) => is === 'absent');
  if (open === undefined && first?.is === 'made') return first.dataset.id;
  if (downloads.some(({ is }) => is === 'absent')) await deps.jobs.download?.(view.account, request);
  throw new StepAwaitsDownloadError(open?.job ?? '');
}

/**
 * Returns the datasets to read for some intermediates, once their files are on this node.
 * @throws `StepAwaitsDownloadError`, `invocations/cannot-run`
 */
export async function requireIntermediates(
  jobs: Pick<JobService, 'provideIntermediates'>,
  { view, record }: Pick<ResolvedWorkflowInvocation, 'view' | 'record'>,
  datasets: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, DatasetRecord>> {
  const request = { invocation: record.id, datasets, since: record.writtenAt };
  const supply = await jobs.provideIntermediates(view.account, request, signal);
  if (supply.is === 'under way') throw new StepAwaitsDownloadError(supply.job);
  if (supply.is === 'failed') throw invocationErrors('cannot-run', { reason: supply.reason.replace(/\.$/, '') });
  return supply.datasets;
}

export class WorkflowStepDatasetValueReader {
  /** Cached text by blob id, because every job of a mapped step may read the same dataset. */
  private readonly cache = new Map<string, string>();

  private readonly groups = new Map<string, string[]>();
  /** The ids of the datasets that have the content of intermediates. */
  private readonly located = new Map<string, string>();

  constructor(
    private readonly context: ToolParameterDataLookup,
    private readonly blobs: Pick<BlobStore, 'has' | 'read' | 'verify'>,
    private readonly bringBlob: (blob: string, size?: number) => Promise<void>,
    /** See `requireIntermediates`. */
    private readonly provide: (ids: readonly string[]) => Promise<ReadonlyMap<string, DatasetRecord>>,
    /** Downloads deferred datasets, and returns the id of the first one's copy. Throws while the step has to wait. */
    private readonly download?: (ids: readonly string[]) => Promise<string>,
  ) {}

  /** Registers the datasets that each connection maps over, so that fetching one of them prefetches the others. */
  expect(slices: readonly StepInputsForCollectionElement[]): void {
    for (const path of slices[0]?.inputs.keys() ?? []) {
      const given = slices.flatMap(({ inputs }) => inputs.get(path) ?? []);
      this.group(given.flatMap((one) => (one.kind === 'dataset' ? [one.id] : [])));
    }
  }

  /**
   * Reads a dataset as JSON, or else as text. With `isText`, a number keeps its spelling, such as `1.10`.
   * @throws `invocations/cannot-run`
   */
  async read(given: string, isText = false): Promise<JsonValue> {
    const id = await this.locate(given);
    const dataset = this.context.dataset(id);
    if (dataset?.content?.deferred && !dataset.record.purged && this.download) {
      return this.read(await this.download([id, ...(this.groups.get(id)?.splice(0) ?? [])]), isText);
    }
    const isGone = dataset?.record.purged && !this.located.has(given);
    const file = isGone ? undefined : getPrimaryFile(dataset?.content);
    if (file === undefined || file.linked || file.size > VALUE_BYTES_MAX) {
      const fault =
        file && !file.linked
          ? `is too large (over ${VALUE_BYTES_MAX} bytes) to use as`
          : 'has no stored content to use as';
      const reason = `the dataset "${dataset?.record.name ?? id}" ${fault} the value of a parameter`;
      throw invocationErrors('cannot-run', { reason });
    }
    if (!this.cache.has(file.id)) {
      await this.fetch(id, file);
      const chunks: Uint8Array[] = [];
      for await (const chunk of this.blobs.read(file.id)) chunks.push(chunk);
      this.cache.set(file.id, Buffer.concat(chunks).toString('utf8').trimEnd());
    }
    const text = this.cache.get(file.id) as string;
    const value = tryParseToolParameterJson(text);
    if (isText && typeof value === 'number') return text.trim();
    return value === undefined ? text : value;
  }

  /**
   * Returns the id of the dataset that has the content of `id`, which is another one if an intermediate was computed
   * again. The rest of `group` is provided at the same time.
   */
  async locate(id: string, group: readonly string[] = this.groups.get(id) ?? []): Promise<string> {
    const dataset = this.context.dataset(id);
    if (dataset?.record.intermediateOf === undefined || dataset.content === undefined) return id;
    if (!this.located.has(id)) {
      const finished = [...new Set([id, ...group])].filter((one) => this.context.dataset(one)?.content !== undefined);
      for (const [one, source] of await this.provide(finished)) this.located.set(one, source.id);
    }
    return this.located.get(id) ?? id;
  }

  /**
   * Fetches a dataset's file unless this node has it.
   * @throws `invocations/cannot-run` if it is lost
   */
  async fetch(id: string, file: { id: string; size: number }): Promise<void> {
    if (await hasIntactBlob(this.blobs, file.id)) return;
    await Promise.all([this.bringBlob(file.id, file.size), this.fetchGroupOf(id)]).catch((error: unknown) => {
      if (explainFetchFailure(error)?.is !== 'lost') throw error;
      const reason = `the dataset "${this.context.dataset(id)?.record.name ?? id}" is lost, because no node has an intact copy`;
      throw invocationErrors('cannot-run', { reason }, { cause: error });
    });
  }

  /**
   * Builds the `inputs` of a `when` expression: the job's state, and each connection by path. `takesData` distinguishes
   * connections to data parameters from those used only by the condition.
   */
  async forCondition(
    when: string,
    state: JsonObject,
    connected: ReadonlyMap<string, readonly MappedJobInput[]>,
    takesData: (path: string) => boolean,
  ): Promise<JsonObject> {
    const inputs = new Map<string, JsonValue>();
    for (const [name, value] of Object.entries(state)) {
      inputs.set(name, containsWholeWord(when, name) ? await this.withFiles(value) : value);
    }
    // For compatibility with 0.2.0, a condition receives a dataset's content unless the expression uses file
    // properties.
    const readsContent = !FILE_PROPERTIES.some((name) => containsWholeWord(when, name));
    for (const [path, [input]] of connected) {
      if (input === undefined || inputs.has(path)) continue;
      if (input.kind === 'value') inputs.set(path, input.value);
      else if (takesData(path) && !containsWholeWord(when, path)) continue;
      else if (input.kind === 'collection') inputs.set(path, await this.collection(input.id));
      else inputs.set(path, await this.file(input.id, input.identifier, readsContent && !takesData(path)));
    }
    return Object.fromEntries(inputs);
  }

  private group(ids: string[]): void {
    for (const id of ids) this.groups.set(id, ids);
  }

  /**
   * Prefetches the other datasets in a dataset's group, once. A failure is reported when the affected value is read.
   */
  private async fetchGroupOf(id: string): Promise<void> {
    const files = (this.groups.get(id)?.splice(0) ?? []).flatMap((other) => {
      const file = other === id ? undefined : getPrimaryFile(this.context.dataset(other)?.content);
      const isWanted = file && !file.linked && file.size <= VALUE_BYTES_MAX && !this.blobs.has(file.id);
      return isWanted ? [{ blob: file.id, size: file.size }] : [];
    });
    await fetchBlobsConcurrently(files, undefined, ({ blob, size }) => this.bringBlob(blob, size)).catch(() => {});
  }

  private async withFiles(value: JsonValue): Promise<JsonValue> {
    if (Array.isArray(value)) return Promise.all(value.map((one) => this.withFiles(one)));
    if (!isObject(value)) return value;
    const { src, id, element_identifier: identifier } = value;
    if (src === 'hda') return this.file(String(id), typeof identifier === 'string' ? identifier : undefined);
    if (src === 'hdca' || src === 'dce') return this.collection(String(id));
    const entries = Object.entries(value).map(async ([name, one]) => [name, await this.withFiles(one)]);
    return Object.fromEntries(await Promise.all(entries));
  }

  /**
   * Converts a dataset for a condition. As in Galaxy, an `expression.json` becomes its value and any other a CWL file
   * object.
   */
  private async file(id: string, identifier: string | undefined, readsContent = false): Promise<JsonValue> {
    const dataset = this.context.dataset(id);
    if (dataset === undefined) return null;
    const isShort = (dataset.content?.size ?? 0) <= VALUE_BYTES_MAX;
    if (getEffectiveExtension(dataset) === JSON_VALUE_DATATYPE || (readsContent && isShort)) return this.read(id);
    const basename = identifier ?? dataset.record.name;
    const nameext = posix.extname(basename);
    const nameroot = basename.slice(0, basename.length - nameext.length);
    const reference = { src: 'hda', id, ...(identifier === undefined ? {} : { element_identifier: identifier }) };
    return { ...reference, class: 'File', basename, nameroot, nameext };
  }

  /** Converts a collection for a condition: a list to an array, and any other type to an object keyed by identifier. */
  private async collection(id: string): Promise<JsonValue> {
    const collection = this.context.collection(id);
    if (collection === undefined) return null;
    const entries: [string, JsonValue][] = [];
    const elements = (collection.tree ?? collection.elements) as ToolInputCollectionElement[];
    this.group(elements.flatMap((one) => ('dataset' in one ? [one.dataset.record.id] : [])));
    for (const one of elements) {
      const value = 'dataset' in one ? this.file(one.dataset.record.id, one.identifier) : this.collection(one.id);
      entries.push([one.identifier, await value]);
    }
    return collection.collectionType === 'list' ? entries.map(([, value]) => value) : Object.fromEntries(entries);
  }
}
