/** Asks the holders which of a draining node's blobs they have. */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import {
  type BlobTransferChannel,
  listReachableHolders,
  listReachableSiblings,
  type ReplicaHolderList,
} from '../replication/holders.js';
import type { DrainPlacementRules } from './restrictions.js';

export const QUERY_BATCH_SIZE = 4096;
const QUERY_TIMEOUT_MS = 60_000;

interface HolderQueryDeps {
  lane: Pick<BlobTransferChannel, 'have'>;
  holders: ReplicaHolderList;
  blobRules: DrainPlacementRules;
  clock: Clock;
  logger: Logger;
}

interface HolderResponse {
  peer: string;
  storeId: string;
  asked: readonly BlobId[];
  held: readonly BlobId[];
}

/** Asks each reachable holder about the blobs for which its copy counts. Holders that do not respond are skipped. */
export async function queryHolders(
  { lane, holders, blobRules, clock, logger }: HolderQueryDeps,
  ids: readonly BlobId[],
  signal: AbortSignal,
): Promise<HolderResponse[]> {
  const responses: HolderResponse[] = [];
  if (ids.length === 0) return responses;
  const siblings = listReachableSiblings(holders);
  const rules = siblings.length > 0 ? await blobRules.of(ids) : undefined;
  const localOnly = ids.filter((id) => rules?.get(id)?.localTo !== undefined);
  const questions = [
    ...listReachableHolders(holders).map(({ peer }) => ({ peer, blobs: ids })),
    ...siblings.map(({ peer }) => ({ peer, blobs: localOnly })),
  ];
  for (const { peer, blobs } of questions) {
    try {
      for (let first = 0; first < blobs.length; first += QUERY_BATCH_SIZE) {
        const asked = blobs.slice(first, first + QUERY_BATCH_SIZE);
        const { storeId, held } = await runWithTimeout(clock, QUERY_TIMEOUT_MS, signal, (limit) =>
          lane.have(peer, asked, limit),
        );
        responses.push({ peer, storeId, asked, held });
      }
    } catch (error) {
      signal.throwIfAborted();
      logger.info({ peer, reason: describeError(error) }, 'failed to query a holder for its blobs');
    }
  }
  return responses;
}
