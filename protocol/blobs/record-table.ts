/**
 * The blob records in the store, behind a bounded cache. One group of changes is written at a time, each computed from
 * the current record and committed with the new totals, so a crash cannot separate the two. Earlier versions do not
 * update the totals, so every start counts again (folder-comparison.ts).
 * Stored in `blob`: BLOB → JSON record. In `blob-summary`: `totals` → JSON, which can be deleted at any time.
 */
import { z } from 'zod';
import { isDomainError } from '../runtime/errors.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../runtime/store/store.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { BlobId } from './blob.js';
import { blobErrors } from './errors.js';
import { RecordTally } from './record-tally.js';

export const BLOB_INDEX_DB_NAMESPACE = 'blob';
export const BLOB_SUMMARY_DB_NAMESPACE = 'blob-summary';
export const FIRST_FOLDER_ID = 'first';
export const QUARANTINE_PLACE = 'quarantine';

const recordSchema = z.object({
  size: z.number().int().min(0),
  /** When the blob was stored, or last confirmed to a caller that relies on it. */
  addedAt: z.number(),
  state: z.enum(['here', 'quarantined']),
  reason: z.string().optional(),
  /** The added storage folder in which the file was last seen. Earlier versions ignore it, and may drop it. */
  folder: z.string().optional(),
});
const totalsSchema = z.array(z.tuple([z.string(), z.object({ files: z.number(), bytes: z.number() })]));

export type BlobRecord = z.output<typeof recordSchema>;
export type BlobRecordPage = [BlobId, BlobRecord][];
export type BlobRecordStore = Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;

export interface RecordTableLimits {
  cachedRecords: number;
  /** The number of records or file names that a scan handles at a time. */
  pageSize: number;
}

export interface RecordEdit {
  id: BlobId;
  /** Returns the new record, undefined to delete it, or `current` itself to change nothing. */
  change(current: BlobRecord | undefined): BlobRecord | undefined;
  /** Further operations, which are committed only if the record changes. */
  ops?: readonly KeyValueWriteOp[];
  /** Called in the same tick in which the change becomes visible. */
  onSaved?(): void;
}

export interface RecordChange {
  id: BlobId;
  before: BlobRecord | undefined;
  after: BlobRecord | undefined;
}

export class BlobRecordTable {
  readonly changes = new Listeners<RecordChange>();
  tally = new RecordTally();
  /** Whether the store has totals. It lacks them until this version has counted its records once. */
  hasTotals = false;
  /** The cache's two generations, with null for an absent blob. Evicting singly from a large `Map` is slow. */
  private recent = new Map<BlobId, BlobRecord | null>();
  private older = new Map<BlobId, BlobRecord | null>();
  /** The records that are being replaced. Readers get these, although the store may show the new ones already. */
  private readonly replaced = new Map<BlobId, BlobRecord | undefined>();
  private readonly writing = new Semaphore(1);
  private nextGroup: { edits: RecordEdit[]; saved: Promise<void> } | undefined;
  /** The count in progress, which covers the ids up to `last`. */
  private count: { tally: RecordTally; last: BlobId } | undefined;

  constructor(
    private readonly store: BlobRecordStore,
    private readonly limits: RecordTableLimits,
  ) {}

  async open(): Promise<void> {
    const totals = await readSummaryRow(this.store, 'totals', totalsSchema);
    this.hasTotals = totals !== undefined;
    this.tally = new RecordTally(totals);
  }

  /** @throws `store/failed` while the store is being reopened, unless the record is cached */
  get(id: BlobId): BlobRecord | undefined {
    if (this.replaced.has(id)) return this.replaced.get(id);
    let record = this.recent.get(id);
    if (record !== undefined) return record ?? undefined;
    record = this.older.get(id);
    if (record === undefined) {
      const value = this.store.getSync(BLOB_INDEX_DB_NAMESPACE, id);
      record = value === undefined ? null : parseBlobRecord(id, value);
    }
    this.cache(id, record);
    return record ?? undefined;
  }

  /** Like `get`, but waits while the store is being reopened. */
  async read(id: BlobId): Promise<BlobRecord | undefined> {
    try {
      return this.get(id);
    } catch (error) {
      if (!isDomainError(error, 'store/failed')) throw error;
      await this.store.get(BLOB_INDEX_DB_NAMESPACE, id);
      return this.get(id);
    }
  }

  /** Reads a record for a scan, off the main thread and past the cache. It may be outdated when it arrives. */
  async peek(id: BlobId): Promise<BlobRecord | undefined> {
    const value = await this.store.get(BLOB_INDEX_DB_NAMESPACE, id);
    return value && parseBlobRecord(id, value);
  }

  /** Returns what has become of a record since a scan read it, as far as the cache knows. */
  refresh(id: BlobId, scanned: BlobRecord): BlobRecord | undefined {
    if (this.replaced.has(id)) return this.get(id);
    const cached = (this.recent.has(id) ? this.recent : this.older).get(id);
    return cached === undefined ? scanned : (cached ?? undefined);
  }

  /** Yields all records in id order. No iterator stays open between pages, so the caller may take its time. */
  async *pages(after = ''): AsyncGenerator<BlobRecordPage, void, undefined> {
    for (let last: BlobId | undefined = after; last !== undefined;) {
      const page = await this.readPage(last);
      last = page[this.limits.pageSize - 1]?.[0];
      if (page.length > 0) yield page;
    }
  }

  /** Commits the edits atomically, together with those of concurrent callers. */
  edit(edits: readonly RecordEdit[]): Promise<void> {
    if (edits.length === 0) return Promise.resolve();
    if (this.nextGroup === undefined) {
      const group: RecordEdit[] = [];
      const saved = this.writing.enter().then(() => {
        this.nextGroup = undefined;
        return this.write(group).finally(() => this.writing.leave());
      });
      this.nextGroup = { edits: group, saved };
    }
    for (const edit of edits) this.nextGroup.edits.push(edit);
    return this.nextGroup.saved;
  }

  /** Like `pages`, but counts the records while they change, and finally replaces `tally`. Calls must not overlap. */
  async *recount(): AsyncGenerator<BlobRecordPage, void, undefined> {
    const count = { tally: new RecordTally(), last: '' };
    const countPage = async () => {
      const page = await this.readPage(count.last);
      for (const [id, after] of page) {
        addChange(count.tally, { id, before: undefined, after });
        count.last = id;
      }
      if (page.length < this.limits.pageSize) {
        this.count = undefined;
        await this.replaceTally(count.tally);
      }
      return page;
    };
    this.count = count;
    try {
      while (this.count !== undefined) yield await this.writing.run(countPage);
    } finally {
      this.count = undefined;
    }
  }

  private async replaceTally(tally: RecordTally): Promise<void> {
    const isStored = this.hasTotals && createTotalsOp(tally).value === createTotalsOp(this.tally).value;
    this.tally = tally;
    this.hasTotals = true;
    if (isStored) return;
    // A full disk must not stop the comparison. The next change writes the totals again.
    await this.store.commit([createTotalsOp(tally)]).catch(() => {});
  }

  private async readPage(gt: BlobId): Promise<BlobRecordPage> {
    const page: BlobRecordPage = [];
    for await (const [id, value] of this.store.iterate(BLOB_INDEX_DB_NAMESPACE, { gt, limit: this.limits.pageSize }))
      page.push([id, parseBlobRecord(id, value)]);
    return page;
  }

  private async write(edits: readonly RecordEdit[]): Promise<void> {
    try {
      for (const { id } of edits) this.replaced.set(id, await this.read(id));
      const { ops, changes } = this.plan(edits);
      if (ops.length > 0) await this.store.commit(ops);
      this.replaced.clear();
      for (const [change, edit] of changes) {
        this.apply(change);
        edit.onSaved?.();
      }
    } finally {
      this.replaced.clear();
    }
  }

  private plan(edits: readonly RecordEdit[]): { ops: KeyValueWriteOp[]; changes: [RecordChange, RecordEdit][] } {
    const records = new Map(this.replaced);
    const tally = new RecordTally(this.tally.totals);
    const ops: KeyValueWriteOp[] = [];
    const changes: [RecordChange, RecordEdit][] = [];
    for (const edit of edits) {
      const { id } = edit;
      const before = records.get(id);
      const after = edit.change(before);
      if (after === before) continue;
      records.set(id, after);
      addChange(tally, { id, before, after });
      changes.push([{ id, before, after }, edit]);
      const row = { ns: BLOB_INDEX_DB_NAMESPACE, key: id };
      ops.push(after ? { ...row, value: JSON.stringify(after) } : { ...row, delete: true }, ...(edit.ops ?? []));
    }
    if (ops.length > 0 && this.hasTotals) ops.push(createTotalsOp(tally));
    return { ops, changes };
  }

  private apply(change: RecordChange): void {
    this.cache(change.id, change.after ?? null);
    addChange(this.tally, change);
    if (this.count !== undefined && change.id <= this.count.last) addChange(this.count.tally, change);
    this.changes.tell(change);
  }

  private cache(id: BlobId, record: BlobRecord | null): void {
    if (this.recent.size >= this.limits.cachedRecords / 2) {
      this.older = this.recent;
      this.recent = new Map();
    }
    this.recent.set(id, record);
  }
}

export function getRecordPlace({ state, folder = FIRST_FOLDER_ID }: BlobRecord): string {
  return state === 'here' ? folder : QUARANTINE_PLACE;
}

export function parseBlobRecord(id: BlobId, value: Uint8Array): BlobRecord {
  try {
    return recordSchema.parse(parseStoredJson(value));
  } catch (cause) {
    throw blobErrors('bad-record', { blob: id }, { cause });
  }
}

/** Reads a derived row. A damaged one counts as absent, and is rebuilt. */
export async function readSummaryRow<T>(store: BlobRecordStore, key: string, schema: z.ZodType<T>) {
  const value = await store.get(BLOB_SUMMARY_DB_NAMESPACE, key);
  try {
    return schema.parse(parseStoredJson(value));
  } catch {
    return undefined;
  }
}

function addChange(tally: RecordTally, { id, before, after }: RecordChange): void {
  if (before !== undefined) tally.add(id, getRecordPlace(before), before.size, -1);
  if (after !== undefined) tally.add(id, getRecordPlace(after), after.size, 1);
}

function createTotalsOp({ totals }: RecordTally) {
  const sorted = [...totals].sort(([a], [b]) => (a < b ? -1 : 1));
  return { ns: BLOB_SUMMARY_DB_NAMESPACE, key: 'totals', value: JSON.stringify(sorted), isDerived: true } as const;
}
