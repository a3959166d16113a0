/**
 * The lines of a data table one by one, as Galaxy's API has them: one is found by its value, its files are those in its
 * folder, and it goes when it is named whole.
 */
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { toolErrors } from '../errors.js';
import { HERE, type TableDefinition } from './data-table-conf.js';
import type { DataTable, DataTables } from './data-tables.js';

export interface TableField {
  /** Column → text. */
  fields: Record<string, string>;
  /** Where its files are; undefined when it names none. */
  folder: string | undefined;
  /** Path → bytes. */
  files: ReadonlyMap<string, number>;
  /** Another one as soon as a field, a file's name or its size is another. */
  fingerprint: string;
}

const FILES_MAX = 1000;

/** Column names in the order of a line; a place without a name is "". */
export function columnNames(table: Pick<DataTable, 'columns'>): string[] {
  const names: string[] = new Array(Math.max(...table.columns.values()) + 1).fill('');
  // `name` may be another word for `value`, at the same place: the first one counts.
  for (const [name, place] of table.columns) if (names[place] === '') names[place] = name;
  return names;
}

/** Undefined: no line has that value. */
export async function tableField(table: DataTable, value: string): Promise<TableField | undefined> {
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

/** A folder's files, or for an index those that begin with its path. */
async function filesOf(path: string | undefined): Promise<Pick<TableField, 'folder' | 'files'>> {
  if (path === undefined || !isAbsolute(path)) return { folder: undefined, files: new Map() };
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  const folder = isFolder ? path : dirname(path);
  const names = await readdir(folder, { withFileTypes: true }).catch(() => []);
  const files = names.filter((one) => one.isFile() && (isFolder || one.name.startsWith(basename(path))));
  const paths = files.map(({ name }) => join(folder, name)).sort();
  const sizes = paths.slice(0, FILES_MAX).map((file): [string, number] => [file, statSync(file).size]);
  return { folder, files: new Map(sizes) };
}

/** Takes every line with these fields out of the table's files. Errors: `toolbox/table-row`. */
export function removeDataTableRow(tables: DataTables, name: string, fields: readonly string[]): void {
  const definition = tables.definition(name);
  const table = tables.table(name);
  if (definition === undefined || table === undefined) throw new Error(`there is no table ${name}`);
  const columns = columnNames(table);
  if (fields.length !== columns.length) {
    const reason = `a line of it has ${columns.length} fields (${columns.join(', ')}), and ${fields.length} were given`;
    throw toolErrors('table-row', { table: name, reason });
  }
  for (const file of definition.files) withoutLine(file, definition, fields);
}

function withoutLine(file: string, { separator, comment }: TableDefinition, fields: readonly string[]): void {
  if (statSync(file, { throwIfNoEntry: false }) === undefined) return;
  const lines = readFileSync(file, 'utf8').split('\n');
  const expanded = (field: string) => field.replace(HERE, () => dirname(file));
  const isIt = (line: string) => {
    const found = line.replace(/\r$/, '').split(separator);
    return (
      !line.startsWith(comment) && fields.every((field, index) => expanded(found[index] ?? '') === expanded(field))
    );
  };
  const kept = lines.filter((line) => line === '' || !isIt(line));
  if (kept.length < lines.length) writeDurably(dirname(file), basename(file), kept.join('\n'), 0o644);
}
