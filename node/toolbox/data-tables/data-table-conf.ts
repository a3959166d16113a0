/**
 * Reads data table definitions from Galaxy's `tool_data_table_conf.xml`. Common tables are predefined, so that a genome
 * can be added to a node without any configuration.
 */
import { readdirSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { invalidWrapperError } from '../errors.js';
import { parseColumnIndexes } from '../wrapper/columns.js';
import {
  childElement,
  childElements,
  elementText,
  parseXml,
  parseXmlBoolean,
  type XmlElement,
} from '../wrapper/wrapper-xml.js';
import { DIRECT_TABLE_DISK, getFileStamp, type TableDisk } from './table-disk.js';

export interface DataTableDefinition {
  name: string;
  /** Column indexes by name. */
  columns: ReadonlyMap<string, number>;
  comment: string;
  separator: string;
  duplicates: boolean;
  /** Default values for empty fields, by column name. */
  empty: ReadonlyMap<string, string>;
  files: string[];
}

const GENOME = ['value', 'dbkey', 'name', 'path'];
const DATABASE = ['value', 'name', 'path'];
/** The most commonly used data tables, with the column names from Galaxy's sample configurations. */
const WELL_KNOWN: Readonly<Record<string, readonly string[]>> = {
  all_fasta: GENOME,
  fasta_indexes: GENOME,
  bowtie_indexes: GENOME,
  bowtie2_indexes: GENOME,
  bwa_indexes: GENOME,
  bwa_mem_indexes: GENOME,
  bwa_mem2_indexes: GENOME,
  hisat2_indexes: GENOME,
  picard_indexes: GENOME,
  rnastar_index2x_versioned: ['value', 'dbkey', 'name', 'path', 'with_gene_model', 'version'],
  gene_sets: GENOME,
  twobit: ['value', 'path'],
  blastdb: DATABASE,
  blastdb_p: DATABASE,
  kraken2_databases: DATABASE,
  __dbkeys__: ['value', 'name', 'len_path'],
};

const CONFIGURATIONS = /^(?:.+_)?tool_data_table_conf\.xml$/;
export const DATA_TABLE_HERE_VARIABLE_PATTERN = /\$\{__HERE__\}|\$__HERE__\b/g;

export function isDataTableConfigName(name: string): boolean {
  return CONFIGURATIONS.test(name);
}

/**
 * Loads all data table definitions by name. Invalid entries are reported to `failed` and skipped. A table defined only
 * by another Galaxy's (`adopted`) configurations gets its first file in `folder`, so that new rows are never written to
 * that Galaxy's files.
 */
export function loadTableDefinitions(
  folder: string,
  more: readonly string[],
  failed: (file: string, error: unknown) => void,
  adopted: readonly string[] = [],
  disk = DIRECT_TABLE_DISK,
): Map<string, DataTableDefinition> {
  const found = new Map<string, DataTableDefinition>();
  for (const [name, columns] of Object.entries(WELL_KNOWN)) {
    found.set(name, { ...plainTable(name, columns), files: [join(folder, `${name}.loc`)] });
  }
  const configured = new Set<string>();
  for (const file of [...configurations(folder), ...more, ...adopted]) {
    try {
      for (const table of readDataTableConfig(file, (error) => failed(file, error), disk)) {
        const existing = configured.has(table.name) ? found.get(table.name) : undefined;
        if (existing && String([...existing.columns]) !== String([...table.columns])) {
          failed(
            file,
            invalidWrapperError(`the table ${table.name} is defined with different columns in another configuration`, {
              file,
              line: 1,
            }),
          );
          continue;
        }
        if (!existing && adopted.includes(file)) {
          table.files = [...new Set([join(folder, `${table.name.replace(/[^\w.-]/g, '_')}.loc`), ...table.files])];
        }
        // Merge the file lists, because several configurations (such as those of Tool Shed repositories) can add files
        // to one data table.
        found.set(
          table.name,
          existing ? { ...existing, files: [...new Set([...existing.files, ...table.files])] } : table,
        );
        configured.add(table.name);
      }
    } catch (error) {
      failed(file, error);
    }
  }
  return found;
}

function plainTable(name: string, columns: readonly string[]): Omit<DataTableDefinition, 'files'> {
  const places = new Map(columns.map((column, index) => [column, index]));
  return { name, columns: withName(places), comment: '#', separator: '\t', duplicates: true, empty: new Map() };
}

function configurations(folder: string): string[] {
  try {
    return readdirSync(folder)
      .filter(isDataTableConfigName)
      .sort()
      .map((name) => join(folder, name));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

/**
 * Parses a data table configuration file. Throws if it is unreadable or its root is not `<tables>`. An invalid table is
 * reported to `failed`, or thrown if there is no callback. `locate` resolves a `<file>` to a path.
 */
export function readDataTableConfig(
  file: string,
  failed?: (error: unknown) => void,
  disk = DIRECT_TABLE_DISK,
  locate = (given: XmlElement) => filePath(given, file, disk),
): DataTableDefinition[] {
  const each = <T>(given: readonly XmlElement[], read: (one: XmlElement) => T): T[] =>
    given.flatMap((one) => {
      try {
        return [read(one)];
      } catch (error) {
        if (failed === undefined) throw error;
        failed(error);
        return [];
      }
    });
  const root = parseXml(disk.read(file), file);
  if (root.name !== 'tables') throw invalidWrapperError(`the root element is <${root.name}>, expected <tables>`, root);
  return each(childElements(root, 'table'), (table) => {
    const { name, type = 'tabular' } = table.attributes;
    if (!name) throw invalidWrapperError('a <table> has no name', table);
    if (type !== 'tabular')
      throw invalidWrapperError(`the table ${name} has the type "${type}", but only .loc files are supported`, table);
    return {
      name,
      columns: parseColumns(table),
      comment: table.attributes.comment_char ?? '#',
      separator: table.attributes.separator ?? '\t',
      duplicates: parseXmlBoolean(table.attributes.allow_duplicate_entries, true),
      empty: emptyFields(table),
      files: each(childElements(table, 'file'), locate),
    };
  });
}

/** Parses a table's columns from `<columns>value, name</columns>` or `<column name="value" index="0"/>`. */
function parseColumns(table: XmlElement): ReadonlyMap<string, number> {
  const listed = childElement(table, 'columns');
  const columns = listed ? parseColumnList(elementText(listed)) : parseColumnIndexes(table);
  if (!columns.has('value')) throw invalidWrapperError('a <table> needs a column "value"', table);
  return withName(columns);
}

function parseColumnList(text: string): Map<string, number> {
  const names = text.split(',').map((name, index): [string, number] => [name.trim(), index]);
  return new Map(names.filter(([name]) => name !== ''));
}

/** Makes `name` an alias of the `value` column if the table has no `name` column. */
function withName(columns: Map<string, number>): Map<string, number> {
  const value = columns.get('value');
  if (!columns.has('name') && value !== undefined) columns.set('name', value);
  return columns;
}

function emptyFields(table: XmlElement): Map<string, string> {
  const listed = childElements(table, 'column').flatMap(({ attributes }): [string, string][] =>
    attributes.name && attributes.empty_field_value !== undefined
      ? [[attributes.name, attributes.empty_field_value]]
      : [],
  );
  const { empty_field_value: forAll } = table.attributes;
  if (forAll === undefined) return new Map(listed);
  return new Map([...Array.from(parseColumns(table).keys(), (name): [string, string] => [name, forAll]), ...listed]);
}

/**
 * Resolves the path of a `<file>` as Galaxy does: relative to Galaxy's root (the parent of `config` and `tool-data`),
 * then by base name in `tool-data`, then with a `.sample` suffix.
 */
function filePath(given: XmlElement, configuration: string, disk: TableDisk): string {
  const exists = (place: string) => getFileStamp(disk, place) !== '';
  const { path } = given.attributes;
  if (!path) throw invalidWrapperError('a <file> has no path (url and from_config are not supported)', given);
  const here = dirname(configuration);
  const written = path.replace(DATA_TABLE_HERE_VARIABLE_PATTERN, here);
  if (isAbsolute(written)) return written;
  if (written.split('/').includes('..')) throw invalidWrapperError(`the path "${path}" must not contain ".."`, given);
  if (basename(here) === 'tool-data') {
    const places = [join(here, written.replace(/^tool-data\//, '')), join(here, basename(written))];
    return places.find(exists) ?? (places[0] as string);
  }
  const roots = basename(here) === 'config' ? [dirname(here), here] : [here];
  const places = roots.flatMap((root) => [join(root, written), join(root, 'tool-data', basename(written))]);
  const samples = basename(here) === 'config' ? places.map((place) => `${place}.sample`) : [];
  return [...places, ...samples].find(exists) ?? (places[0] as string);
}
