/** Validation and copying for entry fields that accept any JSON value. */
import type { JsonObject, JsonValue } from './entry.js';

/** The property name that must not be copied, because assigning to it changes the object's prototype. */
export const UNSAFE_PROTO_KEY = '__proto__';

export function isJson(value: unknown): value is JsonValue {
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
  if (value === null) return true;
  if (Array.isArray(value)) {
    for (const one of value) if (!isJson(one)) return false;
    return true;
  }
  const prototype = Object.getPrototypeOf(value);
  // In any realm, the prototype of a plain object has no prototype of its own.
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return false;
  return Object.keys(value).every((field) => field === UNSAFE_PROTO_KEY || isJson((value as JsonObject)[field]));
}

/** Deep-copies a JSON value, omitting `__proto__` properties. */
export function deepCopyJson(value: JsonValue): JsonValue {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(deepCopyJson);
  const copy: JsonObject = {};
  for (const field of Object.keys(value))
    if (field !== UNSAFE_PROTO_KEY) copy[field] = deepCopyJson(value[field] as JsonValue);
  return copy;
}
