/**
 * Change tracking for account views, so that readers can update derived data incrementally. The view records only ids,
 * and only after a reader has subscribed, so appends cost nothing extra otherwise.
 */

import type { HistoryItemSummariesByKind } from './item-summary.js';

/** A fixed list of a history's items. Reading by index is several times faster than looking each item up by its id. */
export interface HistoryItemList<Summary> {
  readonly length: number;
  idAt(index: number): string;
  /** Returns the item's current summary, as `AccountView.summaryOf` does. */
  summaryAt(index: number): Summary | undefined;
  indexOf(id: string): number | undefined;
}

/** Ids of changed history items. The view adds ids, and the reader removes them after processing. */
export interface ChangedHistoryItemIds {
  readonly dataset: Set<string>;
  readonly collection: Set<string>;
}

export interface ItemRefWithHistoryId {
  kind: 'dataset' | 'collection';
  id: string;
  history: string;
}

export interface AccountViewChangeFeed {
  /** Returns the items that a history has now. */
  listItems<K extends 'dataset' | 'collection'>(
    history: string,
    kind: K,
  ): HistoryItemList<HistoryItemSummariesByKind[K]>;
  /**
   * Subscribes to a history's items. The result starts with all items, then receives each item that is added, removed
   * or changed, or whose job or elements change. It may include nested collections. With `changesOnly`, it starts empty.
   */
  followItems(history: string, options?: { changesOnly: boolean }): ChangedHistoryItemIds;
  /** Subscribes to job changes. The set starts with all job ids, unless `changesOnly`, then receives each changed one. */
  followJobs(options?: { changesOnly: boolean }): Set<string>;
  /** Subscribes to the records of a kind, as `followJobs` does to jobs. */
  followRecords?(kind: string): Set<string>;
  /** Calls the listener at once for each record that changes, or whose job or elements do. It must not read the view. */
  onChange(listener: (kind: string, id: string) => void): void;
  /** Returns the ids of unfinished jobs without loading their records. */
  openJobIds(): Iterable<string>;
  /** Returns a job's outputs and the collections that contain them, without loading records. */
  itemsBehind(job: string): ItemRefWithHistoryId[];
  /** Returns the ids of the collections that refer to this job, including nested ones and copies. */
  collectionsMadeBy?(job: string): string[];
}
