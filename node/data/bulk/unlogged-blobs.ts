/** Finds the files that the stored, unwritten slices of bulk changes refer to (changes.ts). */
import { extractBlobIds } from '../../../protocol/log/blob-needs.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

export async function listUnloggedBlobs(store: Pick<KeyValueStore, 'iterate'>): Promise<Set<string>> {
  const blobs = new Set<string>();
  for await (const [, slice] of store.iterate(NODE_DATABASE_NAMESPACES.changes))
    for (const blob of extractBlobIds(Buffer.from(slice).toString('latin1'))) blobs.add(blob);
  return blobs;
}
