/**
 * The rows of one history, in blocks of neighbouring numbers. Each block knows its counts and its extremes, so a query takes or
 * leaves most blocks whole, and looks at single rows only where its page lies or a bound cuts through.
 */
import type { RowPage, RowQuery } from '../datasets/contents.js';
import type { DatasetState } from '../datasets/facts.js';
import type { ItemRow } from '../datasets/item-row.js';
import { page } from './query.js';

/** Near the root of 50,000: a query meets as many blocks as a change meets rows. */
const HIDS_PER_BLOCK = 256;
const BLOCKS_PER_TURN = 16;

interface Summary {
  /** Rows that are alike in kind and marks; one of them stands for all. */
  groups: { sample: ItemRow; count: number; size: number }[];
  ends: Record<'hid' | 'updatedAt', [least: ItemRow, most: ItemRow]>;
}

interface Block {
  readonly number: number;
  readonly rows: ItemRow[];
  /** Both are made when they are asked for, and go with any change. */
  summary: Summary | undefined;
  ids: Partial<Record<DatasetState, string[]>> | undefined;
}

export class RowBlocks {
  /** None is empty. */
  private readonly blocks = new Map<number, Block>();
  private sorted: Block[] | undefined;

  add(row: ItemRow): void {
    this.changing(row).rows.push(row);
  }

  remove(row: ItemRow): void {
    const { rows, number } = this.changing(row);
    rows.splice(rows.indexOf(row), 1);
    if (rows.length > 0) return;
    this.blocks.delete(number);
    this.sorted = undefined;
  }

  /** In no order. */
  matching(query: RowQuery): ItemRow[] {
    return this.inOrder().flatMap((block) => (share(block, query) === 'none' ? [] : block.rows.filter(query.fits)));
  }

  /** Only for a query whose order begins with the number. */
  select(query: RowQuery): RowPage {
    const { offset = 0, limit = Number.POSITIVE_INFINITY } = query;
    const found: RowPage = { rows: [], total: 0, size: 0 };
    for (const block of query.byHid === 'dsc' ? this.inOrder().toReversed() : this.inOrder()) {
      const { count, size } = measure(block, query);
      if (count > 0 && found.total + count > offset && found.rows.length < limit) {
        const rows = block.rows.filter(query.fits).sort(query.order);
        for (const row of page(rows, Math.max(0, offset - found.total), limit - found.rows.length))
          found.rows.push(row);
      }
      found.total += count;
      found.size += size;
    }
    return found;
  }

  /** Datasets that are not deleted, by their numbers. A list stays the same object until something in its block changes. */
  idRuns(state: DatasetState): (readonly string[])[] {
    const runs: string[][] = [];
    for (const block of this.inOrder()) {
      block.ids ??= idsByState(block.rows);
      const ids = block.ids[state];
      if (ids !== undefined) runs.push(ids);
    }
    return runs;
  }

  /** Makes ahead what the blocks would make when they are next read, and yields after some. */
  *prepare(): Iterable<void> {
    let made = 0;
    for (const block of this.blocks.values()) {
      if (block.summary !== undefined && block.ids !== undefined) continue;
      summaryOf(block);
      block.ids ??= idsByState(block.rows);
      if (++made % BLOCKS_PER_TURN === 0) yield;
    }
  }

  private changing({ hid }: ItemRow): Block {
    const number = Math.floor(hid / HIDS_PER_BLOCK);
    let block = this.blocks.get(number);
    if (block === undefined) {
      block = { number, rows: [], summary: undefined, ids: undefined };
      this.blocks.set(number, block);
      this.sorted = undefined;
    }
    block.summary = undefined;
    block.ids = undefined;
    return block;
  }

  private inOrder(): Block[] {
    this.sorted ??= [...this.blocks.values()].sort((a, b) => a.number - b.number);
    return this.sorted;
  }
}

/** How many of its rows lie within the query's bounds. */
function share(block: Block, { bounds }: RowQuery): 'all' | 'some' | 'none' {
  let within: 'all' | 'some' = 'all';
  for (const { of, holds } of bounds) {
    const [least, most] = summaryOf(block).ends[of];
    if (holds(least) !== holds(most)) within = 'some';
    else if (!holds(least)) return 'none';
  }
  return within;
}

function measure(block: Block, query: RowQuery): { count: number; size: number } {
  const sum = { count: 0, size: 0 };
  const within = share(block, query);
  if (within === 'none') return sum;
  if (within === 'all' && query.fitsMarks !== undefined) {
    for (const { sample, count, size } of summaryOf(block).groups) {
      if (!query.fitsMarks(sample)) continue;
      sum.count += count;
      sum.size += size;
    }
    return sum;
  }
  for (const row of block.rows) {
    if (!query.fits(row)) continue;
    sum.count += 1;
    sum.size += row.size;
  }
  return sum;
}

function summaryOf(block: Block): Summary {
  if (block.summary !== undefined) return block.summary;
  const first = block.rows[0] as ItemRow;
  const { groups, ends }: Summary = { groups: [], ends: { hid: [first, first], updatedAt: [first, first] } };
  for (const row of block.rows) {
    if (row.hid < ends.hid[0].hid) ends.hid[0] = row;
    if (row.hid > ends.hid[1].hid) ends.hid[1] = row;
    if (row.updatedAt < ends.updatedAt[0].updatedAt) ends.updatedAt[0] = row;
    if (row.updatedAt > ends.updatedAt[1].updatedAt) ends.updatedAt[1] = row;
    const group = groups.find(({ sample }) => areAlike(sample, row));
    if (group === undefined) groups.push({ sample: row, count: 1, size: row.size });
    else {
      group.count += 1;
      group.size += row.size;
    }
  }
  block.summary = { groups, ends };
  return block.summary;
}

function areAlike(a: ItemRow, b: ItemRow): boolean {
  return a.kind === b.kind && a.deleted === b.deleted && a.visible === b.visible && a.purged === b.purged;
}

function idsByState(rows: readonly ItemRow[]): Partial<Record<DatasetState, string[]>> {
  const ids: Partial<Record<DatasetState, string[]>> = {};
  for (const row of rows.toSorted((a, b) => a.hid - b.hid || (a.id < b.id ? -1 : 1))) {
    if (row.kind === 'collection' || row.deleted) continue;
    const list = ids[row.state] ?? [];
    list.push(row.id);
    ids[row.state] = list;
  }
  return ids;
}
