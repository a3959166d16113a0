/** Samples the old server's files, to find how fast they can be read and whether they need to be copied. */
import { createReadStream } from 'node:fs';
import type { ForeignFileMethod } from '../../../protocol/blobs/blob.js';
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import { ManifestHasher } from '../../../protocol/blobs/manifest-hasher.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BLOB_CHUNK_BYTES } from '../../../protocol/wire/limits.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { UnreadableFileError } from './errors.js';
import type { FoundFile } from './found-file.js';
import type { DatasetFileLocator } from './locator.js';
import type { ImportBlobStore } from './transfer.js';

const SAMPLES = 16;
const READ_BYTES_PER_SAMPLE = 8 * 2 ** 20;
/** With less data, the result would show the cost of opening files. */
const MEASURED_BYTES_MIN = 4 * 2 ** 20;

export interface SampledFile {
  file: FoundFile;
  method: ForeignFileMethod;
}

/** Picks the largest file from each of several stretches of rows, so that old and new stores both appear. */
export async function sampleFiles(
  deps: { database: GalaxyDatabase; locator: DatasetFileLocator; blobs: ImportBlobStore },
  mayLink: boolean,
): Promise<SampledFile[]> {
  const { database, locator, blobs } = deps;
  const [last] = await database.query('SELECT id FROM dataset ORDER BY id DESC LIMIT 1');
  const step = Math.ceil((last?.id ?? 0) / SAMPLES);
  const samples: SampledFile[] = [];
  for (let after = 0; after < (last?.id ?? 0); after += step) {
    const end = after + Math.min(step, 1000);
    const rows = await database.query('SELECT * FROM dataset WHERE id > ? AND id <= ?', [after, end]);
    const sizeOf = (row: GalaxyRow) => (row.purged ? 0 : Number(row.file_size ?? 0));
    const [row] = rows.sort((a, b) => sizeOf(b) - sizeOf(a));
    if (row === undefined || sizeOf(row) <= SMALL_BLOB_BYTES_MAX) continue;
    try {
      const { file } = await locator.findPrimary(row);
      if (file.linked || file.size <= SMALL_BLOB_BYTES_MAX || (mayLink && file.isEditable)) continue;
      samples.push({ file, method: 'disk' in file ? await blobs.tryForeignFileMethod(file.disk, mayLink) : 'copy' });
    } catch (error) {
      rethrowUnlessUnreadable(error);
    }
  }
  return samples;
}

/** Returns the bytes per second at which the samples are read and hashed, if they are large enough to tell. */
export async function measureReadRate(
  { clock, signal }: { clock: Clock; signal: AbortSignal },
  samples: readonly SampledFile[],
): Promise<number | undefined> {
  const startedAt = clock.monotonic();
  let bytes = 0;
  for (const { file } of samples) {
    const hasher = new ManifestHasher();
    const content: AsyncIterable<Uint8Array> =
      'disk' in file ? createReadStream(file.disk.path, { highWaterMark: BLOB_CHUNK_BYTES }) : file.read();
    try {
      for await (const chunk of content) {
        signal.throwIfAborted();
        hasher.add(chunk);
        if (hasher.size >= READ_BYTES_PER_SAMPLE) break;
      }
    } catch (error) {
      signal.throwIfAborted();
      if (getErrnoCode(error) === undefined) rethrowUnlessUnreadable(error);
    }
    bytes += hasher.size;
  }
  return bytes < MEASURED_BYTES_MIN ? undefined : (1000 * bytes) / Math.max(1, clock.monotonic() - startedAt);
}

/** The import itself reports the files that cannot be read. */
function rethrowUnlessUnreadable(error: unknown): void {
  const isOfFile = isDomainError(error, 'blobs/unreadable') || isDomainError(error, 'blobs/changed');
  if (!isOfFile && !(error instanceof UnreadableFileError)) throw error;
}
