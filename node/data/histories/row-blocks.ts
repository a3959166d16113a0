/**
 * Stores a history's index rows in blocks of consecutive hids. Each block caches its counts and its minimum and maximum
 * values, so a query can include or skip most blocks as a whole. Single rows are only examined for the requested page
 * and where a range filter splits a block.
 */
import type { CompiledHistoryContentsQuery, HistoryIndexRowPage } from '../datasets/contents.js';
import type { DatasetState } from '../datasets/item-info.js';
import type { HistoryIndexRow } from '../datasets/item-row.js';
import { applyOffsetAndLimit } from './query.js';

/**
 * Block size: about the square root of 50,000, which balances blocks visited per query against rows visited per change.
 */
const HIDS_PER_BLOCK = 256;
const BLOCKS_PER_TURN = 16;

interface Summary {
  /**
   * Count and total size of each group of history items with the same kind and flags, plus one sample row of the group.
   */
  groups: { sample: HistoryIndexRow; count: number; size: number }[];
  ends: Record<'hid' | 'updatedAt', [least: HistoryIndexRow, most: HistoryIndexRow]>;
}

interface Block {
  readonly number: number;
  readonly rows: HistoryIndexRow[];
  /** Cached block summary. Like `ids`, it is computed on demand and cleared by any change to the block. */
  summary: Summary | undefined;
  ids: Partial<Record<DatasetState, string[]>> | undefined;
}

/** Maps a row to its replacement, or to undefined if it is omitted. */
export type HistoryIndexRowChanges = ReadonlyMap<HistoryIndexRow, HistoryIndexRow | undefined>;

export class HistoryIndexRowsByHidBlock {
  /** The non-empty blocks, by block number. */
  private readonly blocks = new Map<number, Block>();
  private sorted: Block[] | undefined;

  add(row: HistoryIndexRow): void {
    this.invalidateBlock(row).rows.push(row);
  }

  remove(row: HistoryIndexRow): void {
    const { rows, number } = this.invalidateBlock(row);
    rows.splice(rows.indexOf(row), 1);
    if (rows.length > 0) return;
    this.blocks.delete(number);
    this.sorted = undefined;
  }

  /** Returns a copy with rows replaced or omitted. It shares the other blocks, so it is valid until they change. */
  withChanges(changes: HistoryIndexRowChanges): HistoryIndexRowsByHidBlock {
    const copy = new HistoryIndexRowsByHidBlock();
    const added = [...changes.values()].filter((row) => row !== undefined);
    const touched = new Set([...changes.keys(), ...added].map(getBlockNumber));
    for (const [number, block] of this.blocks) {
      if (!touched.has(number)) copy.blocks.set(number, block);
      else for (const row of block.rows) if (!changes.has(row)) copy.add(row);
    }
    for (const row of added) copy.add(row);
    return copy;
  }

  /** Returns all rows that match the query, unsorted. */
  matching(query: CompiledHistoryContentsQuery): HistoryIndexRow[] {
    return this.inOrder().flatMap((block) =>
      getRangeOverlap(block, query) === 'none' ? [] : block.rows.filter(query.fits),
    );
  }

  /** Returns the requested page of rows. The query's primary sort key must be the hid. */
  select(query: CompiledHistoryContentsQuery): HistoryIndexRowPage {
    const { offset = 0, limit = Number.POSITIVE_INFINITY } = query;
    const found: HistoryIndexRowPage = { rows: [], total: 0, size: 0 };
    for (const block of query.byHid === 'dsc' ? this.inOrder().toReversed() : this.inOrder()) {
      const { count, size } = measure(block, query);
      if (count > 0 && found.total + count > offset && found.rows.length < limit) {
        const rows = block.rows.filter(query.fits).sort(query.order);
        for (const row of applyOffsetAndLimit(rows, Math.max(0, offset - found.total), limit - found.rows.length))
          found.rows.push(row);
      }
      found.total += count;
      found.size += size;
    }
    return found;
  }

  /**
   * Returns the ids of non-deleted datasets in a state, in hid order, as one array per block. An array is reused until
   * its block changes.
   */
  idRuns(state: DatasetState): (readonly string[])[] {
    const runs: string[][] = [];
    for (const block of this.inOrder()) {
      block.ids ??= idsByState(block.rows);
      const ids = block.ids[state];
      if (ids !== undefined) runs.push(ids);
    }
    return runs;
  }

  /** Precomputes the blocks' cached summaries and id lists, yielding after every few blocks. */
  *prepare(): Iterable<void> {
    let prepared = 0;
    for (const block of this.blocks.values()) {
      if (block.summary !== undefined && block.ids !== undefined) continue;
      summaryOf(block);
      block.ids ??= idsByState(block.rows);
      if (++prepared % BLOCKS_PER_TURN === 0) yield;
    }
  }

  private invalidateBlock(row: HistoryIndexRow): Block {
    const number = getBlockNumber(row);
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

function getBlockNumber({ hid }: HistoryIndexRow): number {
  return Math.floor(hid / HIDS_PER_BLOCK);
}

/** Returns whether all, some or none of a block's rows satisfy the query's range filters. */
function getRangeOverlap(block: Block, { bounds }: CompiledHistoryContentsQuery): 'all' | 'some' | 'none' {
  let within: 'all' | 'some' = 'all';
  for (const { of, holds } of bounds) {
    const [least, most] = summaryOf(block).ends[of];
    if (holds(least) !== holds(most)) within = 'some';
    else if (!holds(least)) return 'none';
  }
  return within;
}

function measure(block: Block, query: CompiledHistoryContentsQuery): { count: number; size: number } {
  const sum = { count: 0, size: 0 };
  const within = getRangeOverlap(block, query);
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
  const first = block.rows[0] as HistoryIndexRow;
  const { groups, ends }: Summary = { groups: [], ends: { hid: [first, first], updatedAt: [first, first] } };
  const groupsByFlags: Summary['groups'] = new Array(16);
  let [earliest, latest] = [first.updatedAt, first.updatedAt];
  for (const row of block.rows) {
    const { hid, updatedAt, size } = row;
    if (hid < ends.hid[0].hid) ends.hid[0] = row;
    if (hid > ends.hid[1].hid) ends.hid[1] = row;
    if (updatedAt < earliest) {
      earliest = updatedAt;
      ends.updatedAt[0] = row;
    } else if (updatedAt > latest) {
      latest = updatedAt;
      ends.updatedAt[1] = row;
    }
    const flags = encodeKindAndFlags(row);
    let group = groupsByFlags[flags];
    if (group === undefined) {
      group = { sample: row, count: 0, size: 0 };
      groupsByFlags[flags] = group;
      groups.push(group);
    }
    group.count += 1;
    group.size += size;
  }
  block.summary = { groups, ends };
  return block.summary;
}

function encodeKindAndFlags({ kind, deleted, visible, purged }: HistoryIndexRow): number {
  return (kind === 'dataset' ? 8 : 0) + (deleted ? 4 : 0) + (visible ? 2 : 0) + (purged ? 1 : 0);
}

function idsByState(rows: readonly HistoryIndexRow[]): Partial<Record<DatasetState, string[]>> {
  const ids: Partial<Record<DatasetState, string[]>> = {};
  for (const row of rows.toSorted((a, b) => a.hid - b.hid || (a.id < b.id ? -1 : 1))) {
    if (row.kind === 'collection' || row.deleted) continue;
    const list = ids[row.state] ?? [];
    list.push(row.id);
    ids[row.state] = list;
  }
  return ids;
}
