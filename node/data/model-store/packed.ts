/**
 * Holds an archive's long lists in memory as compressed pages. The list of a large study's jobs has hundreds of
 * megabytes, but repeats itself so much that a tenth of that remains.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** Packing or unpacking a page takes a few milliseconds. */
const PAGE_CHARS = 128 * 1024;

/** A text that is written in pieces, and then read any number of times. A page never ends within a piece. */
export class PackedText implements Iterable<Buffer> {
  /** The length of the text in UTF-8. */
  size = 0;
  private readonly pages: Buffer[] = [];
  private open = '';

  /** Returns the number of bytes by which the pages have grown. */
  append(piece: string): number {
    this.size += Buffer.byteLength(piece);
    this.open += piece;
    if (this.open.length < PAGE_CHARS) return 0;
    // The copy lets go of zlib's larger output buffer.
    const page = Buffer.copyBytesFrom(deflateRawSync(this.open, { level: 1 }));
    this.pages.push(page);
    this.open = '';
    return page.length;
  }

  *[Symbol.iterator](): Iterator<Buffer> {
    for (const page of this.pages) yield inflateRawSync(page, { chunkSize: 2 * PAGE_CHARS });
    if (this.open !== '') yield Buffer.from(this.open);
  }
}

/** A list of JSON values. Each iteration yields new objects, so a change to one is lost. */
export class PackedList<T> implements Iterable<T> {
  private readonly lines = new PackedText();

  /** Returns the number of bytes by which the list has grown. */
  push(item: T): number {
    return this.lines.append(`${JSON.stringify(item)}\n`);
  }

  *[Symbol.iterator](): Iterator<T> {
    for (const page of this.lines) for (const line of page.toString().split('\n').slice(0, -1)) yield JSON.parse(line);
  }
}

/** Maps a list anew in each iteration, so that the results are never in memory together. */
export function mapLazily<T, U>(items: Iterable<T>, map: (item: T, index: number) => U): Iterable<U> {
  return { [Symbol.iterator]: () => Iterator.from(items).map(map) };
}

export function concatLazily<T>(...lists: Iterable<T>[]): Iterable<T> {
  return {
    *[Symbol.iterator]() {
      for (const list of lists) yield* list;
    },
  };
}

/** Appends a JSON array to a text, and yields after each item. */
export function* appendJsonList<T>(
  text: PackedText,
  items: Iterable<T>,
  serialize: (item: T) => unknown,
): Generator<void> {
  let separator = '';
  text.append('[');
  for (const item of items) {
    text.append(separator + JSON.stringify(serialize(item)));
    separator = ',';
    yield;
  }
  text.append(']');
}
