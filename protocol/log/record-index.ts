/**
 * The record index holds a small summary ("outline") of every record: that it exists, its history and what it derives
 * from. An old account has half a million records and a page shows a few hundred, so only summaries stay in memory, and
 * records are read on demand.
 * Loading all records was rejected: it takes half a minute and 2 GB for a million entries.
 */
import type { ProducedFilesByJobOutputName } from '../account/kind.js';
import type { DatasetRecord } from '../account/kinds/dataset.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS } from '../account/kinds.js';
import type { StampedAccountRecord } from '../account/patch.js';
import { type IndexedHistoryItemKind, LazyHistoryItemIndex } from './item-index.js';
import { reassembleSplitListFields, toPartialPlainRecord } from './merge.js';

export interface AccountRecordIndexEntry {
  id: string;
  /** Set while the record's creation entry has not arrived. The record is stored but not visible. */
  hidden?: true;
  /** The history that contains the dataset or collection. */
  history?: string;
  /** Set for a collection inside another one, which is not a history item. */
  nested?: true;
  /** The item's number in its history. `hidMax` is its earlier or last reserved number, if that is higher. */
  hid?: number;
  hidMax?: number;
  /** The records from which this one's state derives, as `kind/id`: a dataset's job or a collection's elements. */
  from?: readonly string[];
  /** Set for a job that has no outcome yet. */
  open?: true;
  /** Set for a job that also has a conflicting result from another run. */
  hasRivals?: true;
  tags?: readonly string[];
  /** The blobs of an unpurged dataset, as pairs of id suffix and size. */
  files?: readonly (readonly [blob: string, size: number])[];
}

/** Length of the blob id suffix in summaries. About 60 bits suffice to distinguish the blobs of one account. */
const BLOB_SUFFIX_LENGTH = 12;
/** Items indexed per batch, which takes a few milliseconds. */
const INDEX_BATCH_SIZE = 4096;
const TAGGED: ReadonlySet<string> = new Set(['history', 'dataset', 'collection']);

/** Whether records of this kind are history items: datasets or collections. */
export function isHistoryItemKind(kind: string): kind is 'dataset' | 'collection' {
  return kind === 'dataset' || kind === 'collection';
}

export function toRecordIndexEntry(
  record: StampedAccountRecord,
  outcomeOf: (job: string) => ProducedFilesByJobOutputName | undefined,
): AccountRecordIndexEntry {
  const { kind, id, created, last, best } = record;
  const summary: AccountRecordIndexEntry = { id };
  if (created === undefined) summary.hidden = true;
  if (kind === 'job' && best.outcome === undefined) summary.open = true;
  if (best.outcome?.rivals !== undefined) summary.hasRivals = true;
  const tags = TAGGED.has(kind) ? last.tags?.[1] : undefined;
  if (Array.isArray(tags) && tags.length > 0) summary.tags = tags.filter((tag) => typeof tag === 'string');
  if (!isHistoryItemKind(kind)) return summary;
  const history = getStringField(record, 'history');
  if (history !== undefined) summary.history = history;
  if (getStringField(record, 'parent') !== undefined) summary.nested = true;
  const [proposed, settled] = [last.hid?.[1], last.settledHid?.[1]].map((hid) => (typeof hid === 'number' ? hid : 0));
  const hid = settled || proposed;
  if (hid) summary.hid = hid;
  const lastProposed = (proposed ?? 0) + Number(last.elementHids?.[1] ?? 0);
  if (hid && lastProposed > hid) summary.hidMax = lastProposed;
  const from = getSources(record);
  if (from.length > 0) summary.from = from;
  if (kind === 'dataset' && !summary.hidden) {
    const needs =
      ACCOUNT_RECORD_KIND_DEFINITIONS.dataset.needs?.(
        toPartialPlainRecord(record) as Partial<DatasetRecord>,
        outcomeOf,
      ) ?? [];
    const files = needs.flatMap(({ blob, size }) => (size ? [[blob.slice(-BLOB_SUFFIX_LENGTH), size] as const] : []));
    if (files.length > 0) summary.files = files;
  }
  return summary;
}

export function addRecordIndexEntries(
  kinds: Map<string, Map<string, AccountRecordIndexEntry>>,
  kind: string,
  batch: readonly AccountRecordIndexEntry[],
): void {
  const ofKind = kinds.get(kind) ?? new Map<string, AccountRecordIndexEntry>();
  kinds.set(kind, ofKind);
  for (const one of batch) ofKind.set(one.id, one);
}

export interface HistoryItemIds {
  readonly datasets: ReadonlySet<string>;
  readonly collections: ReadonlySet<string>;
  readonly hidMax: number;
}

/** Reference counts of an account's blobs and tags, and its total size. */
interface UsageCounts {
  bytes: number;
  blobs: Map<string, { count: number; size: number }>;
  tags: Map<string, number>;
  /** Cached sorted tags, cleared when a tag is added or removed. */
  sortedTags?: string[] | undefined;
}

interface HistoryIndex {
  datasets: Set<string>;
  collections: Set<string>;
  hidMax: number;
}

/** The record summaries of one account, with lazily built secondary indexes for API queries. */
export class AccountRecordIndex {
  private readonly kinds = new Map<string, Map<string, AccountRecordIndexEntry>>();
  private readonly visible = new Map<string, SortedIds>();
  private readonly histories = new LazyHistoryItemIndex<HistoryIndex>(this.items(), indexItem);
  /** Maps each `kind/id` to the records that derive from it. */
  private readonly dependents = new LazyHistoryItemIndex<string | Set<string>>(this.items(), indexSources);
  private uses: UsageCounts | undefined;
  private open: Set<string> | undefined;
  private withRivals: Set<string> | undefined;

  /** Loads stored summaries, with later ones replacing earlier ones. Call only before the first query. */
  load(kind: string, batch: readonly AccountRecordIndexEntry[]): void {
    addRecordIndexEntries(this.kinds, kind, batch);
  }

  /** The number of records, including those that are hidden until their creation entry arrives. */
  get size(): number {
    let size = 0;
    for (const ofKind of this.kinds.values()) size += ofKind.size;
    return size;
  }

  get(kind: string, id: string): AccountRecordIndexEntry | undefined {
    return this.kinds.get(kind)?.get(id);
  }

  /** Adds or updates a summary. Returns false if it is unchanged. */
  set(kind: string, summary: AccountRecordIndexEntry): boolean {
    let ofKind = this.kinds.get(kind);
    if (!ofKind) {
      ofKind = new Map();
      this.kinds.set(kind, ofKind);
    }
    const before = ofKind.get(summary.id);
    if (before && isSame(before, summary)) return false;
    ofKind.set(summary.id, summary);
    if (!summary.hidden && (before === undefined || before.hidden)) this.visible.get(kind)?.add(summary.id);
    if (this.uses) {
      countUses(this.uses, summary, 1);
      if (before) countUses(this.uses, before, -1);
    }
    if (kind === 'job' && this.open) {
      if (isOpen(summary)) this.open.add(summary.id);
      else this.open.delete(summary.id);
    }
    if (summary.hasRivals) this.withRivals?.add(summary.id);
    if (!isHistoryItemKind(kind)) return true;
    this.histories.change(kind, before, summary);
    this.dependents.change(kind, before, summary);
    return true;
  }

  /** Returns the ids of the visible records of a kind, in creation order. */
  inOrder(kind: string): readonly string[] {
    let shown = this.visible.get(kind);
    if (!shown) {
      shown = new SortedIds();
      for (const { id, hidden } of this.kinds.get(kind)?.values() ?? []) if (!hidden) shown.add(id);
      this.visible.set(kind, shown);
    }
    return shown.inOrder();
  }

  itemsOf(history: string): HistoryItemIds | undefined {
    return this.histories.whole().get(history);
  }

  /** Yields the histories in which two visible items have the same number. */
  *withCollisions(): Iterable<string> {
    for (const [history, { datasets, collections }] of this.histories.whole()) {
      const taken = new Set<number | undefined>();
      let shown = 0;
      for (const [kind, ids] of [['dataset', datasets] as const, ['collection', collections] as const]) {
        for (const id of ids) {
          const summary = this.get(kind, id);
          if (summary === undefined || summary.hidden) continue;
          shown += 1;
          taken.add(summary.hid);
        }
      }
      if (taken.size < shown) yield history;
    }
  }

  /** Returns the ids of visible unfinished jobs, in creation order. */
  openJobs(): string[] {
    return [...this.openJobIds()].sort();
  }

  /** Returns the ids of visible unfinished jobs, unordered. */
  openJobIds(): ReadonlySet<string> {
    if (!this.open) {
      this.open = new Set();
      for (const summary of this.kinds.get('job')?.values() ?? []) if (isOpen(summary)) this.open.add(summary.id);
    }
    return this.open;
  }

  /** Returns the ids of jobs with conflicting results. May include jobs whose conflict has since disappeared. */
  jobsWithRivals(): ReadonlySet<string> {
    if (!this.withRivals) {
      this.withRivals = new Set();
      for (const { id, hasRivals } of this.kinds.get('job')?.values() ?? []) if (hasRivals) this.withRivals.add(id);
    }
    return this.withRivals;
  }

  /** Returns the total size of all distinct blobs, and a sorted list of all tags. */
  usage(): { bytes: number; tags: string[] } {
    const uses = this.allUses();
    uses.sortedTags ??= [...uses.tags.keys()].sort();
    return { bytes: uses.bytes, tags: uses.sortedTags.slice() };
  }

  usedBytes(): number {
    return this.allUses().bytes;
  }

  private allUses(): UsageCounts {
    if (!this.uses) {
      this.uses = { bytes: 0, blobs: new Map(), tags: new Map() };
      for (const summaries of this.kinds.values()) for (const one of summaries.values()) countUses(this.uses, one, 1);
    }
    return this.uses;
  }

  /** Returns the `kind/id` of each record that derives from the given one. */
  derivedFrom(name: string): Iterable<string> {
    const found = this.dependents.whole().get(name);
    return typeof found === 'string' ? [found] : (found ?? []);
  }

  /** Builds one batch of the history and dependency indexes. Returns true while work remains. */
  indexSome(): boolean {
    return this.histories.build(INDEX_BATCH_SIZE) || this.dependents.build(INDEX_BATCH_SIZE);
  }

  private *items(): Iterator<[IndexedHistoryItemKind, AccountRecordIndexEntry]> {
    for (const [kind, summaries] of this.kinds) {
      if (isHistoryItemKind(kind)) for (const one of summaries.values()) yield [kind, one];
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

function indexItem(
  histories: Map<string, HistoryIndex>,
  kind: 'dataset' | 'collection',
  before: AccountRecordIndexEntry | undefined,
  { id, history, nested, hid = 0, hidMax = hid }: AccountRecordIndexEntry,
): void {
  const members = kind === 'dataset' ? 'datasets' : 'collections';
  if (before?.history !== undefined && before.history !== history) histories.get(before.history)?.[members].delete(id);
  if (history === undefined) return;
  let index = histories.get(history);
  if (!index) {
    index = { datasets: new Set(), collections: new Set(), hidMax: 0 };
    histories.set(history, index);
  }
  if (nested) index[members].delete(id);
  else index[members].add(id);
  if (hidMax > index.hidMax) index.hidMax = hidMax;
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

function countUses(uses: UsageCounts, { hidden, tags = [], files = [] }: AccountRecordIndexEntry, by: 1 | -1): void {
  if (hidden) return;
  for (const tag of tags) {
    const count = (uses.tags.get(tag) ?? 0) + by;
    if (count === 0 || !uses.tags.has(tag)) uses.sortedTags = undefined;
    if (count > 0) uses.tags.set(tag, count);
    else uses.tags.delete(tag);
  }
  for (const [blob, size] of files) {
    const known = uses.blobs.get(blob);
    if (known === undefined) {
      uses.blobs.set(blob, { count: by, size });
      uses.bytes += size;
    } else {
      known.count += by;
      if (known.count > 0) continue;
      uses.blobs.delete(blob);
      uses.bytes -= known.size;
    }
  }
}

function isSame(a: AccountRecordIndexEntry, b: AccountRecordIndexEntry): boolean {
  return (
    a.hidden === b.hidden &&
    a.history === b.history &&
    a.nested === b.nested &&
    a.hid === b.hid &&
    a.hidMax === b.hidMax &&
    a.open === b.open &&
    a.hasRivals === b.hasRivals &&
    areSame(a.from, b.from) &&
    areSame(a.tags, b.tags) &&
    areSame(a.files?.flat(), b.files?.flat())
  );
}

function areSame(a: readonly unknown[] = [], b: readonly unknown[] = []): boolean {
  return a.length === b.length && a.every((one, index) => one === b[index]);
}

/** Returns the `kind/id` of the records from which a dataset's or collection's state derives. */
function getSources(record: StampedAccountRecord): string[] {
  const job = getStringField(record, 'job');
  const sources = job === undefined ? [] : [`job/${job}`];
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
