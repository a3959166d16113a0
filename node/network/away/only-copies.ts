/**
 * Keeps a node responsible for the only copy of a file after the file's account has moved. The deletion scan otherwise
 * releases all files of such an account from the ledger, so that the node neither sends nor reports them when it stops.
 */

import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { createServingFailureDomainLookup, type ReplicaHolderList } from '../replication/holders.js';
import type { ReplicationLedger } from '../replication/ledger.js';

export interface OnlyCopyDeps {
  ledger: Pick<ReplicationLedger, 'tracked' | 'release' | 'blob' | 'lapse'>;
  holders: ReplicaHolderList;
  accountLog: Pick<AccountLog, 'needs'>;
  blobs: Pick<BlobStore, 'has'>;
  /** Whether the account is erased or local-only. Its files are then released before its log is deleted. */
  isWithdrawn: (account: string) => boolean;
}

/**
 * Returns a view of the ledger that does not release a stored file which some account needs and no holder
 * that counts has confirmed.
 */
export function keepOnlyCopies({
  ledger,
  holders,
  accountLog,
  blobs,
  isWithdrawn,
}: OnlyCopyDeps): Pick<ReplicationLedger, 'tracked' | 'release'> {
  const isOnlyCopy = async (blob: BlobId) => {
    const confirmations = blobs.has(blob) ? (await ledger.blob(blob))?.confirmations : undefined;
    const domainOf = createServingFailureDomainLookup(holders);
    if (confirmations === undefined || confirmations.some(({ peer }) => domainOf(peer) !== undefined)) return false;
    if ([...(await accountLog.needs.of(blob)).neededBy].every(isWithdrawn)) return false;
    // This node's write report promises that it relies on no copy of another home's files.
    for (const { peer } of confirmations) await ledger.lapse(peer, undefined, blob);
    return true;
  };
  return {
    tracked: (...range) => ledger.tracked(...range),
    release: (candidates, isNeeded) =>
      ledger.release(candidates, async (blob) => (await isNeeded(blob)) || isOnlyCopy(blob)),
  };
}
