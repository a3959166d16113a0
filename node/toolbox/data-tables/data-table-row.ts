/** More lines in a data table, by `galaxy-node data add` or a data manager. The file is written aside and put in place whole. */

import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { toolErrors } from '../errors.js';
import { createDataTables, type DataTables } from './data-tables.js';

export interface AddedRow {
  file: string;
  /** The fields in the order of the line. */
  fields: string[];
}

const FIELD_CHARS_MAX = 4096;

/**
 * `row`: column → text. `value` is needed, `name` is the value and `dbkey` "?" when they are not given. Running nodes see
 * it at once. Errors: `toolbox/table-unknown`, `toolbox/table-row`.
 */
export async function addDataTableRow(
  folder: string,
  table: string,
  row: Readonly<Record<string, string>>,
  adopted?: readonly string[],
): Promise<AddedRow> {
  const tables = createDataTables({ folder, adopted });
  const definition = tables.definition(table);
  const [problem] = tables.problems();
  if (!definition) {
    const known = tables.names().join(', ');
    throw toolErrors('table-unknown', { table, known: problem ? `${known} (${problem.message})` : known });
  }
  const refuse = (reason: string) => toolErrors('table-row', { table, reason });
  const [file] = definition.files;
  if (file === undefined) throw refuse('its configuration names no file');
  const { columns, separator, comment } = definition;
  const fields: string[] = new Array(Math.max(...columns.values()) + 1).fill('');
  const unknown = Object.keys(row).find((name) => !columns.has(name));
  if (unknown !== undefined) throw refuse(`it has no column "${unknown}"; it has ${[...columns.keys()].join(', ')}`);
  const value = row.value ?? '';
  if (value.trim() === '') throw refuse('a value is needed');
  for (const [name, index] of columns) {
    const text = row[name] ?? (name === 'name' ? value : name === 'dbkey' ? '?' : definition.empty.get(name));
    // `name` may be another word for `value`, at the same place.
    if (text === undefined) throw refuse(`a ${name} is needed`);
    if (row[name] === undefined && fields[index] !== '') continue;
    const wrong = unusable(text, separator);
    if (wrong !== undefined) throw refuse(`the ${name} ${wrong}`);
    fields[index] = text;
  }
  if (fields[0]?.startsWith(comment)) throw refuse(`a line that begins with "${comment}" is a comment`);
  const place = columns.get('value') ?? 0;
  if (tables.table(table)?.rows.some((held) => held[place] === value)) throw refuse(`it has a value "${value}"`);
  append(file, `${fields.join(separator)}\n`);
  return { file, fields };
}

function unusable(text: string, separator: string): string | undefined {
  if (text.length > FIELD_CHARS_MAX) return `is longer than ${FIELD_CHARS_MAX} characters`;
  if (hasControlCharacters(text)) return 'holds a tab, a line end or another control character';
  if (text.includes(separator)) return `holds "${separator}", which separates the fields`;
  return undefined;
}

/**
 * Adds those lines that the table does not have yet, in one write. Each is its fields in order, checked by the caller.
 * Errors: `toolbox/table-row`.
 */
export function addLines(tables: DataTables, table: string, lines: readonly (readonly string[])[]): void {
  const { files: [file] = [], separator = '\t' } = tables.definition(table) ?? {};
  const width = lines[0]?.length;
  const held = new Set(tables.table(table)?.rows.map((fields) => fields.slice(0, width).join(separator)));
  const added = [...new Set(lines.map((fields) => fields.join(separator)))].filter((line) => !held.has(line));
  if (added.length === 0) return;
  if (file === undefined) throw toolErrors('table-row', { table, reason: 'its configuration names no file' });
  append(file, `${added.join('\n')}\n`);
}

/** Synchronous, so that two changes in one process cannot lose each other's lines. */
function append(file: string, lines: string): void {
  const folder = dirname(file);
  mkdirSync(folder, { recursive: true });
  const held = existsSync(file) ? readFileSync(file, 'utf8') : '';
  writeDurably(folder, basename(file), `${held}${held === '' || held.endsWith('\n') ? '' : '\n'}${lines}`, 0o644);
}
