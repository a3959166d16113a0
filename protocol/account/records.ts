/** An account's records as the API reads them. A record is visible only once its creation entry has been applied. */

import { WRONG_CLOCK_SKEW_THRESHOLD_MS } from '../runtime/cautious-clock.js';
import type { AccountViewChangeFeed } from './changes.js';
import { type DatasetContent, getPrimaryFile } from './content.js';
import type { CopyGuard } from './copy-control.js';
import type { ElementPosition } from './element-ids.js';
import type { HybridTimeWriterStamp, JsonObject } from './entry.js';
import { isIntermediate } from './intermediates.js';
import type { CountedFile, HistoryItemSummariesByKind } from './item-summary.js';
import type { AccountLogRecordBase, BlobReferencedByLogEntry } from './kind.js';
import type { CollectionRecord } from './kinds/collection.js';
import type { DatasetRecord } from './kinds/dataset.js';
import type { JobRecord } from './kinds/job.js';
import {
  ACCOUNT_RECORD_KIND_DEFINITIONS,
  type AccountRecordKind,
  type AccountRecordsByKind,
  getAccountRecordKindDefinition,
} from './kinds.js';
import type { RecordGroupIndex, RecordGrouping } from './record-groups.js';

export type { AccountRecord, ApiKeyRecord, RevokedSessionRecord } from './kinds/account.js';
export { isAnonymousAccount } from './kinds/account.js';
export type { CollectionRecord } from './kinds/collection.js';
export type { DatasetRecord } from './kinds/dataset.js';
export type { CustomGenomeBuildRecord } from './kinds/genome-build.js';
export type { HistoryRecord } from './kinds/history.js';
export type { InvocationInput, InvocationRecord, InvocationStepProgress } from './kinds/invocation.js';
export type { JobRecord } from './kinds/job.js';
export type { LibraryFolderRecord, LibraryRecord } from './kinds/library.js';
export type { PageRecord, PageRevisionRecord } from './kinds/page.js';
export type { SharingRoleRecord } from './kinds/role.js';
export { SHAREABLE_ITEM_KINDS, type ShareableItemKind, type SharingFields } from './kinds/shareable.js';
export type { ToolRequestRecord } from './kinds/tool-request.js';
export type { HandedOverUploadRecord } from './kinds/upload.js';
export type { UserToolRecord } from './kinds/user-tool.js';
export type { VisualizationRecord, VisualizationRevisionRecord } from './kinds/visualization.js';
export type { WorkflowRecord, WorkflowVersionRecord } from './kinds/workflow.js';
export type { AccountRecordKind, AccountRecordsByKind } from './kinds.js';

/** The kinds of which an old account has mostly purged records. */
export type PurgeableRecordKind = 'dataset' | 'history';

/** The in-memory state of one account. Reads are synchronous and reflect every append started on this node. */
export interface AccountView {
  readonly account: string;
  get<K extends AccountRecordKind>(kind: K, id: string): AccountRecordsByKind[K] | undefined;
  /** Lists the records of a kind in creation order: by id, or by log position for revisions. */
  list<K extends AccountRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]>;
  /** See the function `listUnpurged`. Not available on temporary views. */
  listUnpurged?<K extends PurgeableRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]>;
  /** Returns the sorted ids of all histories and folders that may have an unpurged item. Not on temporary views. */
  historiesWithUnpurgedItems?(): string[];
  /** Returns the index of a grouping; see `listRecordGroup`. Not available on temporary views. */
  groupsBy?(grouping: RecordGrouping): RecordGroupIndex;
  /** Returns a history's datasets and collections, unordered. Datasets are loaded on first access. */
  items(history: string): { datasets: DatasetRecord[]; collections: CollectionRecord[] };
  /** Returns a history's item ids without loading records. Includes items whose creation entry has not arrived. */
  itemIds(history: string, kind: 'dataset' | 'collection'): string[];
  /**
   * Returns an item's summary without loading its record. Undefined if the item is unknown, or if only its record
   * describes it exactly, as with the output of an unfinished job. Not available on temporary views.
   */
  summaryOf?<K extends 'dataset' | 'collection'>(kind: K, id: string): HistoryItemSummariesByKind[K] | undefined;
  /** Returns when a collection or one of its elements last changed on this node. Available with `summaryOf`. */
  collectionChangedAt?(id: string): number;
  /** Returns when a history, or an item of a history or library folder, last changed on this node; 0 if unknown. */
  changedAt(history: string): number;
  /** Returns a history's update time on the Galaxy server that it came from, unless it has changed since. */
  importedUpdateTime?(history: string): number | undefined;
  /** Returns the next item number (hid) of a history: the highest seen plus one. */
  nextHid(history: string): number;
  /** Whether no item of the history has a number from `first` to `last`. Partial views do not implement it. */
  areHidsFree?(history: string, first: number, last: number): boolean;
  /** Returns the unfinished jobs in creation order, without loading finished ones. */
  openJobs(): JobRecord[];
  /** Returns the ids of jobs whose runs produced conflicting results. Not available on temporary views. */
  jobsWithRivals?(): ReadonlySet<string>;
  /** Returns the ids of the datasets that refer to this job, even if their creation entry has not arrived. */
  madeBy(job: string): string[];
  /** Returns the size of the unpurged data that counts against the quota, with each blob once, and a sorted list of all tags. */
  usage(): { bytes: number; tags: string[] };
  /** Returns the sizes of the other unpurged data, by `getQuotaSource`. Not available on temporary views. */
  usageBySource?(): Map<string, number>;
  /** Returns the files by which a dataset adds to the usage of any quota source. Not available on temporary views. */
  countedFilesOf?(dataset: string): CountedFile[];
  /** Returns the ids of the unpurged controlled copies, by the originals' owner. Not available on temporary views. */
  controlledCopies?(): ReadonlyMap<string, ReadonlySet<string>>;
  /** Returns the ids of the histories' unpurged datasets that `isPlaceholderCopy`. Not available on temporary views. */
  placeholderCopies?(): ReadonlySet<string>;
  /** Without it, no controlled copy can be read. */
  readonly copyGuard?: CopyGuard | undefined;
  /** Returns the histories in which two items have the same number (hid). */
  historiesWithCollisions(): Iterable<string>;
  /** The number of patches applied to this object, including unsaved ones. Not available on temporary views. */
  readonly patchCount?: number;
  /** Change tracking for this view. Not available on temporary views. */
  readonly changes?: AccountViewChangeFeed;
  /** Returns the ids of the collections that directly contain an item, by default a dataset. Not on temporary views. */
  collectionsWith?(item: string, kind?: 'dataset' | 'collection'): string[];
  /**
   * Returns the position that an element's id stands for, and yields after each step of indexing. The collection may
   * since have lost that element to another run of its job. Not available on temporary views.
   */
  searchElement?(id: string): Generator<void, ElementPosition | undefined>;
  /** Returns when a field or one of its keys was last written, or else when the record was created. */
  stampOf?(kind: AccountRecordKind, id: string, field?: string, key?: string): HybridTimeWriterStamp | undefined;
  /** The complete view, if this one is for a reader other than the owner. */
  readonly unfiltered?: AccountView;
  /** Whether the reader may know that a record exists. Available with `unfiltered`. */
  isListed?(kind: AccountRecordKind, id: string): boolean;
}

/** Lists the unpurged records in the order of `view.list`. An account's own view does not load the purged ones. */
export function* listUnpurged<K extends PurgeableRecordKind>(
  view: AccountView,
  kind: K,
): Iterable<AccountRecordsByKind[K]> {
  for (const record of view.listUnpurged?.(kind) ?? view.list(kind)) if (!record.purged) yield record;
}

/**
 * Returns a dataset's current content, from its job's outcome or, for a copy, from its own record. Undefined while the
 * job is unfinished. The peek, blurb and metadata reflect any later datatype change.
 */
export function getDatasetContent(view: AccountView, dataset: DatasetRecord): DatasetContent | undefined {
  const made = getOriginalDatasetContent(dataset, (job) => view.get('job', job)?.outcome);
  const seen = dataset.inspected;
  if (made === undefined || seen === undefined || seen.extension !== dataset.extension) return made;
  if (getPrimaryFile(made)?.id !== seen.blob) return made;
  return {
    ...made,
    peek: seen.peek,
    blurb: seen.blurb,
    metadata: seen.metadata,
    ...(seen.validation ? { validation: seen.validation } : {}),
  };
}

/** Returns a dataset's detected metadata, overridden by the user's edits. */
export function getMergedMetadata(
  content: DatasetContent | undefined,
  record: Pick<DatasetRecord, 'metadata'>,
): JsonObject {
  const all: JsonObject = { ...content?.metadata, ...record.metadata };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== ''));
}

/** Returns a dataset's content as its job or its creation set it, ignoring later datatype changes. */
export function getOriginalDatasetContent(
  dataset: DatasetRecord,
  outcomeOf: (job: string) => JobRecord['outcome'],
): DatasetContent | undefined {
  const { content, job, output, made } = dataset;
  // Content that no run discovered has the lowest rank, under which an index may have been added later.
  if (content) return withMoreFiles(content, dataset, made ?? { epoch: 0, attempt: 0 });
  if (job === undefined || output === undefined) return undefined;
  const outcome = outcomeOf(job);
  const decided = outcome?.outputs[output];
  return decided && withMoreFiles(decided, dataset, outcome);
}

/** Appends the files from `dataset.files` entries to the content, but only if both come from the same job run. */
function withMoreFiles(
  content: DatasetContent,
  { moreFiles, moreFilesRank: rank }: DatasetRecord,
  by: { epoch: number; attempt: number } | undefined,
): DatasetContent {
  if (!moreFiles?.length || rank?.[0] !== by?.epoch || rank?.[1] !== by?.attempt) return content;
  const files = [...content.files, ...moreFiles];
  // An index that was built after an edit replaces the earlier one.
  const newest = new Map(files.filter(({ role }) => role === 'metadata').map((file) => [file.path, file]));
  return { ...content, files: files.filter((file) => file.role !== 'metadata' || newest.get(file.path) === file) };
}

/** Yields every blob that the account's ordinary data currently needs, possibly with duplicates. */
export function* listNeededBlobs(view: AccountView): Generator<BlobReferencedByLogEntry, void, undefined> {
  const outcomeOf = (job: string) => view.get('job', job)?.outcome;
  for (const kind of Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS) as AccountRecordKind[]) {
    const needs = getAccountRecordKindDefinition(kind)?.needs;
    if (needs === undefined) continue;
    for (const record of kind === 'dataset' ? listUnpurged(view, kind) : view.list(kind))
      if (kind !== 'dataset' || !isIntermediate(record as DatasetRecord)) yield* needs(record, outcomeOf);
  }
}

/** Returns the hashes of an account's API keys and linked identities, by which the directory looks it up. */
export function listApiKeyAndIdentityHashes(view: Pick<AccountView, 'list'>): { hash: string; revoked: boolean }[] {
  return [...view.list('key'), ...view.list('identity')];
}

export function isAccountPurged(view: AccountView): boolean {
  return view.get('account', view.account)?.purged ?? false;
}

export function getHistoryItemNumber(item: { hid: number; settledHid?: number }): number {
  return item.settledHid ?? item.hid;
}

/**
 * Returns the records' latest modification time for display. Capped at the time this node applied the change, because a
 * fast clock advances all later timestamps of an account into the future.
 */
export function getLastChangeTime(
  ...records: readonly (Pick<AccountLogRecordBase, 'writtenAt' | 'applied'> & Pick<JobRecord, 'finalUpdateTime'>)[]
): number {
  return Math.max(...records.map((one) => one.finalUpdateTime ?? Math.min(one.writtenAt, one.applied)));
}

/** Returns the creation time for display. If a wrong clock put it after the last change, returns that change's time. */
export function getCreationTime({ createdAt, applied }: { createdAt: number; applied: number }): number {
  return applied > 0 && createdAt > applied + WRONG_CLOCK_SKEW_THRESHOLD_MS ? applied : createdAt;
}
