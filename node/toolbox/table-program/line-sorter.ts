/** An external merge sort in the order of sort-keys.ts: sorted blocks go to a file as runs, and are then merged. */
import { closeSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { compareRecords, SORT_RECORD_HEADER_BYTES, SortBlock, SortBuffer, type SortOrder } from './sort-block.js';
import type { TableWorkspace } from './workspace.js';

const CHUNK_BYTES = 64 * 1024;

export class LineSorter {
  private readonly block: SortBlock;

  constructor(private readonly workspace: TableWorkspace) {
    this.block = new SortBlock(workspace.blockBytesMax);
  }

  /**
   * Sorts chunks of whole lines, as `readLineChunks` yields them. The input is consumed before this method returns, so
   * the sorter and its memory can be used again while the result is being read.
   */
  sort(chunks: Iterable<string>, { keys, isStable }: SortOrder): Generator<string, void> {
    const path = this.workspace.createPath();
    const file = openSync(path, 'w+');
    const runs: RunReader[] = [];
    const out = new SortBuffer(4 * CHUNK_BYTES);
    const write = (bytes: Buffer) => writeFileSync(file, bytes);
    const finishRun = () => {
      const start = runs.at(-1)?.end ?? 0;
      runs.push(new RunReader(file, start, start + this.block.drainSorted(isStable, out, write), isStable));
    };
    let source = new SortBuffer(2 * CHUNK_BYTES);
    for (const chunk of chunks) {
      const text = chunk === '' || chunk.endsWith('\n') ? chunk : `${chunk}\n`;
      if (text.length > source.capacity) source = new SortBuffer(2 * text.length);
      source.bytes.write(text, 'latin1');
      for (let start = 0; start < text.length;) {
        const end = text.indexOf('\n', start);
        if (this.block.add(source, start, end, keys)) start = end + 1;
        else finishRun();
      }
    }
    finishRun();
    return mergeRuns(path, file, runs);
  }
}

function* mergeRuns(path: string, file: number, runs: RunReader[]): Generator<string, void> {
  try {
    const merge = new RunMerge(runs);
    for (let chunk = merge.readChunk(); chunk !== ''; chunk = merge.readChunk()) yield chunk;
  } finally {
    closeSync(file);
    rmSync(path);
  }
}

class RunMerge {
  /** The unfinished runs, ordered by their current records. */
  private readonly queue: RunReader[];
  private out = new SortBuffer(CHUNK_BYTES);
  /** Whether the first run also supplied the previous record. Ordered input then needs one comparison for each line. */
  private isOnStreak = false;

  constructor(runs: RunReader[]) {
    this.queue = runs.filter((run) => run.advance()).sort((a, b) => this.compare(a, b));
  }

  /** Returns the next lines, or an empty string at the end. */
  readChunk(): string {
    let used = 0;
    while (this.queue.length > 0) {
      const run = this.queue[0] as RunReader;
      const skipped = SORT_RECORD_HEADER_BYTES + run.buffer.keysSize(run.record);
      const size = run.buffer.recordSize(run.record) - skipped;
      if (used > 0 && used + size > CHUNK_BYTES) break;
      if (size > this.out.capacity) this.out = new SortBuffer(2 * size);
      this.out.append(used, run.buffer, run.record + skipped, size);
      used += size;
      if (run.advance()) this.reorderFirst(run);
      else this.queue.shift();
    }
    return this.out.bytes.toString('latin1', 0, used);
  }

  private reorderFirst(run: RunReader): void {
    const { queue } = this;
    let low = 1;
    let high = queue.length;
    for (let probe = this.isOnStreak ? low : (low + high) >> 1; low < high; probe = (low + high) >> 1) {
      if (this.compare(run, queue[probe] as RunReader) < 0) high = probe;
      else low = probe + 1;
    }
    for (let at = 1; at < low; at++) queue[at - 1] = queue[at] as RunReader;
    queue[low - 1] = run;
    this.isOnStreak = low === 1;
  }

  private compare(a: RunReader, b: RunReader): number {
    return (
      compareRecords(a.buffer.view, a.record, a.comparedSize, b.buffer.view, b.record, b.comparedSize, 0) ||
      (a.end < b.end ? -1 : 1)
    );
  }
}

/** Reads the records between two positions of a file. */
class RunReader {
  buffer = new SortBuffer(CHUNK_BYTES);
  /** The offset of the current record in `buffer`. */
  record = 0;
  comparedSize = 0;
  private nextRecord = 0;
  private filled = 0;

  constructor(
    private readonly file: number,
    private position: number,
    readonly end: number,
    private readonly isStable: boolean,
  ) {}

  /** Moves to the next record, and returns whether there is one. */
  advance(): boolean {
    this.record = this.nextRecord;
    if (this.record === this.filled && this.position === this.end) return false;
    if (this.record + SORT_RECORD_HEADER_BYTES > this.filled) this.refill(SORT_RECORD_HEADER_BYTES);
    const size = this.buffer.recordSize(this.record);
    if (this.record + size > this.filled) this.refill(size);
    this.nextRecord = this.record + size;
    this.comparedSize = this.buffer.comparedSize(this.record, this.isStable);
    return true;
  }

  private refill(sizeMin: number): void {
    const { bytes, capacity } = this.buffer;
    if (sizeMin > capacity) this.buffer = new SortBuffer(sizeMin + CHUNK_BYTES);
    this.filled = bytes.copy(this.buffer.bytes, 0, this.record, this.filled);
    this.record = 0;
    while (this.filled < sizeMin) {
      const wanted = Math.min(this.buffer.capacity - this.filled, this.end - this.position);
      const size = readSync(this.file, this.buffer.bytes, this.filled, wanted, this.position);
      if (size === 0) throw new Error('A temporary file of the job is incomplete. Run the job again.');
      this.filled += size;
      this.position += size;
    }
  }
}
