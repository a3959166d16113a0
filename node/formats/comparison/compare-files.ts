/**
 * This folder compares the files of two runs of one job, apart from the traces that each run left in them.
 * This file reads both files side by side, in constant memory, and stops at the first difference that counts.
 */
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { ByteCursor } from './byte-cursor.js';
import { RunTraceMatcher, type RunTraces } from './run-traces.js';
import { type ComparedFile, NotUnpackableError, unpackForComparison } from './unpack.js';

/** How far a trace may reach on each side of a difference. */
const TRACE_BYTES_MAX = 1024;
const BYTES_PER_STEP = 16 * 1024;

export class RunFileComparer {
  private readonly matcher: RunTraceMatcher;
  private readonly yielder = new EventLoopYielder('comparing results');

  constructor(
    runs: readonly [RunTraces, RunTraces],
    private readonly signal: AbortSignal,
  ) {
    this.matcher = new RunTraceMatcher(runs);
  }

  async areFilesEquivalent(a: ComparedFile, b: ComparedFile): Promise<boolean> {
    try {
      return await this.areEquivalent(unpackForComparison(a), unpackForComparison(b));
    } catch (error) {
      if (!(error instanceof NotUnpackableError)) throw error;
      return this.areEquivalent(a.read(), b.read());
    }
  }

  async areTextsEquivalent(a: string, b: string): Promise<boolean> {
    return a === b || this.areEquivalent(streamText(a), streamText(b));
  }

  /** Counts work, and yields to the event loop when that is due. */
  async pace(steps = 1): Promise<void> {
    this.signal.throwIfAborted();
    if (this.yielder.isDue(steps)) await this.yielder.pause();
  }

  private async areEquivalent(one: AsyncIterable<Uint8Array>, other: AsyncIterable<Uint8Array>): Promise<boolean> {
    const [a, b] = [new ByteCursor(this.paced(one)), new ByteCursor(this.paced(other))];
    try {
      // The number of equal bytes since the last trace, in which the next trace may start.
      for (let equal = 0; ;) {
        const [x, y] = [await a.peek(), await b.peek()];
        if (x.length === 0 && y.length === 0) return true;
        const length = countEqualBytes(x, y);
        for (const cursor of [a, b]) cursor.skip(length);
        equal += length;
        if (length > 0) continue;
        if (!(await this.skipTraces(a, b, Math.min(equal, TRACE_BYTES_MAX)))) return false;
        equal = 0;
        await this.pace();
      }
    } finally {
      await Promise.all([a.close(), b.close()]);
    }
  }

  /** Moves both cursors past the traces that explain the difference before them. Returns false if there are none. */
  private async skipTraces(a: ByteCursor, b: ByteCursor, at: number): Promise<boolean> {
    const { behind } = a;
    const before = behind.toString('latin1', behind.length - at);
    const around = async (cursor: ByteCursor) =>
      before + (await cursor.peek(TRACE_BYTES_MAX)).toString('latin1', 0, TRACE_BYTES_MAX);
    const line = () => behind.toString('latin1', behind.lastIndexOf('\n') + 1);
    const ends = this.matcher.match({ texts: [await around(a), await around(b)], at, line });
    if (ends === undefined) return false;
    a.skip(ends[0] - at);
    b.skip(ends[1] - at);
    return true;
  }

  private async *paced(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of source) {
      await this.pace(Math.ceil((chunk.length + 1) / BYTES_PER_STEP));
      yield chunk;
    }
  }
}

async function* streamText(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}

function countEqualBytes(a: Buffer, b: Buffer): number {
  const length = Math.min(a.length, b.length);
  if (a.compare(b, 0, length, 0, length) === 0) return length;
  let at = 0;
  while (a[at] === b[at]) at += 1;
  return at;
}
