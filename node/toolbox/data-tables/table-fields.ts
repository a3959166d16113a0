/**
 * Single data table rows for Galaxy's API, which calls them fields: look up a row by value, list its files, or delete
 * it.
 */
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { toolErrors } from '../errors.js';
import { DATA_TABLE_HERE_VARIABLE_PATTERN, type DataTableDefinition } from './data-table-conf.js';
import type { DataTable, DataTables } from './data-tables.js';

export interface DataTableRowDetails {
  /** The row's values by column name. */
  fields: Record<string, string>;
  /** The folder that contains the row's files. Undefined if the row has no absolute path. */
  folder: string | undefined;
  /** File sizes in bytes, by path. */
  files: ReadonlyMap<string, number>;
  /** A hash of the data table row that changes whenever one of its fields, file names or file sizes changes. */
  fingerprint: string;
}

const FILES_MAX = 1000;

/** Returns the column names in file order, with "" for unnamed columns. */
export function columnNames(table: Pick<DataTable, 'columns'>): string[] {
  const names: string[] = new Array(Math.max(...table.columns.values()) + 1).fill('');
  // `name` may be an alias of `value`, with the same index; the first name wins.
  for (const [name, place] of table.columns) if (names[place] === '') names[place] = name;
  return names;
}

/** Returns the row with the given value and its files, or undefined if there is none. */
export async function getTableRowDetails(table: DataTable, value: string): Promise<DataTableRowDetails | undefined> {
  const place = table.columns.get('value') ?? 0;
  const row = table.rows.find((fields) => fields[place] === value);
  if (row === undefined) return undefined;
  const fields = Object.fromEntries([...table.columns].map(([name, index]) => [name, row[index] ?? '']));
  const { folder, files } = await filesOf(fields.path);
  const fingerprint = createHash('sha1')
    .update(JSON.stringify([fields, ...files]))
    .digest('hex');
  return { fields, folder, files, fingerprint };
}

/** Lists the files in a folder or, for an index prefix, the files whose names begin with it. */
async function filesOf(path: string | undefined): Promise<Pick<DataTableRowDetails, 'folder' | 'files'>> {
  if (path === undefined || !isAbsolute(path)) return { folder: undefined, files: new Map() };
  const isFolder = (await stat(path).catch(() => undefined))?.isDirectory() === true;
  const folder = isFolder ? path : dirname(path);
  const names = await readdir(folder, { withFileTypes: true }).catch(() => []);
  const files = names.filter((one) => one.isFile() && (isFolder || one.name.startsWith(basename(path))));
  const paths = files.map(({ name }) => join(folder, name)).sort();
  const sizes = new Map<string, number>();
  for (const file of paths.slice(0, FILES_MAX)) sizes.set(file, (await stat(file)).size);
  return { folder, files: sizes };
}

/**
 * Removes every row with exactly these fields from the table's files.
 * @throws `toolbox/table-row`
 */
export function removeDataTableRow(tables: DataTables, name: string, fields: readonly string[]): void {
  const definition = tables.definition(name);
  const table = tables.table(name);
  if (definition === undefined || table === undefined) throw new Error(`there is no table ${name}`);
  const columns = columnNames(table);
  if (fields.length !== columns.length) {
    const reason = `a row needs ${columns.length} fields (${columns.join(', ')}), not ${fields.length}`;
    throw toolErrors('table-row', { table: name, reason });
  }
  for (const file of definition.files) if (removeRowFromFile(file, definition, fields)) tables.noteWritten?.(file);
}

/** Returns whether the file had the row. */
function removeRowFromFile(
  file: string,
  { separator, comment }: DataTableDefinition,
  fields: readonly string[],
): boolean {
  if (statSync(file, { throwIfNoEntry: false }) === undefined) return false;
  const lines = readFileSync(file, 'utf8').split('\n');
  const expanded = (field: string) => field.replace(DATA_TABLE_HERE_VARIABLE_PATTERN, () => dirname(file));
  const matches = (line: string) => {
    const found = line.replace(/\r$/, '').split(separator);
    return (
      !line.startsWith(comment) && fields.every((field, index) => expanded(found[index] ?? '') === expanded(field))
    );
  };
  const kept = lines.filter((line) => line === '' || !matches(line));
  if (kept.length < lines.length) writeDurably(dirname(file), basename(file), kept.join('\n'), 0o644);
  return kept.length < lines.length;
}
