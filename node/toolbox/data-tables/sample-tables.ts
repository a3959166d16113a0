/**
 * `tool_data_table_conf.xml.sample`: the data tables that the wrappers of a repository choose from. Installing defines
 * those that the node does not have, each with a file of its own in `tool-data`; a table that is there stays as it is,
 * because somebody may have filled it.
 */
import { basename, join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { readConfiguration, type TableDefinition } from './data-table-conf.js';
import { createDataTables } from './data-tables.js';

export const SAMPLE_NAME = 'tool_data_table_conf.xml.sample';

/** `folder`: tool-data, which is there. `repository` names the file that is written. The tables that are new. */
export function defineSampleTables(
  samples: readonly string[],
  folder: string,
  repository: string,
  adopted?: readonly string[],
): string[] {
  const tables = samples.flatMap((sample) => readConfiguration(sample));
  return defineTables(tables, folder, repository, adopted);
}

/** As `defineSampleTables`, for definitions that are already read. */
export function defineTables(
  tables: readonly TableDefinition[],
  folder: string,
  repository: string,
  adopted?: readonly string[],
): string[] {
  const file = `${repository}_tool_data_table_conf.xml`;
  const known = new Set(createDataTables({ folder, adopted }).names());
  const added = new Map<string, TableDefinition>();
  for (const table of tables) if (!known.has(table.name)) added.set(table.name, table);
  if (added.size === 0) return [];
  // What an earlier version of the repository defined stays: its tables may hold lines.
  const before = existing(join(folder, file));
  writeDurably(folder, file, `<tables>\n${[...before, ...added.values()].map(tableXml).join('')}</tables>\n`);
  return [...added.keys()];
}

function existing(file: string): TableDefinition[] {
  try {
    return readConfiguration(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

function tableXml({ name, columns, comment, separator, duplicates, empty, files }: TableDefinition): string {
  const listed = [...columns].map(([column, index]) => {
    const otherwise = empty.get(column);
    const more = otherwise === undefined ? '' : ` empty_field_value="${escaped(otherwise)}"`;
    return `    <column name="${escaped(column)}" index="${index}"${more}/>\n`;
  });
  const places = files.map((file) => `    <file path="${escaped(basename(file))}"/>\n`);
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
