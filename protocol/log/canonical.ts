/**
 * Canonical JSON, with sorted keys and no white space. Used to break ties between equal stamps and to compare views.
 */
import type { JsonValue } from '../account/entry.js';

export function canonicalJson(value: JsonValue): string {
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  const fields = Object.keys(value)
    .sort()
    .map((key) => `${JSON.stringify(key)}:${canonicalJson(value[key] as JsonValue)}`);
  return `{${fields.join(',')}}`;
}

/**
 * Recursively freezes a value. Records, views and callers share values, so a mutation must throw instead of corrupting
 * them.
 */
export function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  for (const inner of Array.isArray(value) ? value : Object.values(value))
    if (typeof inner === 'object') deepFreeze(inner);
  return Object.freeze(value);
}
