/** Adds rows to data tables for `galaxy-node data add` and data managers. The `.loc` file is replaced atomically. */

import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { toolErrors } from '../errors.js';
import { createDataTables, type DataTables } from './data-tables.js';

export interface AddedDataTableRow {
  file: string;
  /** The row's fields in column order. */
  fields: string[];
}

const FIELD_CHARS_MAX = 4096;

/**
 * Adds a row, given by column name, to a data table. `value` is required; `name` defaults to the value and `dbkey` to
 * "?". Running nodes see the row immediately.
 * @throws `toolbox/table-unknown`, `toolbox/table-row`
 */
export async function addDataTableRow(
  folder: string,
  table: string,
  row: Readonly<Record<string, string>>,
  adopted?: readonly string[],
): Promise<AddedDataTableRow> {
  const tables = createDataTables({ folder, adopted });
  const definition = tables.definition(table);
  const [problem] = tables.problems();
  if (!definition) {
    const known = tables.names().join(', ');
    throw toolErrors('table-unknown', { table, known: problem ? `${known} (${problem.message})` : known });
  }
  const rowError = (reason: string) => toolErrors('table-row', { table, reason });
  const [file] = definition.files;
  if (file === undefined) throw rowError("the table's configuration lists no .loc file");
  const { columns, separator, comment } = definition;
  const fields: string[] = new Array(Math.max(...columns.values()) + 1).fill('');
  const unknown = Object.keys(row).find((name) => !columns.has(name));
  if (unknown !== undefined)
    throw rowError(`the table has no column "${unknown}"; its columns are ${[...columns.keys()].join(', ')}`);
  const value = row.value ?? '';
  if (value.trim() === '') throw rowError('the column "value" is required');
  for (const [name, index] of columns) {
    const text = row[name] ?? (name === 'name' ? value : name === 'dbkey' ? '?' : definition.empty.get(name));
    // `name` may be an alias of `value`, with the same column index.
    if (text === undefined) throw rowError(`the column "${name}" is required`);
    if (row[name] === undefined && fields[index] !== '') continue;
    const wrong = validateField(text, separator);
    if (wrong !== undefined) throw rowError(`the ${name} ${wrong}`);
    fields[index] = text;
  }
  if (fields[0]?.startsWith(comment)) throw rowError(`a row must not begin with the comment character "${comment}"`);
  const place = columns.get('value') ?? 0;
  if (tables.table(table)?.rows.some((existing) => existing[place] === value))
    throw rowError(`a row with the value "${value}" already exists`);
  append(file, `${fields.join(separator)}\n`);
  return { file, fields };
}

function validateField(text: string, separator: string): string | undefined {
  if (text.length > FIELD_CHARS_MAX) return `is longer than ${FIELD_CHARS_MAX} characters`;
  if (hasControlCharacters(text)) return 'contains a tab, a line break or another control character';
  if (text.includes(separator)) return `contains the field separator "${separator}"`;
  return undefined;
}

/**
 * Appends the rows that are not yet in the table, in one write. The caller must validate their fields.
 * @throws `toolbox/table-row`
 */
export function appendMissingTableRows(tables: DataTables, table: string, lines: readonly (readonly string[])[]): void {
  const { files: [file] = [], separator = '\t' } = tables.definition(table) ?? {};
  const width = lines[0]?.length;
  const existing = new Set(tables.table(table)?.rows.map((fields) => fields.slice(0, width).join(separator)));
  const added = [...new Set(lines.map((fields) => fields.join(separator)))].filter((line) => !existing.has(line));
  if (added.length === 0) return;
  if (file === undefined)
    throw toolErrors('table-row', { table, reason: "the table's configuration lists no .loc file" });
  append(file, `${added.join('\n')}\n`);
  tables.noteWritten?.(file);
}

/** Appends lines to a file. Synchronous, so that concurrent updates in one process cannot overwrite each other. */
function append(file: string, lines: string): void {
  const folder = dirname(file);
  mkdirSync(folder, { recursive: true });
  const existing = existsSync(file) ? readFileSync(file, 'utf8') : '';
  writeDurably(
    folder,
    basename(file),
    `${existing}${existing === '' || existing.endsWith('\n') ? '' : '\n'}${lines}`,
    0o644,
  );
}
