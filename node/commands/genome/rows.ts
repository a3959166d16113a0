/** Moves a genome's rows between the node's data tables and those of the temporary node that runs a data manager. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { appendMissingTableRows } from '../../toolbox/data-tables/data-table-row.js';
import { createDataTables, type DataTables } from '../../toolbox/data-tables/data-tables.js';
import { GENOME_MANAGERS } from '../../toolbox/data-tables/genome-managers.js';
import { groupRowsByKey } from '../../toolbox/data-tables/line-files.js';
import { formatDataTableConfig } from '../../toolbox/data-tables/sample-tables.js';
import { columnNames } from '../../toolbox/data-tables/table-fields.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { genomeErrors } from './errors.js';
import { findGenomeRows } from './plan.js';

/** Creates tables in `folder` with the node's columns. They are empty, except for the genome's sequence. */
export function createWorkTables(
  tables: DataTables,
  names: readonly string[],
  key: string,
  folder: string,
): DataTables {
  const definitions = [...new Set(['all_fasta', ...names])]
    .flatMap((name) => tables.definition(name) ?? [])
    .map((definition, index) => ({ ...definition, files: [`${index}.loc`] }));
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'tool_data_table_conf.xml'), formatDataTableConfig(definitions));
  const work = createDataTables({ folder });
  const [sequence] = findGenomeRows(tables, 'all_fasta', key);
  if (sequence && definitions[0]) {
    // `data add` leaves the build unspecified by default, which the data managers reject.
    const row: Record<string, string> = sequence.dbkey === '?' ? { ...sequence, dbkey: key } : sequence;
    appendMissingTableRows(work, 'all_fasta', [columnNames(definitions[0]).map((column) => row[column] ?? '')]);
  }
  return work;
}

/** Adds the genome's rows to those of the node's tables that lack its key. Existing rows are never changed. */
export function adoptGenomeRows(work: DataTables, tables: DataTables, names: readonly string[], key: string): void {
  for (const name of names) {
    const table = work.table(name);
    if (table === undefined || findGenomeRows(tables, name, key).length > 0) continue;
    // Paths that start from the table's own folder stay right when the data folder is moved or restored.
    const here = `${dirname(tables.definition(name)?.files[0] ?? '')}/`;
    const toPortable = (field: string) => (field.startsWith(here) ? `$__HERE__/${field.slice(here.length)}` : field);
    const rows = groupRowsByKey(table).get(key) ?? [];
    appendMissingTableRows(
      tables,
      name,
      rows.map((row) => row.map(toPortable)),
    );
  }
}

/**
 * Checks that a new sequence in `folder` would replace no file that a row still refers to.
 * @throws `genome/leftover-rows`
 */
export function checkNoLeftoverRows(tables: DataTables, key: string, folder: string): void {
  const isInFolder = (field: string) => field.startsWith('/') && !isOutsideFolder(folder, field);
  const left = GENOME_MANAGERS.flatMap((manager) => manager.tables).filter((name) =>
    findGenomeRows(tables, name, key).flatMap(Object.values).some(isInFolder),
  );
  if (left.length > 0) throw genomeErrors('leftover-rows', { key, tables: left.join(', ') });
}
