/**
 * Runs one user-written query in the DuckDB process, behind two independent guards. First, DuckDB's parser must find a
 * single SELECT that calls only allowlisted table functions. Second, DuckDB is locked down: it cannot open other files,
 * load extensions or change settings.
 */
import { type DuckDBConnection, DuckDBDecimalValue, type DuckDBValue } from '@duckdb/node-api';
import type { DuckDbFailure, UsageStatsQueryTask } from './engine-messages.js';
import {
  escapeDuckDbGlob,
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
import type { QueryResultCell, UsageQueryResultTable } from './report.js';
import { USAGE_TABLE_NAMES, type UsageTableName } from './tables.js';

/** Allowed table functions. Others can read files, run strings as SQL or enable logging to files. */
const TABLE_FUNCTIONS = new Set(['range', 'generate_series', 'unnest', 'repeat', 'json_each', 'json_tree']);
/** A forbidden function: it plans a string as SQL, which would bypass the parser check. */
const PLANNER = 'json_serialize_plan';
const RESULT_CHARS_MAX = 32 * 2 ** 20;

export class UsageQueryRejectedError extends Error {
  constructor(readonly refusal: DuckDbFailure) {
    super(refusal.code);
  }
}

export async function runSandboxedUsageQuery(
  connection: DuckDBConnection,
  work: UsageStatsQueryTask,
): Promise<UsageQueryResultTable> {
  await assertSafeSelect(connection, work.sql);
  // Load the batches before listing the daily files, because a merge deletes a batch only after writing its rows there.
  await loadUsageBatches(connection, work.batches);
  // Creating a view takes time, so create only those that the query mentions.
  const named = USAGE_TABLE_NAMES.filter((table) => work.sql.toLowerCase().includes(table));
  const paths: string[] = [];
  for (const table of named.length > 0 ? named : USAGE_TABLE_NAMES)
    paths.push(...(await createView(connection, table, work)));
  await connection.run(`
    SET allowed_paths = [${[...new Set([...paths, ...paths.map(escapeDuckDbGlob)])].map(quoteSqlString).join(', ')}];
    SET enable_external_access = false;
    SET lock_configuration = true`);
  const result = await connection.stream(work.sql);
  const table: UsageQueryResultTable = { columns: result.columnNames(), rows: [], isCut: false };
  let chars = 0;
  for (let chunk = await result.fetchChunk(); chunk && chunk.rowCount > 0; chunk = await result.fetchChunk()) {
    for (let index = 0; index < chunk.rowCount; index++) {
      if (table.rows.length >= work.rowsMax) return { ...table, isCut: true };
      const row = chunk.getRowValues(index).map(cellOf);
      for (const cell of row) chars += typeof cell === 'string' ? cell.length + 3 : 8;
      if (chars > RESULT_CHARS_MAX) return { ...table, isCut: true };
      table.rows.push(row);
    }
  }
  return table;
}

/** Creates a table's view and returns the paths of the files that it reads. */
async function createView(connection: DuckDBConnection, table: UsageTableName, { folder, from }: UsageStatsQueryTask) {
  const { days, hasMoved } = await queryChangedDays(connection, table);
  const touched = new Set([...days, ...Array.from(days, getUsagePeriodMonth)]);
  const stored = (await listUnsupersededUsagePeriods(folder, table)).filter(
    (period) => !isUsagePeriodBeforeDay(period, from),
  );
  const pathsOf = (some: string[]) => some.map((period) => usagePeriodFilePath(folder, table, period));
  const changed = pathsOf(stored.filter((period) => hasMoved || touched.has(period)));
  const settled = pathsOf(stored.filter((period) => !hasMoved && !touched.has(period)));
  const parts = [
    ...(settled.length > 0 ? [selectFromParquetSql(table, settled)] : []),
    ...(changed.length > 0 ? [selectUnchangedRowsSql(table, changed, selectChangedIdsSql(table))] : []),
    selectChangedRowsSql(table, 'true'),
  ];
  const dayFilter = from === '' ? 'true' : `day >= DATE ${quoteSqlString(from)}`;
  await connection.run(`CREATE VIEW ${table} AS FROM (${parts.join(' UNION ALL ')}) WHERE ${dayFilter}`);
  return [...settled, ...changed];
}

async function assertSafeSelect(connection: DuckDBConnection, sql: string): Promise<void> {
  // DuckDB would truncate the query at a NUL character.
  if (sql.includes('\0')) throw new UsageQueryRejectedError({ code: 'bad-sql', reason: 'it contains a NUL character' });
  const found = await connection.runAndReadAll('SELECT json_serialize_sql($1::VARCHAR)', [sql]);
  const tree = JSON.parse(String(found.getRows()[0]?.[0])) as {
    error_type?: string;
    error_message?: string;
    statements?: unknown[];
  };
  if (tree.error_type === 'parser') throw new Error(tree.error_message);
  if (tree.statements?.length !== 1) throw new UsageQueryRejectedError({ code: 'not-select', reason: '' });
  const open = [...tree.statements];
  while (open.length > 0) {
    const node = open.pop();
    if (typeof node !== 'object' || node === null) continue;
    const part = node as { type?: unknown; function_name?: unknown; function?: { function_name?: unknown } };
    if (typeof part.type === 'string' && /^(INSERT|UPDATE|DELETE|MERGE|COPY)\w*_NODE$/.test(part.type)) {
      throw new UsageQueryRejectedError({ code: 'not-select', reason: '' });
    }
    const isTable = part.type === 'TABLE_FUNCTION';
    const name = String(isTable ? part.function?.function_name : part.function_name).toLowerCase();
    if (isTable ? !TABLE_FUNCTIONS.has(name) : name === PLANNER) {
      throw new UsageQueryRejectedError({ code: 'forbidden', reason: `the function ${name}` });
    }
    for (const inner of Object.values(node)) open.push(inner);
  }
}

/** Converts a DuckDB value to JSON. Numbers that JSON cannot represent exactly become strings. */
function cellOf(value: DuckDBValue): QueryResultCell {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value;
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value);
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  return value instanceof DuckDBDecimalValue ? value.toDouble() : String(value);
}
