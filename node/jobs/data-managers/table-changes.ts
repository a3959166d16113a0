/**
 * Computes, from a data manager's output, the files to move and the table rows to add or remove. Has no side effects.
 */
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { PyValue } from '../../toolbox/cheetah/values.js';
import type { DataTableDefinition } from '../../toolbox/data-tables/data-table-conf.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { columnNames } from '../../toolbox/data-tables/table-fields.js';
import { translateTemplateErrors } from '../../toolbox/errors.js';
import type { DataManagerColumn, DataManagerConfig } from '../../toolbox/wrapper/data-manager-conf.js';
import { compileAttributeTemplate } from '../../toolbox/wrapper/source-template.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { dataManagerErrors } from './errors.js';

export interface ReferenceDataFileMove {
  source: string;
  target: string;
  relativeLinks: boolean;
}

export interface DataTableChangePlan {
  moves: ReferenceDataFileMove[];
  /** Rows to add to and remove from each table. A row is the list of its fields. */
  tables: { name: string; add: string[][]; remove: string[][] }[];
  /** Data tables for which the data manager wrote rows although its configuration does not declare them. */
  ignored: string[];
}

export interface DataManagerPaths {
  job: string;
  /** The run's folder, which is removed after the run. */
  run: string;
  /** Output name → the output's extra files folder. */
  extraFiles: ReadonlyMap<string, string>;
  /** Folder in which reference data is stored. */
  data: string;
}

const ROWS_MAX = 10_000;
const FIELD_CHARS_MAX = 4096;

const field = z.union([z.string(), z.number(), z.boolean(), z.null()]).transform((value) => {
  if (typeof value === 'boolean') return value ? 'True' : 'False';
  return String(value ?? '');
});
const row = z.record(z.string(), field);
type Row = z.output<typeof row>;
const rows = z.union([z.array(row).max(ROWS_MAX), row.transform((one) => [one])]);
const change = z.union([
  z.strictObject({ add: rows.default([]), remove: rows.default([]) }),
  rows.transform((add) => ({ add, remove: [] })),
]);
const outputSchema = z.object({ data_tables: z.record(z.string(), change) });

const refuse = (reason: string) => dataManagerErrors('bad-output', { reason });

/**
 * Plans file moves and table changes from the parsed JSON `outputs`.
 * @throws `data-manager/bad-output`, `toolbox/template`
 */
export function planDataTableChanges(
  manager: DataManagerConfig,
  outputs: readonly unknown[],
  paths: DataManagerPaths,
  tables: Pick<DataTables, 'definition'>,
): DataTableChangePlan {
  const changes: DataTableChangePlan = { moves: [], tables: [], ignored: [] };
  const reported = outputs.flatMap((output) => {
    const { data, problem } = validateWithSchema(outputSchema, output);
    if (problem !== undefined) throw refuse(`in the output of the data manager ${formatSchemaProblem(problem)}`);
    return Object.entries(data.data_tables);
  });
  const lastMoves = new Map<string, string>();
  for (const [name, { add, remove }] of reported) {
    const declared = manager.tables.find((table) => table.name === name);
    if (declared === undefined && !manager.undeclaredTables) {
      changes.ignored.push(name);
      continue;
    }
    const definition = tables.definition(name);
    if (definition === undefined) throw refuse(`this node has no data table ${name}`);
    if (declared === undefined) for (const source of paths.extraFiles.values()) lastMoves.set(source, paths.data);
    const added = add
      .map((one) => (declared ? declaredRow(one, declared.columns, paths, changes.moves) : plainRow(one, paths)))
      .map((one) => fieldsOf(relocateRunPaths(one, paths, lastMoves), definition));
    changes.tables.push({ name, add: added, remove: remove.map((one) => fieldsOf(one, definition)) });
  }
  if (changes.tables.length === 0 && changes.ignored.length > 0) {
    throw refuse(
      `the data manager wrote rows for ${changes.ignored.join(', ')}, which its configuration does not declare`,
    );
  }
  for (const [source, target] of lastMoves) changes.moves.push({ source, target, relativeLinks: false });
  for (const { source, target } of changes.moves) {
    if (isOutsideFolder(paths.run, source)) throw refuse(`${source} does not belong to the job`);
    if (isOutsideFolder(paths.data, target))
      throw refuse(`${target} is outside the folder for reference data, ${paths.data}`);
  }
  return changes;
}

/** Translates a row of a declared table and collects its moves. Each column sees the translated earlier columns. */
function declaredRow(
  given: Row,
  columns: readonly DataManagerColumn[],
  paths: DataManagerPaths,
  moves: ReferenceDataFileMove[],
): Row {
  const values = new Map(Object.entries(given));
  for (const { name, tableName } of columns) {
    const value = values.get(tableName) ?? values.get(name);
    if (value !== undefined) values.set(tableName, value);
  }
  for (const { tableName, output, moves: wanted, translations, spot } of columns) {
    let value = values.get(tableName);
    if (output === undefined || value === undefined) continue;
    const extraFiles = paths.extraFiles.get(output);
    if (extraFiles === undefined) throw refuse(`the data manager has no output "${output}"`);
    const names = new Map<string, PyValue>([...values, ['GALAXY_DATA_MANAGER_DATA_PATH', paths.data]]);
    const fill = (text: string) =>
      translateTemplateErrors(false, () =>
        compileAttributeTemplate(text, spot, { check: false, python: 3 }).render(names),
      ).trim();
    for (const { source, target, relativeLinks } of wanted) {
      moves.push({
        source: resolve(extraFiles, fill(source.base), fill(source.path)),
        target: resolve(paths.data, fill(target.base), fill(target.path)),
        relativeLinks,
      });
    }
    for (const { kind, text } of translations) value = kind === 'abspath' ? resolve(paths.data, value) : fill(text);
    values.set(tableName, value);
  }
  return Object.fromEntries(values);
}

/** Rewrites the paths in a row of an undeclared table. All files are moved, and path columns are recognised by name. */
function plainRow(given: Row, { data, extraFiles }: DataManagerPaths): Row {
  const moved = (path: string) => [...extraFiles.values()].reduce((text, from) => text.replace(from, () => data), path);
  return Object.fromEntries(
    Object.entries(given).map(([name, value]) => [
      name,
      /(?:^|_)path$/.test(name) ? resolve(data, moved(value)) : value,
    ]),
  );
}

/**
 * Relocates paths that point into the run's folder, which will be removed. Some data managers write such paths because
 * Galaxy keeps extra files with the dataset.
 */
function relocateRunPaths(given: Row, paths: DataManagerPaths, lastMoves: Map<string, string>): Row {
  const relocate = (value: string) => {
    for (const [output, source] of paths.extraFiles) {
      if (!value.includes(source)) continue;
      const target = lastMoves.get(source) ?? join(paths.data, 'jobs', paths.job, output);
      lastMoves.set(source, target);
      return value.replaceAll(source, () => target);
    }
    if (value.includes(paths.run)) throw refuse(`a row refers to ${value}, which is removed with the job's folder`);
    return value;
  };
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, relocate(value)]));
}

function fieldsOf(given: Row, definition: DataTableDefinition): string[] {
  const { name: table, separator, comment, empty } = definition;
  const values = new Map(Object.entries(given));
  if (!values.get('value')?.trim()) throw refuse(`a row for ${table} has an empty "value" column`);
  const fields = columnNames(definition).map((name) => {
    // Replace separators inside a field, as Galaxy does.
    const text = (values.get(name) || empty.get(name) || '').replaceAll(separator, separator === ' ' ? '_' : ' ');
    if (text.length <= FIELD_CHARS_MAX && !hasControlCharacters(text)) return text;
    throw refuse(`the ${name} column of a row for ${table} is too long or contains a control character`);
  });
  if (fields[0]?.trimStart().startsWith(comment)) throw refuse(`a row for ${table} would be read as a comment`);
  return fields;
}
