/**
 * Brings existing datasets up to date when a form or job needs them: it detects the metadata that they lack, and builds
 * their metadata files, such as an index that their job could not make (decision 106). The user's edits are stored
 * separately and stay.
 */

import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import {
  createDraftEntry,
  type DatasetContent,
  type DatasetContentFile,
  type DatasetPrimaryFile,
  getPrimaryFile,
  type JobOutcome,
} from '../../../protocol/account/entries.js';
import type { AccountLogEntry, DraftLogEntry, JsonValue } from '../../../protocol/account/entry.js';
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogEntriesAppliedEvent } from '../../../protocol/log/account-log.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { detectExtraFileMetadata } from '../../formats/datatypes/metadata/extra-file-metadata.js';
import { findMetadataFile } from '../../formats/datatypes/metadata/metadata-files.js';
import { UnindexableFileError } from '../../formats/datatypes/unindexable.js';
import { buildFileListDrafts } from './content-files.js';
import { DatasetContentReader, type DatasetContentReaderDeps } from './dataset-files.js';
import { getIndexingMsMax, type IndexProgramRunner, MetadataFileBuilder } from './index-builder.js';
import type { DatasetInspectionDeps } from './inspection.js';
import { resolveDatasetExtension } from './item-info.js';
import {
  formatLargeMetadata,
  isLargeMetadataFile,
  LARGE_METADATA_FILE,
  LargeMetadataReader,
} from './large-metadata.js';
import {
  checkStoredFile,
  findStoredFile,
  iterateSelectedDatasets,
  type MetadataSubject,
  mayLackFile,
  subjectOf,
} from './metadata-subject.js';
import { applyPeekCorrections, needsInspection, repairSplitMetadata } from './outdated-metadata.js';
import { buildIndexProblemDrafts } from './stored-index.js';

export interface MetadataRefresherDeps extends DatasetContentReaderDeps, DatasetInspectionDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'onApplied'>;
  blobs: DatasetContentReaderDeps['blobs'] & Pick<BlobStore, 'put'>;
  indexPrograms: IndexProgramRunner | undefined;
  logger: Logger;
}

type Repair = 'metadata' | 'file';

interface RepairResult {
  toDrafts(current: MetadataSubject, view: AccountView): DraftLogEntry[];
  /** Whether the repair has failed for a reason that may pass. */
  mayRetry?: boolean;
}

/** How long a request waits. It then continues with the stored metadata, and its jobs wait instead. */
const REQUEST_WAIT_MS = 15_000;
/** A request fetches a file from another node only up to this size. */
const FETCH_BYTES_MAX = 64 * 1024 ** 2;
/** Lists of names are read as far as a job's own inspection reads them. */
const INSPECTION_LIMITS = { countedBytesMax: 256 * 1024 ** 2, decompressedBytesMax: 1024 ** 3 };
/** Reading a file can fail for a passing reason, such as a busy machine. */
const ATTEMPTS_MAX = 3;
const ATTEMPTS_REMEMBERED_MAX = 100_000;
/** The highest part number of a `dataset.files` entry. */
const PART_MAX = 9999;

export class MetadataRefresher {
  private readonly files: DatasetContentReader;
  private readonly largeMetadata: LargeMetadataReader;
  private readonly stopping = new AbortController();
  private readonly builder: MetadataFileBuilder;
  private readonly inspecting = new Semaphore(1);
  private readonly running = new Map<string, Promise<void>>();
  /** How often each repair has not helped, for example on a malformed file. A restart resets the counts. */
  private readonly attempts = new LruCache<string, number>(ATTEMPTS_REMEMBERED_MAX);
  private unsubscribe = () => {};

  constructor(private readonly deps: MetadataRefresherDeps) {
    this.files = new DatasetContentReader(deps);
    this.builder = new MetadataFileBuilder(deps);
    this.largeMetadata = new LargeMetadataReader(deps.blobs);
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied((applied) => {
      this.indexNewDatasets(applied).catch((error: unknown) =>
        this.deps.logger.info({ reason: describeError(error) }, 'left an index to the first job that needs it'),
      );
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe();
    this.stopping.abort();
    await Promise.allSettled(this.running.values());
  }

  /** Whether a job must call `refreshForJob` before it reads the dataset. */
  isOutdated(view: AccountView, record: DatasetRecord): boolean {
    return this.listRepairs(subjectOf(this.deps, view, record)).length > 0;
  }

  /**
   * Refreshes datasets whose files are on this node.
   * @throws If a result cannot be stored
   */
  async refreshForJob(account: string, ids: readonly string[], signal: AbortSignal): Promise<void> {
    const view = await this.deps.log.view(account);
    for (const id of ids) {
      const subject = subjectOf(this.deps, view, view.get('dataset', id));
      for (const repair of this.listRepairs(subject))
        if (subject) await raceWithAbortSignal(this.begin(account, subject, repair), signal);
    }
  }

  /**
   * Refreshes the metadata of the datasets and collections that a tool's state or form selects. Never rejects.
   * @returns Whether any was outdated
   */
  async refreshSelected(view: AccountView, selection: JsonValue): Promise<boolean> {
    if (isAccountReadOnly(view)) return false;
    const { account } = view;
    const outdated: MetadataSubject[] = [];
    await new EventLoopYielder('checking metadata').each(iterateSelectedDatasets(view, selection), (record) => {
      const subject = subjectOf(this.deps, view, record);
      if (subject && (this.listFormRepairs(subject).length > 0 || this.findRemoteMetadata(subject)))
        outdated.push(subject);
    });
    if (outdated.length === 0) return false;
    await this.withinRequest(async (signal) => {
      for (const subject of outdated) {
        signal.throwIfAborted();
        const remote = this.findRemoteMetadata(subject);
        if (remote) await this.fetch(account, subject, { id: remote.blob, size: remote.size }, signal);
        if (this.listFormRepairs(subject).length === 0 || !(await this.fetchIfSmall(account, subject, signal)))
          continue;
        for (const repair of this.listFormRepairs(subject)) await this.begin(account, subject, repair);
      }
    });
    return true;
  }

  /** Indexes the datasets that lack the index of their datatype. Indexing continues after the request's wait. */
  async indexAfterEdit(view: AccountView, ids: Iterable<string>): Promise<void> {
    const local: MetadataSubject[] = [];
    await new EventLoopYielder('finding datasets to index').each(ids, (id) =>
      local.push(...this.listUnindexed(view, [id])),
    );
    if (local.length > 0) await this.withinRequest(() => this.indexAhead(view.account, local));
  }

  /** Like `indexAfterEdit`, but also fetches a file that has no index. Returns false if the work goes on. */
  async ensureIndex(view: AccountView, id: string): Promise<boolean> {
    const [subject] = this.listUnindexed(view, [id], () => true);
    if (subject === undefined) return true;
    let isOver = false;
    await this.withinRequest(async () => {
      try {
        if (await this.fetchForIndex(view.account, subject)) await this.begin(view.account, subject, 'file');
      } finally {
        isOver = true;
      }
    });
    return isOver;
  }

  /** Whether the dataset's files are on this node, and show that its stored index would miss records. */
  async hasUnfitIndex(view: AccountView, id: string): Promise<boolean> {
    const subject = subjectOf(this.deps, view, view.get('dataset', id));
    const isHere = subject?.content.files.every(({ blob }) => this.deps.blobs.has(blob));
    return subject !== undefined && isHere === true && (await checkStoredFile(subject, this.deps)) === false;
  }

  /** Indexes what a machine without the indexing program has made, so that viewers and downloads find an index too. */
  private async indexNewDatasets({ account, entries, own }: AccountLogEntriesAppliedEvent): Promise<void> {
    const relevant = own ? entries.filter((entry) => this.mayBringUnindexed(entry)) : [];
    if (relevant.length === 0) return;
    const view = await this.deps.log.view(account);
    const ids = relevant.flatMap(({ type, payload }) =>
      type === 'job.outcome' ? Object.values(view.get('job', String(payload.id))?.outputs ?? {}) : String(payload.id),
    );
    // A lender's output is fetched for this. A copy's file is not, because one request can copy thousands.
    const subjects = this.listUnindexed(view, ids, ({ job, copiedFrom }) => Boolean(job && !copiedFrom));
    await this.indexAhead(account, subjects);
  }

  private async indexAhead(account: string, subjects: MetadataSubject[]): Promise<void> {
    for (const subject of subjects.sort((one, other) => one.content.size - other.content.size)) {
      if (await this.fetchForIndex(account, subject))
        await this.builder.runAhead(account, subject.content.size, () => this.beginIfStillNeeded(account, subject));
    }
  }

  /** A job may have had the file indexed while it was waiting, or its owner may have purged it. */
  private async beginIfStillNeeded(account: string, { record }: MetadataSubject): Promise<void> {
    this.stopping.signal.throwIfAborted();
    const [current] = this.listUnindexed(await this.deps.log.view(account), [record.id]);
    if (current) await this.begin(account, current, 'file');
  }

  private mayBringUnindexed({ type, payload }: AccountLogEntry): boolean {
    if (type === 'job.outcome')
      return Object.values((payload as Partial<JobOutcome>).outputs ?? {}).some((one) => this.mayLackIndex(one));
    if (type !== 'dataset.created' && type !== 'dataset.updated') return false;
    // A workflow's action can change the datatype, also that of a copy.
    const content = payload.content as DatasetContent | undefined;
    const extension = resolveDatasetExtension(String(payload.extension ?? ''), content);
    if (type === 'dataset.updated')
      return extension !== '' && this.mayLackIndex({ extension, metadata: {}, files: [] });
    return content !== undefined && this.mayLackIndex({ ...content, extension });
  }

  private mayLackIndex({
    extension,
    metadata,
    files,
  }: Pick<DatasetContent, 'extension' | 'metadata' | 'files'>): boolean {
    const wanted = findMetadataFile(getBaseExtension(this.deps.datatypes, extension), () => metadata);
    return (
      wanted?.use === 'index' &&
      (wanted.fits !== undefined || !files.some((file) => file.role === 'metadata' && !isLargeMetadataFile(file)))
    );
  }

  /** Lists the datasets that may lack their index. One whose file is elsewhere must have none, and pass `mayFetch`. */
  private listUnindexed(
    view: AccountView,
    ids: Iterable<string>,
    mayFetch: (record: DatasetRecord) => boolean = () => false,
  ): MetadataSubject[] {
    if (isAccountReadOnly(view)) return [];
    return [...ids].flatMap((id) => {
      const subject = subjectOf(this.deps, view, view.get('dataset', id));
      if (subject?.wanted?.use !== 'index') return [];
      const isAtHand = !this.findRemoteFile(subject) || (!findStoredFile(subject) && mayFetch(subject.record));
      return isAtHand && this.listRepairs(subject).includes('file') ? [subject] : [];
    });
  }

  private findRemoteFile({ content }: MetadataSubject): DatasetPrimaryFile | undefined {
    const file = getPrimaryFile(content);
    return file && !file.linked && !this.deps.blobs.has(file.id) ? file : undefined;
  }

  private async fetchForIndex(account: string, subject: MetadataSubject): Promise<boolean> {
    const file = this.findRemoteFile(subject);
    return !file || this.fetch(account, subject, file, this.stopping.signal, getIndexingMsMax(file));
  }

  private listRepairs(subject: MetadataSubject | undefined): Repair[] {
    if (subject === undefined) return [];
    const large = this.largeMetadata.read(subject.content, subject.extension);
    // While its large values are on another node, a dataset cannot be judged.
    const repairs: Repair[] = large && needsInspection(subject, large) ? ['metadata'] : [];
    if (mayLackFile(subject)) repairs.push('file');
    return repairs.filter((repair) => (this.attempts.get(keyOf(subject, repair)) ?? 0) < ATTEMPTS_MAX);
  }

  private findRemoteMetadata({ content }: MetadataSubject): DatasetContentFile | undefined {
    return content.files.find((file) => isLargeMetadataFile(file) && !this.deps.blobs.has(file.blob));
  }

  private listFormRepairs(subject: MetadataSubject): Repair[] {
    return this.listRepairs(subject).filter((repair) => repair === 'metadata' || subject.wanted?.use === 'options');
  }

  private async withinRequest(work: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
    await runWithTimeout(this.deps.clock, REQUEST_WAIT_MS, this.stopping.signal, (signal) =>
      raceWithAbortSignal(work(signal), signal),
    ).catch((error: unknown) =>
      this.deps.logger.info({ reason: describeError(error) }, 'answered a request before its metadata was refreshed'),
    );
  }

  private async fetchIfSmall(account: string, subject: MetadataSubject, signal: AbortSignal): Promise<boolean> {
    const { content } = subject;
    const file = getPrimaryFile(content);
    if (file === undefined || (file.size > FETCH_BYTES_MAX && !file.linked && !this.deps.blobs.has(file.id)))
      return false;
    // Extra files may hold metadata too, and only a job fetches them.
    if (content.files.some(({ role, blob }) => role === 'extra' && !this.deps.blobs.has(blob))) return false;
    return this.fetch(account, subject, file, signal);
  }

  private async fetch(
    account: string,
    { record }: MetadataSubject,
    file: DatasetPrimaryFile,
    signal: AbortSignal,
    ms = REQUEST_WAIT_MS,
  ) {
    const fetching = this.files.bring(file, { account, name: record.name, ms, signal });
    return (await fetching.catch(() => undefined)) !== undefined;
  }

  /** Starts a repair, or joins the one that is under way. */
  private begin(account: string, subject: MetadataSubject, repair: Repair): Promise<void> {
    const key = keyOf(subject, repair);
    const work =
      this.running.get(key) ?? this.repairIfNeeded(account, subject, repair).finally(() => this.running.delete(key));
    this.running.set(key, work);
    return work;
  }

  private async repairIfNeeded(account: string, subject: MetadataSubject, repair: Repair): Promise<void> {
    if (repair === 'metadata') return this.inspecting.run(() => this.repair(account, subject, repair));
    if (await checkStoredFile(subject, this.deps)) return this.attempts.set(keyOf(subject, repair), ATTEMPTS_MAX);
    return this.repair(account, subject, repair);
  }

  private async repair(account: string, subject: MetadataSubject, repair: Repair): Promise<void> {
    this.stopping.signal.throwIfAborted();
    const { id } = subject.record;
    const key = keyOf(subject, repair);
    const result = await (repair === 'file' ? this.buildFile(account, subject) : this.inspect(subject));
    this.stopping.signal.throwIfAborted();
    if (result) {
      const { view } = await this.deps.log.append(account, (now) => {
        // The dataset may have been edited or purged while its file was read.
        const current = subjectOf(this.deps, now, now.get('dataset', id));
        return current && keyOf(current, repair) === key ? result.toDrafts(current, now) : [];
      });
      const after = subjectOf(this.deps, view, view.get('dataset', id));
      if (!after || keyOf(after, repair) !== key || !this.listRepairs(after).includes(repair)) return;
    }
    this.attempts.set(key, result && !result.mayRetry ? ATTEMPTS_MAX : (this.attempts.get(key) ?? 0) + 1);
  }

  private async inspect(subject: MetadataSubject): Promise<RepairResult | undefined> {
    const { blobs, datatypes } = this.deps;
    const { extension, base, content, record } = subject;
    const file = await this.files.here(getPrimaryFile(content), record.name);
    if (file === undefined) return undefined;
    const found = await datatypes.inspect(file.path, extension, INSPECTION_LIMITS).catch(this.warnAbout(subject));
    const stored = this.largeMetadata.read(content, extension);
    if (found === undefined || stored === undefined) return undefined;
    const extra = content.files.flatMap(({ role, path, blob }) =>
      role === 'extra' && blobs.has(blob) ? [{ path, file: blobs.path(blob) }] : [],
    );
    const detected = { ...found.metadata, ...found.largeMetadata, ...(await detectExtraFileMetadata(base, extra)) };
    const { logged: metadata, large } = repairSplitMetadata(subject, stored, detected);
    const isNew = Object.keys(large).length > 0 && !isDeepStrictEqual(large, stored);
    const added =
      isNew && (await this.storeFile(LARGE_METADATA_FILE, Buffer.from(formatLargeMetadata(extension, large))));
    const toDrafts = (current: MetadataSubject, view: AccountView): DraftLogEntry[] => {
      const drafts = added ? added(current, view) : [];
      if (isDeepStrictEqual(metadata, current.content.metadata)) return drafts;
      const { id, extension: recorded } = current.record;
      const { peek, blurb, validation } = applyPeekCorrections(extension, current.content);
      // The result applies while the record has this extension, which is `auto` for many uploads.
      const inspected = { extension: recorded, blob: file.id, peek, blurb, metadata, validation };
      return [...drafts, createDraftEntry('dataset.updated', { id, inspected })];
    };
    return { toDrafts };
  }

  private async buildFile(account: string, subject: MetadataSubject): Promise<RepairResult | undefined> {
    const { wanted, content, record } = subject;
    const file = getPrimaryFile(content);
    if (file === undefined || wanted === undefined) return undefined;
    const locate = async () => (await this.files.here(file, record.name))?.path;
    const read = () => this.files.read(file, record.name);
    let bytes: Buffer | undefined;
    try {
      bytes = await this.builder.build({ account, wanted, file, locate, read }, this.stopping.signal);
    } catch (error) {
      if (!(error instanceof UnindexableFileError)) this.warnAbout(subject)(error);
      if (wanted.use !== 'index') return undefined;
      const { message, reason } = error instanceof UnindexableFileError ? error : new UnindexableFileError('unread');
      return { toDrafts: (current) => buildIndexProblemDrafts(current, message), mayRetry: reason === 'unread' };
    }
    if (bytes === undefined) return undefined;
    const added = await this.storeFile(wanted.nameOf?.(bytes) ?? wanted.name, bytes);
    return { toDrafts: (current, view) => [...added(current, view), ...buildIndexProblemDrafts(current, undefined)] };
  }

  /** Stores a metadata file, and returns a function that adds it to a dataset. */
  private async storeFile(path: string, bytes: Buffer) {
    const { blob, size } = await this.deps.blobs.put(Readable.from([bytes]));
    return (current: MetadataSubject, view: AccountView): DraftLogEntry[] => {
      const { id, content, made, job = '', moreFiles = [] } = current.record;
      // Added files count only if they name the run that the content came from.
      const { epoch = 0, attempt = 0 } = (content ? made : view.get('job', job)?.outcome) ?? {};
      const files = [{ role: 'metadata' as const, path, blob, size }];
      // Each part of the list has a file, so no part has this number yet.
      const part = moreFiles.length;
      return part <= PART_MAX ? buildFileListDrafts(id, files, { epoch, attempt }, part) : [];
    };
  }

  private warnAbout({ record }: MetadataSubject): (error: unknown) => undefined {
    return (error) => {
      this.stopping.signal.throwIfAborted();
      this.deps.logger.warn({ dataset: record.id, reason: describeError(error) }, 'failed to refresh metadata');
    };
  }
}

/** Identifies a repair by everything that its result depends on. */
function keyOf(subject: MetadataSubject, repair: Repair): string {
  const file = repair === 'file' ? [subject.wanted?.columns, findStoredFile(subject)?.blob] : [];
  return [repair, subject.key, ...file].join(' ');
}
