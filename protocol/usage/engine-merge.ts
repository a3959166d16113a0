/** Inside the process of DuckDB: writes each day anew that the batches change. The other days are not touched. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { DuckDBConnection } from '@duckdb/node-api';
import type { MergedDay, MergeWork } from './engine-messages.js';
import { changedDays, changedIds, changedRows, fromDays, loadChanges, quoted, unchangedRows } from './engine-tables.js';
import { dayPath, daysOf } from './layout.js';
import { TABLE_NAMES } from './tables.js';

export async function mergeDays(connection: DuckDBConnection, request: MergeWork): Promise<MergedDay[]> {
  const { folder, work, batches, from } = request;
  await loadChanges(connection, batches);
  const merged: MergedDay[] = [];
  for (const table of TABLE_NAMES) {
    const stored = new Set(await daysOf(folder, table));
    const { days, hasMoved } = await changedDays(connection, table);
    if (hasMoved && stored.size > 0) {
      const paths = [...stored].map((day) => dayPath(folder, table, day));
      const former = await connection.runAndReadAll(
        `SELECT DISTINCT day::VARCHAR FROM (${fromDays(table, paths)}) WHERE id IN (${changedIds(table, 'moved')})`,
      );
      for (const [day] of former.getRows()) days.add(String(day));
    }
    await mkdir(join(work, table));
    for (const day of [...days].filter((one) => one >= from).sort()) {
      const isOfDay = `day = DATE '${day}'`;
      const parts = [changedRows(table, isOfDay)];
      if (stored.has(day)) {
        const ids = changedIds(table, isOfDay) + (hasMoved ? ` UNION ALL ${changedIds(table, 'moved')}` : '');
        parts.unshift(unchangedRows(table, [dayPath(folder, table, day)], ids));
      }
      const { rowsChanged } = await connection.run(
        `COPY (${parts.join(' UNION ALL ')}) TO ${quoted(dayPath(work, table, day))} (FORMAT parquet, COMPRESSION zstd)`,
      );
      merged.push({ table, day, rows: rowsChanged });
    }
  }
  return merged;
}
