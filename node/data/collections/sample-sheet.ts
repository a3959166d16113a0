/** Sample sheets: lists whose elements have a row of values each, checked against the columns as Galaxy checks them. Pure. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import { isSheetType } from '../../toolbox/parameters/collection-type.js';
import { datasetErrors } from '../datasets/errors.js';
import { jsonBytes } from '../datasets/outcome-size.js';
import { ENTRY_BYTES } from '../datasets/portions.js';
import { columnCheck, sheetEffort } from './sample-sheet-columns.js';

/** The columns and rows as JSON. They are loaded and stored as one record. */
const SHEET_BYTES_MAX = 4 * 1024 ** 2;
/** Rows times validators. A sheet that fits in one entry cannot reach this limit. */
const VALIDATIONS_MAX = 500_000;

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
  checkSheetSize(sheet);
  const validations = names.size * columns.flatMap(({ validators }) => validators ?? []).length;
  if (validations > VALIDATIONS_MAX) {
    throw refuse(`its rows need ${validations} checks by validators, and at most ${VALIDATIONS_MAX} are made`);
  }
  const effort = sheetEffort(names.size);
  const checks = columns.map((column) => columnCheck(column, names, effort));
  for (const name of names) {
    const row = Object.hasOwn(rows ?? {}, name) ? rows?.[name] : undefined;
    if (row === undefined) throw refuse(`there is no row for "${name}"`);
    if (row.length !== columns.length) {
      throw refuse(`the row of "${name}" has ${row.length} values, and there are ${columns.length} columns`);
    }
    for (const [index, check] of checks.entries()) {
      const value = row[index] ?? null;
      const problem = check(value);
      if (problem === undefined) continue;
      const shown = value === null ? '' : ` (it is ${JSON.stringify(value).slice(0, 100)})`;
      throw refuse(`"${columns[index]?.name}" of "${name}" ${problem}${shown}`);
    }
  }
  return sheet;
}

/** Error: `datasets/bad-collection`. */
export function checkSheetSize(sheet: SampleSheet): void {
  checkSize('its rows', sheet, SHEET_BYTES_MAX);
  // Neither the columns nor a single row can be split over entries.
  checkSize('its column definitions', { ...sheet, rows: {} }, ENTRY_BYTES);
  for (const [name, row] of Object.entries(sheet.rows)) checkSize(`the values of "${name}"`, row, ENTRY_BYTES);
}

function checkSize(what: string, value: object, max: number): void {
  const bytes = jsonBytes(value);
  if (bytes > max) throw refuse(`${what} are ${bytes} bytes long, and at most ${max} are kept with a collection`);
}

function refuse(reason: string) {
  return datasetErrors('bad-collection', { reason });
}
