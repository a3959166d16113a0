/**
 * How a reader learns which records of a view have changed, so that what it has derived from the others can stay. The view only
 * notes ids, and only where somebody has asked: an append pays for nothing that nobody looks at.
 */

/** Ids that the view adds, and that the reader takes out when it has looked at them. */
export interface ChangedItems {
  readonly dataset: Set<string>;
  readonly collection: Set<string>;
}

export interface PlacedItem {
  kind: 'dataset' | 'collection';
  id: string;
  history: string;
}

export interface ViewChanges {
  /** Does a slice of what the calls below would do at once in a view that was just opened. True while more is left. */
  prepareSome(): boolean;
  /**
   * All items of the history at first. Later every one that came, went or changed, or whose job or elements did. An id may be
   * that of a collection inside another.
   */
  followItems(history: string): ChangedItems;
  /** All jobs at first, and later every one that changed. */
  followJobs(): Set<string>;
  /** No record is read for it. */
  openJobIds(): Iterable<string>;
  /** The items whose state follows from the job's: what it makes, and the collections around that. No record is read for it. */
  itemsBehind(job: string): PlacedItem[];
  /** The collections that name this job, including inner ones and copies. */
  collectionsMadeBy?(job: string): string[];
}
