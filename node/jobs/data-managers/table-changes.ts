/** From what a data manager wrote to the files that move and the lines that come and go. Pure: nothing is changed here. */
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { Value } from '../../toolbox/cheetah/values.js';
import type { TableDefinition } from '../../toolbox/data-tables/data-table-conf.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { columnNames } from '../../toolbox/data-tables/table-fields.js';
import { translated } from '../../toolbox/errors.js';
import type { DataManager, ManagedColumn } from '../../toolbox/wrapper/data-manager-conf.js';
import { templateAt } from '../../toolbox/wrapper/source-template.js';
import { outside } from '../../toolbox/wrapper/sources.js';
import { dataManagerErrors } from './errors.js';

export interface Move {
  source: string;
  target: string;
  relativeLinks: boolean;
}

export interface TableChanges {
  moves: Move[];
  /** Each line is its fields in order. */
  tables: { name: string; add: string[][]; remove: string[][] }[];
  /** Tables that the tool wrote lines for and its configuration does not name. */
  ignored: string[];
}

export interface RunPlaces {
  job: string;
  /** The folder of the run, which is removed after it. */
  run: string;
  /** By output: the folder of its extra files. */
  extraFiles: ReadonlyMap<string, string>;
  /** Where reference data stays. */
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
const written = z.object({ data_tables: z.record(z.string(), change) });

const refuse = (reason: string) => dataManagerErrors('bad-output', { reason });

/** `outputs`: the JSON of each. Errors: `data-manager/bad-output`, `toolbox/template`. */
export function planChanges(
  manager: DataManager,
  outputs: readonly unknown[],
  places: RunPlaces,
  tables: Pick<DataTables, 'definition'>,
): TableChanges {
  const changes: TableChanges = { moves: [], tables: [], ignored: [] };
  const said = outputs.flatMap((output) => {
    const { data, problem } = check(written, output);
    if (problem !== undefined) throw refuse(`in the output of the data manager ${sentenceOf(problem)}`);
    return Object.entries(data.data_tables);
  });
  const lastMoves = new Map<string, string>();
  for (const [name, { add, remove }] of said) {
    const declared = manager.tables.find((table) => table.name === name);
    if (declared === undefined && !manager.undeclaredTables) {
      changes.ignored.push(name);
      continue;
    }
    const definition = tables.definition(name);
    if (definition === undefined) throw refuse(`this node has no data table ${name}`);
    if (declared === undefined) for (const source of places.extraFiles.values()) lastMoves.set(source, places.data);
    const added = add
      .map((one) => (declared ? declaredRow(one, declared.columns, places, changes.moves) : plainRow(one, places)))
      .map((one) => fieldsOf(outOfRun(one, places, lastMoves), definition));
    changes.tables.push({ name, add: added, remove: remove.map((one) => fieldsOf(one, definition)) });
  }
  if (changes.tables.length === 0 && changes.ignored.length > 0) {
    throw refuse(
      `the data manager wrote lines for ${changes.ignored.join(', ')}, which its configuration does not name`,
    );
  }
  for (const [source, target] of lastMoves) changes.moves.push({ source, target, relativeLinks: false });
  for (const { source, target } of changes.moves) {
    if (outside(places.run, source)) throw refuse(`${source} is not a file of the job`);
    if (outside(places.data, target))
      throw refuse(`${target} is outside the folder for reference data, ${places.data}`);
  }
  return changes;
}

/** A column sees the translated values of those before it. */
function declaredRow(given: Row, columns: readonly ManagedColumn[], places: RunPlaces, moves: Move[]): Row {
  const values = new Map(Object.entries(given));
  for (const { name, tableName } of columns) {
    const value = values.get(tableName) ?? values.get(name);
    if (value !== undefined) values.set(tableName, value);
  }
  for (const { tableName, output, moves: wanted, translations, spot } of columns) {
    let value = values.get(tableName);
    if (output === undefined || value === undefined) continue;
    const extraFiles = places.extraFiles.get(output);
    if (extraFiles === undefined) throw refuse(`the data manager has no output "${output}"`);
    const names = new Map<string, Value>([...values, ['GALAXY_DATA_MANAGER_DATA_PATH', places.data]]);
    const fill = (text: string) =>
      translated(false, () => templateAt(text, spot, { check: false, python: 3 }).render(names)).trim();
    for (const { source, target, relativeLinks } of wanted) {
      moves.push({
        source: resolve(extraFiles, fill(source.base), fill(source.path)),
        target: resolve(places.data, fill(target.base), fill(target.path)),
        relativeLinks,
      });
    }
    for (const { kind, text } of translations) value = kind === 'abspath' ? resolve(places.data, value) : fill(text);
    values.set(tableName, value);
  }
  return Object.fromEntries(values);
}

/** For a table that is not declared all files move, and a column for a path is known by its name. */
function plainRow(given: Row, { data, extraFiles }: RunPlaces): Row {
  const moved = (path: string) => [...extraFiles.values()].reduce((text, from) => text.replace(from, () => data), path);
  return Object.fromEntries(
    Object.entries(given).map(([name, value]) => [
      name,
      /(?:^|_)path$/.test(name) ? resolve(data, moved(value)) : value,
    ]),
  );
}

/** Galaxy keeps extra files with the dataset, so some data managers name them where they are. Here the run's folder goes. */
function outOfRun(given: Row, places: RunPlaces, lastMoves: Map<string, string>): Row {
  const kept = (value: string) => {
    for (const [output, source] of places.extraFiles) {
      if (!value.includes(source)) continue;
      const target = lastMoves.get(source) ?? join(places.data, 'jobs', places.job, output);
      lastMoves.set(source, target);
      return value.replaceAll(source, () => target);
    }
    if (value.includes(places.run)) throw refuse(`a line names ${value}, which is removed with the job's folder`);
    return value;
  };
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, kept(value)]));
}

function fieldsOf(given: Row, definition: TableDefinition): string[] {
  const { name: table, separator, comment, empty } = definition;
  const values = new Map(Object.entries(given));
  if (!values.get('value')?.trim()) throw refuse(`a line for ${table} has no value`);
  const fields = columnNames(definition).map((name) => {
    // Galaxy does the same with a separator in a field.
    const text = (values.get(name) || empty.get(name) || '').replaceAll(separator, separator === ' ' ? '_' : ' ');
    if (text.length <= FIELD_CHARS_MAX && !hasControlCharacters(text)) return text;
    throw refuse(`the ${name} of a line for ${table} is too long or holds a line end`);
  });
  if (fields[0]?.trimStart().startsWith(comment)) throw refuse(`a line for ${table} would be read as a comment`);
  return fields;
}
