/**
 * Installs a repository's data table definitions and sample `.loc` files. A sample's rows are added to those that a
 * file already has, because several repositories and revisions can ship rows for one table.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { makeFolder, writeDurably } from '../../../protocol/runtime/data-folder.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import {
  type DataTableDefinition,
  isDataTableConfigName,
  readDataTableConfig,
} from '../data-tables/data-table-conf.js';
import {
  createDataTables,
  type DataTables,
  type DataTablesOptions,
  LOC_FILE_BYTES_MAX,
} from '../data-tables/data-tables.js';
import { DATA_TABLE_SAMPLE_CONFIG_FILE, defineDataTablesFromSampleConfigs } from '../data-tables/sample-tables.js';
import { columnNames } from '../data-tables/table-fields.js';
import type { ToolShedRepository } from './names.js';

export interface InstalledShedDataTables {
  /** Names of the newly defined data tables. */
  tables: string[];
  notes: string[];
}

/** Installs a repository's data tables and sample files. `paths` lists its files, relative to the folder `files`. */
export function installShedDataTables(
  { owner, name }: Pick<ToolShedRepository, 'owner' | 'name'>,
  files: string,
  paths: readonly string[],
  place: Pick<DataTablesOptions, 'folder' | 'adopted'>,
): InstalledShedDataTables {
  const { folder } = place;
  const notes: string[] = [];
  const own = paths.filter((path) => !/(?:^|\/)test[-_]data\//.test(path));
  const read = own
    .filter((path) => basename(path) === DATA_TABLE_SAMPLE_CONFIG_FILE)
    .flatMap((path) => {
      try {
        return [{ file: join(files, path), tables: readDataTableConfig(join(files, path)) }];
      } catch (error) {
        notes.push(`The repository's data tables were skipped: ${describeError(error).replaceAll(`${files}/`, '')}`);
        return [];
      }
    });
  makeFolder(folder);
  const samples = read.map(({ file }) => file);
  const tables = defineDataTablesFromSampleConfigs(samples, folder, `${owner}_${name}`, place.adopted);
  const known = createDataTables(place);
  // Map the repository's `.loc` file names to this node's, which may differ for the same table.
  const targets = new Map<string, SampleTarget | undefined>();
  for (const theirs of read.flatMap((one) => one.tables)) {
    const ours = known.definition(theirs.name);
    if (ours === undefined) continue;
    const [wanted, actual] = [columnNames(theirs).join(', '), columnNames(ours).join(', ')];
    if (wanted !== actual)
      notes.push(
        `The repository's tools expect the columns ${wanted} in ${theirs.name}, but this node's table has ${actual}.`,
      );
    const writable = ours.files.filter((file) => dirname(file) === folder);
    for (const loc of theirs.files.map((file) => basename(file, '.sample'))) {
      const file = writable.find((one) => basename(one) === loc) ?? writable[0];
      targets.set(loc, wanted === actual && file !== undefined ? { file, theirs, ours } : undefined);
    }
  }
  for (const path of own.filter((one) => /\.loc\.sample$|(?:^|\/)tool-data\/[^/]+\.sample$/.test(one))) {
    const loc = basename(path, '.sample');
    const target = targets.has(loc) ? targets.get(loc) : { file: join(folder, loc) };
    if (target === undefined || isDataTableConfigName(basename(target.file))) continue;
    if (statSync(join(files, path)).size > LOC_FILE_BYTES_MAX) continue;
    const sample = readFileSync(join(files, path));
    const merged = target.ours || loc.endsWith('.loc') ? mergeSample(sample, target, known, notes) : undefined;
    const content = merged ?? (existsSync(target.file) ? undefined : sample);
    if (content === undefined) continue;
    if (content.length > LOC_FILE_BYTES_MAX)
      notes.push(`The rows of ${path} were skipped: the table would be too large.`);
    else writeDurably(folder, basename(target.file), content, 0o644);
  }
  return { tables, notes };
}

/** The file that a sample goes to, with the repository's and this node's definition if it belongs to a table. */
interface SampleTarget {
  file: string;
  theirs?: DataTableDefinition;
  ours?: DataTableDefinition;
}

/** Returns the target file's content with the sample's new rows. Undefined if the sample has no rows. */
function mergeSample(sample: Buffer, target: SampleTarget, known: DataTables, notes: string[]): Buffer | undefined {
  const { file, theirs, ours } = target;
  const shipped = splitRows(sample, theirs);
  if (shipped.length === 0) return undefined;
  const before = existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
  const rows = [...splitRows(before, ours), ...((ours && known.table(ours.name)?.rows) ?? [])];
  const key = ours?.columns.get('value') ?? 0;
  const keys = new Set(rows.map((row) => row[key]));
  const toLine = (row: readonly string[]) => `${row.join(ours?.separator ?? '\t')}\n`;
  const lines = new Set(rows.map(toLine));
  const added = shipped.filter((row) => {
    if (lines.has(toLine(row))) return false;
    lines.add(toLine(row));
    // A second row with the same key would spoil the administrator's own, if it is only an example.
    const isExample = keys.has(row[key]) && row.some((field) => isAbsolute(field) && !existsSync(field));
    if (isExample)
      notes.push(`The row "${row[key]}" of ${basename(file)} was kept instead of the repository's example.`);
    return !isExample;
  });
  // A new file keeps the sample's comments, which explain the columns.
  const isSameFormat = theirs?.separator === ours?.separator && theirs?.comment === ours?.comment;
  if (before.length === 0 && added.length === shipped.length && isSameFormat) return sample;
  const lineBreak = added.length === 0 || before.length === 0 || before.at(-1) === 0x0a ? '' : '\n';
  return Buffer.concat([before, Buffer.from(lineBreak + added.map(toLine).join(''))]);
}

function splitRows(
  content: Buffer,
  { separator = '\t', comment = '#' }: Partial<DataTableDefinition> = {},
): string[][] {
  const lines = content
    .toString()
    .replace(/^\uFEFF/, '')
    .split(/\r?\n|\r/);
  return lines.flatMap((line) =>
    line.trim() === '' || line.trimStart().startsWith(comment) ? [] : [line.split(separator)],
  );
}
