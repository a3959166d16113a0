/** What a backup reads from: a process that runs (running-source.ts), or the folder of one that does not (stopped-source.ts). */
import type { BlobRef } from '../../blobs/blob.js';
import type { Row } from './rows.js';
import { RANGE_BYTES_MAX } from './service.js';

export interface Source {
  readonly isRunning: boolean;
  /** Aborts when the source is gone. */
  readonly signal: AbortSignal;
  /** Fixes the moment. `underWay` is the folder in which the files of uploads lie as they were then. */
  freeze(): Promise<{ takenAt: number; underWay: string }>;
  /** The next rows of the store at that moment; none when all were given. */
  rows(): Promise<Row[]>;
  /** Undefined where there is no bucket. */
  readonly fromBucket: ((ref: BlobRef) => AsyncIterable<Uint8Array>) | undefined;
  /** Throws `backup/broken-off` unless all that was read belongs to the moment. */
  confirm(): Promise<void>;
  /** `isGood`: the data folder notes the moment as that of its last backup. */
  close(isGood: boolean): Promise<void>;
}

export async function* inRanges(
  size: number,
  read: (range: { start: number; end: number }) => Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for (let start = 0; start < size; start += RANGE_BYTES_MAX) {
    yield await read({ start, end: Math.min(size, start + RANGE_BYTES_MAX) });
  }
}
