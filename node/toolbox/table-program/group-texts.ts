/** The texts of one group: all of them in order, or the distinct ones. Those of a large group go to a file. */
import type { LineSorter } from './line-sorter.js';
import { eachLine, LineWriter, readLineChunks } from './lines.js';
import type { SortOrder } from './sort-block.js';

/** Roughly what a string and its entry in a list or map take, apart from its characters. */
const ENTRY_BYTES = 80;
const BY_LINE: SortOrder = { keys: [], isStable: false };
const BY_TEXT: SortOrder = { keys: [{ column: 2, type: 'text', isDescending: false }], isStable: true };
const BY_NUMBER: SortOrder = { keys: [{ column: 1, type: 'number', isDescending: false }], isStable: true };

/** Copies a cell, because V8 would keep the whole chunk from which it was sliced. */
function detach(cell: string): string {
  return ` ${cell}`.slice(1);
}

export class GroupTexts {
  private texts: string[] = [];
  private bytes = 0;
  private spilled: LineWriter | undefined;

  constructor(
    private readonly path: string,
    private readonly bytesMax: number,
  ) {}

  add(text: string): void {
    this.bytes += text.length + ENTRY_BYTES;
    if (this.bytes <= this.bytesMax) this.texts.push(detach(text));
    else {
      this.spilled ??= new LineWriter(this.path);
      this.spilled.write(text);
    }
  }

  /** Visits the texts in order, and starts the next group. */
  drain(visit: (text: string) => void): void {
    for (const text of this.texts) visit(text);
    this.spilled?.close();
    if (this.spilled) eachLine(this.path, visit);
    this.texts = [];
    this.bytes = 0;
    this.spilled = undefined;
  }
}

/** Counts how often each text occurs. Each `drain` method starts the next group. */
export class GroupTextCounts {
  /** The text of a group that has had one line so far. Many groups have no more, and need no map. */
  private single: string | undefined;
  private counts: Map<string, number> | undefined;
  private bytes = 0;
  /** One line for each occurrence. First occurrences are in their original order. */
  private spilled: LineWriter | undefined;

  constructor(
    private readonly path: string,
    private readonly bytesMax: number,
    private readonly sorter: LineSorter,
  ) {}

  add(text: string): void {
    if (this.spilled) this.spilled.write(text);
    else if (this.counts) this.addToMap(this.counts, text);
    else if (this.single === undefined) this.single = text;
    else {
      this.counts = new Map<string, number>().set(this.single, 1);
      this.addToMap(this.counts, text);
    }
  }

  /** Returns the number of distinct texts. */
  drainSize(): number {
    let size = this.counts?.size ?? 0;
    if (this.counts) this.clear();
    else this.drainSorted(() => size++);
    return size;
  }

  /** Visits the distinct texts in the order of their bytes. */
  drainSorted(visit: (text: string, count: number) => void): void {
    const { single, counts, spilled } = this;
    this.clear();
    if (spilled) this.eachDistinct(this.path, BY_LINE, (line) => line, visit);
    else if (counts) for (const text of [...counts.keys()].sort()) visit(text, counts.get(text) as number);
    else if (single !== undefined) visit(single, 1);
  }

  /** Visits the most frequent texts in the order of their first occurrence. */
  drainModes(visit: (text: string) => void): void {
    const { single, counts, spilled } = this;
    this.clear();
    if (spilled) this.eachSpilledMode(visit);
    else if (counts) {
      let highest = 0;
      for (const count of counts.values()) highest = Math.max(highest, count);
      for (const [text, count] of counts) if (count === highest) visit(text);
    } else if (single !== undefined) visit(single);
  }

  private addToMap(counts: Map<string, number>, text: string): void {
    const count = counts.get(text) ?? 0;
    counts.set(count > 0 ? text : detach(text), count + 1);
    if (count === 0) this.bytes += text.length + ENTRY_BYTES;
    if (this.bytes <= this.bytesMax) return;
    this.clear();
    this.spilled = new LineWriter(this.path);
    for (const [one, times] of counts) for (let done = 0; done < times; done++) this.spilled.write(one);
  }

  private clear(): void {
    this.spilled?.close();
    this.spilled = undefined;
    this.single = undefined;
    this.counts = undefined;
    this.bytes = 0;
  }

  private eachSpilledMode(visit: (text: string) => void): void {
    const modes = new Set<string>();
    let highest = 0;
    let bytes = 0;
    const collect = (text: string, count: number) => {
      if (count < highest) return;
      if (count > highest) {
        highest = count;
        bytes = 0;
        modes.clear();
      }
      bytes += text.length + ENTRY_BYTES;
      if (bytes <= this.bytesMax) modes.add(detach(text));
    };
    this.eachDistinct(this.path, BY_LINE, (line) => line, collect);
    if (highest === 1) eachLine(this.path, visit);
    else if (bytes > this.bytesMax) this.eachSpilledWithCount(highest, visit);
    else eachLine(this.path, (text) => modes.size > 0 && modes.delete(text) && visit(text));
  }

  /** Orders modes that do not fit into memory, by sorting them on the number of their first line. */
  private eachSpilledWithCount(wanted: number, visit: (text: string) => void): void {
    const numberedPath = `${this.path}-numbered`;
    const textOf = (line: string) => line.slice(line.indexOf('\t') + 1);
    const numbered = new LineWriter(numberedPath);
    eachLine(this.path, (text, number) => numbered.write(`${number}\t${text}`));
    numbered.close();
    const modes = new LineWriter(this.path);
    this.eachDistinct(numberedPath, BY_TEXT, textOf, (line, count) => count === wanted && modes.write(line));
    modes.close();
    eachLine(this.sorter.sort(readLineChunks(this.path), BY_NUMBER), (line) => visit(textOf(line)));
  }

  /** Sorts a file, and visits the first line and the count of each distinct text. */
  private eachDistinct(
    path: string,
    order: SortOrder,
    textOf: (line: string) => string,
    visit: (line: string, count: number) => void,
  ): void {
    let first = '';
    let count = 0;
    eachLine(this.sorter.sort(readLineChunks(path), order), (line) => {
      if (count > 0 && textOf(line) !== textOf(first)) {
        visit(first, count);
        count = 0;
      }
      if (count++ === 0) first = line;
    });
    visit(first, count);
  }
}
