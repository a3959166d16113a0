/**
 * This folder manages data tables: Galaxy's `.loc` files, which list the genomes, indexes and databases available to
 * tools. This file reads them. A changed file is reloaded on the next access, without a watcher. Invalid rows are
 * skipped and reported with file and line.
 */
import { dirname, isAbsolute, join } from 'node:path';
import { toolErrors } from '../errors.js';
import { type ToolLoadProblem, toToolLoadProblem } from '../problem.js';
import { type DataTableDefinition, loadTableDefinitions } from './data-table-conf.js';
import { DIRECT_TABLE_DISK, getFileStamp, type TableDisk } from './table-disk.js';

export interface DataTable {
  name: string;
  columns: ReadonlyMap<string, number>;
  /** The table's rows. Each has enough fields for all declared columns. */
  rows: readonly (readonly string[])[];
}

export interface DataTables {
  /** Returns a data table, or undefined if it is not defined. A table whose file is missing has no rows. */
  table(name: string): DataTable | undefined;
  /** Reads the rows of a file in `tool-data` directly, as legacy wrappers do. Undefined if the file does not exist. */
  file(name: string, separator: string): readonly (readonly string[])[] | undefined;
  names(): string[];
  definition(name: string): DataTableDefinition | undefined;
  /** Lists the invalid configurations and rows found in the tables accessed so far. */
  problems(): ToolLoadProblem[];
  /**
   * Gives changes in files that are read in the background a moment to arrive. Unless `isUrgent`, it does so only if
   * that is cheap.
   */
  refresh?(isUrgent?: boolean): Promise<void>;
  /**
   * Waits until the files that are read in the background have just been checked. False if they are too slow. It does not
   * wait if the tables in `names` have no such file.
   */
  untilCurrent?(names?: readonly string[]): Promise<boolean>;
  /** Makes this process's own change of a file visible at once. */
  noteWritten?(path: string): void;
}

export interface DataTablesOptions {
  /** `tool-data` in the node's data folder. */
  folder: string;
  /** Additional configuration files, such as those next to wrappers under test. */
  configurations?: readonly string[];
  /** Configuration files of another Galaxy installation, read in place (the option `tools.dataTables`). */
  adopted?: readonly string[] | undefined;
}

export const LOC_FILE_BYTES_MAX = 16 * 1024 * 1024;
const ROWS_MAX = 100_000;
const PROBLEMS_MAX = 100;

const PLAIN_FILE = { comment: '#', duplicates: true, empty: new Map<string, string>(), files: [] };

interface ParsedLocFile {
  stamp: string;
  /** The serialised parsing settings (columns, separator, comment character, defaults) that the rows were read with. */
  shape: string;
  rows: string[][];
  problems: ToolLoadProblem[];
}

export function createDataTables(options: DataTablesOptions): DataTables {
  return new FileTables(options);
}

export class FileTables implements DataTables {
  private readonly files = new Map<string, ParsedLocFile>();
  /** Cache of assembled tables, each with the definition and parsed files that it was built from. */
  private readonly tableCache = new Map<
    string,
    { definition: DataTableDefinition; parts: ParsedLocFile[]; table: DataTable }
  >();
  private definitions: ReadonlyMap<string, DataTableDefinition> = new Map();
  private examined: ReadonlyMap<string, DataTableDefinition> | undefined;
  private stamp: string | undefined;
  private configProblems: ToolLoadProblem[] = [];

  constructor(
    private readonly options: DataTablesOptions,
    private readonly disk: TableDisk = DIRECT_TABLE_DISK,
  ) {}

  table(name: string): DataTable | undefined {
    const definition = this.definition(name);
    if (!definition) return undefined;
    const parts = definition.files.map((file) => this.read(file, definition));
    const cached = this.tableCache.get(name);
    if (cached?.definition === definition && cached.parts.every((part, index) => part === parts[index]))
      return cached.table;
    const all = parts.flatMap(({ rows }) => rows);
    const table = { name, columns: definition.columns, rows: definition.duplicates ? all : distinct(all) };
    this.tableCache.set(name, { definition, parts, table });
    return table;
  }

  file(name: string, separator: string): readonly (readonly string[])[] | undefined {
    if (isAbsolute(name) || name.includes('\0') || name.split('/').includes('..')) return undefined;
    const path = join(this.options.folder, name);
    if (getFileStamp(this.disk, path) === '') return undefined;
    const none = new Map<string, number>();
    return this.read(path, { ...PLAIN_FILE, name: `file ${JSON.stringify(separator)}`, columns: none, separator }).rows;
  }

  names(): string[] {
    return [...this.loadDefinitions().keys()].sort();
  }

  definition(name: string): DataTableDefinition | undefined {
    return this.loadDefinitions().get(name);
  }

  problems(): ToolLoadProblem[] {
    return [...this.configProblems, ...[...this.files.values()].flatMap(({ problems }) => problems)].slice(
      0,
      PROBLEMS_MAX,
    );
  }

  /** Asks the disk about every file of every table, unless the definitions are the same as at the last call. */
  examineFiles(): void {
    const definitions = this.loadDefinitions();
    if (definitions === this.examined) return;
    this.examined = definitions;
    for (const { files } of definitions.values()) for (const file of files) getFileStamp(this.disk, file);
  }

  /** Returns the table definitions, reloading them if a configuration file or the folder has changed. */
  private loadDefinitions(): ReadonlyMap<string, DataTableDefinition> {
    const { folder, configurations = [], adopted = [] } = this.options;
    const usual = ['tool_data_table_conf.xml', 'shed_tool_data_table_conf.xml'].map((name) => join(folder, name));
    const stamps = [folder, ...usual, ...configurations, ...adopted].map((file) => getFileStamp(this.disk, file));
    const stamp = [this.disk.version?.(), ...stamps].join('|');
    if (stamp !== this.stamp) {
      this.configProblems = [];
      const failed = (file: string, error: unknown) => this.configProblems.push(toToolLoadProblem(file, error));
      this.definitions = loadTableDefinitions(folder, configurations, failed, adopted, this.disk);
      this.tableCache.clear();
      this.stamp = stamp;
    }
    return this.definitions;
  }

  private read(file: string, definition: DataTableDefinition): ParsedLocFile {
    const key = JSON.stringify([file, definition.name]);
    const stamp = getFileStamp(this.disk, file) || `none ${this.disk.version?.()}`;
    const { columns, separator, comment, empty } = definition;
    const shape = JSON.stringify([[...columns], separator, comment, [...empty]]);
    const cached = this.files.get(key);
    if (cached?.stamp === stamp && cached.shape === shape) return cached;
    const read: ParsedLocFile = { stamp, shape, ...readRows(this.disk, file, definition) };
    this.files.set(key, read);
    return read;
  }
}

function readRows(
  disk: TableDisk,
  file: string,
  definition: DataTableDefinition,
): Pick<ParsedLocFile, 'rows' | 'problems'> {
  const rows: string[][] = [];
  const problems: ToolLoadProblem[] = [];
  const fault = (line: number | undefined, reason: string) => {
    if (problems.length < PROBLEMS_MAX) {
      problems.push(
        toToolLoadProblem(file, toolErrors('table-line', { file, line: line ?? 0, table: definition.name, reason })),
      );
    }
  };
  let text: string;
  try {
    if ((disk.stat(file)?.size ?? 0) > LOC_FILE_BYTES_MAX) {
      fault(undefined, `the file is larger than ${LOC_FILE_BYTES_MAX} bytes`);
      return { rows, problems };
    }
    text = disk
      .read(file)
      .toString()
      .replace(/^\uFEFF/, '');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT') fault(undefined, `the file cannot be read (${code ?? 'unknown'})`);
    return { rows, problems };
  }
  const last = Math.max(...definition.columns.values());
  const here = dirname(file);
  for (const [index, line] of text.split(/\r?\n|\r/).entries()) {
    if (line.trim() === '' || line.trimStart().startsWith(definition.comment)) continue;
    if (rows.length >= ROWS_MAX) {
      fault(index + 1, `there are more than ${ROWS_MAX} lines`);
      break;
    }
    const fields = line.split(definition.separator).map((field) => field.replaceAll('\u0000', ''));
    if (fields.length <= last) {
      fault(index + 1, `the line has only ${fields.length} of the ${last + 1} required fields`);
      continue;
    }
    rows.push(fields.map((field) => field.replace(/\$\{__HERE__\}|\$__HERE__\b/g, () => here)));
    fillEmpty(rows.at(-1) ?? [], definition);
  }
  return { rows, problems };
}

function fillEmpty(fields: string[], { columns, empty }: DataTableDefinition): void {
  for (const [column, value] of empty) {
    const index = columns.get(column);
    if (index !== undefined && fields[index] === '') fields[index] = value;
  }
}

function distinct(rows: readonly string[][]): string[][] {
  return [...new Map(rows.map((row) => [JSON.stringify(row), row])).values()];
}
