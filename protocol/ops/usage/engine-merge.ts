/**
 * Runs in the DuckDB process: rewrites each file that the batches change, and combines the daily files of past months.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { DuckDBConnection } from '@duckdb/node-api';
import type { MergedUsageStatsFile, UsageStatsMergeTask } from './engine-messages.js';
import {
  loadUsageBatches,
  queryChangedDays,
  quoteSqlString,
  selectChangedIdsSql,
  selectChangedRowsSql,
  selectFromParquetSql,
  selectUnchangedRowsSql,
} from './engine-tables.js';
import {
  getUsagePeriodMonth,
  isUsagePeriodBeforeDay,
  listUnsupersededUsagePeriods,
  usagePeriodFilePath,
} from './layout.js';
import { USAGE_TABLE_NAMES } from './tables.js';

export async function mergeUsageBatches(
  connection: DuckDBConnection,
  request: UsageStatsMergeTask,
): Promise<MergedUsageStatsFile[]> {
  const { folder, work, batches, from, openMonth } = request;
  await loadUsageBatches(connection, batches);
  const merged: MergedUsageStatsFile[] = [];
  for (const table of USAGE_TABLE_NAMES) {
    const stored = await listUnsupersededUsagePeriods(folder, table);
    const pathsOf = (periods: string[]) => periods.map((period) => usagePeriodFilePath(folder, table, period));
    const { days, hasMoved } = await queryChangedDays(connection, table);
    if (hasMoved && stored.length > 0) {
      const former = await connection.runAndReadAll(
        `SELECT DISTINCT day::VARCHAR FROM (${selectFromParquetSql(table, pathsOf(stored))}) WHERE id IN (${selectChangedIdsSql(table, 'moved')})`,
      );
      for (const [day] of former.getRows()) days.add(String(day));
    }
    const placeOf = (one: string) =>
      getUsagePeriodMonth(one) < openMonth || stored.includes(getUsagePeriodMonth(one))
        ? getUsagePeriodMonth(one)
        : one;
    const periods = new Set([...days, ...stored.filter((one) => placeOf(one) !== one)].map(placeOf));
    await mkdir(join(work, table));
    for (const period of [...periods].filter((one) => !isUsagePeriodBeforeDay(one, from)).sort()) {
      const isIn =
        period === getUsagePeriodMonth(period)
          ? `day BETWEEN DATE '${period}-01' AND last_day(DATE '${period}-01')`
          : `day = DATE '${period}'`;
      const parts = [selectChangedRowsSql(table, isIn)];
      const before = stored.filter((one) => one.startsWith(period));
      if (before.length > 0) {
        const ids =
          selectChangedIdsSql(table, isIn) + (hasMoved ? ` UNION ALL ${selectChangedIdsSql(table, 'moved')}` : '');
        parts.unshift(selectUnchangedRowsSql(table, pathsOf(before), ids));
      }
      const { rowsChanged } = await connection.run(
        `COPY (FROM (${parts.join(' UNION ALL ')}) ORDER BY day) TO ${quoteSqlString(usagePeriodFilePath(work, table, period))}
        (FORMAT parquet, COMPRESSION zstd)`,
      );
      merged.push({ table, period, rows: rowsChanged });
    }
  }
  return merged;
}
