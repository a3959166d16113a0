/**
 * Copies the old server's data tables into `tool-data`, so that adding or deleting a row never edits its files. The
 * genomes and indexes that the rows name stay where they are.
 */
import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { describeError, getErrorMessage } from '../../../protocol/runtime/errors.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import {
  DATA_TABLE_HERE_VARIABLE_PATTERN,
  type DataTableDefinition,
  isDataTableConfigName,
  readDataTableConfig,
} from '../../toolbox/data-tables/data-table-conf.js';
import { createDataTables, type DataTables, LOC_FILE_BYTES_MAX } from '../../toolbox/data-tables/data-tables.js';
import { listKnownGenomeBuilds } from '../../toolbox/data-tables/known-builds.js';
import { formatDataTableConfig } from '../../toolbox/data-tables/sample-tables.js';
import { columnNames } from '../../toolbox/data-tables/table-fields.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import type { XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import { ignoreAbsent, planFile, readPathsOption } from './changes.js';
import { isWritten, mayExist, readConfigText, readEachFile, resolveServerPath } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';
import { describeFile, type FileTree, planTree } from './trees.js';

type Row = string[];

const SETTING = 'tool_data_table_config_path';
const TABLES = TOOL_PATHS_IN_DATA_FOLDER.tables;
const BUILDS = '__dbkeys__';
const HERE = '$__HERE__';
/** Galaxy's sample fills a table from this public list, so the server holds none of its rows. */
const SAMPLE_TABLE_URL = 'http://igv.broadinstitute.org/genomes/genomes.txt';

/** Files on CVMFS are read-only, outlive the server and get new rows, so the node reads them in place. */
const isShared = (file: string) => file.startsWith('/cvmfs/');
const formatRows = (rows: readonly Row[], separator: string) => rows.map((row) => `${row.join(separator)}\n`).join('');

export async function planDataTables(context: GalaxySetupContext): Promise<{ tables: number; rows: number }> {
  const { dataFolder, label, report } = context;
  const folder = join(dataFolder, TABLES);
  const adopted = readPathsOption(context.config, 'tools.dataTables');
  const node = createDataTables({ folder, adopted });
  const configName = `${label}_tool_data_table_conf.xml`;
  const configured = await listConfiguredTables(folder, configName, adopted);
  const old = await readOldTables(context, adopted);
  const builds = node.definition(BUILDS);
  if (builds && !old.has(BUILDS)) old.set(BUILDS, { ...builds, files: [] });
  const definitions: DataTableDefinition[] = [];
  const outside = new Map<string, number>();
  let count = 0;
  for (const theirs of old.values()) {
    context.signal.throwIfAborted();
    const { name } = theirs;
    const known = node.definition(name);
    const fileName = name.replace(/[^\w.-]|^\./g, '_');
    // The node's default definition of a common table reads this file, and ours replaces that definition.
    const hasDefaultFile =
      !configured.has(name) &&
      existsSync(join(folder, `${fileName}.loc`)) &&
      !context.wasImported(join(TABLES, `${fileName}.loc`));
    const ours = configured.has(name) || hasDefaultFile ? known : undefined;
    if (ours && String(columnNames(ours)) !== String(columnNames(theirs))) {
      report('table-left-out', SETTING, `${name}: This node's table has the columns ${columnNames(ours).join(', ')}.`);
      continue;
    }
    const definition = ours ?? theirs;
    const copied: Row[][] = [];
    for (const file of theirs.files.filter((one) => !isShared(one))) copied.push(await readRows(context, file, theirs));
    const rows = copied.flat();
    countPathsInServer(context, rows, outside);
    if (name === BUILDS) rows.push(...(await planBuilds(context, definition, rows)));
    if (name === BUILDS && rows.length === 0 && theirs.files.length === 0) continue;
    const text = formatRows(rows, definition.separator);
    if (Buffer.byteLength(text) > LOC_FILE_BYTES_MAX) {
      report('table-left-out', SETTING, `${name}: Its rows exceed ${LOC_FILE_BYTES_MAX} bytes.`);
      continue;
    }
    const copy = join(label, `${fileName}.loc`);
    if (rows.length > 0 || context.wasImported(join(TABLES, copy))) {
      context.propose(await planFile(dataFolder, join(TABLES, copy), text));
    }
    // New rows go to the first file, which later runs leave alone.
    const files = [
      `${fileName}${hasDefaultFile ? '' : '.added'}.loc`,
      `${HERE}/${copy}`,
      ...theirs.files.filter(isShared),
    ];
    if (hasDefaultFile && existsSync(join(folder, `${fileName}.added.loc`))) files.push(`${fileName}.added.loc`);
    definitions.push({ ...definition, files });
    count += rows.length;
  }
  if (definitions.length > 0) {
    context.propose(await planFile(dataFolder, join(TABLES, configName), formatDataTableConfig(definitions)));
  }
  await planDirectFiles(context, node, configured);
  for (const [path, rows] of outside) {
    report('data-in-place', 'tool_data_path', `${path} has the files of ${pluralise(rows, 'row')} of data tables.`);
  }
  return { tables: definitions.length, rows: count };
}

/** Returns the names of the tables that the node's other configuration files define. */
async function listConfiguredTables(folder: string, except: string, adopted: readonly string[]): Promise<Set<string>> {
  const names = (await readdir(folder).catch(ignoreAbsent)) ?? [];
  const files = names
    .filter((name) => name !== except && isDataTableConfigName(name))
    .map((name) => join(folder, name));
  return new Set(
    [...files, ...adopted].flatMap((file) => {
      try {
        return readDataTableConfig(file, () => {}).map(({ name }) => name);
      } catch {
        // The node skips this file too, and `data list` says why.
        return [];
      }
    }),
  );
}

async function readOldTables(
  context: GalaxySetupContext,
  adopted: readonly string[],
): Promise<Map<string, DataTableDefinition>> {
  const tables = new Map<string, DataTableDefinition>();
  for (const setting of [SETTING, 'shed_tool_data_table_config']) {
    await readEachFile(context, setting, async (file) => {
      // The node already has the rows of a file that `tools.dataTables` lists.
      if (adopted.includes(file)) return;
      const failed = (error: unknown) => {
        // Galaxy's sample defines refgenie tables, which are empty unless refgenie is configured.
        const message = getErrorMessage(error);
        const isEmpty = message.includes('"refgenie"') && !isWritten(context.settings, 'refgenie_config_file');
        if (!isEmpty && !message.includes(SAMPLE_TABLE_URL)) context.report('table-left-out', setting, message);
      };
      for (const table of readDataTableConfig(file, failed, undefined, (given) => locateFile(context, given))) {
        const before = tables.get(table.name);
        if (before && String(columnNames(before)) !== String(columnNames(table))) {
          context.report('table-left-out', setting, `${table.name}: ${file} defines it again with other columns.`);
        } else {
          const files = [...new Set([...(before?.files ?? []), ...table.files])];
          tables.set(table.name, { ...(before ?? table), files });
        }
      }
    });
  }
  return tables;
}

/** Finds the file that Galaxy reads for a `<file>`: at its path, or else by its name in `tool_data_path`. */
function locateFile({ settings }: GalaxySetupContext, { attributes, file, line }: XmlElement): string {
  const { path: written, from_config: setting, url } = attributes;
  const path = written ?? (setting === undefined || url ? undefined : settings.paths(setting)[0]);
  if (!path && url === SAMPLE_TABLE_URL) throw new Error(`${file}:${line}: ${url} is not read.`);
  if (!path) throw new Error(`${file}:${line}: Only a <file> with a path is supported.`);
  if (path.search(DATA_TABLE_HERE_VARIABLE_PATTERN) >= 0) {
    return join(path.replace(DATA_TABLE_HERE_VARIABLE_PATTERN, () => dirname(file)));
  }
  const exact = resolveServerPath(settings, path);
  const byName = join(settings.paths('tool_data_path')[0] ?? settings.root, basename(path));
  if (path.startsWith('/')) return exact;
  // Galaxy's sample names absent files in `tool-data/`, a folder that only a source tree has.
  return [exact, byName, `${byName}.sample`].find(mayExist) ?? (dirname(path) === 'tool-data' ? byName : exact);
}

/** Reads a file's rows, with the paths that they have from this machine. Galaxy treats a missing file as empty. */
async function readRows(
  context: GalaxySetupContext,
  file: string,
  { separator, comment }: Pick<DataTableDefinition, 'separator' | 'comment'>,
): Promise<Row[]> {
  const text = await readConfigText(file).catch((error: NodeJS.ErrnoException) => {
    const isExpected = error.code === 'ENOENT' && existsSync(dirname(file));
    if (!isExpected) context.report('table-left-out', SETTING, `${file}: ${describeError(error)}`);
    return '';
  });
  // A field can list several paths, and a wrapper may append a name to a final slash.
  const toField = (field: string) =>
    field
      .replace(/(?<=^|,)\/[^,]*[^,/]/g, (path) => context.settings.relocate(path))
      .replace(DATA_TABLE_HERE_VARIABLE_PATTERN, () => dirname(file));
  return text
    .split(/\r?\n|\r/)
    .filter((line) => line.trim() !== '' && !line.trimStart().startsWith(comment))
    .map((line) => line.split(separator).map(toField));
}

function countPathsInServer({ settings }: GalaxySetupContext, rows: readonly Row[], counts: Map<string, number>): void {
  const names = ['galaxy_data_manager_data_path', 'tool_data_path', 'shed_tool_data_path', 'data_dir'];
  const folders = [...names.flatMap((name) => settings.paths(name)), settings.root];
  for (const row of rows) {
    const folder = folders.find((one) => row.some((field) => field.startsWith('/') && !isOutsideFolder(one, field)));
    if (folder !== undefined) counts.set(folder, (counts.get(folder) ?? 0) + 1);
  }
}

/** Returns rows of `__dbkeys__` for the builds that Galaxy knew only from its list of builds or its `.len` files. */
async function planBuilds(
  context: GalaxySetupContext,
  table: DataTableDefinition,
  rows: readonly Row[],
): Promise<Row[]> {
  const standard = listKnownGenomeBuilds(undefined);
  const lists = await readEachFile(context, 'builds_file_path', (file) =>
    readRows(context, file, { separator: '\t', comment: '#' }),
  );
  const names = new Map(lists.flat().map(([key = '', name = key]) => [key, name]));
  const lengths: FileTree = new Map();
  await readEachFile(context, 'len_file_path', async (folder) => {
    for (const name of (await readdir(folder)).sort()) {
      if (name.endsWith('.len') && existsSync(join(folder, name)))
        lengths.set(name, await describeFile(join(folder, name)));
    }
  });
  if (lengths.size > 0) context.propose(await planTree(context, join(TABLES, context.label, 'len'), lengths));
  const keys = new Set([...lengths.keys()].map((name) => basename(name, '.len')));
  for (const key of names.keys()) if (!standard.has(key)) keys.add(key);
  for (const key of ['?', '', ...rows.map((row) => row[table.columns.get('value') ?? 0] ?? '')]) keys.delete(key);
  return [...keys].map((value) => {
    const name = names.get(value) ?? standard.get(value) ?? value;
    const path = lengths.has(`${value}.len`) ? `${HERE}/len/${value}.len` : '';
    const fields = new Map(Object.entries({ value, name, len_path: path }));
    return columnNames(table).map((column) => fields.get(column) ?? '');
  });
}

/** Copies the files that old wrappers read by name (`from_file`), unless a table of this node uses that name. */
async function planDirectFiles(context: GalaxySetupContext, node: DataTables, configured: ReadonlySet<string>) {
  const taken = new Set([...configured].flatMap((name) => node.definition(name)?.files ?? []));
  await readEachFile(context, 'tool_data_path', async (folder) => {
    for (const name of (await readdir(folder)).filter((one) => one.endsWith('.loc')).sort()) {
      const [source, path] = [join(folder, name), join(TABLES, name)];
      const target = join(context.dataFolder, path);
      if (!context.wasImported(path) && (taken.has(target) || existsSync(target))) continue;
      if (((await stat(source).catch(ignoreAbsent))?.size ?? 0) > LOC_FILE_BYTES_MAX) {
        context.report('table-left-out', 'tool_data_path', `${source}: It exceeds ${LOC_FILE_BYTES_MAX} bytes.`);
        continue;
      }
      const rows = await readRows(context, source, { separator: '\t', comment: '#' });
      if (rows.length > 0) context.propose(await planFile(context.dataFolder, path, formatRows(rows, '\t')));
    }
  });
}
