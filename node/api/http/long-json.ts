/** JSON in pieces. Together they are exactly what `JSON.stringify` gives. Pure. */

/** A list in an answer whose items are shaped only when they are sent. */
export class LongList<Item, Shaped> implements Iterable<Shaped> {
  constructor(
    private readonly items: Iterable<Item>,
    private readonly shape: (item: Item) => Shaped,
  ) {}

  *[Symbol.iterator](): Iterator<Shaped> {
    for (const item of this.items) yield this.shape(item);
  }

  /** For one that lies deeper in an answer than `isLong` looks. */
  toJSON(): Shaped[] {
    return [...this];
  }
}

/** An array that was shaped already is cut too when it has more items than this. */
const ARRAY_ITEMS_MAX = 1000;

/** Whether it is a long list, or has one in a field at most `depth` objects down. */
export function isLong(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.length > ARRAY_ITEMS_MAX;
  if (value instanceof LongList) return true;
  if (depth === 0 || 'toJSON' in value) return false;
  for (const name in value) if (isLong((value as Record<string, unknown>)[name], depth - 1)) return true;
  return false;
}

/** An element of a collection has its own elements two objects down. */
const DEPTH = 2;

/** `value` is long. There is about one piece for each item. */
export function* piecesOf(value: object): Generator<string, void, undefined> {
  const isList = Array.isArray(value) || value instanceof LongList;
  let before = isList ? '[' : '{';
  let isEmpty = true;
  for (const member of isList ? value : Object.entries(value)) {
    const part: unknown = isList ? member : member[1];
    const name = isList ? '' : `${JSON.stringify(member[0])}:`;
    if (isLong(part, DEPTH)) {
      yield before + name;
      yield* piecesOf(part as object);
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
