/** Builds BAM indexes on import. Galaxy's archives contain none, and tools expect every BAM dataset to have one. */
import { Readable } from 'node:stream';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import {
  type ApiCallerCpuAndMemoryShare,
  UNLIMITED_CPU_AND_MEMORY_SHARE,
} from '../../../protocol/runtime/input/shares.js';
import { buildBamIndex } from '../../formats/datatypes/bam-index.js';
import { mapLazily } from './packed.js';
import type { ParsedModelStore } from './read.js';

const SPARE_BYTES = 512 * 1024 ** 2;
const NO_INDEX = 'This BAM file could not be indexed during import. Sort it with a tool to create an index.';

/**
 * Builds the missing BAM indexes and adds them to the parsed archive.
 * @throws Errors from the blob store and from `share`, and the signal's abort reason
 */
export async function addMissingBamIndexes(
  store: ParsedModelStore,
  blobs: Pick<BlobStore, 'put' | 'read'>,
  signal: AbortSignal,
  share: ApiCallerCpuAndMemoryShare = UNLIMITED_CPU_AND_MEMORY_SHARE,
): Promise<ParsedModelStore> {
  async function* readThrottled(blob: string): AsyncIterable<Uint8Array> {
    for await (const chunk of blobs.read(blob)) {
      signal.throwIfAborted();
      await share.turn();
      yield chunk;
    }
  }
  const files = new Map(store.files);
  /** The path of each missing index, by the dataset's position. */
  const paths = new Map<number, string>();
  const yielder = new EventLoopYielder('reading an archive');
  const tried = new Set<string>();
  let bytesLeft = SPARE_BYTES;
  for (const [position, one] of mapLazily(store.datasets, (one, index) => [index, one] as const)) {
    if (yielder.isDue()) await yielder.pause();
    const file = one.extension === 'bam' ? files.get(one.file_name ?? '') : undefined;
    if (!file?.size || files.has(one.metadata_files?.bam_index ?? '')) continue;
    const path = `indexes/${file.blob}`;
    const index = tried.has(path) || bytesLeft < 0 ? undefined : await buildBamIndex(readThrottled(file.blob));
    tried.add(path);
    // A small crafted BAM file can need a large index, so the total index size is limited relative to the BAM files'
    // size.
    if (index) bytesLeft += file.size - index.length;
    if (index && bytesLeft >= 0) files.set(path, await blobs.put(Readable.from([index]), { signal }));
    paths.set(position, path);
  }
  const datasets = mapLazily(store.datasets, (one, position) => {
    const path = paths.get(position);
    if (path === undefined) return one;
    return files.has(path)
      ? { ...one, metadata_files: { bam_index: path } }
      : { ...one, info: `${NO_INDEX}\n${one.info ?? ''}`.trim() };
  });
  return { ...store, files, datasets };
}
