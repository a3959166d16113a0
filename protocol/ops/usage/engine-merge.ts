/**
 * Runs in the DuckDB process: rewrites each file that the batches change, and combines the daily files of past months.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { DuckDBConnection } from '@duckdb/node-api';
import type { MergedFile, MergeWork } from './engine-messages.js';
import {
  changedDays,
  changedIds,
  changedRows,
  fromFiles,
  loadChanges,
  quoted,
  unchangedRows,
} from './engine-tables.js';
import { endsBefore, monthOf, periodPath, periodsOf } from './layout.js';
import { TABLE_NAMES } from './tables.js';

export async function mergeBatches(connection: DuckDBConnection, request: MergeWork): Promise<MergedFile[]> {
  const { folder, work, batches, from, openMonth } = request;
  await loadChanges(connection, batches);
  const merged: MergedFile[] = [];
  for (const table of TABLE_NAMES) {
    const stored = await periodsOf(folder, table);
    const pathsOf = (periods: string[]) => periods.map((period) => periodPath(folder, table, period));
    const { days, hasMoved } = await changedDays(connection, table);
    if (hasMoved && stored.length > 0) {
      const former = await connection.runAndReadAll(
        `SELECT DISTINCT day::VARCHAR FROM (${fromFiles(table, pathsOf(stored))}) WHERE id IN (${changedIds(table, 'moved')})`,
      );
      for (const [day] of former.getRows()) days.add(String(day));
    }
    const placeOf = (one: string) => (monthOf(one) < openMonth || stored.includes(monthOf(one)) ? monthOf(one) : one);
    const periods = new Set([...days, ...stored.filter((one) => placeOf(one) !== one)].map(placeOf));
    await mkdir(join(work, table));
    for (const period of [...periods].filter((one) => !endsBefore(one, from)).sort()) {
      const isIn =
        period === monthOf(period)
          ? `day BETWEEN DATE '${period}-01' AND last_day(DATE '${period}-01')`
          : `day = DATE '${period}'`;
      const parts = [changedRows(table, isIn)];
      const before = stored.filter((one) => one.startsWith(period));
      if (before.length > 0) {
        const ids = changedIds(table, isIn) + (hasMoved ? ` UNION ALL ${changedIds(table, 'moved')}` : '');
        parts.unshift(unchangedRows(table, pathsOf(before), ids));
      }
      const { rowsChanged } = await connection.run(
        `COPY (FROM (${parts.join(' UNION ALL ')}) ORDER BY day) TO ${quoted(periodPath(work, table, period))}
        (FORMAT parquet, COMPRESSION zstd)`,
      );
      merged.push({ table, period, rows: rowsChanged });
    }
  }
  return merged;
}
