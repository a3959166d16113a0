/** Makes this node responsible for replicating the blobs of a log that another node wrote. */
import type { BlobReferencedByLogEntry } from '../../../protocol/account/kind.js';
import type { BlobReplicator } from './blob-replicator.js';
import type { ReplicationDurabilityTracker } from './replication.js';

export interface AdoptedBlobDeps {
  replication: Pick<ReplicationDurabilityTracker, 'adopt'>;
  blobReplicator: Pick<BlobReplicator, 'survey'>;
}

export async function trackAdoptedBlobs(
  { replication, blobReplicator }: AdoptedBlobDeps,
  blobs: Iterable<BlobReferencedByLogEntry>,
  isHomeLost = false,
): Promise<void> {
  // The former home has already placed copies, so query the holders before sending any blob again.
  for await (const fresh of replication.adopt(blobs, isHomeLost)) blobReplicator.survey(fresh);
}
