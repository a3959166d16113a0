/** Incremental JSON serialisation. The concatenated chunks equal the output of `JSON.stringify`. */

/** A list in a JSON response whose items are serialised lazily, as they are sent. */
export class LazyJsonList<Item, Shaped> implements Iterable<Shaped> {
  constructor(
    private readonly items: Iterable<Item>,
    private readonly shape: (item: Item) => Shaped,
  ) {}

  *[Symbol.iterator](): Iterator<Shaped> {
    for (const item of this.items) yield this.shape(item);
  }

  /** Serialises all items eagerly. Used when the list is nested deeper than `containsLongList` searches. */
  toJSON(): Shaped[] {
    return [...this];
  }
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

/** How deep to search for nested long lists. A collection element has its own elements two objects down. */
const DEPTH = 2;

/** Serialises a value that contains long lists as JSON fragments, about one per item. */
export function* generateJsonChunks(value: object): Generator<string, void, undefined> {
  const isList = Array.isArray(value) || value instanceof LazyJsonList;
  let before = isList ? '[' : '{';
  let isEmpty = true;
  for (const member of isList ? value : Object.entries(value)) {
    const part: unknown = isList ? member : member[1];
    const name = isList ? '' : `${JSON.stringify(member[0])}:`;
    if (containsLongList(part, DEPTH)) {
      yield before + name;
      yield* generateJsonChunks(part as object);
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
