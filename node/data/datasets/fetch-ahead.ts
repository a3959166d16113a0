/** Fetches the files of an archive before the download reaches them. */
import type { BlobRef } from '../../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';

/** Prefetch window, which limits what a stalled or abandoned download wastes. The last file started may exceed it. */
export const ARCHIVE_PREFETCH_BYTES_MAX = 64 * 2 ** 20;
export const ARCHIVE_PREFETCH_FILES_MAX = 1024;

export interface ArchiveDownloadPrefetcherDeps<T> {
  /** Returns the archive member's blob if this node lacks it. */
  missing(member: T): BlobRef | undefined;
  fetch(member: T, file: BlobRef, signal: AbortSignal): Promise<void>;
}

/** Creates a prefetcher. Call it with each member's index as reading reaches that member; the first call starts it. */
export function createArchivePrefetcher<T>(
  deps: ArchiveDownloadPrefetcherDeps<T>,
  members: readonly T[],
  signal: AbortSignal,
): (index: number) => void {
  const moves = new Listeners();
  let position = -1;

  async function* due(): AsyncGenerator<BlobRef & { member: T }> {
    /** For each archive member, the total size of the preceding files that this node must fetch. */
    const offsets: number[] = [];
    let bytes = 0;
    for (const [index, member] of members.entries()) {
      offsets.push(bytes);
      while (
        index - position > ARCHIVE_PREFETCH_FILES_MAX ||
        bytes - (offsets[position] ?? bytes) > ARCHIVE_PREFETCH_BYTES_MAX
      ) {
        await moves.next(signal);
      }
      const file = deps.missing(member);
      if (file === undefined) continue;
      bytes += file.size;
      if (index > position) yield { ...file, member };
    }
  }

  // Prefetch errors are ignored: the reader also fetches each missing file, and reports the failure then.
  const ignore = () => {};
  return (index) => {
    const isFirst = position < 0;
    position = index;
    moves.tell();
    if (isFirst)
      fetchBlobsConcurrently(due(), signal, (file, stop) => deps.fetch(file.member, file, stop).catch(ignore)).catch(
        ignore,
      );
  };
}
