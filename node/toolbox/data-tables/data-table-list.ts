/** Lists data tables and their rows for `galaxy-node data list`. */

import { toolErrors } from '../errors.js';
import type { ToolLoadProblem } from '../problem.js';
import { createDataTables, type DataTables } from './data-tables.js';

export interface DataTablesListing {
  tables: { name: string; columns: string[]; rows: number; files: string[] }[];
  problems: ToolLoadProblem[];
}

export interface DataTableContents {
  name: string;
  columns: string[];
  files: string[];
  /** The table's rows, each keyed by column name. */
  rows: Record<string, string>[];
  problems: ToolLoadProblem[];
}

export function listDataTables(folder: string, adopted?: readonly string[]): DataTablesListing {
  const tables = createDataTables({ folder, adopted });
  const listed = tables.names().map((name) => ({
    name,
    columns: columnsOf(tables, name),
    rows: tables.table(name)?.rows.length ?? 0,
    files: tables.definition(name)?.files ?? [],
  }));
  return { tables: listed, problems: tables.problems() };
}

/**
 * Returns the columns, files and rows of one data table.
 * @throws `toolbox/table-unknown`
 */
export function readDataTableContents(folder: string, name: string, adopted?: readonly string[]): DataTableContents {
  const tables = createDataTables({ folder, adopted });
  const table = tables.table(name);
  const definition = tables.definition(name);
  if (table === undefined || definition === undefined) {
    throw toolErrors('table-unknown', { table: name, known: tables.names().join(', ') });
  }
  const rows = table.rows.map((fields) =>
    Object.fromEntries([...table.columns].map(([column, place]) => [column, fields[place] ?? ''])),
  );
  return { name, columns: columnsOf(tables, name), files: definition.files, rows, problems: tables.problems() };
}

/** Returns a table's column names in file order. */
function columnsOf(tables: DataTables, name: string): string[] {
  return [...(tables.definition(name)?.columns ?? [])].sort(([, a], [, b]) => a - b).map(([column]) => column);
}
