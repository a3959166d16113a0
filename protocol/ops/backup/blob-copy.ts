/** Finds the blobs of a snapshot that its target lacks, and copies them. */
import { join } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { isDomainError } from '../../runtime/errors.js';
import { BLOB_CHUNK_BYTES } from '../../wire/limits.js';
import {
  BACKUP_CHECKSUM_MISMATCH_REASON,
  type BackupDeps,
  BackupSourceFileReadError,
  createProgressCounter,
  readFileInPieces,
} from './copying.js';
import { withTaskPool } from './pool.js';
import type { Row } from './rows.js';
import type { FileCountAndSize } from './snapshot.js';
import { type BackupSource, readBackupSourceInRanges } from './source.js';
import type { CopiedStore } from './store-copy.js';
import { listSnapshotBlobs } from './tables.js';
import type { BackupTarget } from './target.js';

/** With more new files than this, they are looked for a second time instead of being listed in memory. */
const WANTED_BLOBS_MAX = 500_000;
/** Incremental backups take turns to compare the lengths of the target's files, about this many each. */
const MEASURED_BLOBS = 5000;

export interface BlobCopyDeps extends BackupDeps {
  target: BackupTarget;
  source: BackupSource;
  /** The store's rows with the content of small blobs, by blob id. */
  unsynced: ReadonlyMap<string, Row>;
  /** The folders that hold blobs. */
  folders: readonly string[];
  /** The previous snapshot's id, and the names of the blobs that it lacks. The target may hold a part of those. */
  previous: { id: number; lacking: ReadonlyMap<string, string> };
}

/**
 * Returns the total of the snapshot's blobs, and those that could not be read, each with the reason.
 * @throws `backup/damaged` if the list of blobs cannot be read
 */
export async function copyMissingBlobs(deps: BlobCopyDeps, tables: CopiedStore['tables']) {
  // Find the missing blobs first, so that the time estimate covers only the data to be copied.
  const wanted: BlobRef[] = [];
  const missing: FileCountAndSize = { files: 0, bytes: 0 };
  const onChecked = createProgressCounter(deps, 'looking for new user files', 0);
  const blobs = await forEachMissingBlob(deps, tables, onChecked, async (ref) => {
    missing.files += 1;
    missing.bytes += ref.size;
    if (wanted.length < WANTED_BLOBS_MAX) wanted.push(ref);
  });
  const lacking = new Map<string, string>();
  const onBytes = missing.bytes === 0 ? () => {} : createProgressCounter(deps, 'copying new user files', missing.bytes);
  const copy = async (ref: BlobRef) => {
    const reason = await copyBlob(deps, ref, onBytes);
    if (reason !== undefined) lacking.set(ref.blob, reason);
  };
  if (wanted.length < missing.files) await forEachMissingBlob(deps, tables, () => {}, copy);
  else
    await withTaskPool(deps.signal, async (begin) => {
      for (const ref of wanted) await begin(() => copy(ref));
    });
  return { blobs, lacking };
}

/** Compares all names with the target's. A full backup also compares all lengths, and an incremental one a share. */
function forEachMissingBlob(
  { target, signal, previous }: BlobCopyDeps,
  { blobs, blobChanges }: CopiedStore['tables'],
  onChecked: (bytes: number) => void,
  work: (ref: BlobRef) => Promise<void>,
): Promise<FileCountAndSize> {
  const objects = target.objects.blobs;
  const turns = blobChanges === undefined ? 1 : Math.ceil((blobs.rows + blobChanges.rows) / MEASURED_BLOBS);
  return withTaskPool(signal, async (begin) => {
    const all: FileCountAndSize = { files: 0, bytes: 0 };
    for await (const page of listSnapshotBlobs(target, blobs, blobChanges)) {
      signal.throwIfAborted();
      const before = all.bytes;
      for (const [name, size] of page) {
        all.files += 1;
        all.bytes += size;
        const isListed = objects.isListed(name);
        const isDue = (all.files + previous.id) % turns === 0 || previous.lacking.has(name);
        if (isListed && !isDue) continue;
        await begin(async () => {
          if (!isListed || !(await objects.has(name, size))) await work({ blob: target.naming.blobOfName(name), size });
        });
      }
      onChecked(all.bytes - before);
    }
    return all;
  });
}

/** Copies a blob from the first location that has it intact. Returns the reason if none does. */
async function copyBlob(deps: BlobCopyDeps, ref: BlobRef, onBytes: (bytes: number) => void) {
  const { fromBucket } = deps.source;
  const unsynced = deps.unsynced.get(ref.blob)?.[1];
  const fromFolder = (folder: string) => () =>
    readFileInPieces(join(folder, ref.blob.slice(-2), ref.blob), BLOB_CHUNK_BYTES, { reusesBuffer: true });
  const readers: (() => AsyncIterable<Uint8Array>)[] = [
    ...deps.folders.map(fromFolder),
    ...(fromBucket === undefined ? [] : [() => fromBucket(ref)]),
    ...(unsynced === undefined
      ? []
      : [() => readBackupSourceInRanges(ref.size, async ({ start, end }) => unsynced.subarray(start, end))]),
  ];
  let reason = 'the file is missing';
  for (const content of readers) {
    try {
      if (await deps.target.putBlob(ref, content(), onBytes)) return undefined;
      reason = BACKUP_CHECKSUM_MISMATCH_REASON;
    } catch (error) {
      if (error instanceof BackupSourceFileReadError && error.isDamage) {
        if (error.errno !== 'ENOENT') reason = error.message;
      } else if (!isDomainError(error, 'blobs/damaged') && !isDomainError(error, 'blobs/not-found')) throw error;
    }
  }
  return reason;
}
