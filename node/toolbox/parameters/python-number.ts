/** Parses numbers like Python's `float()`: `1e-5`, `1_000` and `inf` are valid; `0x10` and the empty string are not. */
import type { JsonValue } from '../../../protocol/account/entry.js';

const NUMBER = /^[+-]?(?:\d+(?:_\d+)*(?:\.(?:\d+(?:_\d+)*)?)?|\.\d+(?:_\d+)*)(?:[eE][+-]?\d+(?:_\d+)*)?$/;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;

/** Parses a number in Python's syntax. Returns NaN if the text is invalid. */
export function parsePythonFloat(written: string): number {
  const text = written.trim();
  if (NUMBER.test(text)) return Number(text.replaceAll('_', ''));
  const infinite = INFINITE.exec(text);
  if (!infinite) return Number.NaN;
  return infinite[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

/** Encodes a number for a job's JSON state, where infinities are stored as the strings `inf` and `-inf`. */
export function encodeFloatForJson(number: number): number | string {
  if (Number.isFinite(number)) return number;
  return number > 0 ? 'inf' : '-inf';
}

export function decodeFloatFromJson(value: JsonValue): number {
  return typeof value === 'string' ? parsePythonFloat(value) : Number(value);
}
