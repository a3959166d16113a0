/**
 * `data_manager_conf.xml`: which data tables a data manager fills, where its files go, and how the values that it
 * writes become those of the table. It is plain data, because it is kept with a run until the run has ended.
 */
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { malformed, type Spot, unsupported } from '../errors.js';
import { templateAt } from './source-template.js';
import { outside } from './sources.js';
import { element, elements, flag, parseXml, textOf, type XmlElement } from './wrapper-xml.js';

const CONF_NAME = 'data_manager_conf.xml';
export const DATA_MANAGER = 'manage_data';
export const DATA_MANAGERS_SECTION = { id: 'data_managers', name: 'Data Managers' };

/** Both are templates, and empty where the file says nothing. */
const place = z.object({ base: z.string(), path: z.string() });
const column = z.object({
  /** What the tool calls it, and what the table does. */
  name: z.string(),
  tableName: z.string(),
  /** The output whose extra files are meant. Only a column that names one is moved and translated. */
  output: z.string().optional(),
  moves: z.array(z.object({ source: place, target: place, relativeLinks: z.boolean() })),
  translations: z.array(z.object({ kind: z.enum(['template', 'abspath']), text: z.string() })),
  spot: z.object({ file: z.string(), line: z.number() }),
});
export const dataManager = z.object({
  tables: z.array(z.object({ name: z.string(), columns: z.array(column) })),
  /** It may fill tables that it does not name. */
  undeclaredTables: z.boolean(),
});
export type DataManager = z.output<typeof dataManager>;
export type ManagedColumn = z.output<typeof column>;

/** The entry of a wrapper, from the nearest file beside or above it and inside `boundary`. Errors: those of wrappers. */
export function dataManagerOf(wrapper: Spot, boundary: string): DataManager {
  const path = resolve(wrapper.file);
  for (let folder = dirname(path); !outside(boundary, folder); folder = dirname(folder)) {
    const entry = entryIn(join(folder, CONF_NAME), path);
    if (entry !== undefined) return parseEntry(entry);
    if (folder === dirname(folder)) break;
  }
  throw malformed(
    `a tool with tool_type="${DATA_MANAGER}" needs an entry in a ${CONF_NAME} beside or above it`,
    wrapper,
  );
}

/** A file that was copied from a Galaxy names its tools from another folder, so the name alone counts second. */
function entryIn(file: string, wrapper: string): XmlElement | undefined {
  if (!existsSync(file)) return undefined;
  const entries = elements(parseXml(readFileSync(file), file), 'data_manager');
  const named = (entry: XmlElement) => entry.attributes.tool_file ?? element(entry, 'tool')?.attributes.file ?? '';
  return (
    entries.find((entry) => resolve(dirname(file), named(entry)) === wrapper) ??
    entries.find((entry) => basename(named(entry)) === basename(wrapper))
  );
}

function parseEntry(entry: XmlElement): DataManager {
  return {
    undeclaredTables: flag(entry.attributes.undeclared_tables, false),
    tables: elements(entry, 'data_table').map((table) => ({
      name: nameOf(table),
      columns: elements(element(table, 'output'), 'column').map(parseColumn),
    })),
  };
}

function parseColumn(given: XmlElement): ManagedColumn {
  const spot = { file: given.file, line: given.line };
  const checked = (text = '') => {
    templateAt(text, spot, { check: true, python: 3 });
    return text.trim();
  };
  const placeOf = (one: XmlElement | undefined) => ({
    base: checked(one?.attributes.base),
    path: checked(textOf(one)),
  });
  const { data_table_name: tableName = nameOf(given), output_ref: output } = given.attributes;
  return {
    ...{ name: nameOf(given), tableName, spot },
    ...(output === undefined ? {} : { output }),
    moves: elements(given, 'move').map((move) => ({
      source: placeOf(element(move, 'source')),
      target: placeOf(element(move, 'target')),
      relativeLinks: flag(move.attributes.relativize_symlinks, false),
    })),
    translations: elements(given, 'value_translation')
      .filter((one) => textOf(one).trim() !== '')
      .map((one) => {
        const { type = 'template' } = one.attributes;
        const text = textOf(one).trim();
        if (type === 'template') return { kind: 'template', text: checked(text) };
        if (type === 'function' && text === 'abspath') return { kind: 'abspath', text };
        throw unsupported(`the value translation "${text}" of type "${type}"`, one);
      }),
  };
}

function nameOf(given: XmlElement): string {
  const { name } = given.attributes;
  if (!name) throw malformed(`a <${given.name}> without a name`, given);
  return name;
}
