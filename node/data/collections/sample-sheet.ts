/** Validates sample sheets (lists with a row of values for each element) as Galaxy does. No I/O. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import { isSampleSheetType } from '../../toolbox/parameters/collection-type.js';
import { datasetErrors } from '../datasets/errors.js';
import { getJsonByteLength } from '../datasets/outcome-size.js';
import { LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX } from '../datasets/portions.js';
import { createColumnValidator, createSheetRegexBudget } from './sample-sheet-columns.js';

/** Maximum JSON size of a sample sheet's columns and rows, which are loaded and stored as one record. */
const SHEET_BYTES_MAX = 4 * 1024 ** 2;
/** Maximum number of rows multiplied by validators. A sheet that fits in one entry cannot reach this limit. */
const VALIDATIONS_MAX = 500_000;

/**
 * Validates a sample sheet's rows against its columns. `identifiers` are the element names, if known yet. Rows may come
 * without columns, as Planemo sends them, and are then checked by the workflow input that gets the sheet.
 * @throws `datasets/bad-collection`
 */
export function validateSampleSheet(
  type: string,
  {
    columns: defined,
    rows,
  }: { columns?: SampleSheet['columns'] | null | undefined; rows?: SampleSheet['rows'] | null | undefined },
  identifiers: readonly string[] | undefined,
): SampleSheet | undefined {
  const columns = defined ?? [];
  if (columns.length === 0 && Object.values(rows ?? {}).every((row) => row.length === 0)) return undefined;
  if (!isSampleSheetType(type)) throw badCollection(`only a sample_sheet can have columns and rows, not a ${type}`);
  const names = new Set(identifiers ?? Object.keys(rows ?? {}));
  // The size is checked first, because it bounds the work of the validators.
  const sheet = { columns, rows: Object.fromEntries(Object.entries(rows ?? {}).filter(([name]) => names.has(name))) };
  checkSheetSize(sheet);
  if (columns.length === 0) {
    // Galaxy allows an element without a row. If a row is left over too, its name is mistyped and its values would be lost.
    const lacking = names.values().find((name) => !Object.hasOwn(sheet.rows, name));
    const unused = Object.keys(rows ?? {}).find((name) => !names.has(name));
    if (lacking !== undefined && unused !== undefined)
      throw badCollection(`there is no row for "${lacking}", and no element for the row "${unused}"`);
    return sheet;
  }
  const validations = names.size * columns.flatMap(({ validators }) => validators ?? []).length;
  if (validations > VALIDATIONS_MAX) {
    throw badCollection(`its rows need ${validations} validator checks, but the limit is ${VALIDATIONS_MAX}`);
  }
  const effort = createSheetRegexBudget(names.size);
  const checks = columns.map((column) => createColumnValidator(column, names, effort));
  for (const name of names) {
    const row = Object.hasOwn(rows ?? {}, name) ? rows?.[name] : undefined;
    if (row === undefined) throw badCollection(`there is no row for "${name}"`);
    if (row.length !== columns.length) {
      throw badCollection(
        `the number of values for "${name}" (${row.length}) differs from the number of columns (${columns.length})`,
      );
    }
    for (const [index, check] of checks.entries()) {
      const value = row[index] ?? null;
      const problem = check(value);
      if (problem === undefined) continue;
      const shown = value === null ? '' : ` (the value is ${JSON.stringify(value).slice(0, 100)})`;
      throw badCollection(`"${columns[index]?.name}" of "${name}" ${problem}${shown}`);
    }
  }
  return sheet;
}

/**
 * Checks a sample sheet against the size limits.
 * @throws `datasets/bad-collection`
 */
export function checkSheetSize(sheet: SampleSheet): void {
  checkSize('its rows', sheet, SHEET_BYTES_MAX);
  // The column definitions, and each single row, must fit in one account log entry, because they cannot be split.
  checkSize('its column definitions', { ...sheet, rows: {} }, LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX);
  for (const [name, row] of Object.entries(sheet.rows))
    checkSize(`the values of "${name}"`, row, LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX);
}

function checkSize(what: string, value: object, max: number): void {
  const bytes = getJsonByteLength(value);
  if (bytes > max) throw badCollection(`${what} take ${bytes} bytes, but the limit is ${max}`);
}

function badCollection(reason: string) {
  return datasetErrors('bad-collection', { reason });
}
