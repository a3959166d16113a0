/**
 * The materialised state of one account. It holds a summary of every record (record-index.ts) and reads records on
 * demand. Changed records stay in memory until they are saved.
 * A visible record's `applied` time also covers what it derives from: its job's outcome, a collection's elements or a
 * history's items. For collections and histories that time is stored separately, since a collection of 1,000 elements
 * would otherwise be rewritten 1,000 times.
 */

import { type CopyGuard, isPlaceholderCopy } from '../account/copy-control.js';
import type { ElementPosition } from '../account/element-ids.js';
import type { HybridTimeWriterStamp, JsonObject } from '../account/entry.js';
import type { CountedFile, HistoryItemSummariesByKind } from '../account/item-summary.js';
import type { ProducedFilesByJobOutputName } from '../account/kind.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS } from '../account/kinds.js';
import type { AccountRecordPatch, StampedAccountRecord } from '../account/patch.js';
import { listImportedServers } from '../account/read-only.js';
import type { RecordGroupIndex, RecordGrouping } from '../account/record-groups.js';
import type {
  AccountRecordKind,
  AccountRecordsByKind,
  AccountView,
  CollectionRecord,
  DatasetRecord,
  HistoryRecord,
  JobRecord,
  PurgeableRecordKind,
} from '../account/records.js';
import { canonicalJson, deepFreeze } from './canonical.js';
import type { MonotonicUpdateTimeClock } from './change-times.js';
import { FutureUpdateTimeMask } from './future-timestamp-mask.js';
import { mergeAccountRecordPatch, toPlainRecord } from './merge.js';
import { AccountRecordIndex, addRecordIndexEntries } from './record-index.js';
import { type AccountRecordIndexEntry, isHistoryItemKind, toRecordIndexEntry } from './record-index-entry.js';
import type { AccountSecretSealer } from './secret-sealer.js';
import { ViewChangeTracker } from './view-change-tracker.js';

/** Default number of cached records above which saved ones are evicted. */
const RECORDS_MAX = 250_000;
/** Number of record summaries that use as much memory as one record. */
const OUTLINES_PER_RECORD = 12;
/**
 * Number of record summaries that use as much memory as one full record, when the state that change subscribers hold
 * for each is included.
 */
const FOLLOWED_PER_RECORD = 5;
/** Number of indexed collection elements that use about as much memory as one record. */
const ELEMENTS_PER_RECORD = 30;

/**
 * Revision kinds, whose last record is the current one. They are listed in log order, because ids depend on node
 * clocks.
 */
const REVISIONS: ReadonlySet<AccountRecordKind> = new Set(['workflowVersion', 'pageRevision', 'visualizationRevision']);

interface Slot {
  record: StampedAccountRecord;
  plain?: AccountRecordsByKind[AccountRecordKind];
  /** The outdated `plain`, if only its `applied` has changed, as a collection's does with each of its elements. */
  formerPlain?: Slot['plain'];
  /** Sequence number of the store write that saves the record; 0 if the record was read from disk. */
  batch: number;
}

/** Index changes that must be written together with the changed records. */
export interface PendingAccountRecordIndexWrites {
  outlines: Map<string, Map<string, AccountRecordIndexEntry>>;
  /** The last change time of each affected history and collection, keyed by `kind/id`. */
  times: Map<string, number>;
  /** The whole index, from which outdated pages are rewritten. */
  index: AccountRecordIndex;
}

/** The persisted data from which an account's view is opened. */
export interface PersistedAccountViewData {
  outlines: AccountRecordIndex;
  times: Map<string, number>;
  /** Reads an indexed record. Throws if it is missing. */
  read: (kind: string, id: string) => StampedAccountRecord;
}

export class MaterialisedAccountView implements AccountView {
  readonly shownTimes = new FutureUpdateTimeMask();
  patchCount = 0;
  /** Opens the secrets of records. Without it, as at the coordinator, records show their placeholders. */
  secrets: Pick<AccountSecretSealer, 'openRecord'> | undefined;
  findCopyGuard: (() => CopyGuard | undefined) | undefined;
  /** Whether a cached record may have a placeholder whose secret had not arrived. */
  private awaitsSecrets = false;
  private readonly slots = new Map<string, Map<string, Slot>>();
  private loaded = 0;
  private recordsMax = RECORDS_MAX;
  private outlines = new AccountRecordIndex();
  private changeTracker: ViewChangeTracker | undefined;
  private times = new Map<string, number>();
  private news: Omit<PendingAccountRecordIndexWrites, 'index'> = { outlines: new Map(), times: new Map() };
  private read: PersistedAccountViewData['read'] | undefined;
  /** Sequence number of the next store write, which will save new changes to records. Writes are saved in order. */
  private batch = 1;
  private savedBatch = 0;
  /**
   * The number of unsaved records that the last `trim` could not evict. They are not counted again until a batch is
   * saved.
   */
  private pinned = 0;
  private successor: MaterialisedAccountView | undefined;

  constructor(
    readonly account: string,
    records: Iterable<StampedAccountRecord> = [],
  ) {
    const all = [...records];
    for (const record of all) this.put(deepFreeze(record));
    for (const { kind, id, applied } of all) this.touch(kind, id, applied, new Set());
  }

  static stored(
    account: string,
    { outlines, times, read }: PersistedAccountViewData,
    recordsMax = RECORDS_MAX,
  ): MaterialisedAccountView {
    const view = new MaterialisedAccountView(account);
    view.recordsMax = recordsMax;
    view.outlines = outlines;
    view.times = times;
    view.read = read;
    return view;
  }

  /** Attaches a record reader, after which saved records can be evicted and reloaded. */
  isStored(read: PersistedAccountViewData['read']): void {
    this.read = read;
  }

  /**
   * Forwards all reads to the view that replaced this one after a failed write, so that requests that hold this view
   * see their later writes.
   */
  supersede(successor: MaterialisedAccountView): void {
    this.successor = successor;
  }

  /** Clears the cached data that depends on displayed timestamps, if a wrong system clock has been corrected. */
  followClock(times: Pick<MonotonicUpdateTimeClock, 'ceiling' | 'next'>): void {
    if (!this.shownTimes.isOutdated(times.ceiling)) return;
    this.shownTimes.reset(times.next());
    this.changeTracker = undefined;
    this.forgetAllPlain();
  }

  /** The number of records, including those that are hidden until their creation entry arrives. */
  get size(): number {
    return this.outlines.size;
  }

  /** The view's estimated memory use, in records. */
  get weight(): number {
    const perRecord = this.changeTracker?.isFollowed ? FOLLOWED_PER_RECORD : OUTLINES_PER_RECORD;
    return this.loaded + Math.ceil(this.size / perRecord + this.outlines.indexedElementCount / ELEMENTS_PER_RECORD);
  }

  get changes(): ViewChangeTracker {
    if (this.successor) return this.successor.changes;
    this.changeTracker ??= new ViewChangeTracker(this.outlines, (entry) => this.isSummary(entry));
    return this.changeTracker;
  }

  get<K extends AccountRecordKind>(kind: K, id: string): AccountRecordsByKind[K] | undefined {
    if (this.successor) return this.successor.get(kind, id);
    const outline = this.outlines.get(kind, id);
    if (outline === undefined || outline.hidden) return undefined;
    return this.plain(kind, outline) as AccountRecordsByKind[K];
  }

  *list<K extends AccountRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]> {
    if (this.successor) return yield* this.successor.list(kind);
    const ids = REVISIONS.has(kind) ? this.inLogOrder(kind) : this.outlines.inOrder(kind);
    const length = ids.length;
    for (let index = 0; index < length; index++) yield this.get(kind, ids[index] as string) as AccountRecordsByKind[K];
  }

  *listUnpurged<K extends PurgeableRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]> {
    if (this.successor) return yield* this.successor.listUnpurged(kind);
    for (const id of this.outlines.unpurged[kind].list()) {
      const record = this.get(kind, id);
      // The index of an older version may not show the purge. The corrected entry is saved with the next change.
      if (record?.purged) this.reindex(this.storedOf(kind, id) as StampedAccountRecord);
      else if (record !== undefined) yield record;
    }
  }

  historiesWithUnpurgedItems(): string[] {
    if (this.successor) return this.successor.historiesWithUnpurgedItems();
    const { outlines } = this;
    const histories = new Set(outlines.entriesOf('collection').map(({ history }) => history));
    for (const id of outlines.unpurged.dataset.list()) histories.add(outlines.get('dataset', id)?.history);
    return [...histories].filter((id) => id !== undefined).sort();
  }

  /** Bound to this view, so that an object derived from it, which may hide records, never feeds a shared index. */
  readonly groupsBy = (grouping: RecordGrouping): RecordGroupIndex =>
    this.successor?.groupsBy(grouping) ??
    this.changes.groupsBy(
      grouping,
      (id) => this.readForGrouping(grouping, id),
      (ids) => (REVISIONS.has(grouping.kind) ? this.inLogOrder(grouping.kind, ids) : ids),
    );

  items(history: string): { datasets: DatasetRecord[]; collections: CollectionRecord[] } {
    if (this.successor) return this.successor.items(history);
    const pick = <K extends 'dataset' | 'collection'>(kind: K) =>
      this.itemIds(history, kind)
        .map((id) => this.get(kind, id))
        .filter((item) => item !== undefined);
    let datasets: DatasetRecord[] | undefined;
    return {
      // Load datasets lazily, so that callers that need only collections stay fast.
      get datasets() {
        datasets ??= pick('dataset');
        return datasets;
      },
      collections: pick('collection'),
    };
  }

  summaryOf<K extends 'dataset' | 'collection'>(kind: K, id: string): HistoryItemSummariesByKind[K] | undefined {
    if (this.successor) return this.successor.summaryOf(kind, id);
    const entry = this.outlines.get(kind, id);
    return entry && this.isSummary(entry) ? (entry as HistoryItemSummariesByKind[K]) : undefined;
  }

  collectionChangedAt(id: string): number {
    return this.successor?.collectionChangedAt(id) ?? this.getChangeTime(`collection/${id}`);
  }

  /** Adds `count` items to the indexes that the first change needs. Returns true while work remains. */
  indexSome(count: number): boolean {
    return this.outlines.indexSome(count);
  }

  changedAt(history: string): number {
    if (this.successor) return this.successor.changedAt(history);
    const outline = this.outlines.get('history', history) ?? this.outlines.get('libraryFolder', history);
    return outline === undefined || outline.hidden ? 0 : this.getChangeTime(`history/${history}`);
  }

  itemIds(history: string, kind: 'dataset' | 'collection'): string[] {
    if (this.successor) return this.successor.itemIds(history, kind);
    return this.outlines.histories.idsIn(history, kind);
  }

  nextHid(history: string): number {
    if (this.successor) return this.successor.nextHid(history);
    const imported = Number(this.storedOf('history', history)?.last.nextHid?.[1] ?? 0);
    return Math.max(imported, this.outlines.histories.hidMax(history) + 1);
  }

  importedUpdateTime(history: string): number | undefined {
    if (this.successor) return this.successor.importedUpdateTime(history);
    const record = this.storedOf('history', history);
    const [stamp, value] = record?.last.importedUpdate ?? [];
    if (record === undefined || stamp === undefined) return undefined;
    // The import writes this field last, so any later change of the history or its items is a user's.
    const fields = [record.last, ...Object.values(record.keys)].flatMap((one) => Object.values(one));
    const hasChanged =
      fields.some(([other]) => other > stamp) || (this.times.get(`history/${history}`) ?? 0) > record.applied;
    return hasChanged ? undefined : (value as HistoryRecord['importedUpdate'])?.time;
  }

  areHidsFree(history: string, first: number, last: number): boolean {
    if (this.successor) return this.successor.areHidsFree(history, first, last);
    return this.outlines.histories.areHidsFree(history, first, last);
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

  usageBySource(): Map<string, number> {
    return (this.successor ?? this.outlines).usageBySource();
  }

  countedFilesOf(dataset: string): CountedFile[] {
    return (this.successor ?? this.outlines).countedFilesOf(dataset);
  }

  controlledCopies(): ReadonlyMap<string, ReadonlySet<string>> {
    return (this.successor ?? this.outlines).controlledCopies();
  }

  placeholderCopies(): ReadonlySet<string> {
    if (this.successor) return this.successor.placeholderCopies();
    const candidates = this.outlines.placeholderCandidates();
    for (const id of candidates) {
      const dataset = this.get('dataset', id);
      // A library cannot have controlled copies.
      if (!dataset || dataset.purged || !isPlaceholderCopy(dataset) || !this.get('history', dataset.history))
        candidates.delete(id);
    }
    return candidates;
  }

  get copyGuard(): CopyGuard | undefined {
    return this.findCopyGuard?.();
  }

  usedBytes(): number {
    if (this.successor) return this.successor.usedBytes();
    return this.outlines.usedBytes();
  }

  historiesWithCollisions(): Iterable<string> {
    if (this.successor) return this.successor.historiesWithCollisions();
    return this.outlines.withCollisions();
  }

  /** Yields every stored record, unordered. Complete only for a view that is entirely in memory. */
  *stored(): Iterable<StampedAccountRecord> {
    for (const slots of this.slots.values()) for (const slot of slots.values()) yield slot.record;
  }

  /** Returns the ids of the datasets that refer to this job, even if their creation entry has not arrived. */
  madeBy(job: string): string[] {
    if (this.successor) return this.successor.madeBy(job);
    const dependents = [...this.outlines.derivedFrom(`job/${job}`)];
    return dependents.filter((name) => name.startsWith('dataset/')).map((name) => name.slice('dataset/'.length));
  }

  searchElement(id: string): Generator<void, ElementPosition | undefined> {
    return (this.successor ?? this.outlines).searchElement(id);
  }

  collectionsWith(item: string, kind: 'dataset' | 'collection' = 'dataset'): string[] {
    if (this.successor) return this.successor.collectionsWith(item, kind);
    const dependents = [...this.outlines.derivedFrom(`${kind}/${item}`)];
    return dependents.filter((name) => name.startsWith('collection/')).map((name) => name.slice('collection/'.length));
  }

  stampOf(kind: AccountRecordKind, id: string, field?: string, key?: string): HybridTimeWriterStamp | undefined {
    if (this.successor) return this.successor.stampOf(kind, id, field, key);
    const record = this.storedOf(kind, id);
    if (field === undefined) return record?.created;
    if (key !== undefined) return record?.keys[field]?.[key]?.[0];
    return record?.last[field]?.[0] ?? record?.best[field]?.stamp;
  }

  storedOf(kind: string, id: string): StampedAccountRecord | undefined {
    return this.slot(kind, id)?.record;
  }

  /** Merges a patch. Returns the record when the patch changed it. */
  apply(patch: AccountRecordPatch, stamp: HybridTimeWriterStamp, applied: number): StampedAccountRecord | undefined {
    this.patchCount += 1;
    const before = this.storedOf(patch.kind, patch.id);
    const merged = mergeAccountRecordPatch(before, patch, stamp);
    if (merged === before) return undefined;
    // `merged` is a new object, so it can be mutated. Its values are frozen when they are read.
    merged.applied = applied;
    this.put(merged);
    if (merged.kind === 'secret' && this.awaitsSecrets) this.forgetAllPlain();
    this.touch(merged.kind, merged.id, applied, new Set());
    if (before !== undefined && before.last.history !== merged.last.history) this.touchFormerHistory(before, applied);
    return merged;
  }

  /** Marks all visible histories as changed at the given time, except those whose time is the same on every node. */
  bumpHistories(applied: number): void {
    // Only an imported account has such histories, and finding them reads every record.
    const isImported = listImportedServers(this).length > 0;
    for (const id of this.outlines.inOrder('history'))
      if (!isImported || this.importedUpdateTime(id) === undefined) this.touch('history', id, applied, new Set());
  }

  /** Returns and clears the pending index changes. Call `saved` once they are on disk. */
  takeNews(): PendingAccountRecordIndexWrites {
    const { news } = this;
    this.news = { outlines: new Map(), times: new Map() };
    this.batch += 1;
    return { ...news, index: this.outlines };
  }

  saved(): void {
    this.savedBatch += 1;
    this.pinned = 0;
    this.trim();
  }

  private isSummary(entry: AccountRecordIndexEntry): boolean {
    const { applied = 0 } = entry;
    return this.outlines.isSummary(entry) && this.shownTimes.of(applied) === applied;
  }

  private readForGrouping({ kind, storedAs }: RecordGrouping, id: string) {
    // The index of an older version lacks a finished job's keys. The completed entry is saved with the next change.
    if (storedAs !== undefined && !this.successor && !this.outlines.get(kind, id)?.open)
      this.reindex(this.storedOf(kind, id) as StampedAccountRecord);
    return this.get(kind, id);
  }

  private inLogOrder(kind: AccountRecordKind, ids = this.outlines.inOrder(kind)): string[] {
    const stamped = ids.map((id) => ({ id, stamp: this.storedOf(kind, id)?.created ?? '' }));
    return stamped.sort((a, b) => Number(a.stamp > b.stamp) - Number(a.stamp < b.stamp)).map(({ id }) => id);
  }

  private getChangeTime(name: string): number {
    return this.shownTimes.of(this.times.get(name) ?? 0);
  }

  private slot(kind: string, id: string): Slot | undefined {
    const known = this.slots.get(kind)?.get(id);
    if (known || !this.read || !this.outlines.get(kind, id)) return known;
    this.trim();
    return this.cacheRecord(this.read(kind, id), 0);
  }

  private cacheRecord(record: StampedAccountRecord, batch: number): Slot {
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

  /** Evicts the records that can be reloaded from disk. */
  forgetSaved(): void {
    if (this.read === undefined) return;
    const before = [...this.slots.values()];
    this.slots.clear();
    this.loaded = 0;
    for (const slots of before) {
      for (const { record, batch } of slots.values()) if (batch > this.savedBatch) this.cacheRecord(record, batch);
    }
    this.pinned = this.loaded;
  }

  private put(record: StampedAccountRecord): void {
    this.cacheRecord(record, this.batch);
    const isNew = this.outlines.get(record.kind, record.id) === undefined;
    this.reindex(record);
    if (record.kind !== 'job' || (record.best.outcome === undefined && !isNew)) return;
    // Reindex the job's output datasets, whose summaries depend on its existence and its outcome.
    for (const id of this.madeBy(record.id)) this.reindex(this.storedOf('dataset', id) as StampedAccountRecord);
  }

  private reindex(record: StampedAccountRecord): void {
    const outline = toRecordIndexEntry(
      record,
      (job) => this.storedOf('job', job)?.best.outcome?.value as ProducedFilesByJobOutputName | undefined,
      (job) => this.storedOf('job', job),
    );
    if (this.outlines.set(record.kind, outline)) addRecordIndexEntries(this.news.outlines, record.kind, [outline]);
  }

  /** Marks a record and its dependents as changed. `seen` guards against cycles of collections. */
  private touch(kind: string, id: string, applied: number, seen: Set<string>): void {
    const name = `${kind}/${id}`;
    if (seen.has(name)) return;
    seen.add(name);
    this.shownTimes.applied(applied);
    // Read the history id from the record's index entry, which has one only for datasets and collections. A job refers
    // to a history but is not an item in it.
    const history = this.outlines.get(kind, id)?.history;
    this.changeTracker?.note(kind, id, history);
    if (kind === 'history' || kind === 'collection') this.advanceChangeTime(kind, id, applied);
    else this.forgetPlain(kind, id);
    if (history !== undefined) this.advanceChangeTime('history', history, applied);
    if (kind !== 'job' && !isHistoryItemKind(kind)) return;
    for (const dependent of this.outlines.derivedFrom(name)) {
      const [dependentKind, dependentId] = dependent.split('/') as [string, string];
      this.touch(dependentKind, dependentId, applied, seen);
    }
  }

  /** Marks an item's former history as changed. An item can move if two writers created it with the same id. */
  private touchFormerHistory({ kind, id, last }: StampedAccountRecord, applied: number): void {
    const history = last.history?.[1];
    if (!isHistoryItemKind(kind) || typeof history !== 'string') return;
    this.changeTracker?.note(kind, id, history);
    this.advanceChangeTime('history', history, applied);
  }

  private advanceChangeTime(kind: 'history' | 'collection', id: string, applied: number): void {
    const name = `${kind}/${id}`;
    this.forgetPlain(kind, id);
    if (applied <= this.getChangeTime(name)) return;
    this.times.set(name, applied);
    this.news.times.set(name, applied);
  }

  private forgetPlain(kind: string, id: string): void {
    const slot = this.slots.get(kind)?.get(id);
    if (slot?.plain === undefined) return;
    slot.formerPlain = slot.plain;
    slot.plain = undefined;
  }

  private forgetAllPlain(): void {
    this.awaitsSecrets = false;
    for (const slots of this.slots.values()) {
      for (const slot of slots.values()) {
        slot.plain = undefined;
        slot.formerPlain = undefined;
      }
    }
  }

  private openSecrets(kind: string, stored: JsonObject): JsonObject {
    if (this.secrets === undefined || kind === 'secret') return stored;
    // Most accounts have no secrets, so their records need not be searched.
    const opened =
      this.outlines.entriesOf('secret').length > 0 ? this.secrets.openRecord(this, kind, stored) : undefined;
    if (!opened?.isWhole) this.awaitsSecrets = true;
    return opened?.record ?? stored;
  }

  private plain(kind: AccountRecordKind, outline: AccountRecordIndexEntry): AccountRecordsByKind[AccountRecordKind] {
    const slot = this.slot(kind, outline.id);
    if (slot === undefined) throw new Error(`${kind} ${outline.id} is indexed but has no record`);
    if (slot.plain === undefined) {
      const { formerPlain } = slot;
      const plain = formerPlain
        ? ({ ...formerPlain } as JsonObject)
        : this.openSecrets(kind, toPlainRecord(slot.record) as JsonObject);
      plain.applied = this.shownTimes.notBefore(this.getAppliedTime(slot.record, outline), Number(plain.writtenAt));
      // Entries are validated before they are applied, so a created record has its kind's shape.
      slot.plain = (formerPlain
        ? Object.freeze(plain)
        : deepFreeze(plain)) as unknown as AccountRecordsByKind[AccountRecordKind];
      slot.formerPlain = undefined;
    }
    return slot.plain;
  }

  private getAppliedTime({ kind, id, applied }: StampedAccountRecord, { from = [] }: AccountRecordIndexEntry): number {
    if (kind !== 'dataset') return Math.max(this.shownTimes.of(applied), this.getChangeTime(`${kind}/${id}`));
    const sources = from.map((name) => {
      const [sourceKind, sourceId] = name.split('/') as [string, string];
      return this.storedOf(sourceKind, sourceId)?.applied ?? 0;
    });
    return Math.max(...[applied, ...sources].map((time) => this.shownTimes.of(time)));
  }
}

/** Returns canonical JSON of all visible records, without `applied`. It is equal on all nodes with the same entries. */
export function viewToCanonicalJson(view: AccountView): string {
  const visible: JsonObject = {};
  for (const kind of Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS) as AccountRecordKind[]) {
    const records: JsonObject = {};
    for (const { applied: _, ...record } of view.list(kind)) records[record.id] = record as unknown as JsonObject;
    visible[kind] = records;
  }
  return canonicalJson(visible);
}
