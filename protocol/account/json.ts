/** Fields of entries that take any JSON value. */
import type { JsonObject, JsonValue } from './entry.js';

/** The one name that an assignment would not store but obey. */
export const UNNAMEABLE = '__proto__';

export function isJson(value: unknown): value is JsonValue {
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
  if (value === null) return true;
  if (Array.isArray(value)) {
    for (const one of value) if (!isJson(one)) return false;
    return true;
  }
  const prototype = Object.getPrototypeOf(value);
  // The prototype of a plain object has none, whichever realm made it.
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return false;
  return Object.keys(value).every((field) => field === UNNAMEABLE || isJson((value as JsonObject)[field]));
}

/** The copy lacks the field `__proto__`, at every depth. */
export function copyOfJson(value: JsonValue): JsonValue {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOfJson);
  const copy: JsonObject = {};
  for (const field of Object.keys(value)) if (field !== UNNAMEABLE) copy[field] = copyOfJson(value[field] as JsonValue);
  return copy;
}
