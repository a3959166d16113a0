/** Helpers for reading the rows of workflows, invocations, pages and visualisations. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';
import type { GalaxyColumnValue, GalaxyRow } from '../source/database.js';
import { quoteNonFiniteNumbers } from './row-values.js';

export function sortByOrderIndex(rows: readonly GalaxyRow[]): GalaxyRow[] {
  return rows.toSorted((a, b) => Number(a.order_index ?? 0) - Number(b.order_index ?? 0) || a.id - b.id);
}

/** Returns a column's text, or undefined if it is empty. */
export function readText(value: GalaxyColumnValue | undefined): string | undefined {
  return value === null || value === undefined || value === '' ? undefined : String(value);
}

/** Returns a UUID with dashes. The database stores it without. */
export function readUuid(value: GalaxyColumnValue | undefined): string | undefined {
  const digits = String(value).replaceAll('-', '').toLowerCase();
  return /^[0-9a-f]{32}$/.test(digits) ? digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : undefined;
}

/**
 * Parses a JSON column that a user wrote, to a limited depth.
 * @throws SyntaxError, `json/too-deep`
 */
export function readUserJson(value: GalaxyColumnValue | undefined): JsonValue {
  if (typeof value !== 'string') return value ?? null;
  const parsed = value === '' ? null : parseEmbeddedJsonString(quoteNonFiniteNumbers(value), 'The column');
  if (parsed === undefined) throw new SyntaxError('the column is not JSON');
  return parsed as JsonValue;
}
