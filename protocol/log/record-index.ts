/**
 * The record index holds a small summary ("outline") of every record: that it exists, what it derives from, and what a
 * history's listing needs. An old account has half a million records and a page shows a few hundred, so only summaries
 * stay in memory, and records are read on demand.
 * Loading all records was rejected: it takes half a minute and 2 GB for a million entries.
 */

import type { ElementPosition } from '../account/element-ids.js';
import type { CountedFile } from '../account/item-summary.js';
import { NO_QUOTA_SOURCE } from '../account/kinds/dataset.js';
import { BlobSizeTotal } from './blob-size-total.js';
import { CollectionElementIndex } from './element-index.js';
import { HistoryMembers } from './history-members.js';
import { type IndexedHistoryItemKind, LazyHistoryItemIndex } from './item-index.js';
import {
  type AccountRecordIndexEntry,
  isHistoryItemKind,
  isSameRecordIndexEntry,
  mayBePlaceholderCopy,
  TAGGED_RECORD_KINDS,
} from './record-index-entry.js';
import { UnpurgedIds } from './unpurged-ids.js';

/** Items indexed per batch, which takes a few milliseconds. */
const INDEX_BATCH_SIZE = 4096;

export function addRecordIndexEntries(
  kinds: Map<string, Map<string, AccountRecordIndexEntry>>,
  kind: string,
  batch: readonly AccountRecordIndexEntry[],
): void {
  const ofKind = kinds.get(kind) ?? new Map<string, AccountRecordIndexEntry>();
  kinds.set(kind, ofKind);
  for (const one of batch) ofKind.set(one.id, one);
}

/** Reference counts of an account's tags. */
interface TagCounts {
  tags: Map<string, number>;
  /** Cached sorted tags, cleared when a tag is added or removed. */
  sortedTags?: string[] | undefined;
}

/** The summaries of one kind. Each keeps the position at which it was first added, which decides its stored page. */
interface EntryList {
  positions: Map<string, number>;
  entries: AccountRecordIndexEntry[];
}

/** The record summaries of one account, with lazily built secondary indexes for API queries. */
export class AccountRecordIndex {
  private readonly kinds = new Map<string, EntryList>();
  private readonly visible = new Map<string, SortedIds>();
  readonly unpurged = { dataset: this.trackUnpurged('dataset'), history: this.trackUnpurged('history') };
  readonly histories = new HistoryMembers((kind) => this.entriesOf(kind));
  /** Maps each `kind/id` to the records that derive from it. */
  private readonly dependents = new LazyHistoryItemIndex<string | Set<string>>(this.items(), indexSources);
  private elements: CollectionElementIndex | undefined;
  private tagCounts: TagCounts | undefined;
  /** The blobs of the first `countedDatasets` datasets. */
  private blobs: BlobSizeTotal | undefined;
  private countedDatasets = 0;
  /** The total size that was stored with the index. It spares requests the count until a dataset's files change. */
  storedBytes: number | undefined;
  private open: Set<string> | undefined;
  private withRivals: Set<string> | undefined;
  private controlled: Map<string, Set<string>> | undefined;
  private placeholders: Set<string> | undefined;
  private sources: Map<string, BlobSizeTotal> | undefined;

  /**
   * Loads stored summaries, with later ones replacing earlier ones. `areNew` promises that they replace none.
   * Call this only before the first query, because it does not update the secondary indexes.
   */
  load(kind: string, batch: readonly AccountRecordIndexEntry[], areNew = false): void {
    const list = this.kinds.get(kind) ?? { positions: new Map<string, number>(), entries: [] };
    this.kinds.set(kind, list);
    const { positions, entries } = list;
    const itemKind = kind === 'dataset' ? 'dataset' : kind === 'collection' ? 'collection' : undefined;
    for (const entry of batch) {
      const known = areNew ? undefined : positions.get(entry.id);
      const position = known ?? entries.length;
      if (itemKind) this.histories.change(itemKind, position, known === undefined ? undefined : entries[known], entry);
      if (known === undefined) positions.set(entry.id, position);
      entries[position] = entry;
    }
  }

  /** The number of records, including those that are hidden until their creation entry arrives. */
  get size(): number {
    let size = 0;
    for (const ofKind of this.kinds.values()) size += ofKind.entries.length;
    return size;
  }

  get(kind: string, id: string): AccountRecordIndexEntry | undefined {
    const list = this.kinds.get(kind);
    const position = list?.positions.get(id);
    return position === undefined ? undefined : list?.entries[position];
  }

  /** Whether the entry is a complete `HistoryItemSummary`. */
  isSummary(entry: AccountRecordIndexEntry): boolean {
    const { traits } = entry;
    if (traits === undefined) return false;
    if ('collectionType' in traits || traits.job !== undefined || entry.from !== undefined) return true;
    // A copy without a job shows the job of its original, which only the records lead to.
    const original = entry.copiedFrom === undefined ? undefined : this.get('dataset', entry.copiedFrom);
    return original === undefined || (original.traits !== undefined && !original.from && !original.copiedFrom);
  }

  /** Returns the summaries of a kind, in the order in which they were first added. */
  entriesOf(kind: string): readonly AccountRecordIndexEntry[] {
    return this.kinds.get(kind)?.entries ?? [];
  }

  /** Returns the position of a summary in `entriesOf`, or -1 if there is none. */
  positionOf(kind: string, id: string): number {
    return this.kinds.get(kind)?.positions.get(id) ?? -1;
  }

  /** Adds or updates a summary. Returns false if it is unchanged. */
  set(kind: string, summary: AccountRecordIndexEntry): boolean {
    const before = this.get(kind, summary.id);
    if (before && isSameRecordIndexEntry(before, summary)) return false;
    this.load(kind, [summary]);
    if (!summary.hidden && (before === undefined || before.hidden)) this.visible.get(kind)?.add(summary.id);
    if (this.tagCounts) {
      countTags(this.tagCounts, summary, 1);
      if (before) countTags(this.tagCounts, before, -1);
    }
    if (kind === 'dataset') this.recountBlobs(before, summary);
    if (kind === 'job' && this.open) {
      if (isOpen(summary)) this.open.add(summary.id);
      else this.open.delete(summary.id);
    }
    if (before?.controller !== summary.controller) this.indexController(before, summary);
    if (kind === 'dataset') this.indexPlaceholder(summary);
    this.countSource(summary, 1);
    if (before) this.countSource(before, -1);
    if (summary.hasRivals) this.withRivals?.add(summary.id);
    if (!isHistoryItemKind(kind)) return true;
    if (areSame(before?.from, summary.from)) return true;
    this.dependents.change(kind, before, summary);
    if (kind === 'collection') this.elements?.note(this.positionOf(kind, summary.id));
    return true;
  }

  searchElement(id: string): Generator<void, ElementPosition | undefined> {
    this.elements ??= new CollectionElementIndex(() => this.entriesOf('collection'));
    return this.elements.search(id);
  }

  get indexedElementCount(): number {
    return this.elements?.size ?? 0;
  }

  /** Returns the ids of the visible records of a kind, in creation order. */
  inOrder(kind: string): readonly string[] {
    let shown = this.visible.get(kind);
    if (!shown) {
      shown = new SortedIds();
      for (const { id, hidden } of this.entriesOf(kind)) if (!hidden) shown.add(id);
      this.visible.set(kind, shown);
    }
    return shown.inOrder();
  }

  withCollisions(): Iterable<string> {
    return this.histories.withCollisions();
  }

  /** Returns the ids of visible unfinished jobs, in creation order. */
  openJobs(): string[] {
    return [...this.openJobIds()].sort();
  }

  /** Returns the ids of visible unfinished jobs, unordered. */
  openJobIds(): ReadonlySet<string> {
    if (!this.open) {
      this.open = new Set();
      for (const summary of this.entriesOf('job')) if (isOpen(summary)) this.open.add(summary.id);
    }
    return this.open;
  }

  /** Returns the ids of jobs with conflicting results. May include jobs whose conflict has since disappeared. */
  jobsWithRivals(): ReadonlySet<string> {
    if (!this.withRivals) {
      this.withRivals = new Set();
      for (const { id, hasRivals } of this.entriesOf('job')) if (hasRivals) this.withRivals.add(id);
    }
    return this.withRivals;
  }

  /** Returns the ids of the controlled copies, by the owner of their originals. */
  controlledCopies(): ReadonlyMap<string, ReadonlySet<string>> {
    if (!this.controlled) {
      this.controlled = new Map();
      for (const entry of this.entriesOf('dataset')) this.indexController(undefined, entry);
    }
    return this.controlled;
  }

  /** Returns the datasets that may be copies of a placeholder. The caller removes those whose records say otherwise. */
  placeholderCandidates(): Set<string> {
    if (!this.placeholders) {
      this.placeholders = new Set();
      for (const entry of this.entriesOf('dataset')) this.indexPlaceholder(entry);
    }
    return this.placeholders;
  }

  private indexPlaceholder(entry: AccountRecordIndexEntry): void {
    if (!this.placeholders) return;
    if (mayBePlaceholderCopy(entry, (job) => this.get('job', job)?.open === true)) this.placeholders.add(entry.id);
    else this.placeholders.delete(entry.id);
  }

  private indexController(before: AccountRecordIndexEntry | undefined, { id, controller }: AccountRecordIndexEntry) {
    const { controlled } = this;
    if (before?.controller) controlled?.get(before.controller)?.delete(id);
    if (controller) controlled?.set(controller, (controlled.get(controller) ?? new Set<string>()).add(id));
  }

  usageBySource(): Map<string, number> {
    return new Map(Array.from(this.countSources(), ([source, { bytes }]) => [source, bytes]));
  }

  countedFilesOf(dataset: string): CountedFile[] {
    const { files, hidden, quotaSource } = this.get('dataset', dataset) ?? {};
    if (files === undefined || hidden || quotaSource === NO_QUOTA_SOURCE) return [];
    const total = quotaSource ? this.countSources().get(quotaSource) : this.countBlobs(Number.POSITIVE_INFINITY);
    return files.map(([blob, size]) => ({
      key: blob + (quotaSource ?? ''),
      size,
      datasetCount: total?.countReferences(blob) ?? 0,
    }));
  }

  private countSources(): Map<string, BlobSizeTotal> {
    if (!this.sources) {
      this.sources = new Map();
      for (const entry of this.entriesOf('dataset')) this.countSource(entry, 1);
    }
    return this.sources;
  }

  private countSource(entry: AccountRecordIndexEntry, by: 1 | -1): void {
    if (this.sources === undefined || entry.quotaSource === undefined) return;
    this.sources.getOrInsertComputed(entry.quotaSource, () => new BlobSizeTotal()).count(entry.files, by);
  }

  /** Returns the total size of the distinct blobs that count against the quota, and a sorted list of all tags. */
  usage(): { bytes: number; tags: string[] } {
    const listTags = () => this.listTags();
    return {
      bytes: this.usedBytes(),
      // The tags are listed on access, because the quota check of each job needs only the size.
      get tags() {
        return listTags();
      },
    };
  }

  private listTags(): string[] {
    if (!this.tagCounts) {
      this.tagCounts = { tags: new Map() };
      for (const kind of TAGGED_RECORD_KINDS) for (const one of this.entriesOf(kind)) countTags(this.tagCounts, one, 1);
    }
    this.tagCounts.sortedTags ??= [...this.tagCounts.tags.keys()].sort();
    return this.tagCounts.sortedTags.slice();
  }

  usedBytes(): number {
    return this.storedBytes ?? this.countBlobs(Number.POSITIVE_INFINITY).bytes;
  }

  private recountBlobs(before: AccountRecordIndexEntry | undefined, entry: AccountRecordIndexEntry): void {
    const [removed, added] = [before && getCountedFiles(before), getCountedFiles(entry)];
    if (areSame(removed?.flat(), added?.flat())) return;
    this.storedBytes = undefined;
    if (this.positionOf('dataset', entry.id) >= this.countedDatasets) return;
    this.blobs?.count(added, 1);
    this.blobs?.count(removed, -1);
  }

  /** Counts the blobs of up to `limit` more datasets. */
  private countBlobs(limit: number): BlobSizeTotal {
    const datasets = this.entriesOf('dataset');
    const end = Math.min(datasets.length, this.countedDatasets + limit);
    this.blobs ??= new BlobSizeTotal(datasets.length);
    while (this.countedDatasets < end)
      this.blobs.count(getCountedFiles(datasets[this.countedDatasets++] as AccountRecordIndexEntry), 1);
    return this.blobs;
  }

  /** Returns the `kind/id` of each record that derives from the given one. */
  derivedFrom(name: string): Iterable<string> {
    const found = this.dependents.whole().get(name);
    return typeof found === 'string' ? [found] : (found ?? []);
  }

  /** Builds one batch of the next index that a request would otherwise wait for. Returns true while work remains. */
  indexSome(count = INDEX_BATCH_SIZE): boolean {
    if (this.unpurged.dataset.scan(count) || this.dependents.build(count)) return true;
    this.countBlobs(count);
    return this.countedDatasets < this.entriesOf('dataset').length;
  }

  private trackUnpurged(kind: string): UnpurgedIds {
    return new UnpurgedIds({ all: () => this.entriesOf(kind), get: (id) => this.get(kind, id) });
  }

  private *items(): Iterator<[IndexedHistoryItemKind, AccountRecordIndexEntry]> {
    for (const [kind, { entries }] of this.kinds) {
      if (isHistoryItemKind(kind)) for (const one of entries) yield [kind, one];
    }
  }
}

function isOpen({ open, hidden }: AccountRecordIndexEntry): boolean {
  return open === true && !hidden;
}

/** A lazily sorted list of record ids. Id order is creation order. */
class SortedIds {
  private ids: string[] = [];
  private sorted = true;

  add(id: string): void {
    const last = this.ids.at(-1);
    if (last !== undefined && id < last) {
      // Copy the list, so that an iteration in progress still sees a sorted one.
      if (this.sorted) this.ids = this.ids.slice();
      this.sorted = false;
    }
    this.ids.push(id);
  }

  inOrder(): readonly string[] {
    if (!this.sorted) {
      this.ids = this.ids.slice().sort();
      this.sorted = true;
    }
    return this.ids;
  }
}

/**
 * The dependents of each record. A single one is stored as a string, since a `Set` per record would use too much
 * memory.
 */
type Dependents = Map<string, string | Set<string>>;

function indexSources(
  dependents: Dependents,
  kind: string,
  before: AccountRecordIndexEntry | undefined,
  summary: AccountRecordIndexEntry,
): void {
  const name = `${kind}/${summary.id}`;
  for (const source of before?.from ?? []) {
    const known = dependents.get(source);
    if (known === name) dependents.delete(source);
    else if (typeof known === 'object') known.delete(name);
  }
  for (const source of summary.from ?? []) {
    const known = dependents.get(source);
    if (known === undefined) dependents.set(source, name);
    else if (typeof known === 'object') known.add(name);
    else if (known !== name) dependents.set(source, new Set([known, name]));
  }
}

/** Returns the files of a dataset that count against its owner's quota. */
export function getCountedFiles(entry: AccountRecordIndexEntry): AccountRecordIndexEntry['files'] {
  return entry.hidden || entry.quotaSource !== undefined ? undefined : entry.files;
}

function countTags(uses: TagCounts, entry: AccountRecordIndexEntry, by: 1 | -1): void {
  const { tags } = entry;
  if (tags === undefined || entry.hidden) return;
  for (const tag of tags) {
    const count = (uses.tags.get(tag) ?? 0) + by;
    if (count === 0 || !uses.tags.has(tag)) uses.sortedTags = undefined;
    if (count > 0) uses.tags.set(tag, count);
    else uses.tags.delete(tag);
  }
}

function areSame(a: readonly unknown[] = [], b: readonly unknown[] = []): boolean {
  return a.length === b.length && a.every((one, index) => one === b[index]);
}
