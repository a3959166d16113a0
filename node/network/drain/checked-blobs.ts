/** Lists a node's blobs for a drain or its plan, which must not count on files that only the records know. */
import type { BlobRefWithLastKeptTime, BlobStore } from '../../../protocol/blobs/blob.js';
import { batchBlobs } from '../../../protocol/deletion/deletion.js';

export type CheckedBlobSource = Pick<BlobStore, 'list' | 'comparison' | 'checkFiles'> & Partial<Pick<BlobStore, 'has'>>;

export async function* listCheckedBlobs(blobs: CheckedBlobSource): AsyncIterable<BlobRefWithLastKeptTime> {
  const { isUnderWay, hasFailed } = blobs.comparison?.() ?? {};
  if (!isUnderWay && !hasFailed) return yield* blobs.list();
  for await (const batch of batchBlobs(blobs.list())) {
    await blobs.checkFiles?.(batch.map(({ blob }) => blob));
    yield* batch.filter(({ blob }) => blobs.has?.(blob) ?? true);
  }
}
