/**
 * What lies under `usage/` of a data folder. No file is ever changed: each is written aside and renamed.
 *
 * | path                     | what                                                                     |
 * |--------------------------|--------------------------------------------------------------------------|
 * | TABLE/YYYY-MM-DD.parquet | the rows of one day                                                      |
 * | TABLE/YYYY-MM.parquet    | the rows of a past month; its days do not count once it is there         |
 * | new/NUMBER.ndjson.gz     | a batch of changed rows that is not merged into the days yet             |
 * | work/                    | files that are being written                                             |
 * | state.json               | what the rows were made from, and up to which batch they are in the days |
 *
 * A table is its days and months, with the rows of the batches in the place of those with the same id. That holds at every moment of a
 * merge too, so readers need no lock and a crash needs no repair.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { firstDay, type TableName } from './tables.js';

export const USAGE_FOLDER = 'usage';
export const BATCHES = 'new';
export const WORK = 'work';
export const STATE = 'state.json';

const FEW_DAYS = 100;
/** Most jobs of a month have ended so many days after it. */
const SETTLING_DAYS = 7;

export interface Batch {
  number: number;
  path: string;
  bytes: number;
  writtenAt: number;
}

export function batchName(number: number): string {
  return `${String(number).padStart(12, '0')}.ndjson.gz`;
}

/** A period is a day, YYYY-MM-DD, or a month, YYYY-MM. */
export function periodPath(folder: string, table: TableName, period: string): string {
  return join(folder, table, `${period}.parquet`);
}

export function monthOf(period: string): string {
  return period.slice(0, 7);
}

/** Whether all its days lie before the day `from`. */
export function endsBefore(period: string, from: string): boolean {
  return period < from.slice(0, period.length);
}

/** The periods that have a file, in order. The days of a month come before it. */
export async function filesOf(folder: string, table: TableName): Promise<string[]> {
  const names = await namesIn(join(folder, table));
  return names.flatMap((name) => /^(\d{4}-\d\d(?:-\d\d)?)\.parquet$/.exec(name)?.[1] ?? []);
}

/** Those that count. */
export async function periodsOf(folder: string, table: TableName): Promise<string[]> {
  const all = new Set(await filesOf(folder, table));
  return [...all].filter((period) => period === monthOf(period) || !all.has(monthOf(period)));
}

/** Which rows are kept, and in which files. */
export interface Horizon {
  /** The first day that is kept. */
  from: string;
  /** The days of the months before this one are merged into one file each. */
  openMonth: string;
}

/** A file costs a query as much as some thousand rows, so years of days are merged. Few days stay apart, and expire one by one. */
export function horizonOf(nowMs: number, keepDays: number | null): Horizon {
  const isFew = keepDays !== null && keepDays <= FEW_DAYS;
  return { from: firstDay(nowMs, keepDays), openMonth: isFew ? '' : monthOf(firstDay(nowMs, SETTLING_DAYS)) };
}

/** The oldest first. */
export async function batchesOf(folder: string): Promise<Batch[]> {
  const batches: Batch[] = [];
  for (const name of await namesIn(join(folder, BATCHES))) {
    if (!/^\d{12}\.ndjson\.gz$/.test(name)) continue;
    const path = join(folder, BATCHES, name);
    const found = await stat(path).catch(ifMissing(undefined));
    if (found) batches.push({ number: Number(name.slice(0, 12)), path, bytes: found.size, writtenAt: found.mtimeMs });
  }
  return batches;
}

/** As many of the first batches as stay within the bounds, and at least one. */
export function firstBatches(batches: readonly Batch[], max: { count: number; bytes: number }): Batch[] {
  let bytes = 0;
  return batches.filter((batch, index) => {
    bytes += batch.bytes;
    return index === 0 || (index < max.count && bytes <= max.bytes);
  });
}

export function ifMissing<T>(instead: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code === 'ENOENT') return instead;
    throw error;
  };
}

async function namesIn(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(ifMissing([]))).sort();
}
