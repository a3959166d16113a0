/**
 * Layout of `usage/` in a data folder. Files are immutable, and are written under a temporary name and then renamed.
 * - TABLE/YYYY-MM-DD.parquet: the rows of one day
 * - TABLE/YYYY-MM.parquet: the rows of a past month, which supersede its daily files
 * - new/NUMBER.ndjson.gz: a batch of changed rows, not yet merged
 * - work/: files being written
 * - state.json: the source of the rows, and the last merged batch
 * A table consists of its Parquet files, with batch rows replacing those with the same id. This also holds throughout a
 * merge, so readers need no lock and a crash needs no repair.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { firstDayOfRecentPeriod, type UsageTableName } from './tables.js';

export const USAGE_STATS_FOLDER = 'usage';
export const USAGE_STATS_BATCH_FOLDER = 'new';
export const USAGE_STATS_STAGING_FOLDER = 'work';
export const USAGE_STATS_STATE_FILE = 'state.json';

const FEW_DAYS = 100;
/** Days to wait before combining a month's files, by which time most of its jobs have finished. */
const SETTLING_DAYS = 7;

export interface UsageBatchFile {
  number: number;
  path: string;
  bytes: number;
  writtenAt: number;
}

export function usageBatchFileName(number: number): string {
  return `${String(number).padStart(12, '0')}.ndjson.gz`;
}

/** Returns the path of a table's file for a period, which is a day (YYYY-MM-DD) or a month (YYYY-MM). */
export function usagePeriodFilePath(folder: string, table: UsageTableName, period: string): string {
  return join(folder, table, `${period}.parquet`);
}

export function getUsagePeriodMonth(period: string): string {
  return period.slice(0, 7);
}

/** Whether the whole period is before the day `from`. */
export function isUsagePeriodBeforeDay(period: string, from: string): boolean {
  return period < from.slice(0, period.length);
}

/** Lists the periods for which a table has a file, in order. A month's days sort before the month. */
export async function listStoredUsagePeriods(folder: string, table: UsageTableName): Promise<string[]> {
  const names = await namesIn(join(folder, table));
  return names.flatMap((name) => /^(\d{4}-\d\d(?:-\d\d)?)\.parquet$/.exec(name)?.[1] ?? []);
}

/** Lists the periods to read, omitting days that a monthly file supersedes. */
export async function listUnsupersededUsagePeriods(folder: string, table: UsageTableName): Promise<string[]> {
  const all = new Set(await listStoredUsagePeriods(folder, table));
  return [...all].filter((period) => period === getUsagePeriodMonth(period) || !all.has(getUsagePeriodMonth(period)));
}

/** The date boundaries for retaining and compacting usage rows. */
export interface UsageRetentionWindow {
  /** The earliest day for which usage rows are retained. */
  from: string;
  /** The earliest month that is still stored as daily files. Each earlier month is merged into one file. */
  openMonth: string;
}

/**
 * Computes the retention and compaction boundaries. Each file costs a query as much as thousands of rows, so past
 * months are compacted, unless retention is short enough to expire day by day.
 */
export function getUsageRetentionWindow(nowMs: number, keepDays: number | null): UsageRetentionWindow {
  const isFew = keepDays !== null && keepDays <= FEW_DAYS;
  return {
    from: firstDayOfRecentPeriod(nowMs, keepDays),
    openMonth: isFew ? '' : getUsagePeriodMonth(firstDayOfRecentPeriod(nowMs, SETTLING_DAYS)),
  };
}

/** Lists the batch files, oldest first. */
export async function listUsageBatches(folder: string): Promise<UsageBatchFile[]> {
  const batches: UsageBatchFile[] = [];
  for (const name of await namesIn(join(folder, USAGE_STATS_BATCH_FOLDER))) {
    if (!/^\d{12}\.ndjson\.gz$/.test(name)) continue;
    const path = join(folder, USAGE_STATS_BATCH_FOLDER, name);
    const found = await stat(path).catch(fallbackIfFileMissing(undefined));
    if (found) batches.push({ number: Number(name.slice(0, 12)), path, bytes: found.size, writtenAt: found.mtimeMs });
  }
  return batches;
}

/** Returns the leading batches that fit within the limits, and always at least one. */
export function takeBatchesWithinLimit(
  batches: readonly UsageBatchFile[],
  max: { count: number; bytes: number },
): UsageBatchFile[] {
  let bytes = 0;
  return batches.filter((batch, index) => {
    bytes += batch.bytes;
    return index === 0 || (index < max.count && bytes <= max.bytes);
  });
}

export function fallbackIfFileMissing<T>(instead: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code === 'ENOENT') return instead;
    throw error;
  };
}

async function namesIn(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(fallbackIfFileMissing([]))).sort();
}
