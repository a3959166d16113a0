/** Matches a sample sheet with the columns that a workflow's input asks for. Steps read a sheet's cells by position. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from './data-reference.js';

function describeColumns(columns: unknown): string {
  const all = Array.isArray(columns) ? (columns as JsonValue[]) : [];
  return all
    .filter(isObject)
    .map(({ name, type = 'string' }) => `"${name}" (${type})`)
    .join(', ');
}

/**
 * Returns why a sheet's columns do not fit, as a phrase to follow the input's name. As in Galaxy, names, types and order
 * must all be the same, and an input that defines no columns takes any sheet.
 */
export function describeColumnMismatch(wanted: unknown, actual: unknown): string | undefined {
  const required = describeColumns(wanted);
  const given = required && describeColumns(actual);
  if (required === given) return undefined;
  return `requires a sample sheet with the columns ${required.slice(0, 1000)} in this order, but the sheet has ${given.slice(0, 1000) || 'none'}`;
}
