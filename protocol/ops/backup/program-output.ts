/** Reads a program's output into a few reused buffers, because a stream allocates one for every 64 KiB. */
import type { Socket } from 'node:net';
import { finished, type Readable } from 'node:stream';
import { readIntoOwnBuffers } from '../../runtime/p2p/accepted-socket-reads.js';
import { BLOB_CHUNK_BYTES } from '../../wire/limits.js';

/** Yields the output in parts, each of which is valid until the next is requested. */
export async function* readProgramOutput(output: Readable): AsyncGenerator<Buffer> {
  // Node resumes a paused output when its program exits, so several parts can be waiting.
  const full: Buffer[] = [];
  const spare: Buffer[] = [];
  let current: Buffer = Buffer.allocUnsafe(BLOB_CHUNK_BYTES);
  let filled = 0;
  let wake = () => {};
  const callback = (length: number) => {
    filled += length;
    if (filled < current.length) return true;
    full.push(current);
    current = spare.pop() ?? Buffer.allocUnsafe(BLOB_CHUNK_BYTES);
    filled = 0;
    wake();
    return false;
  };
  if (!readIntoOwnBuffers(output as Socket, { buffer: () => current.subarray(filled), callback })) return yield* output;
  const end: { isReached: boolean; error?: unknown } = { isReached: false };
  finished(output, { writable: false }, (error) => {
    Object.assign(end, { isReached: true, error });
    wake();
  });
  try {
    while (!end.isReached || full.length > 0) {
      const part = full.shift();
      if (full.length === 0) output.resume();
      if (part === undefined) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      } else {
        yield part;
        spare.push(part);
      }
    }
    if (end.error) throw end.error;
    if (filled > 0) yield current.subarray(0, filled);
  } finally {
    output.destroy();
  }
}
