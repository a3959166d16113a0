/** Numbers as Python's `float()` reads them: `1e-5`, `1_000` and `inf` are some, `0x10` and nothing are none. */
import type { JsonValue } from '../../../protocol/account/entry.js';

const NUMBER = /^[+-]?(?:\d+(?:_\d+)*(?:\.(?:\d+(?:_\d+)*)?)?|\.\d+(?:_\d+)*)(?:[eE][+-]?\d+(?:_\d+)*)?$/;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;

/** NaN when it is none. */
export function pythonFloat(written: string): number {
  const text = written.trim();
  if (NUMBER.test(text)) return Number(text.replaceAll('_', ''));
  const infinite = INFINITE.exec(text);
  if (!infinite) return Number.NaN;
  return infinite[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

/** As a job's state holds it. JSON has no infinity: that is the text `inf`. */
export function heldFloat(number: number): number | string {
  if (Number.isFinite(number)) return number;
  return number > 0 ? 'inf' : '-inf';
}

export function floatOf(held: JsonValue): number {
  return typeof held === 'string' ? pythonFloat(held) : Number(held);
}
