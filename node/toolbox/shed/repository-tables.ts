/**
 * Installs a repository's data table definitions and sample `.loc` files. Existing files are never overwritten, because
 * they may contain rows.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { makeFolder, writeDurably } from '../../../protocol/runtime/data-folder.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { isDataTableConfigName, readDataTableConfig } from '../data-tables/data-table-conf.js';
import { createDataTables, type DataTablesOptions, LOC_FILE_BYTES_MAX } from '../data-tables/data-tables.js';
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
  const targets = new Map<string, string | undefined>();
  for (const theirs of read.flatMap((one) => one.tables)) {
    const ours = known.definition(theirs.name);
    if (ours === undefined) continue;
    const [wanted, actual] = [columnNames(theirs).join(', '), columnNames(ours).join(', ')];
    if (wanted !== actual)
      notes.push(
        `The repository's tools expect the columns ${wanted} in ${theirs.name}, but this node's table has ${actual}.`,
      );
    for (const loc of theirs.files.map((file) => basename(file))) {
      const target = ours.files.find((file) => basename(file) === loc) ?? ours.files[0];
      targets.set(loc, wanted === actual ? target : undefined);
    }
  }
  for (const path of own.filter((one) => /\.loc\.sample$|(?:^|\/)tool-data\/[^/]+\.sample$/.test(one))) {
    const loc = basename(path, '.sample');
    const target = targets.has(loc) ? targets.get(loc) : join(folder, loc);
    if (target === undefined || dirname(target) !== folder || existsSync(target)) continue;
    if (isDataTableConfigName(basename(target)) || statSync(join(files, path)).size > LOC_FILE_BYTES_MAX) continue;
    writeDurably(folder, basename(target), readFileSync(join(files, path)), 0o644);
  }
  return { tables, notes };
}
