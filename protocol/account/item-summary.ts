/** What a history's listing needs to know of an item. The record index stores it, so that no record has to be read. */
import type { DatasetContent } from './content.js';
import type { JobOutcome } from './kinds/job.js';

/** The properties in which many items agree, so that the index can store each combination once. */
export interface HistoryItemTraits {
  deleted: boolean;
  purged: boolean;
  visible: boolean;
}

export interface DatasetTraits extends HistoryItemTraits {
  extension: string;
  genomeBuild?: string | undefined;
  /** Absent if the job finished without reporting this output. */
  content?: { state: DatasetContent['state']; deferred: boolean; extension: string; hasFiles: boolean } | undefined;
  /** The dataset's finished job. Absent if the account does not have that job. */
  job?: { state: JobOutcome['state']; tool: string } | undefined;
}

export interface CollectionTraits extends HistoryItemTraits {
  collectionType: string;
  discovered: boolean;
}

export interface HistoryItemSummary<Traits = DatasetTraits | CollectionTraits> {
  id: string;
  history: string;
  /** Set for a collection inside another one, which is not a history item. */
  nested?: true;
  hid: number;
  traits: Traits;
  name: string;
  createdAt: number;
  /** When this node last applied a change to the item's record, or to the job of a dataset. */
  applied: number;
  /** The records from which the item's state derives, as `kind/id`: its job, then a collection's elements. */
  from?: readonly string[] | undefined;
  tags?: readonly string[] | undefined;
  /** The non-empty blobs of an unpurged dataset, as pairs of id suffix and size. */
  files?: readonly (readonly [blob: string, size: number])[] | undefined;
  size?: number | undefined;
  copiedFrom?: string | undefined;
  firstOriginal?: string | undefined;
}

export interface HistoryItemSummariesByKind {
  dataset: HistoryItemSummary<DatasetTraits>;
  collection: HistoryItemSummary<CollectionTraits>;
}

/** A file that counts towards an account's usage, once however many datasets have it. */
export interface CountedFile {
  /** Identifies the blob within its quota source. */
  key: string;
  size: number;
  /** The number of unpurged datasets of that source that have the blob. */
  datasetCount: number;
}
