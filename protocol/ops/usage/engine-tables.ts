/**
 * SQL helpers that queries and merges share in the DuckDB process, for overlaying unmerged batches on the Parquet
 * files.
 */
import type { DuckDBConnection } from '@duckdb/node-api';
import { getUsageColumns, USAGE_TABLE_NAMES, type UsageColumnType, type UsageTableName } from './tables.js';

/** The table of unmerged changes. It has its own schema, so that table listings do not show it. */
const CHANGES = 'batches.changes';

export function quoteSqlString(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** Escapes wildcard characters in a path, because DuckDB treats paths as glob patterns. */
export function escapeDuckDbGlob(path: string): string {
  return path.replace(/[*?[]/g, '[$&]');
}

function pathList(paths: readonly string[]): string {
  return `[${paths.map((path) => quoteSqlString(escapeDuckDbGlob(path))).join(', ')}]`;
}

export function sqlColumnList(table: UsageTableName): string {
  return getUsageColumns(table)
    .map(({ name }) => `"${name}"`)
    .join(', ');
}

/**
 * Returns a SELECT over Parquet files. Hive partitioning is off, or a parent folder named like `day=1` would become a
 * column.
 */
export function selectFromParquetSql(table: UsageTableName, paths: readonly string[]): string {
  return `SELECT ${sqlColumnList(table)} FROM read_parquet(${pathList(paths)}, hive_partitioning = false)`;
}

/** Loads the latest version of each usage row from the unmerged batch files into DuckDB. */
export async function loadUsageBatches(connection: DuckDBConnection, batches: readonly string[]): Promise<void> {
  const types = new Map<string, UsageColumnType>([
    ['table', 'VARCHAR'],
    ['batch', 'BIGINT'],
    ['moved', 'BOOLEAN'],
    ['gone', 'BOOLEAN'],
    ...USAGE_TABLE_NAMES.flatMap(getUsageColumns).map(({ name, type }) => [name, type] as const),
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

/**
 * Returns the days for which a table has changes. `hasMoved` means that a row's earlier version may be stored under any
 * other day.
 */
export async function queryChangedDays(
  connection: DuckDBConnection,
  table: UsageTableName,
): Promise<{ days: Set<string>; hasMoved: boolean }> {
  const found = await connection.runAndReadAll(
    `SELECT day::VARCHAR, bool_or(moved) FROM ${CHANGES} WHERE "table" = '${table}' GROUP BY day`,
  );
  const rows = found.getRows();
  return { days: new Set(rows.map(([day]) => String(day))), hasMoved: rows.some(([, moved]) => moved === true) };
}

export function selectChangedIdsSql(table: UsageTableName, where = 'true'): string {
  return `SELECT id FROM ${CHANGES} WHERE "table" = '${table}' AND ${where}`;
}

export function selectChangedRowsSql(table: UsageTableName, where: string): string {
  return `SELECT ${sqlColumnList(table)} FROM ${CHANGES} WHERE "table" = '${table}' AND gone IS NOT TRUE AND ${where}`;
}

/** Returns SQL that selects the rows of these files whose ids are not in the subquery `ids`. */
export function selectUnchangedRowsSql(table: UsageTableName, paths: readonly string[], ids: string): string {
  return `SELECT * FROM (${selectFromParquetSql(table, paths)}) ANTI JOIN (${ids}) USING (id)`;
}
