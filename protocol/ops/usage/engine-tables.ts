/** What a query and a merge share inside the process of DuckDB: the batches as one table, and the days under them. */
import type { DuckDBConnection } from '@duckdb/node-api';
import { type ColumnType, columnsOf, TABLE_NAMES, type TableName } from './tables.js';

/** It lies in a schema of its own, so that a list of the tables does not show it. */
const CHANGES = 'batches.changes';

export function quoted(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** DuckDB takes a path for a pattern, so what would be a wildcard in the name of the data folder is put into brackets. */
export function patternOf(path: string): string {
  return path.replace(/[*?[]/g, '[$&]');
}

function pathList(paths: readonly string[]): string {
  return `[${paths.map((path) => quoted(patternOf(path))).join(', ')}]`;
}

export function columnList(table: TableName): string {
  return columnsOf(table)
    .map(({ name }) => `"${name}"`)
    .join(', ');
}

/** A folder above the data folder may be called like `day=1`, which DuckDB would take for a column. */
export function fromFiles(table: TableName, paths: readonly string[]): string {
  return `SELECT ${columnList(table)} FROM read_parquet(${pathList(paths)}, hive_partitioning = false)`;
}

/** Loads the newest form of each row that the batches hold. */
export async function loadChanges(connection: DuckDBConnection, batches: readonly string[]): Promise<void> {
  const types = new Map<string, ColumnType>([
    ['table', 'VARCHAR'],
    ['batch', 'BIGINT'],
    ['moved', 'BOOLEAN'],
    ['gone', 'BOOLEAN'],
    ...TABLE_NAMES.flatMap(columnsOf).map(({ name, type }) => [name, type] as const),
  ]);
  const all = [...types];
  await connection.run(
    `CREATE SCHEMA batches; CREATE TABLE ${CHANGES} (${all.map(([name, type]) => `"${name}" ${type}`).join(', ')})`,
  );
  if (batches.length === 0) return;
  const values = all.map(([name, type]) => (type === 'TIMESTAMP' ? `epoch_ms("${name}")` : `"${name}"`));
  const written = all.map(([name, type]) => `"${name}": '${type === 'TIMESTAMP' ? 'BIGINT' : type}'`);
  await connection.run(`
    INSERT INTO ${CHANGES} SELECT ${values.join(', ')}
    FROM read_json(${pathList(batches)}, format = 'newline_delimited', compression = 'gzip',
      hive_partitioning = false, maximum_object_size = 1048576, columns = {${written.join(', ')}})
    ORDER BY "table", day;
    DELETE FROM ${CHANGES} AS one
    USING (SELECT id, max(batch) AS batch FROM ${CHANGES} GROUP BY id HAVING count(*) > 1) AS newest
    WHERE one.id = newest.id AND one.batch < newest.batch`);
}

/** The days under which the changes of a table stand. `hasMoved`: an earlier form of one may lie under every other day. */
export async function changedDays(
  connection: DuckDBConnection,
  table: TableName,
): Promise<{ days: Set<string>; hasMoved: boolean }> {
  const found = await connection.runAndReadAll(
    `SELECT day::VARCHAR, bool_or(moved) FROM ${CHANGES} WHERE "table" = '${table}' GROUP BY day`,
  );
  const rows = found.getRows();
  return { days: new Set(rows.map(([day]) => String(day))), hasMoved: rows.some(([, moved]) => moved === true) };
}

export function changedIds(table: TableName, where = 'true'): string {
  return `SELECT id FROM ${CHANGES} WHERE "table" = '${table}' AND ${where}`;
}

export function changedRows(table: TableName, where: string): string {
  return `SELECT ${columnList(table)} FROM ${CHANGES} WHERE "table" = '${table}' AND gone IS NOT TRUE AND ${where}`;
}

/** The rows of these files that none of `ids` replaces. */
export function unchangedRows(table: TableName, paths: readonly string[], ids: string): string {
  return `SELECT * FROM (${fromFiles(table, paths)}) ANTI JOIN (${ids}) USING (id)`;
}
