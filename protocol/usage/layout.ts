/**
 * What lies under `usage/` of a data folder. No file is ever changed: each is written aside and renamed.
 *
 * | path                     | what                                                                     |
 * |--------------------------|--------------------------------------------------------------------------|
 * | TABLE/YYYY-MM-DD.parquet | the rows of one day                                                      |
 * | new/NUMBER.ndjson.gz     | a batch of changed rows that is not merged into the days yet             |
 * | work/                    | files that are being written                                             |
 * | state.json               | what the rows were made from, and up to which batch they are in the days |
 *
 * A table is its days, with the rows of the batches in the place of those with the same id. That holds at every moment of a
 * merge too, so readers need no lock and a crash needs no repair.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { TableName } from './tables.js';

export const USAGE_FOLDER = 'usage';
export const BATCHES = 'new';
export const WORK = 'work';
export const STATE = 'state.json';

export interface Batch {
  number: number;
  path: string;
  bytes: number;
  writtenAt: number;
}

export function batchName(number: number): string {
  return `${String(number).padStart(12, '0')}.ndjson.gz`;
}

export function dayPath(folder: string, table: TableName, day: string): string {
  return join(folder, table, `${day}.parquet`);
}

/** In order. */
export async function daysOf(folder: string, table: TableName): Promise<string[]> {
  const names = await namesIn(join(folder, table));
  return names.filter((name) => /^\d{4}-\d\d-\d\d\.parquet$/.test(name)).map((name) => name.slice(0, 10));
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
