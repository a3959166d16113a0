/** The texts of one group: all of them in order, or the distinct ones. Those of a large group go to a file. */
import type { LineSorter } from './line-sorter.js';
import { eachLine, LineWriter, readLineChunks } from './lines.js';
import type { SortOrder } from './sort-block.js';

/** Roughly what a string and its entry in a list or map take, apart from its characters. */
const ENTRY_BYTES = 80;
const BY_TEXT: SortOrder = { keys: [{ column: 1, type: 'text', isDescending: false }], isStable: true };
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
  private counts = new Map<string, number>();
  private bytes = 0;
  /** Partial counts, as lines of a text, its count and the line's number. */
  private spilled: LineWriter | undefined;
  private spilledLines = 0;

  constructor(
    private readonly path: string,
    private readonly bytesMax: number,
    private readonly sorter: LineSorter,
  ) {}

  add(text: string): void {
    if (this.spilled) {
      this.spilled.write(`${text}\t1\t${this.spilledLines++}`);
      return;
    }
    const count = this.counts.get(text) ?? 0;
    this.counts.set(count > 0 ? text : detach(text), count + 1);
    if (count === 0) this.bytes += text.length + ENTRY_BYTES;
    if (this.bytes <= this.bytesMax) return;
    this.spilled = new LineWriter(this.path);
    for (const [one, times] of this.takeCounts()) this.spilled.write(`${one}\t${times}\t${this.spilledLines++}`);
  }

  /** Returns the number of distinct texts. */
  drainSize(): number {
    if (!this.spilled) return this.takeCounts().size;
    let size = 0;
    this.drainFile(() => size++);
    return size;
  }

  /** Visits the distinct texts in the order of their bytes. */
  drainSorted(visit: (text: string, count: number) => void): void {
    if (this.spilled) this.drainFile(visit);
    else {
      const counts = this.takeCounts();
      for (const text of [...counts.keys()].sort()) visit(text, counts.get(text) as number);
    }
  }

  /** Visits the most frequent texts in the order of their first occurrence. */
  drainModes(visit: (text: string) => void): void {
    let highest = 0;
    if (!this.spilled) {
      const counts = this.takeCounts();
      for (const count of counts.values()) highest = Math.max(highest, count);
      for (const [text, count] of counts) if (count === highest) visit(text);
      return;
    }
    const path = `${this.path}-modes`;
    let modes = new LineWriter(path);
    this.drainFile((text, count, firstLine) => {
      if (count > highest) {
        highest = count;
        modes.close();
        modes = new LineWriter(path);
      }
      if (count === highest && count > 1) modes.write(`${firstLine}\t${text}`);
    });
    modes.close();
    // If no text is repeated, the partial counts already list all modes in order.
    if (highest === 1) eachLine(this.path, (line) => visit(line.slice(0, line.indexOf('\t'))));
    else
      eachLine(this.sorter.sort(readLineChunks(path), BY_NUMBER), (line) => visit(line.slice(line.indexOf('\t') + 1)));
  }

  private takeCounts(): Map<string, number> {
    const { counts } = this;
    this.counts = new Map();
    this.bytes = 0;
    return counts;
  }

  private drainFile(visit: (text: string, count: number, firstLine: string) => void): void {
    this.spilled?.close();
    this.spilled = undefined;
    this.spilledLines = 0;
    let current: string | undefined;
    let count = 0;
    let firstLine = '';
    eachLine(this.sorter.sort(readLineChunks(this.path), BY_TEXT), (line) => {
      const textEnd = line.indexOf('\t');
      const countEnd = line.indexOf('\t', textEnd + 1);
      const text = line.slice(0, textEnd);
      if (text !== current) {
        if (current !== undefined) visit(current, count, firstLine);
        current = text;
        count = 0;
        firstLine = line.slice(countEnd + 1);
      }
      count += Number(line.slice(textEnd + 1, countEnd));
    });
    if (current !== undefined) visit(current, count, firstLine);
  }
}
