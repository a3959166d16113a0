/**
 * The blobs of the ledger on the disk, with an index by who has confirmed them. Memory has a line for each set of holders
 * and none for a blob.
 *
 * | namespace      | key              | value                                                          |
 * |----------------|------------------|----------------------------------------------------------------|
 * | ledger.blobs   | blob             | JSON: size, since, by: number of the holder and time, for each |
 * | ledger.holders | number           | JSON: peer, storeId; without its row a number counts for nobody |
 * | ledger.sets    | set              | JSON: blobs, bytes                                             |
 * | ledger.index   | set/since/blob   | size                                                           |
 * | ledger.own     | index, holder    | the index is complete · the highest number ever given          |
 *
 * A holder that lost its store loses its number, which is one row, however much it had confirmed. Sets and index follow
 * from the blobs: they are made anew when they are not complete, or when an earlier version has written here, which
 * noted confirmations as rows of their own (`ledger.confirmed`: blob/peer, JSON: storeId, at).
 *
 * Each change reads what it changes, so changes are made one after the other; those that wait go into one batch.
 */
import { z } from 'zod';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { type HolderSet, HolderSets } from './holder-sets.js';

export interface BlobRow {
  size: number;
  since: number;
  by: readonly (readonly [holder: number, at: number])[];
}

/** No holder has the number 0. In a row it stands for all copies that the blob has lost. */
export const LOST = [0, 0] as const;

/** The row's holders without those that are gone, and with the mark of that loss. */
export function without({ by }: BlobRow, isGone: (holder: number) => boolean): BlobRow['by'] {
  const left = by.filter(([holder]) => holder !== LOST[0] && !isGone(holder));
  return left.length === by.length ? by : [LOST, ...left];
}

/** Undefined: not there, or to be deleted. Returns the same row when nothing is to change. */
export type Edit = (row: BlobRow | undefined, blob: BlobId) => BlobRow | undefined;

export interface IndexedBlob {
  blob: BlobId;
  size: number;
  /** Where the next slice goes on. */
  key: string;
}

interface Waiting {
  blobs: readonly BlobId[];
  edit: Edit;
  also: readonly StoreOp[];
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
/** Rows in one batch, or read at once. */
const ROWS_AT_ONCE = 4096;

export class BlobTable {
  private readonly holders = new Map<number, { peer: string; storeId: string }>();
  private highest = 0;
  readonly sets = new HolderSets(this.holders);
  private readonly numbering = new Map<string, Promise<number>>();
  private waiting: Waiting[] = [];
  private flushing: Promise<void> | undefined;
  /** A write failed: it may be there all the same, once the store was opened again. */
  private isDoubtful = false;

  constructor(private readonly store: Store) {}

  async start(): Promise<void> {
    const isComplete = (await this.store.get(COMPLETE.ns, COMPLETE.key)) !== undefined;
    const isOld = await isAny(this.store.iterate(NS_CONFIRMED, { limit: 1 }));
    if (isOld) {
      await this.store.commit([{ ...COMPLETE, delete: true }]);
      await this.load();
      await this.takeOver();
    }
    if (!isComplete || isOld) await this.index();
    await this.load();
  }

  /** In place of the start: leaves the rows as format 1 has them. Cut short anywhere, `start` takes them over again. */
  async giveBack(): Promise<void> {
    await this.start();
    let ops: StoreOp[] = [{ ...COMPLETE, delete: true }];
    for await (const [blob, { size, since, by }] of this.all()) {
      for (const [number, at] of by) {
        const holder = this.holders.get(number);
        if (holder) ops.push(json(NS_CONFIRMED, `${blob}/${holder.peer}`, { storeId: holder.storeId, at }));
      }
      if (ops.push(json(NS_BLOBS, blob, { size, since })) < ROWS_AT_ONCE) continue;
      await this.store.commit(ops);
      ops = [];
    }
    await this.store.commit(ops);
    for (const ns of [NS_INDEX, NS_SETS, NS_HOLDERS]) await this.clear(ns);
  }

  /** Before the start: nobody's word counts any more. */
  async forgetHolders(): Promise<void> {
    for (const ns of [NS_HOLDERS, NS_CONFIRMED]) await this.clear(ns);
  }

  /** Who has confirmed something out of which store; one peer twice only until its older store lapses. */
  stores(): Iterable<{ peer: string; storeId: string }> {
    return this.holders.values();
  }

  holder(number: number): { peer: string; storeId: string } | undefined {
    return this.holders.get(number);
  }

  /** The number of a holder with that store: a new one the first time. */
  async number(peer: string, storeId: string): Promise<number> {
    for (const [number, one] of this.holders) if (one.peer === peer && one.storeId === storeId) return number;
    const name = `${storeId}/${peer}`;
    const numbering = this.numbering.get(name) ?? this.add(peer, storeId).finally(() => this.numbering.delete(name));
    this.numbering.set(name, numbering);
    return numbering;
  }

  /** Those of a peer's stores but one. */
  numbersOf(peer: string, except: string | undefined): number[] {
    return [...this.holders].flatMap(([number, one]) => (one.peer === peer && one.storeId !== except ? [number] : []));
  }

  forgetOps(numbers: readonly number[]): StoreOp[] {
    return numbers.map((number) => ({ ns: NS_HOLDERS, key: String(number), delete: true }));
  }

  /** After `forgetOps` were written. */
  forget(numbers: readonly number[]): void {
    for (const number of numbers) this.holders.delete(number);
  }

  async rows(blobs: Iterable<BlobId>): Promise<Map<BlobId, BlobRow>> {
    const rows = new Map<BlobId, BlobRow>();
    const ids = [...new Set(blobs)];
    for (let first = 0; first < ids.length; first += ROWS_AT_ONCE) {
      await Promise.all(
        ids.slice(first, first + ROWS_AT_ONCE).map(async (blob) => {
          const bytes = await this.store.get(NS_BLOBS, blob);
          if (bytes !== undefined) rows.set(blob, blobShape.parse(readJson(bytes)));
        }),
      );
    }
    return rows;
  }

  async *all(): AsyncIterable<[BlobId, BlobRow]> {
    for await (const [blob, bytes] of this.store.iterate(NS_BLOBS)) yield [blob, blobShape.parse(readJson(bytes))];
  }

  /** Blobs of one set, the oldest first. */
  async slice(set: string, limit: number, after?: string): Promise<IndexedBlob[]> {
    const range = { ...(after === undefined ? { gte: `${set}/` } : { gt: after }), lt: endOf(set), limit };
    const found: IndexedBlob[] = [];
    for await (const [key, bytes] of this.store.iterate(NS_INDEX, range)) {
      found.push({ blob: key.slice(set.length + 2 + SINCE_DIGITS), size: Number(Buffer.from(bytes).toString()), key });
    }
    return found;
  }

  /** Resolves, with those that changed, when it is on the disk; `also` goes into the same batch. */
  change(blobs: readonly BlobId[], edit: Edit, also: readonly StoreOp[] = []): Promise<BlobId[]> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ blobs, edit, also, resolve, reject });
      this.flushing ??= this.flush();
    });
  }

  private async flush(): Promise<void> {
    while (this.waiting.length > 0) {
      const group: Waiting[] = [];
      let rows = 0;
      while (this.waiting.length > 0 && rows < ROWS_AT_ONCE) {
        const next = this.waiting.shift() as Waiting;
        group.push(next);
        rows += next.blobs.length;
      }
      try {
        const changed = await this.apply(group);
        for (const [index, { resolve }] of group.entries()) resolve(changed[index] ?? []);
      } catch (error) {
        this.isDoubtful = true;
        for (const { reject } of group) reject(error);
      }
    }
    this.flushing = undefined;
  }

  private async apply(group: readonly Waiting[]): Promise<BlobId[][]> {
    if (this.isDoubtful) {
      // A write opens the store again; only then is what it has the truth.
      await this.store.commit([{ ...COMPLETE, value: '1' }]);
      await this.load();
      this.isDoubtful = false;
    }
    const before = await this.rows(group.flatMap(({ blobs }) => blobs));
    const after = new Map<BlobId, BlobRow | undefined>(before);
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
    await this.store.commit([...ops, ...totals.ops()]);
    for (const set of totals.changed.values()) {
      if (set.blobs > 0 && set.isOldestGone) set.oldest = await this.oldest(set.name, set.oldest);
    }
    for (const { name, blobs, bytes, oldest } of totals.changed.values()) this.sets.put({ name, blobs, bytes, oldest });
    return changed;
  }

  /** The first from there on: LevelDB is slow to pass over the many rows before it that went. */
  private async oldest(set: string, from: string): Promise<string> {
    const range = { gte: `${set}/${from}`, lt: endOf(set), limit: 1 };
    for await (const [key] of this.store.iterate(NS_INDEX, range)) return key.slice(set.length + 1);
    return from;
  }

  private async load(): Promise<void> {
    const highest = count.default(0).parse(readJson(await this.store.get(NS_OWN, 'holder')));
    const sets: HolderSet[] = [];
    for await (const [name, bytes] of this.store.iterate(NS_SETS))
      sets.push({ name, ...setShape.parse(readJson(bytes)), oldest: await this.oldest(name, '') });
    const holders: [number, z.output<typeof holderShape>][] = [];
    for await (const [number, bytes] of this.store.iterate(NS_HOLDERS))
      holders.push([Number(number), holderShape.parse(readJson(bytes))]);
    // In one turn: nobody counts the half of it.
    this.highest = Math.max(this.highest, highest);
    this.holders.clear();
    for (const [number, holder] of holders) this.holders.set(number, holder);
    this.sets.clear();
    for (const set of sets) this.sets.put(set);
  }

  /** Makes sets and index anew. */
  private async index(): Promise<void> {
    for (const ns of [NS_INDEX, NS_SETS]) await this.clear(ns);
    const totals = new Totals(() => undefined);
    let ops: StoreOp[] = [];
    for await (const [blob, row] of this.all()) {
      totals.add(blob, row);
      if (ops.push(indexRow(blob, row)) < ROWS_AT_ONCE) continue;
      await this.store.commit(ops);
      ops = [];
    }
    await this.store.commit([...ops, ...totals.ops(), { ...COMPLETE, value: '1' }]);
  }

  /** What an earlier version noted, each row gone in the batch in which it is taken over. */
  private async takeOver(): Promise<void> {
    let found = new Map<BlobId, [number, number][]>();
    let old: StoreOp[] = [];
    const take = async () => {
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
      const { storeId, at } = confirmedShape.parse(readJson(bytes));
      const blob = key.slice(0, slash);
      const by = found.get(blob) ?? [];
      by.push([await this.number(key.slice(slash + 1), storeId), at]);
      found.set(blob, by);
      if (old.push({ ns: NS_CONFIRMED, key, delete: true }) >= ROWS_AT_ONCE) await take();
    }
    await take();
  }

  private async clear(ns: string): Promise<void> {
    let ops: StoreOp[] = [];
    for await (const [key] of this.store.iterate(ns)) {
      if (ops.push({ ns, key, delete: true }) < ROWS_AT_ONCE) continue;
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

/** What sets will have once the batch is written. */
class Totals {
  readonly changed = new Map<string, HolderSet & { isOldestGone: boolean }>();

  constructor(private readonly before: (name: string) => HolderSet | undefined) {}

  add(blob: BlobId, row: BlobRow): void {
    const set = this.of(row);
    set.blobs += 1;
    set.bytes += row.size;
    const place = placeOf(blob, row);
    if (place >= set.oldest) return;
    set.oldest = place;
    set.isOldestGone = false;
  }

  remove(blob: BlobId, row: BlobRow): void {
    const set = this.of(row);
    set.blobs -= 1;
    set.bytes -= row.size;
    set.isOldestGone ||= placeOf(blob, row) === set.oldest;
  }

  ops(): StoreOp[] {
    return [...this.changed.values()].map(({ name, blobs, bytes }) =>
      blobs > 0 ? json(NS_SETS, name, { blobs, bytes }) : { ns: NS_SETS, key: name, delete: true },
    );
  }

  private of(row: BlobRow): HolderSet & { isOldestGone: boolean } {
    const name = setOf(row);
    const known = this.changed.get(name);
    if (known !== undefined) return known;
    const before = this.before(name) ?? { name, blobs: 0, bytes: 0, oldest: LAST };
    const set = { ...before, isOldestGone: false };
    this.changed.set(name, set);
    return set;
  }
}

const SINCE_DIGITS = 15;
/** After every place in a set. */
const LAST = '~';

function setOf({ by }: BlobRow): string {
  return by
    .map(([holder]) => holder)
    .sort((a, b) => a - b)
    .join('.');
}

function indexKey(blob: BlobId, row: BlobRow): string {
  return `${setOf(row)}/${placeOf(blob, row)}`;
}

function indexRow(blob: BlobId, row: BlobRow): StoreOp {
  return { ns: NS_INDEX, key: indexKey(blob, row), value: String(row.size) };
}

/** Among the blobs of its set. */
function placeOf(blob: BlobId, { since }: BlobRow): string {
  return `${String(Math.max(0, Math.trunc(since))).padStart(SINCE_DIGITS, '0')}/${blob}`;
}

/** The first key after those of a set: "0" follows "/". */
function endOf(set: string): string {
  return `${set}0`;
}

async function isAny(rows: AsyncIterable<unknown>): Promise<boolean> {
  for await (const _ of rows) return true;
  return false;
}

function json(ns: string, key: string, value: unknown): StoreOp {
  return { ns, key, value: JSON.stringify(value) };
}
