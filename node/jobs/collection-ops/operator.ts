/**
 * Runs collection operations on the account's home node. An operation needs no process, queue position or slot: it is a
 * single write to the account log, made as soon as its inputs are known.
 */

import { Readable } from 'node:stream';
import { getPrimaryFile, type RecomputedMetadata } from '../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { hasIntactBlob } from '../../../protocol/blobs/integrity.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import { type DatasetInspectionDeps, inspectDatasetFile } from '../../data/datasets/inspection.js';
import { createSkippedOutputContent, storeJsonNullBlob } from '../../data/datasets/value-content.js';
import type { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import { detectCompression, readDecompressedPrefix, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { getEpochForRankingJobOutcomes } from '../rules/failover-jobs.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { buildCollectionOpLogEntries, validateCollectionOpResult } from './drafts.js';
import {
  CollectionOpInputs,
  type CollectionOpRequest,
  type CollectionOpResult,
  collectLeafDatasets,
  type InputSubstitutes,
  invalidCollectionOpError,
} from './elements.js';
import { type CollectionOperation, findCollectionOperation, getOperationInputFiles } from './operations.js';
import { checkCollectionOpReadiness, mayReadSubstitutes } from './readiness.js';
import { collectionOpElementsToJson } from './selection.js';
import { buildSkippedStepResult, replaceDatasetsWithNulls, withOutputChanges } from './step-effects.js';

export interface CollectionOperationRunnerDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
  blobs: Pick<BlobStore, 'has' | 'path' | 'put' | 'verify'>;
  /** Reads the metadata of a dataset whose datatype a workflow step changes. */
  datatypes?: DatasetInspectionDeps['datatypes'];
  links: Pick<LinkedDatasetFileReader, 'path'>;
  /** Evaluates the job of an expression tool. */
  evaluate?(view: AccountView, job: JobRecord): Promise<CollectionOpResult>;
  clock: Clock;
}

/** A job, or a submission that has yet to become one. */
type OperationJob = Pick<JobRecord, 'tool' | 'toolVersion' | 'history' | 'params' | 'inputs' | 'createdAt'>;

export interface SubstituteFinder {
  /** Returns undefined while a download or conversion of the job's inputs is unfinished. */
  substitutesOf(view: AccountView, job: OperationJob): InputSubstitutes | undefined;
}

/** Maximum size of a file that an operation reads. It allows long identifiers for the largest collection. */
const FILE_BYTES_MAX = 16 * 1024 ** 2;

const RESERVATIONS_MAX = 2000;

export class CollectionOperationRunner {
  /**
   * Collection id → how many item numbers before its own were left free for its elements. Not stored, because after a
   * restart or on another node those numbers may be in use; the elements then get new ones.
   */
  readonly reservedHids = new LruCache<string, number>(RESERVATIONS_MAX);

  constructor(
    private readonly deps: CollectionOperationRunnerDeps & SubstituteFinder,
    /** PeerId of this node. */
    private readonly executor: string,
  ) {}

  /**
   * Rejects an operation that is already known to fail, before anything is written.
   * @returns The number of datasets in each output collection, if the operation can run now.
   * @throws `operations/impossible`
   */
  async check(view: AccountView, job: OperationJob): Promise<Map<string, number> | undefined> {
    const operation = findCollectionOperation(job.tool);
    if (operation === undefined) return undefined;
    const substitutes = this.findSubstitutes(view, job, operation);
    const needed = new Set<string>();
    const hasBlob = (blob: string) => {
      needed.add(blob);
      return this.deps.blobs.has(blob);
    };
    const context = { peerId: this.executor, hasBlob, isPaused: () => false, substitutes };
    const ready = checkCollectionOpReadiness(view, job, operation, context);
    if (ready.is === 'failed') throw invalidCollectionOpError(ready.reason.replace(/\.$/, ''));
    // Skip the check if a file is damaged. The job fetches the file again and is validated then.
    for (const blob of needed) if (!(await hasIntactBlob(this.deps.blobs, blob))) return undefined;
    if (ready.is !== 'ready' || substitutes === undefined) return undefined;
    const texts = await this.texts(view, job, operation, substitutes);
    const result = operation.make(new CollectionOpInputs(view, job, texts, substitutes));
    validateCollectionOpResult(result);
    return new Map(
      Object.entries(result.collections ?? {}).map(([name, all]) => [name, collectLeafDatasets(all).length]),
    );
  }

  /**
   * Runs the operation and commits the extra writes in `also` with its outcome.
   * @throws `operations/impossible`, or an account log error
   */
  async perform(account: string, id: string, attempt: number, also: readonly KeyValueWriteOp[]): Promise<void> {
    const { log, leases, blobs, clock } = this.deps;
    const before = await log.view(account);
    const submitted = before.get('job', id);
    const operation =
      submitted && (findCollectionOperation(submitted.tool) ?? (await this.evaluated(before, submitted)));
    const substitutes = submitted && operation ? this.findSubstitutes(before, submitted, operation) : new Map();
    if (substitutes === undefined) throw invalidCollectionOpError('an input changed while it was being converted');
    const texts =
      submitted && operation ? await this.texts(before, submitted, operation, substitutes) : new Map<string, string>();
    const inputsIn = (view: AccountView, job: JobRecord) => new CollectionOpInputs(view, job, texts, substitutes);
    const finish =
      submitted && operation && (await this.stepEffects(submitted, operation, inputsIn(before, submitted)));
    // The operation's output elements are stored as a blob only to resolve conflicts between home nodes, so a
    // standalone node (epoch 0) skips this.
    const isRecorded = submitted && finish && !submitted.skipped && (leases.current(account)?.epoch ?? 0) > 0;
    const selection = isRecorded ? collectionOpElementsToJson(before, finish(inputsIn(before, submitted))) : undefined;
    const list = selection && (await blobs.put(Readable.from([Buffer.from(selection)])));
    let isStale = false;
    await log.append(account, (now) => {
      const job: JobRecord | undefined = now.get('job', id);
      if (job === undefined || operation === undefined || job.outcome || job.cancelled) {
        return { drafts: [], also: [...also] };
      }
      const epoch = getEpochForRankingJobOutcomes(leases.current(account)) ?? 0;
      const by = { epoch, attempt, executor: this.executor, endedAt: clock.now() };
      const result = (finish ?? operation.make)(inputsIn(now, job));
      isStale = selection !== undefined && selection !== collectionOpElementsToJson(now, result);
      if (isStale) return [];
      const ending = list ? { ...by, found: { blob: list.blob, size: list.size } } : by;
      return { drafts: buildCollectionOpLogEntries(now, job, result, ending, this.reservedHids), also: [...also] };
    });
    // Start over if an input changed while the element list was being stored.
    if (isStale) await this.perform(account, id, attempt, also);
  }

  private async evaluated(view: AccountView, job: JobRecord): Promise<CollectionOperation | undefined> {
    const result = await this.deps.evaluate?.(view, job);
    return result && { needs: 'ends', make: () => result };
  }

  /**
   * Wraps the operation to apply its workflow step's actions. Reads files in advance, as the log append is synchronous.
   */
  private async stepEffects(
    job: JobRecord,
    operation: CollectionOperation,
    before: CollectionOpInputs,
  ): Promise<CollectionOperation['make']> {
    const { blobs, links, datatypes } = this.deps;
    if (job.skipped) {
      const content = createSkippedOutputContent(await storeJsonNullBlob(blobs));
      return (inputs) => buildSkippedStepResult(() => operation.make(inputs), content);
    }
    const nullOutput = operation.nullOutput?.(before);
    const nothing = nullOutput && createSkippedOutputContent(await storeJsonNullBlob(blobs));
    const make = nothing
      ? (inputs: CollectionOpInputs) => replaceDatasetsWithNulls(operation.make(inputs), nothing, nullOutput)
      : operation.make;
    if (job.outputChanges === undefined) return make;
    const wanted = new Map<string, [DatasetRecord, string]>();
    withOutputChanges(
      make(before),
      job,
      before,
      (dataset, type) => void wanted.set(dataset.id + type, [dataset, type]),
    );
    const inspected = new Map<string, RecomputedMetadata>();
    for (const [key, [dataset, type]] of wanted) {
      const file = getPrimaryFile(before.content(dataset));
      if (file === undefined || datatypes === undefined) continue;
      try {
        const path = file.linked ? await links.path(file.linked, dataset.name) : blobs.path(file.id);
        inspected.set(key, await inspectDatasetFile({ datatypes }, { id: file.id, path }, type));
      } catch (error) {
        throw invalidCollectionOpError(`"${dataset.name}" cannot be read as ${type}: ${describeError(error)}`);
      }
    }
    return (inputs) => withOutputChanges(make(inputs), job, inputs, ({ id }, type) => inspected.get(id + type));
  }

  private findSubstitutes(
    view: AccountView,
    job: OperationJob,
    operation: CollectionOperation,
  ): InputSubstitutes | undefined {
    return mayReadSubstitutes(view, job, operation) ? this.deps.substitutesOf(view, job) : new Map();
  }

  private async texts(
    view: AccountView,
    job: CollectionOpRequest,
    operation: CollectionOperation,
    substitutes: InputSubstitutes,
  ): Promise<Map<string, string>> {
    const datasets = listJobInputDatasets(view, job).flatMap(({ dataset }) => dataset ?? []);
    const texts = new Map<string, string>();
    for (const { dataset, file } of getOperationInputFiles(operation, view, job.inputs, datasets, substitutes)) {
      const { blobs, links } = this.deps;
      const path = file.linked ? await links.path(file.linked, dataset.name) : blobs.path(file.id);
      texts.set(dataset.id, await this.read(path, dataset.name));
    }
    return texts;
  }

  private async read(path: string, name: string): Promise<string> {
    const plain = await readLeadingFileBytes(path, FILE_BYTES_MAX);
    const compression = detectCompression(plain.bytes);
    if (compression === 'xz')
      throw invalidCollectionOpError(`"${name}" is compressed with xz, which this tool cannot read`);
    const prefix = compression ? await readDecompressedPrefix(path, compression, FILE_BYTES_MAX) : plain;
    if (prefix?.truncated) throw invalidCollectionOpError(`"${name}" is larger than ${FILE_BYTES_MAX / 1024 ** 2} MiB`);
    return prefix?.bytes.toString('utf8') ?? '';
  }
}
