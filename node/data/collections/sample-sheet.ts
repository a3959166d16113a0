/** Sample sheets: lists whose elements have a row of values each, checked against the columns as Galaxy checks them. Pure. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import { isSheetType } from '../../toolbox/parameters/collection-type.js';
import { datasetErrors } from '../datasets/errors.js';
import { columnCheck, sheetEffort } from './sample-sheet-columns.js';

/** All of it stands in one entry of the log, beside what else that says. */
const BYTES_MAX = 48 * 1024;

/** `identifiers`: of the elements; undefined while nobody knows them. Error: `datasets/bad-collection`. */
export function checkedSheet(
  type: string,
  {
    columns,
    rows,
  }: { columns?: SampleSheet['columns'] | null | undefined; rows?: SampleSheet['rows'] | null | undefined },
  identifiers: readonly string[] | undefined,
): SampleSheet | undefined {
  if (!columns?.length) return undefined;
  if (!isSheetType(type)) throw refuse(`a ${type} has no columns; a sample_sheet has`);
  const names = new Set(identifiers ?? Object.keys(rows ?? {}));
  // The size is checked first, because it bounds the work of the validators.
  const sheet = { columns, rows: Object.fromEntries(Object.entries(rows ?? {}).filter(([name]) => names.has(name))) };
  const bytes = Buffer.byteLength(JSON.stringify(sheet));
  if (bytes > BYTES_MAX)
    throw refuse(`its rows are ${bytes} bytes long, and at most ${BYTES_MAX} are kept with a collection`);
  const effort = sheetEffort();
  const checks = columns.map((column) => columnCheck(column, names, effort));
  for (const name of names) {
    const row = Object.hasOwn(rows ?? {}, name) ? rows?.[name] : undefined;
    if (row === undefined) throw refuse(`there is no row for "${name}"`);
    if (row.length !== columns.length) {
      throw refuse(`the row of "${name}" has ${row.length} values, and there are ${columns.length} columns`);
    }
    for (const [index, check] of checks.entries()) {
      const problem = check(row[index] ?? null);
      if (problem) throw refuse(`"${columns[index]?.name}" of "${name}" ${problem}`);
    }
  }
  return sheet;
}

function refuse(reason: string) {
  return datasetErrors('bad-collection', { reason });
}
