/**
 * The source of a backup: a running server (running-source.ts) or a stopped server's data folder (stopped-source.ts).
 */
import type { BlobRef } from '../../blobs/blob.js';
import type { StoreCursor } from '../../runtime/store/change-journal.js';
import type { Row } from './rows.js';
import { BACKUP_RANGE_BYTES_MAX } from './service.js';

export interface BackupSource {
  readonly isRunning: boolean;
  /** Aborts when the source of the backup becomes unavailable. */
  readonly signal: AbortSignal;
  /**
   * Takes the point-in-time snapshot. `underWay` is the folder that holds the pending uploads as of that time. A server
   * of an earlier version returns no cursor.
   */
  freeze(): Promise<{ takenAt: number; underWay: string; cursor?: StoreCursor | undefined }>;
  /** Returns the next rows of the store snapshot, or an empty list at the end. */
  rows(): Promise<Row[]>;
  /**
   * Like `rows`, for the changes after `since` and all transient rows, encoded by `toChangeRow`. Returns
   * undefined if the changes are not known.
   */
  changes(since: StoreCursor): Promise<Row[] | undefined>;
  /** Reads a blob from the repository's bucket. Undefined if there is no bucket. */
  readonly fromBucket: ((ref: BlobRef) => AsyncIterable<Uint8Array>) | undefined;
  /**
   * Verifies that everything read so far belongs to the snapshot.
   * @throws `backup/broken-off`
   */
  confirm(): Promise<void>;
  /** Releases the source. If `isGood`, records the snapshot's time in the data folder as its last backup. */
  close(isGood: boolean): Promise<void>;
}

export async function* readBackupSourceInRanges(
  size: number,
  read: (range: { start: number; end: number }) => Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for (let start = 0; start < size; start += BACKUP_RANGE_BYTES_MAX) {
    yield await read({ start, end: Math.min(size, start + BACKUP_RANGE_BYTES_MAX) });
  }
}
