/** Derives the entries of the record index (record-index.ts) from records. */
import type { HistoryItemSummary } from '../account/item-summary.js';
import { packJobGroupKeys } from '../account/job-groupings.js';
import type { ProducedFilesByJobOutputName } from '../account/kind.js';
import { getQuotaSource } from '../account/kinds/dataset.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS } from '../account/kinds.js';
import type { StampedAccountRecord } from '../account/patch.js';
import { type DatasetRecord, getOriginalDatasetContent, type JobRecord } from '../account/records.js';
import { WRONG_CLOCK_SKEW_THRESHOLD_MS } from '../runtime/cautious-clock.js';
import { toBlobSuffixesAndSizes } from './blob-size-total.js';
import { getLastWriteTime, reassembleSplitListFields, toPartialPlainRecord } from './merge.js';

/**
 * The index entry of a record. An entry with `traits` is a complete `HistoryItemSummary`. A history item that a summary
 * cannot describe exactly has no `traits`, and is listed from its record.
 */
export interface AccountRecordIndexEntry extends Partial<HistoryItemSummary> {
  id: string;
  /** Set while the record's creation entry has not arrived. The record is stored but not visible. */
  hidden?: true;
  /** The item's earlier or last reserved number, if that is higher than `hid`. */
  hidMax?: number;
  /** Set for a job that has no outcome yet. */
  open?: true;
  /** Set for a job that also has a conflicting result from another run. */
  hasRivals?: true;
  /**
   * Set for a purged record. Version 0.5.0 has the same reducer version but omits and drops it, so its absence proves
   * nothing.
   */
  purged?: true;
  /** The owner of the original, for an unpurged controlled copy. */
  controller?: string;
  /** See `getQuotaSource`. */
  quotaSource?: string;
  /** A finished job's keys in the stored groupings. Versions up to 0.6.0 omit and drop them. */
  groupKeys?: string;
}

/** The fields of an entry, apart from its id. */
export const RECORD_INDEX_ENTRY_FIELDS = [
  ...['applied', 'open', 'hidden', 'hasRivals', 'history', 'nested', 'hid', 'hidMax', 'from', 'tags'],
  ...['files', 'traits', 'name', 'createdAt', 'size', 'copiedFrom', 'firstOriginal', 'controller', 'quotaSource'],
  ...['purged', 'groupKeys'],
] as const satisfies (keyof AccountRecordIndexEntry)[];

/** The kinds whose entries can have tags or files. */
export const TAGGED_RECORD_KINDS: ReadonlySet<string> = new Set(['history', 'dataset', 'collection']);

/** Whether records of this kind are history items: datasets or collections. */
export function isHistoryItemKind(kind: string): kind is 'dataset' | 'collection' {
  return kind === 'dataset' || kind === 'collection';
}

/** Builds a record's index entry. A dataset gets `traits`, and a job `groupKeys`, only if `jobOf` is given. */
export function toRecordIndexEntry(
  record: StampedAccountRecord,
  outcomeOf: (job: string) => ProducedFilesByJobOutputName | undefined,
  jobOf?: (job: string) => StampedAccountRecord | undefined,
): AccountRecordIndexEntry {
  const { kind, id, created, last, best } = record;
  const entry: AccountRecordIndexEntry = { id };
  if (created === undefined) entry.hidden = true;
  if (record.once.purged) entry.purged = true;
  if (kind === 'job' && best.outcome === undefined) entry.open = true;
  if (kind === 'job' && jobOf && !entry.open && !entry.hidden)
    entry.groupKeys = packJobGroupKeys(toPartialPlainRecord(record) as unknown as JobRecord);
  if (best.outcome?.rivals !== undefined) entry.hasRivals = true;
  const tags = TAGGED_RECORD_KINDS.has(kind) ? last.tags?.[1] : undefined;
  if (Array.isArray(tags) && tags.length > 0) entry.tags = tags.filter((tag) => typeof tag === 'string');
  if (!isHistoryItemKind(kind)) return entry;
  const history = getStringField(record, 'history');
  if (history !== undefined) entry.history = history;
  if (kind === 'collection' && getStringField(record, 'parent') !== undefined) entry.nested = true;
  const [proposed, settled] = [last.hid?.[1], last.settledHid?.[1]].map((hid) => (typeof hid === 'number' ? hid : 0));
  const hid = settled || proposed;
  if (hid) entry.hid = hid;
  const lastProposed = (proposed ?? 0) + Number(last.elementHids?.[1] ?? 0);
  if (hid && lastProposed > hid) entry.hidMax = lastProposed;
  const from = listRecordSources(record);
  if (from.length > 0) entry.from = from;
  if (entry.hidden) return entry;
  if (kind === 'collection') {
    addCollectionSummary(entry, record);
    return entry;
  }
  const dataset = toPartialPlainRecord(record) as unknown as DatasetRecord;
  const files = toBlobSuffixesAndSizes(ACCOUNT_RECORD_KIND_DEFINITIONS.dataset.needs?.(dataset, outcomeOf) ?? []);
  if (files.length > 0) entry.files = files;
  if (dataset.control && !dataset.purged) entry.controller = dataset.control.owner;
  const quotaSource = getQuotaSource(dataset);
  if (quotaSource !== undefined) entry.quotaSource = quotaSource;
  if (jobOf) addDatasetSummary(entry, dataset, dataset.job === undefined ? undefined : jobOf(dataset.job));
  return entry;
}

function addDatasetSummary(
  entry: AccountRecordIndexEntry,
  dataset: DatasetRecord,
  job: StampedAccountRecord | undefined,
): void {
  const outcome = job?.best.outcome?.value as JobRecord['outcome'];
  // The state of an unfinished job is known only in memory.
  if (job ? job.created === undefined || outcome === undefined : dataset.content === undefined) return;
  if (job && isAppliedBySlowClock(job.applied, getLastWriteTime(job))) return;
  // Annotations can be filtered by, but are too long for the index.
  if (dataset.annotation || isAppliedBySlowClock(dataset.applied, dataset.writtenAt)) return;
  const { purged } = dataset;
  const content = getOriginalDatasetContent(dataset, () => outcome);
  const files = purged ? [] : (content?.files ?? []);
  // The entry also lists the files of a superseded run, which do not count towards the history's size.
  if (toBlobSuffixesAndSizes(files).length !== (entry.files?.length ?? 0)) return;
  entry.traits = {
    deleted: purged || (dataset.deleted ?? false),
    purged,
    visible: dataset.visible ?? true,
    extension: dataset.extension,
    genomeBuild: dataset.genomeBuild,
    content: content && {
      state: content.state,
      deferred: content.deferred !== undefined,
      extension: content.extension,
      hasFiles: files.length > 0,
    },
    job: job && outcome && { state: outcome.state, tool: getStringField(job, 'tool') ?? '' },
  };
  entry.name = dataset.name;
  entry.createdAt = dataset.createdAt;
  entry.applied = Math.max(dataset.applied, job?.applied ?? 0);
  entry.size = content?.size ?? 0;
  if (dataset.copiedFrom !== undefined) entry.copiedFrom = dataset.copiedFrom;
  if (dataset.firstOriginal !== undefined) entry.firstOriginal = dataset.firstOriginal;
}

function addCollectionSummary(entry: AccountRecordIndexEntry, record: StampedAccountRecord): void {
  const { last, applied } = record;
  if (isAppliedBySlowClock(applied, getLastWriteTime(record))) return;
  entry.traits = {
    deleted: last.deleted?.[1] === true,
    purged: false,
    visible: last.visible?.[1] !== false,
    collectionType: getStringField(record, 'collectionType') ?? '',
    discovered: last.discovered?.[1] === true,
  };
  entry.name = getStringField(record, 'name') ?? '';
  entry.createdAt = Number(last.createdAt?.[1]);
  entry.applied = applied;
}

/** Whether the displayed update time may differ from `applied`. See `FutureUpdateTimeMask.notBefore`. */
function isAppliedBySlowClock(applied: number, writtenAt: number): boolean {
  return writtenAt > applied + WRONG_CLOCK_SKEW_THRESHOLD_MS;
}

/** Whether a dataset's entry fits `isPlaceholderCopy`. It needs only fields that 0.5.0 stored too. */
export function mayBePlaceholderCopy(entry: AccountRecordIndexEntry, isOpenJob: (id: string) => boolean): boolean {
  const { hidden, purged, files, from = [], controller, traits, copiedFrom } = entry;
  if (hidden || purged || files || controller) return false;
  // The entry of an unfinished job's output changes again when that job ends.
  if (traits === undefined) return !from.some((source) => isOpenJob(source.slice('job/'.length)));
  return (
    copiedFrom !== undefined &&
    !traits.purged &&
    'content' in traits &&
    traits.content?.state === 'error' &&
    traits.content.extension === 'data'
  );
}

export function isSameRecordIndexEntry(a: AccountRecordIndexEntry, b: AccountRecordIndexEntry): boolean {
  return RECORD_INDEX_ENTRY_FIELDS.every(
    (field) => a[field] === b[field] || JSON.stringify(a[field]) === JSON.stringify(b[field]),
  );
}

/** Returns the `kind/id` of the records from which a dataset's or collection's state derives. */
export function listRecordSources(record: StampedAccountRecord): string[] {
  if (!isHistoryItemKind(record.kind)) return [];
  // Listing a collection's elements anew with each of its parts is quadratic, and of no use before it is created.
  if (record.kind === 'collection' && record.created === undefined) return [];
  const job = getStringField(record, 'job');
  const sources = job === undefined ? [] : [`job/${job}`];
  if (record.kind === 'dataset') return sources;
  const elements = record.last.elements?.[1];
  for (const element of [
    ...(Array.isArray(elements) ? elements : []),
    ...(reassembleSplitListFields(record).elements?.items ?? []),
  ]) {
    if (typeof element !== 'object' || element === null || Array.isArray(element)) continue;
    if (typeof element.id === 'string') sources.push(`${element.kind}/${element.id}`);
  }
  return sources;
}

function getStringField(record: StampedAccountRecord, field: string): string | undefined {
  const value = record.last[field]?.[1];
  return typeof value === 'string' ? value : undefined;
}
