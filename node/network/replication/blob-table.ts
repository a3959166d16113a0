/**
 * Stores the ledger's blobs on disk, indexed by the set of holders that confirmed them. Memory use grows with the
 * number of holder sets, not of blobs. The namespaces, as key → value:
 * - `ledger.blobs`: blob → JSON: size, since, by (holder number and time of each confirmation)
 * - `ledger.holders`: number → JSON: peer, storeId. A number without a row counts as no holder.
 * - `ledger.sets`: set → JSON: blobs, bytes
 * - `ledger.index`: set/since/blob → size
 * - `ledger.own`: `index` → marks the index as complete; `holder` → the highest number ever assigned
 * Invalidating a holder's store deletes one row, however many blobs it had confirmed. Sets and index are derived from
 * the blobs. They are rebuilt if incomplete, or if an earlier version has written its one row per confirmation
 * (`ledger.confirmed`: blob/peer → JSON: storeId, at).
 * Each change is a read-modify-write, so changes are serialised, and waiting ones share a batch.
 */
import { z } from 'zod';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { BlobCountsByHolderSet, type HolderSetBlobTotals } from './holder-sets.js';

export interface BlobHolderConfirmationsRow {
  size: number;
  since: number;
  by: readonly (readonly [holder: number, at: number])[];
}

/** A pseudo-confirmation, with the unused holder number 0, that marks a blob as having lost at least one copy. */
export const LOST_BLOB_COPY_MARKER = [0, 0] as const;

/** Returns a row's confirmations without the lost holders, adding the lost-copy marker if any was removed. */
export function removeLostHolders(
  { by }: BlobHolderConfirmationsRow,
  isGone: (holder: number) => boolean,
): BlobHolderConfirmationsRow['by'] {
  const left = by.filter(([holder]) => holder !== LOST_BLOB_COPY_MARKER[0] && !isGone(holder));
  return left.length === by.length ? by : [LOST_BLOB_COPY_MARKER, ...left];
}

/** Computes a blob's new ledger row. Undefined means no row; returning the same object means no change. */
export type BlobHolderConfirmationsUpdater = (
  row: BlobHolderConfirmationsRow | undefined,
  blob: BlobId,
) => BlobHolderConfirmationsRow | undefined;

export interface BlobsByHolderSetIndexEntry {
  blob: BlobId;
  size: number;
  /** The blob's index key, used as the cursor for the next page. */
  key: string;
}

interface PendingChange {
  blobs: readonly BlobId[];
  edit: BlobHolderConfirmationsUpdater;
  also: readonly KeyValueWriteOp[];
  resolve: (changed: BlobId[]) => void;
  reject: (error: unknown) => void;
}

const count = z.number().int().nonnegative();
const blobShape = z.object({
  size: count,
  since: z.number(),
  by: z.array(z.tuple([count, z.number()])).default([]),
});
const holderShape = z.object({ peer: z.string(), storeId: z.string() });
const setShape = z.object({ blobs: count, bytes: count });
const confirmedShape = z.object({ storeId: z.string(), at: z.number() });

const NS_BLOBS = 'ledger.blobs';
const NS_HOLDERS = 'ledger.holders';
const NS_SETS = 'ledger.sets';
const NS_INDEX = 'ledger.index';
const NS_OWN = 'ledger.own';
const NS_CONFIRMED = 'ledger.confirmed';
const COMPLETE = { ns: NS_OWN, key: 'index' };
/** Maximum number of rows written in one batch or read concurrently. */
const ROWS_PER_BATCH = 4096;

export class BlobHolderConfirmationsTable {
  private readonly holders = new Map<number, { peer: string; storeId: string }>();
  private highest = 0;
  readonly sets = new BlobCountsByHolderSet(this.holders);
  private readonly numbering = new Map<string, Promise<number>>();
  /** The rows that were last written. A new file's row is read about ten times until the file is safe. */
  private readonly recentRows = new LruCache<BlobId, BlobHolderConfirmationsRow>(ROWS_PER_BATCH);
  private waiting: PendingChange[] = [];
  private flushing: Promise<void> | undefined;
  /**
   * Whether the in-memory holders and totals must be reloaded, because a failed write can still appear after the store
   * is reopened.
   */
  private needsReload = false;

  constructor(private readonly store: KeyValueStore) {}

  async start(): Promise<void> {
    const isComplete = (await this.store.get(COMPLETE.ns, COMPLETE.key)) !== undefined;
    const isOld = await isAny(this.store.iterate(NS_CONFIRMED, { limit: 1 }));
    if (isOld) {
      await this.store.commit([{ ...COMPLETE, delete: true }]);
      await this.load();
      await this.migrateOldRows();
    }
    if (!isComplete || isOld) await this.index();
    await this.load();
  }

  /** Deletes all holders' blob confirmations. Must be called before `start`. */
  async forgetHolders(): Promise<void> {
    for (const ns of [NS_HOLDERS, NS_CONFIRMED]) await this.clear(ns);
  }

  /**
   * Lists the peers and store ids that have confirmations. A peer appears twice only until its older store is
   * invalidated.
   */
  stores(): Iterable<{ peer: string; storeId: string }> {
    return this.holders.values();
  }

  holder(number: number): { peer: string; storeId: string } | undefined {
    return this.holders.get(number);
  }

  /** Returns the holder number for a peer and store id, assigning one at first use. */
  async number(peer: string, storeId: string): Promise<number> {
    for (const [number, one] of this.holders) if (one.peer === peer && one.storeId === storeId) return number;
    const name = `${storeId}/${peer}`;
    const numbering = this.numbering.get(name) ?? this.add(peer, storeId).finally(() => this.numbering.delete(name));
    this.numbering.set(name, numbering);
    return numbering;
  }

  /** Returns the holder numbers of all of a peer's stores, except the store `except`. */
  numbersOf(peer: string, except: string | undefined): number[] {
    return [...this.holders].flatMap(([number, one]) => (one.peer === peer && one.storeId !== except ? [number] : []));
  }

  forgetOps(numbers: readonly number[]): KeyValueWriteOp[] {
    return numbers.map((number) => ({ ns: NS_HOLDERS, key: String(number), delete: true }));
  }

  /** Removes the holder numbers from memory. Call it after committing `forgetOps`. */
  forget(numbers: readonly number[]): void {
    for (const number of numbers) this.holders.delete(number);
  }

  async rows(blobs: Iterable<BlobId>): Promise<Map<BlobId, BlobHolderConfirmationsRow>> {
    const rows = new Map<BlobId, BlobHolderConfirmationsRow>();
    const ids = [...new Set(blobs)];
    for (let first = 0; first < ids.length; first += ROWS_PER_BATCH) {
      await Promise.all(
        ids.slice(first, first + ROWS_PER_BATCH).map(async (blob) => {
          const row = this.recentRows.get(blob) ?? (await this.readRow(blob));
          if (row !== undefined) rows.set(blob, row);
        }),
      );
    }
    return rows;
  }

  async *all(): AsyncIterable<[BlobId, BlobHolderConfirmationsRow]> {
    for await (const [blob, bytes] of this.store.iterate(NS_BLOBS))
      yield [blob, blobShape.parse(parseStoredJson(bytes))];
  }

  /** Returns one page of a holder set's blobs, oldest first. */
  async slice(set: string, limit: number, after?: string): Promise<BlobsByHolderSetIndexEntry[]> {
    const range = { ...(after === undefined ? { gte: `${set}/` } : { gt: after }), lt: getRangeEnd(set), limit };
    const found: BlobsByHolderSetIndexEntry[] = [];
    for await (const [key, bytes] of this.store.iterate(NS_INDEX, range)) {
      found.push({ blob: key.slice(set.length + 2 + SINCE_DIGITS), size: Number(Buffer.from(bytes).toString()), key });
    }
    return found;
  }

  /**
   * Applies `edit` to the blobs' rows, and returns the changed blobs once they are on disk. `also` is committed in the
   * same batch.
   */
  change(
    blobs: readonly BlobId[],
    edit: BlobHolderConfirmationsUpdater,
    also: readonly KeyValueWriteOp[] = [],
  ): Promise<BlobId[]> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ blobs, edit, also, resolve, reject });
      this.flushing ??= this.flush();
    });
  }

  private async readRow(blob: BlobId): Promise<BlobHolderConfirmationsRow | undefined> {
    const bytes = await this.store.get(NS_BLOBS, blob);
    return bytes && blobShape.parse(parseStoredJson(bytes));
  }

  private async flush(): Promise<void> {
    while (this.waiting.length > 0) {
      const group: PendingChange[] = [];
      let rows = 0;
      while (this.waiting.length > 0 && rows < ROWS_PER_BATCH) {
        const next = this.waiting.shift() as PendingChange;
        group.push(next);
        rows += next.blobs.length;
      }
      try {
        const changed = await this.apply(group);
        for (const [index, { resolve }] of group.entries()) resolve(changed[index] ?? []);
      } catch (error) {
        this.needsReload = true;
        for (const { reject } of group) reject(error);
      }
    }
    this.flushing = undefined;
  }

  private async apply(group: readonly PendingChange[]): Promise<BlobId[][]> {
    if (this.needsReload) {
      // Write before reading: after a failure, a write reopens the store, and only then do reads reflect the disk.
      await this.store.commit([{ ...COMPLETE, value: '1' }]);
      await this.load();
      this.needsReload = false;
    }
    const before = await this.rows(group.flatMap(({ blobs }) => blobs));
    const after = new Map<BlobId, BlobHolderConfirmationsRow | undefined>(before);
    const changed = group.map(({ blobs, edit }) =>
      blobs.filter((blob) => {
        const row = after.get(blob);
        const next = edit(row, blob);
        after.set(blob, next);
        return next !== row;
      }),
    );
    const ops = group.flatMap(({ also }) => also);
    const totals = new Totals((name) => this.sets.get(name));
    for (const [blob, next] of after) {
      const row = before.get(blob);
      if (row === next) continue;
      if (row !== undefined) {
        ops.push({ ns: NS_INDEX, key: indexKey(blob, row), delete: true });
        totals.remove(blob, row);
      }
      if (next === undefined) ops.push({ ns: NS_BLOBS, key: blob, delete: true });
      else {
        ops.push(json(NS_BLOBS, blob, next), indexRow(blob, next));
        totals.add(blob, next);
      }
    }
    // Until the commit has succeeded, only the store knows which version of a row is valid.
    for (const blob of after.keys()) this.recentRows.delete(blob);
    await this.store.commit([...ops, ...totals.ops()]);
    for (const [blob, row] of after) if (row !== undefined) this.recentRows.set(blob, row);
    for (const set of totals.changed.values()) {
      if (set.blobs > 0 && set.isOldestGone) set.oldest = await this.oldest(set.name, set.oldest);
    }
    for (const { name, blobs, bytes, oldest } of totals.changed.values()) this.sets.put({ name, blobs, bytes, oldest });
    return changed;
  }

  /**
   * Returns the sort key of a holder set's oldest blob at or after `from`. Starting there avoids LevelDB's slow scan
   * over deleted rows.
   */
  private async oldest(set: string, from: string): Promise<string> {
    const range = { gte: `${set}/${from}`, lt: getRangeEnd(set), limit: 1 };
    for await (const [key] of this.store.iterate(NS_INDEX, range)) return key.slice(set.length + 1);
    return from;
  }

  private async load(): Promise<void> {
    const highest = count.default(0).parse(parseStoredJson(await this.store.get(NS_OWN, 'holder')));
    const sets: HolderSetBlobTotals[] = [];
    for await (const [name, bytes] of this.store.iterate(NS_SETS))
      sets.push({ name, ...setShape.parse(parseStoredJson(bytes)), oldest: await this.oldest(name, '') });
    const holders: [number, z.output<typeof holderShape>][] = [];
    for await (const [number, bytes] of this.store.iterate(NS_HOLDERS))
      holders.push([Number(number), holderShape.parse(parseStoredJson(bytes))]);
    // Replace the in-memory holders and totals synchronously, so that no reader sees them partly loaded.
    this.highest = Math.max(this.highest, highest);
    this.holders.clear();
    for (const [number, holder] of holders) this.holders.set(number, holder);
    this.sets.clear();
    for (const set of sets) this.sets.put(set);
  }

  /** Rebuilds the holder sets and the index from the blob rows. */
  private async index(): Promise<void> {
    for (const ns of [NS_INDEX, NS_SETS]) await this.clear(ns);
    const totals = new Totals(() => undefined);
    let ops: KeyValueWriteOp[] = [];
    for await (const [blob, row] of this.all()) {
      totals.add(blob, row);
      if (ops.push(indexRow(blob, row)) < ROWS_PER_BATCH) continue;
      await this.store.commit(ops);
      ops = [];
    }
    await this.store.commit([...ops, ...totals.ops(), { ...COMPLETE, value: '1' }]);
  }

  /** Migrates the confirmation rows of an earlier version. Each is deleted in the batch that converts it. */
  private async migrateOldRows(): Promise<void> {
    let found = new Map<BlobId, [number, number][]>();
    let old: KeyValueWriteOp[] = [];
    const migrateBatch = async () => {
      const rows = await this.rows(found.keys());
      const merged = [...rows].map(([blob, row]) =>
        json(NS_BLOBS, blob, { ...row, by: [...new Map([...row.by, ...(found.get(blob) ?? [])])] }),
      );
      await this.store.commit([...merged, ...old]);
      found = new Map();
      old = [];
    };
    for await (const [key, bytes] of this.store.iterate(NS_CONFIRMED)) {
      const slash = key.lastIndexOf('/');
      const { storeId, at } = confirmedShape.parse(parseStoredJson(bytes));
      const blob = key.slice(0, slash);
      const by = found.get(blob) ?? [];
      by.push([await this.number(key.slice(slash + 1), storeId), at]);
      found.set(blob, by);
      if (old.push({ ns: NS_CONFIRMED, key, delete: true }) >= ROWS_PER_BATCH) await migrateBatch();
    }
    await migrateBatch();
  }

  private async clear(ns: string): Promise<void> {
    let ops: KeyValueWriteOp[] = [];
    for await (const [key] of this.store.iterate(ns)) {
      if (ops.push({ ns, key, delete: true }) < ROWS_PER_BATCH) continue;
      await this.store.commit(ops);
      ops = [];
    }
    await this.store.commit(ops);
  }

  private async add(peer: string, storeId: string): Promise<number> {
    this.highest += 1;
    const number = this.highest;
    await this.store.commit([json(NS_HOLDERS, String(number), { peer, storeId }), json(NS_OWN, 'holder', number)]);
    this.holders.set(number, { peer, storeId });
    return number;
  }
}

/** Accumulates the totals that the holder sets will have once a batch is written. */
class Totals {
  readonly changed = new Map<string, HolderSetBlobTotals & { isOldestGone: boolean }>();

  constructor(private readonly before: (name: string) => HolderSetBlobTotals | undefined) {}

  add(blob: BlobId, row: BlobHolderConfirmationsRow): void {
    const set = this.of(row);
    set.blobs += 1;
    set.bytes += row.size;
    const sortKey = getSortKey(blob, row);
    if (sortKey >= set.oldest) return;
    set.oldest = sortKey;
    set.isOldestGone = false;
  }

  remove(blob: BlobId, row: BlobHolderConfirmationsRow): void {
    const set = this.of(row);
    set.blobs -= 1;
    set.bytes -= row.size;
    set.isOldestGone ||= getSortKey(blob, row) === set.oldest;
  }

  ops(): KeyValueWriteOp[] {
    return [...this.changed.values()].map(({ name, blobs, bytes }) =>
      blobs > 0 ? json(NS_SETS, name, { blobs, bytes }) : { ns: NS_SETS, key: name, delete: true },
    );
  }

  private of(row: BlobHolderConfirmationsRow): HolderSetBlobTotals & { isOldestGone: boolean } {
    const name = getSetName(row);
    const known = this.changed.get(name);
    if (known !== undefined) return known;
    const before = this.before(name) ?? { name, blobs: 0, bytes: 0, oldest: LAST };
    const set = { ...before, isOldestGone: false };
    this.changed.set(name, set);
    return set;
  }
}

const SINCE_DIGITS = 15;
/** A sentinel that sorts after every index position. */
const LAST = '~';

function getSetName({ by }: BlobHolderConfirmationsRow): string {
  return by
    .map(([holder]) => holder)
    .sort((a, b) => a - b)
    .join('.');
}

function indexKey(blob: BlobId, row: BlobHolderConfirmationsRow): string {
  return `${getSetName(row)}/${getSortKey(blob, row)}`;
}

function indexRow(blob: BlobId, row: BlobHolderConfirmationsRow): KeyValueWriteOp {
  return { ns: NS_INDEX, key: indexKey(blob, row), value: String(row.size) };
}

/** Returns a blob's sort key within its holder set: the time it was accepted, then its id. */
function getSortKey(blob: BlobId, { since }: BlobHolderConfirmationsRow): string {
  return `${String(Math.max(0, Math.trunc(since))).padStart(SINCE_DIGITS, '0')}/${blob}`;
}

/** Returns the exclusive upper limit of a set's index keys ("0" sorts directly after "/"). */
function getRangeEnd(set: string): string {
  return `${set}0`;
}

async function isAny(rows: AsyncIterable<unknown>): Promise<boolean> {
  for await (const _ of rows) return true;
  return false;
}

function json(ns: string, key: string, value: unknown): KeyValueWriteOp {
  return { ns, key, value: JSON.stringify(value) };
}
