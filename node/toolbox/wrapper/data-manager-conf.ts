/**
 * Parses `data_manager_conf.xml`: which data tables a data manager fills, where its files are moved, and how its values
 * are translated. The result is plain data, because it is stored with the job until the job finishes.
 */
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { invalidWrapperError, unsupportedFeatureError, type WrapperSourcePosition } from '../errors.js';
import { compileAttributeTemplate } from './source-template.js';
import { isOutsideFolder } from './sources.js';
import { childElement, childElements, elementText, parseXml, parseXmlBoolean, type XmlElement } from './wrapper-xml.js';

const CONF_NAME = 'data_manager_conf.xml';
export const DATA_MANAGER_TOOL_TYPE = 'manage_data';
export const DATA_MANAGERS_SECTION = { id: 'data_managers', name: 'Data Managers' };

/** The source or target of a `<move>`. `base` and `path` are templates, empty if not specified. */
const place = z.object({ base: z.string(), path: z.string() });
const column = z.object({
  /** The column's name in the tool's output. `tableName` is its name in the data table. */
  name: z.string(),
  tableName: z.string(),
  /** The output whose extra files the column refers to. Moves and translations only apply if it is set. */
  output: z.string().optional(),
  moves: z.array(z.object({ source: place, target: place, relativeLinks: z.boolean() })),
  translations: z.array(z.object({ kind: z.enum(['template', 'abspath']), text: z.string() })),
  spot: z.object({ file: z.string(), line: z.number() }),
});
export const dataManagerConfigSchema = z.object({
  tables: z.array(z.object({ name: z.string(), columns: z.array(column) })),
  /** Whether the data manager may write to tables that it does not declare. */
  undeclaredTables: z.boolean(),
});
export type DataManagerConfig = z.output<typeof dataManagerConfigSchema>;
export type DataManagerColumn = z.output<typeof column>;

/**
 * Reads a wrapper's entry from the nearest `data_manager_conf.xml` in its folder or a parent within `boundary`.
 * @throws `toolbox/wrapper`, `toolbox/unsupported`, `toolbox/template`
 */
export function readDataManagerConfig(wrapper: WrapperSourcePosition, boundary: string): DataManagerConfig {
  const path = resolve(wrapper.file);
  for (let folder = dirname(path); !isOutsideFolder(boundary, folder); folder = dirname(folder)) {
    const entry = findEntry(join(folder, CONF_NAME), path);
    if (entry !== undefined) return parseEntry(entry);
    if (folder === dirname(folder)) break;
  }
  throw invalidWrapperError(
    `a tool with tool_type="${DATA_MANAGER_TOOL_TYPE}" needs an entry in a ${CONF_NAME} in its folder or a parent folder`,
    wrapper,
  );
}

/**
 * Finds a wrapper's entry by path, or else by file name, since a file copied from a Galaxy server has other relative
 * paths.
 */
function findEntry(file: string, wrapper: string): XmlElement | undefined {
  if (!existsSync(file)) return undefined;
  const entries = childElements(parseXml(readFileSync(file), file), 'data_manager');
  const named = (entry: XmlElement) => entry.attributes.tool_file ?? childElement(entry, 'tool')?.attributes.file ?? '';
  return (
    entries.find((entry) => resolve(dirname(file), named(entry)) === wrapper) ??
    entries.find((entry) => basename(named(entry)) === basename(wrapper))
  );
}

function parseEntry(entry: XmlElement): DataManagerConfig {
  return {
    undeclaredTables: parseXmlBoolean(entry.attributes.undeclared_tables, false),
    tables: childElements(entry, 'data_table').map((table) => ({
      name: nameOf(table),
      columns: childElements(childElement(table, 'output'), 'column').map(parseColumn),
    })),
  };
}

function parseColumn(given: XmlElement): DataManagerColumn {
  const spot = { file: given.file, line: given.line };
  const checked = (text = '') => {
    compileAttributeTemplate(text, spot, { check: true, python: 3 });
    return text.trim();
  };
  const placeOf = (one: XmlElement | undefined) => ({
    base: checked(one?.attributes.base),
    path: checked(elementText(one)),
  });
  const { data_table_name: tableName = nameOf(given), output_ref: output } = given.attributes;
  return {
    name: nameOf(given),
    tableName,
    spot,
    ...(output === undefined ? {} : { output }),
    moves: childElements(given, 'move').map((move) => ({
      source: placeOf(childElement(move, 'source')),
      target: placeOf(childElement(move, 'target')),
      relativeLinks: parseXmlBoolean(move.attributes.relativize_symlinks, false),
    })),
    translations: childElements(given, 'value_translation')
      .filter((one) => elementText(one).trim() !== '')
      .map((one) => {
        const { type = 'template' } = one.attributes;
        const text = elementText(one).trim();
        if (type === 'template') return { kind: 'template', text: checked(text) };
        if (type === 'function' && text === 'abspath') return { kind: 'abspath', text };
        throw unsupportedFeatureError(`the value translation "${text}" of type "${type}"`, one);
      }),
  };
}

function nameOf(given: XmlElement): string {
  const { name } = given.attributes;
  if (!name) throw invalidWrapperError(`a <${given.name}> has no name`, given);
  return name;
}
