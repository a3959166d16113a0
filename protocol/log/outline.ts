/**
 * What a view must know of every record without reading it: which there are, what is in which history, what is derived from
 * what. An account that was used for years has half a million records, and a page shows a few hundred of them; so the
 * outlines are kept in memory, and a record is read when somebody asks for it.
 *
 * Rejected: reading all records when an account is opened (half a minute, and two gigabytes of memory, for a million entries).
 */
import type { MadeFiles } from '../account/kind.js';
import type { DatasetRecord } from '../account/kinds/dataset.js';
import { KINDS } from '../account/kinds.js';
import type { StoredRecord } from '../account/patch.js';
import { ItemIndex, type ItemKind } from './item-index.js';
import { asFarAsKnown, listsOf } from './merge.js';

export interface Outline {
  id: string;
  /** Its creation has not arrived: it is kept, and not shown. */
  hidden?: true;
  /** Of a dataset or a collection. */
  history?: string;
  /** A collection inside another is no item of the history. */
  nested?: true;
  /** Its number in the history, and the highest that it ever had when that is another. */
  hid?: number;
  hidMax?: number;
  /** What its state is derived from, as `kind/id`: a dataset's job, a collection's elements. */
  from?: readonly string[];
  /** A job without an outcome. */
  open?: true;
  /** A job that also has the result of another run. */
  hasRivals?: true;
  tags?: readonly string[];
  /** Of a dataset that is not purged: the blobs that it needs, each by the end of its id, and their sizes. */
  files?: readonly (readonly [blob: string, size: number])[];
}

/** 60 bits: enough to tell the blobs of one account apart. */
const BLOB_END = 12;
/** A few milliseconds of work. */
const INDEXED_AT_ONCE = 4096;
const TAGGED: ReadonlySet<string> = new Set(['history', 'dataset', 'collection']);

/** Whether such records are what a history holds. */
export function isItem(kind: string): kind is 'dataset' | 'collection' {
  return kind === 'dataset' || kind === 'collection';
}

export function outlineOf(record: StoredRecord, outcomeOf: (job: string) => MadeFiles | undefined): Outline {
  const { kind, id, created, last, best } = record;
  const outline: Outline = { id };
  if (created === undefined) outline.hidden = true;
  if (kind === 'job' && best.outcome === undefined) outline.open = true;
  if (best.outcome?.rivals !== undefined) outline.hasRivals = true;
  const tags = TAGGED.has(kind) ? last.tags?.[1] : undefined;
  if (Array.isArray(tags) && tags.length > 0) outline.tags = tags.filter((tag) => typeof tag === 'string');
  if (!isItem(kind)) return outline;
  const history = textOf(record, 'history');
  if (history !== undefined) outline.history = history;
  if (textOf(record, 'parent') !== undefined) outline.nested = true;
  const [proposed, settled] = [last.hid?.[1], last.settledHid?.[1]].map((hid) => (typeof hid === 'number' ? hid : 0));
  const hid = settled || proposed;
  if (hid) outline.hid = hid;
  if (proposed && settled && proposed > settled) outline.hidMax = proposed;
  const from = sourcesOf(record);
  if (from.length > 0) outline.from = from;
  if (kind === 'dataset' && !outline.hidden) {
    const needs = KINDS.dataset.needs?.(asFarAsKnown(record) as Partial<DatasetRecord>, outcomeOf) ?? [];
    const files = needs.flatMap(({ blob, size }) => (size ? [[blob.slice(-BLOB_END), size] as const] : []));
    if (files.length > 0) outline.files = files;
  }
  return outline;
}

export function addOutlines(kinds: Map<string, Map<string, Outline>>, kind: string, some: readonly Outline[]): void {
  const ofKind = kinds.get(kind) ?? new Map<string, Outline>();
  kinds.set(kind, ofKind);
  for (const one of some) ofKind.set(one.id, one);
}

export interface Items {
  readonly datasets: ReadonlySet<string>;
  readonly collections: ReadonlySet<string>;
  readonly hidMax: number;
}

/** What an account's things take and are marked with, each with the number of things that do. */
interface Uses {
  bytes: number;
  blobs: Map<string, { count: number; size: number }>;
  tags: Map<string, number>;
  /** Made when it is asked for; it goes when a tag comes or goes. */
  sortedTags?: string[] | undefined;
}

interface HistoryIndex {
  datasets: Set<string>;
  collections: Set<string>;
  hidMax: number;
}

/** The outlines of one account, and what the API reads by. Each index is made when it is first asked for. */
export class Outlines {
  private readonly kinds = new Map<string, Map<string, Outline>>();
  private readonly shown = new Map<string, Shown>();
  private readonly histories = new ItemIndex<HistoryIndex>(this.items(), placeItem);
  /** `kind/id` → what is derived from it. */
  private readonly dependents = new ItemIndex<string | Set<string>>(this.items(), noteSources);
  private uses: Uses | undefined;
  private open: Set<string> | undefined;
  private withRivals: Set<string> | undefined;

  /** As they were written: a later one takes the place of an earlier one. Only before anything is asked. */
  load(kind: string, some: readonly Outline[]): void {
    addOutlines(this.kinds, kind, some);
  }

  /** Records, shown or not. */
  get size(): number {
    let size = 0;
    for (const ofKind of this.kinds.values()) size += ofKind.size;
    return size;
  }

  get(kind: string, id: string): Outline | undefined {
    return this.kinds.get(kind)?.get(id);
  }

  /** False when it is known like that. */
  set(kind: string, outline: Outline): boolean {
    let ofKind = this.kinds.get(kind);
    if (!ofKind) {
      ofKind = new Map();
      this.kinds.set(kind, ofKind);
    }
    const before = ofKind.get(outline.id);
    if (before && isSame(before, outline)) return false;
    ofKind.set(outline.id, outline);
    if (!outline.hidden && (before === undefined || before.hidden)) this.shown.get(kind)?.add(outline.id);
    if (this.uses) {
      countUses(this.uses, outline, 1);
      if (before) countUses(this.uses, before, -1);
    }
    if (kind === 'job' && this.open) {
      if (isOpen(outline)) this.open.add(outline.id);
      else this.open.delete(outline.id);
    }
    if (outline.hasRivals) this.withRivals?.add(outline.id);
    if (!isItem(kind)) return true;
    this.histories.change(kind, before, outline);
    this.dependents.change(kind, before, outline);
    return true;
  }

  /** Shown records of a kind, in order of creation. */
  inOrder(kind: string): readonly string[] {
    let shown = this.shown.get(kind);
    if (!shown) {
      shown = new Shown();
      for (const { id, hidden } of this.kinds.get(kind)?.values() ?? []) if (!hidden) shown.add(id);
      this.shown.set(kind, shown);
    }
    return shown.inOrder();
  }

  itemsOf(history: string): Items | undefined {
    return this.histories.whole().get(history);
  }

  /** Histories in which two shown items have one number. */
  *withCollisions(): Iterable<string> {
    for (const [history, { datasets, collections }] of this.histories.whole()) {
      const taken = new Set<number | undefined>();
      let shown = 0;
      for (const [kind, ids] of [['dataset', datasets] as const, ['collection', collections] as const]) {
        for (const id of ids) {
          const outline = this.get(kind, id);
          if (outline === undefined || outline.hidden) continue;
          shown += 1;
          taken.add(outline.hid);
        }
      }
      if (taken.size < shown) yield history;
    }
  }

  /** Shown jobs without an outcome, in order of creation. */
  openJobs(): string[] {
    return [...this.openJobIds()].sort();
  }

  /** The same in no order. */
  openJobIds(): ReadonlySet<string> {
    if (!this.open) {
      this.open = new Set();
      for (const outline of this.kinds.get('job')?.values() ?? []) if (isOpen(outline)) this.open.add(outline.id);
    }
    return this.open;
  }

  /** May also name a job whose only rival has become its outcome since. */
  jobsWithRivals(): ReadonlySet<string> {
    if (!this.withRivals) {
      this.withRivals = new Set();
      for (const { id, hasRivals } of this.kinds.get('job')?.values() ?? []) if (hasRivals) this.withRivals.add(id);
    }
    return this.withRivals;
  }

  /** Bytes of all blobs, each once however many datasets show it, and all tags, sorted. */
  usage(): { bytes: number; tags: string[] } {
    const uses = this.allUses();
    uses.sortedTags ??= [...uses.tags.keys()].sort();
    return { bytes: uses.bytes, tags: uses.sortedTags.slice() };
  }

  usedBytes(): number {
    return this.allUses().bytes;
  }

  private allUses(): Uses {
    if (!this.uses) {
      this.uses = { bytes: 0, blobs: new Map(), tags: new Map() };
      for (const outlines of this.kinds.values()) for (const one of outlines.values()) countUses(this.uses, one, 1);
    }
    return this.uses;
  }

  /** Names (`kind/id`) of what is derived from that. */
  derivedFrom(name: string): Iterable<string> {
    const found = this.dependents.whole().get(name);
    return typeof found === 'string' ? [found] : (found ?? []);
  }

  /** Makes a piece of the indexes that a page and a change need. True while more is to be made. */
  indexSome(): boolean {
    return this.histories.build(INDEXED_AT_ONCE) || this.dependents.build(INDEXED_AT_ONCE);
  }

  private *items(): Iterator<[ItemKind, Outline]> {
    for (const [kind, outlines] of this.kinds) {
      if (isItem(kind)) for (const one of outlines.values()) yield [kind, one];
    }
  }
}

function isOpen({ open, hidden }: Outline): boolean {
  return open === true && !hidden;
}

/** Ids of one kind by their order, which is that of creation. */
class Shown {
  private ids: string[] = [];
  private sorted = true;

  add(id: string): void {
    const last = this.ids.at(-1);
    if (last !== undefined && id < last) {
      // A new list: one that is being walked keeps its order.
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

function placeItem(
  histories: Map<string, HistoryIndex>,
  kind: 'dataset' | 'collection',
  before: Outline | undefined,
  { id, history, nested, hid = 0, hidMax = hid }: Outline,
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

/** Most have one: a set for each would take more memory than all outlines. */
type Dependents = Map<string, string | Set<string>>;

function noteSources(dependents: Dependents, kind: string, before: Outline | undefined, outline: Outline): void {
  const name = `${kind}/${outline.id}`;
  for (const source of before?.from ?? []) {
    const known = dependents.get(source);
    if (known === name) dependents.delete(source);
    else if (typeof known === 'object') known.delete(name);
  }
  for (const source of outline.from ?? []) {
    const known = dependents.get(source);
    if (known === undefined) dependents.set(source, name);
    else if (typeof known === 'object') known.add(name);
    else if (known !== name) dependents.set(source, new Set([known, name]));
  }
}

function countUses(uses: Uses, { hidden, tags = [], files = [] }: Outline, by: 1 | -1): void {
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

function isSame(a: Outline, b: Outline): boolean {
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

/** What a dataset's or a collection's state is derived from. */
function sourcesOf(record: StoredRecord): string[] {
  const job = textOf(record, 'job');
  const sources = job === undefined ? [] : [`job/${job}`];
  const elements = record.last.elements?.[1];
  for (const element of [...(Array.isArray(elements) ? elements : []), ...(listsOf(record).elements?.items ?? [])]) {
    if (typeof element !== 'object' || element === null || Array.isArray(element)) continue;
    if (typeof element.id === 'string') sources.push(`${element.kind}/${element.id}`);
  }
  return sources;
}

function textOf(record: StoredRecord, field: string): string | undefined {
  const value = record.last[field]?.[1];
  return typeof value === 'string' ? value : undefined;
}
