/**
 * One account's folded state. It knows the outline of every record (outline.ts) and reads a record when it is asked for; what is
 * being changed stays in memory until it is on the disk.
 *
 * `applied` of a shown record is when anything it is derived from last changed here: its own fields, the outcome of its
 * job, for a collection its elements, for a history everything in it. For collections and histories these times are kept beside
 * the records. Rejected: in the records themselves, which would rewrite a collection of a thousand elements a thousand times.
 */
import type { ViewChanges } from '../account/changes.js';
import type { JsonObject, Stamp } from '../account/entry.js';
import type { MadeFiles } from '../account/kind.js';
import { KINDS } from '../account/kinds.js';
import type { Patch, StoredRecord } from '../account/patch.js';
import type {
  AccountView,
  CollectionRecord,
  DatasetRecord,
  JobRecord,
  RecordKind,
  Records,
} from '../account/records.js';
import { canonicalJson, deepFreeze } from './canonical.js';
import type { ChangeTimes } from './change-times.js';
import { Followers } from './followers.js';
import { mergePatch, toPlain } from './merge.js';
import { isItem, type Outline, Outlines, outlineOf } from './outline.js';
import { ShownTimes } from './shown-times.js';

/** Beyond so many records in memory, those that are on the disk are forgotten, and read again when they are asked for. */
const RECORDS_MAX = 250_000;
/** So many outlines take the memory of a record. */
const OUTLINES_PER_RECORD = 16;
/** Fewer do, together with what those who follow the view keep of each. */
const FOLLOWED_PER_RECORD = 5;

/** The last of these is the current one, so they are listed in the order of the log. Ids depend on the clocks of nodes. */
const REVISIONS: ReadonlySet<RecordKind> = new Set(['workflowVersion', 'pageRevision', 'visualizationRevision']);

interface Slot {
  record: StoredRecord;
  plain?: Records[RecordKind];
  /** The number of the batch that writes the record; 0 when it was read from the disk. */
  batch: number;
}

/** What a holder of the view has to write beside the changed records. */
export interface ViewNews {
  outlines: Map<string, Map<string, Outline>>;
  /** `kind/id` of histories and collections → when anything in them last changed. */
  times: Map<string, number>;
}

/** What is on the disk of an account. */
export interface StoredView {
  outlines: Outlines;
  times: Map<string, number>;
  /** Reads a record that has an outline. Throws when it is not there. */
  read: (kind: string, id: string) => StoredRecord;
}

export class FoldedView implements AccountView {
  readonly shownTimes = new ShownTimes();
  private readonly slots = new Map<string, Map<string, Slot>>();
  private loaded = 0;
  private recordsMax = RECORDS_MAX;
  private outlines = new Outlines();
  private followers: Followers | undefined;
  private times = new Map<string, number>();
  private news: ViewNews = { outlines: new Map(), times: new Map() };
  private read: StoredView['read'] | undefined;
  /** The number of the batch that changes go into. The store saves batches in order. */
  private batch = 1;
  private savedBatch = 0;
  /** Unsaved records that the last `trim` had to keep. It does not look at them again before a batch is saved. */
  private pinned = 0;
  private successor: FoldedView | undefined;

  constructor(
    readonly account: string,
    records: Iterable<StoredRecord> = [],
  ) {
    const all = [...records];
    for (const record of all) this.put(deepFreeze(record));
    for (const { kind, id, applied } of all) this.touch(kind, id, applied, new Set());
  }

  static stored(account: string, { outlines, times, read }: StoredView, recordsMax = RECORDS_MAX): FoldedView {
    const view = new FoldedView(account);
    view.recordsMax = recordsMax;
    view.outlines = outlines;
    view.times = times;
    view.read = read;
    return view;
  }

  /** From now on saved records may be forgotten, and read from the disk. */
  isStored(read: StoredView['read']): void {
    this.read = read;
  }

  /**
   * The account was loaded again after a failed write. A request that still holds this view must see what it writes next,
   * so every read of `AccountView` goes to the new view from now on.
   */
  supersede(successor: FoldedView): void {
    this.successor = successor;
  }

  /** After a correction of the clock, drops everything that was derived from the times shown so far. */
  followClock(times: Pick<ChangeTimes, 'ceiling' | 'next'>): void {
    if (!this.shownTimes.isOutdated(times.ceiling)) return;
    this.shownTimes.reset(times.next());
    this.followers = undefined;
    for (const slots of this.slots.values()) for (const slot of slots.values()) slot.plain = undefined;
  }

  /** Records, shown or not. */
  get size(): number {
    return this.outlines.size;
  }

  /** The memory that it takes, in records. */
  get weight(): number {
    const perRecord = this.followers?.isFollowed ? FOLLOWED_PER_RECORD : OUTLINES_PER_RECORD;
    return this.loaded + Math.ceil(this.size / perRecord);
  }

  get changes(): ViewChanges {
    if (this.successor) return this.successor.changes;
    this.followers ??= new Followers(this.outlines);
    return this.followers;
  }

  get<K extends RecordKind>(kind: K, id: string): Records[K] | undefined {
    if (this.successor) return this.successor.get(kind, id);
    const outline = this.outlines.get(kind, id);
    if (outline === undefined || outline.hidden) return undefined;
    return this.plain(kind, outline) as Records[K];
  }

  *list<K extends RecordKind>(kind: K): Iterable<Records[K]> {
    if (this.successor) return yield* this.successor.list(kind);
    const ids = REVISIONS.has(kind) ? this.inLogOrder(kind) : this.outlines.inOrder(kind);
    const length = ids.length;
    for (let index = 0; index < length; index++) yield this.get(kind, ids[index] as string) as Records[K];
  }

  items(history: string): { datasets: DatasetRecord[]; collections: CollectionRecord[] } {
    if (this.successor) return this.successor.items(history);
    const items = this.outlines.itemsOf(history);
    const pick = <K extends 'dataset' | 'collection'>(kind: K, ids: Iterable<string>) =>
      Array.from(ids, (id) => this.get(kind, id)).filter((item) => item !== undefined);
    let datasets: DatasetRecord[] | undefined;
    return {
      // Who wants the few collections does not wait for the many datasets.
      get datasets() {
        datasets ??= pick('dataset', items?.datasets ?? []);
        return datasets;
      },
      collections: pick('collection', items?.collections ?? []),
    };
  }

  changedAt(history: string): number {
    if (this.successor) return this.successor.changedAt(history);
    const outline = this.outlines.get('history', history);
    return outline === undefined || outline.hidden ? 0 : this.timeOf(`history/${history}`);
  }

  itemIds(history: string, kind: 'dataset' | 'collection'): string[] {
    if (this.successor) return this.successor.itemIds(history, kind);
    return [...(this.outlines.itemsOf(history)?.[`${kind}s`] ?? [])];
  }

  nextHid(history: string): number {
    if (this.successor) return this.successor.nextHid(history);
    return (this.outlines.itemsOf(history)?.hidMax ?? 0) + 1;
  }

  openJobs(): JobRecord[] {
    if (this.successor) return this.successor.openJobs();
    return this.outlines.openJobs().map((id) => this.get('job', id) as JobRecord);
  }

  jobsWithRivals(): ReadonlySet<string> {
    if (this.successor) return this.successor.jobsWithRivals();
    return this.outlines.jobsWithRivals();
  }

  usage(): { bytes: number; tags: string[] } {
    if (this.successor) return this.successor.usage();
    return this.outlines.usage();
  }

  usedBytes(): number {
    if (this.successor) return this.successor.usedBytes();
    return this.outlines.usedBytes();
  }

  historiesWithCollisions(): Iterable<string> {
    if (this.successor) return this.successor.historiesWithCollisions();
    return this.outlines.withCollisions();
  }

  /** Every record with its stamps, in no order. Only of a view that is all in memory. */
  *stored(): Iterable<StoredRecord> {
    for (const slots of this.slots.values()) for (const slot of slots.values()) yield slot.record;
  }

  /** Ids of the datasets that name this job, created or not. */
  madeBy(job: string): string[] {
    if (this.successor) return this.successor.madeBy(job);
    const dependents = [...this.outlines.derivedFrom(`job/${job}`)];
    return dependents.filter((name) => name.startsWith('dataset/')).map((name) => name.slice('dataset/'.length));
  }

  storedOf(kind: string, id: string): StoredRecord | undefined {
    return this.slot(kind, id)?.record;
  }

  /** Merges a patch. Returns the record when the patch changed it. */
  apply(patch: Patch, stamp: Stamp, applied: number): StoredRecord | undefined {
    const before = this.storedOf(patch.kind, patch.id);
    const merged = mergePatch(before, patch, stamp);
    if (merged === before) return undefined;
    // It is a new object. Its values are frozen when they are shown.
    merged.applied = applied;
    this.put(merged);
    this.touch(merged.kind, merged.id, applied, new Set());
    if (before !== undefined && before.last.history !== merged.last.history) this.left(before, applied);
    return merged;
  }

  /** As if everything that is shown of a kind had changed now. */
  bumpHistories(applied: number): void {
    for (const id of this.outlines.inOrder('history')) this.touch('history', id, applied, new Set());
  }

  /** What changed since the last call, to be written with the records; `saved` is to be called when it is on the disk. */
  takeNews(): ViewNews {
    const { news } = this;
    this.news = { outlines: new Map(), times: new Map() };
    this.batch += 1;
    return news;
  }

  saved(): void {
    this.savedBatch += 1;
    this.pinned = 0;
    this.trim();
  }

  private inLogOrder(kind: RecordKind): string[] {
    const stamped = this.outlines.inOrder(kind).map((id) => ({ id, stamp: this.storedOf(kind, id)?.created ?? '' }));
    return stamped.sort((a, b) => Number(a.stamp > b.stamp) - Number(a.stamp < b.stamp)).map(({ id }) => id);
  }

  private timeOf(name: string): number {
    return this.shownTimes.of(this.times.get(name) ?? 0);
  }

  private slot(kind: string, id: string): Slot | undefined {
    const known = this.slots.get(kind)?.get(id);
    if (known || !this.read || !this.outlines.get(kind, id)) return known;
    this.trim();
    return this.hold(this.read(kind, id), 0);
  }

  private hold(record: StoredRecord, batch: number): Slot {
    let ofKind = this.slots.get(record.kind);
    if (!ofKind) {
      ofKind = new Map();
      this.slots.set(record.kind, ofKind);
    }
    if (!ofKind.has(record.id)) this.loaded++;
    const slot: Slot = { record, batch };
    ofKind.set(record.id, slot);
    return slot;
  }

  private trim(): void {
    if (this.loaded - this.pinned > this.recordsMax) this.forgetSaved();
  }

  /** Gives up the records that can be read again from the disk. */
  forgetSaved(): void {
    if (this.read === undefined) return;
    const before = [...this.slots.values()];
    this.slots.clear();
    this.loaded = 0;
    for (const slots of before) {
      for (const { record, batch } of slots.values()) if (batch > this.savedBatch) this.hold(record, batch);
    }
    this.pinned = this.loaded;
  }

  private put(record: StoredRecord): void {
    this.hold(record, this.batch);
    this.draw(record);
    if (record.kind !== 'job' || record.best.outcome === undefined) return;
    // What they hold is what it made.
    for (const id of this.madeBy(record.id)) this.draw(this.storedOf('dataset', id) as StoredRecord);
  }

  private draw(record: StoredRecord): void {
    const { kind, id } = record;
    const outline = outlineOf(record, (job) => this.storedOf('job', job)?.best.outcome?.value as MadeFiles | undefined);
    if (!this.outlines.set(kind, outline)) return;
    const { outlines } = this.news;
    const ofKind = outlines.get(kind) ?? new Map<string, Outline>();
    outlines.set(kind, ofKind.set(id, outline));
  }

  /** `seen` ends a collection that holds itself. */
  private touch(kind: string, id: string, applied: number, seen: Set<string>): void {
    const name = `${kind}/${id}`;
    if (seen.has(name)) return;
    seen.add(name);
    this.shownTimes.applied(applied);
    // Others name a history without being in it: a job's outputs are, and not the job.
    const history = this.outlines.get(kind, id)?.history;
    this.followers?.note(kind, id, history);
    if (kind === 'history' || kind === 'collection') this.raise(kind, id, applied);
    else this.forgetPlain(kind, id);
    if (history !== undefined) this.raise('history', history, applied);
    if (kind === 'history') return;
    for (const dependent of this.outlines.derivedFrom(name)) {
      const [dependentKind, dependentId] = dependent.split('/') as [string, string];
      this.touch(dependentKind, dependentId, applied, seen);
    }
  }

  /** Two writers made an item with one id, and the later one may have put it into another history. */
  private left({ kind, id, last }: StoredRecord, applied: number): void {
    const history = last.history?.[1];
    if (!isItem(kind) || typeof history !== 'string') return;
    this.followers?.note(kind, id, history);
    this.raise('history', history, applied);
  }

  private raise(kind: 'history' | 'collection', id: string, applied: number): void {
    const name = `${kind}/${id}`;
    this.forgetPlain(kind, id);
    if (applied <= this.timeOf(name)) return;
    this.times.set(name, applied);
    this.news.times.set(name, applied);
  }

  private forgetPlain(kind: string, id: string): void {
    const slot = this.slots.get(kind)?.get(id);
    if (slot) slot.plain = undefined;
  }

  private plain(kind: RecordKind, outline: Outline): Records[RecordKind] {
    const slot = this.slot(kind, outline.id);
    if (slot === undefined) throw new Error(`${kind} ${outline.id} has an outline and no record`);
    if (slot.plain === undefined) {
      const plain = toPlain(slot.record) as JsonObject;
      plain.applied = this.shownTimes.notBefore(this.appliedOf(slot.record, outline), Number(plain.writtenAt));
      // Entries are checked against their schemas before they are folded, so a created record has its kind's shape.
      slot.plain = deepFreeze(plain) as unknown as Records[RecordKind];
    }
    return slot.plain;
  }

  private appliedOf({ kind, id, applied }: StoredRecord, { from = [] }: Outline): number {
    if (kind !== 'dataset') return Math.max(this.shownTimes.of(applied), this.timeOf(`${kind}/${id}`));
    const sources = from.map((name) => {
      const [sourceKind, sourceId] = name.split('/') as [string, string];
      return this.storedOf(sourceKind, sourceId)?.applied ?? 0;
    });
    return Math.max(...[applied, ...sources].map((time) => this.shownTimes.of(time)));
  }

  /** @deprecated Kept for programs written against 0.1.0. The largest `applied`; reads every record. */
  get appliedMax(): number {
    let max = 0;
    for (const { applied } of this.stored()) max = Math.max(max, applied);
    for (const kind of Object.keys(KINDS) as RecordKind[])
      for (const { applied } of this.list(kind)) max = Math.max(max, applied);
    return max;
  }

  /** @deprecated Kept for programs written against 0.1.0. Gives a record a new `applied`. */
  bump(kind: RecordKind, id: string, applied: number): StoredRecord {
    const record = this.storedOf(kind, id);
    if (!record) throw new Error(`no ${kind} ${id}`);
    return this.replace({ ...record, applied });
  }

  /** @deprecated Kept for programs written against 0.1.0. Sets a record without merging. */
  replace(record: StoredRecord): StoredRecord {
    this.put(deepFreeze(record));
    this.touch(record.kind, record.id, record.applied, new Set());
    return record;
  }
}

/** Canonical JSON of everything shown, without `applied`: equal on every node that has the same entries. */
export function canonicalView(view: AccountView): string {
  const shown: JsonObject = {};
  for (const kind of Object.keys(KINDS) as RecordKind[]) {
    const records: JsonObject = {};
    for (const { applied: _, ...record } of view.list(kind)) records[record.id] = record as unknown as JsonObject;
    shown[kind] = records;
  }
  return canonicalJson(shown);
}
