/** Incremental JSON serialisation. The concatenated chunks equal the output of `JSON.stringify`. */
import type { PeekRequest } from '../../data/datasets/peeks.js';

/** A list in a JSON response whose items are serialised lazily, as they are sent. */
export class LazyJsonList<Item, Shaped> implements Iterable<Shaped> {
  constructor(
    private readonly items: Iterable<Item>,
    private readonly shape: (item: Item) => Shaped,
  ) {}

  *[Symbol.iterator](): Iterator<Shaped> {
    for (const item of this.items) yield this.shape(item);
  }

  /** Serialises all items eagerly. Used when the list is not sent in chunks. */
  toJSON(): Shaped[] {
    return [...this];
  }
}

/** A value in a JSON response that is costly or large, and is therefore computed only when it is sent. */
export class LazyJsonValue<Value> {
  constructor(readonly toJSON: () => Value) {}
}

/** A peek in a JSON response. Its file is read only if the field is sent (streamed-responses.ts). */
export class PendingPeek {
  text = '';

  constructor(
    readonly request: PeekRequest,
    private readonly render: (text: string) => string,
  ) {}

  toJSON(): string {
    return this.render(this.text);
  }
}

/** A JSON fragment whose text is complete once its peeks are loaded. `length` is an estimate. */
export interface PendingJsonChunk {
  peeks: readonly PendingPeek[];
  length: number;
  toString(): string;
}

/** Length above which a plain array is also serialised in chunks. */
const ARRAY_ITEMS_MAX = 1000;

/** Whether the value is a lazy list or a large array, or contains one within `depth` levels of objects. */
export function containsLongList(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.length > ARRAY_ITEMS_MAX;
  if (value instanceof LazyJsonList) return true;
  if (depth === 0 || 'toJSON' in value) return false;
  for (const name in value) if (containsLongList((value as Record<string, unknown>)[name], depth - 1)) return true;
  return false;
}

/** Estimated characters above which a value is serialised in chunks. Serialising as many takes a few milliseconds. */
const PIECE_CHARS_MAX = 2 ** 20;
/** What a value counts in addition to its text. */
const VALUE_CHARS = 8;

/**
 * Whether a value is large, or has a lazy part or a long list at any depth. A response can repeat one list or text many
 * times, and so be far larger than the memory that it takes. The search reads no more than one piece, and adds the
 * peeks that it passes to `peeks`.
 */
export function needsChunks(value: unknown, peeks?: PendingPeek[]): boolean {
  return containsLongList(value, 1) || subtractSize(value, PIECE_CHARS_MAX, peeks) < 0;
}

function subtractSize(value: unknown, chars: number, peeks?: PendingPeek[]): number {
  let left = chars - VALUE_CHARS;
  if (typeof value === 'string') return left - value.length;
  if (typeof value !== 'object' || value === null) return left;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length && left >= 0; index++) left = subtractSize(value[index], left, peeks);
    return left;
  }
  if (value instanceof PendingPeek) peeks?.push(value);
  if ('toJSON' in value) return value instanceof LazyJsonList || value instanceof LazyJsonValue ? -1 : left;
  for (const name in value) {
    left = subtractSize((value as Record<string, unknown>)[name], left - name.length, peeks);
    if (left < 0) break;
  }
  return left;
}

/** Serialises a value as JSON fragments, about one per item. An empty fragment follows the computing of a lazy value. */
export function* generateJsonChunks(value: object): Generator<string | PendingJsonChunk, void, undefined> {
  const isList = Array.isArray(value) || value instanceof LazyJsonList;
  let before = isList ? '[' : '{';
  let isEmpty = true;
  for (const member of isList ? value : Object.entries(value)) {
    let part: unknown = isList ? member : member[1];
    const name = isList ? '' : `${JSON.stringify(member[0])}:`;
    if (part instanceof LazyJsonValue) {
      part = part.toJSON();
      yield '';
    }
    const peeks: PendingPeek[] = [];
    if (typeof part === 'object' && needsChunks(part, peeks)) {
      yield before + name;
      yield* generateJsonChunks(part as object);
    } else if (peeks.length > 0) {
      const start = before + name;
      const length = PIECE_CHARS_MAX - subtractSize(part, PIECE_CHARS_MAX);
      yield { peeks, length, toString: () => start + JSON.stringify(part) };
    } else {
      const text: string | undefined = JSON.stringify(part);
      if (text === undefined && !isList) continue;
      yield before + name + (text ?? 'null');
    }
    before = ',';
    isEmpty = false;
  }
  yield (isEmpty ? before : '') + (isList ? ']' : '}');
}

const INDENT = 4;
const INDENTATION_CHARS_MAX = 32 * 2 ** 20;

/** Serialises a file for people to read. Many values at a great depth would be mostly spaces, and are not indented. */
export function stringifyIndented(value: object): string {
  return JSON.stringify(value, null, countIndentation(value, 0) > INDENTATION_CHARS_MAX ? undefined : INDENT);
}

function countIndentation(value: unknown, depth: number): number {
  let chars = depth * INDENT;
  if (typeof value !== 'object' || value === null) return chars;
  for (const inner of Object.values(value)) chars += countIndentation(inner, depth + 1);
  return chars;
}
