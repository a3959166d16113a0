/**
 * Defines the data tables in a repository's `tool_data_table_conf.xml.sample` during installation. Each new table gets
 * its own file in `tool-data`. Existing tables are left unchanged, because they may contain rows.
 */
import { basename, join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { type DataTableDefinition, readDataTableConfig } from './data-table-conf.js';
import { createDataTables } from './data-tables.js';

export const DATA_TABLE_SAMPLE_CONFIG_FILE = 'tool_data_table_conf.xml.sample';

/**
 * Defines the samples' missing tables in a configuration file named after `repository`, and returns their names.
 * `folder` is `tool-data` and must exist.
 */
export function defineDataTablesFromSampleConfigs(
  samples: readonly string[],
  folder: string,
  repository: string,
  adopted?: readonly string[],
): string[] {
  const tables = samples.flatMap((sample) => readDataTableConfig(sample));
  return defineMissingDataTables(tables, folder, repository, adopted);
}

/** Like `defineDataTablesFromSampleConfigs`, but takes parsed definitions. */
export function defineMissingDataTables(
  tables: readonly DataTableDefinition[],
  folder: string,
  repository: string,
  adopted?: readonly string[],
): string[] {
  const known = new Set(createDataTables({ folder, adopted }).names());
  const added = new Map<string, DataTableDefinition>();
  for (const table of tables) if (!known.has(table.name)) added.set(table.name, table);
  if (added.size === 0) return [];
  writeDefinitions(added, folder, repository);
  return [...added.keys()];
}

/** Defines a table in the configuration file named after `repository`, in place of a default or an earlier definition. */
export function redefineDataTable(table: DataTableDefinition, folder: string, repository: string): void {
  writeDefinitions(new Map([[table.name, table]]), folder, repository);
}

function writeDefinitions(added: ReadonlyMap<string, DataTableDefinition>, folder: string, repository: string): void {
  const file = `${repository}_tool_data_table_conf.xml`;
  // Retain the tables of earlier revisions of the repository: they may contain rows.
  const before = existing(join(folder, file)).filter(({ name }) => !added.has(name));
  const tables = [...before, ...added.values()].map((one) => ({
    ...one,
    files: one.files.map((path) => basename(path)),
  }));
  writeDurably(folder, file, formatDataTableConfig(tables));
}

/** Returns the text of a configuration file, with the tables' paths as given. */
export function formatDataTableConfig(tables: readonly DataTableDefinition[]): string {
  return `<tables>\n${tables.map(tableXml).join('')}</tables>\n`;
}

function existing(file: string): DataTableDefinition[] {
  try {
    return readDataTableConfig(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

function tableXml({ name, columns, comment, separator, duplicates, empty, files }: DataTableDefinition): string {
  const listed = [...columns].map(([column, index]) => {
    const otherwise = empty.get(column);
    const more = otherwise === undefined ? '' : ` empty_field_value="${escaped(otherwise)}"`;
    return `    <column name="${escaped(column)}" index="${index}"${more}/>\n`;
  });
  const places = files.map((file) => `    <file path="${escaped(file)}"/>\n`);
  const attributes = [
    `name="${escaped(name)}"`,
    `comment_char="${escaped(comment)}"`,
    ...(separator === '\t' ? [] : [`separator="${escaped(separator)}"`]),
    ...(duplicates ? [] : ['allow_duplicate_entries="false"']),
  ];
  return `  <table ${attributes.join(' ')}>\n${listed.join('')}${places.join('')}  </table>\n`;
}

function escaped(text: string): string {
  return text.replace(/[&<>"\t\n\r]/g, (char) => `&#${char.charCodeAt(0)};`);
}
