/** Finds the files that do not have all the copies yet that this network can give them. */
import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import type { BlobPlacementRules } from '../../../protocol/placement/blob-rules.js';
import type { ReplicaHolder, ReplicaHolderList } from './holders.js';
import { getConfirmedHolders, type ReplicationLedger } from './ledger.js';
import { chooseHolders } from './placement.js';
import { createPlacementRound, findDueCopy } from './placement-round.js';

export interface ObtainableCopyDeps {
  ledger: Pick<ReplicationLedger, 'find'>;
  holders: ReplicaHolderList;
  blobs: Pick<BlobStore, 'has'>;
  blobRules: Pick<BlobPlacementRules, 'of'>;
}

/** Returns those of the blobs that lack a copy which some holder could take, or that no holder is known to have. */
export async function listBlobsAwaitingCopies(
  { ledger, holders, blobs, blobRules }: ObtainableCopyDeps,
  { copies, maySendTo }: { copies: number; maySendTo: readonly string[] | null },
  given: readonly BlobId[],
): Promise<BlobId[]> {
  const [tracked, rules] = [await ledger.find(given), await blobRules.of(given)];
  const expected = { domain: holders.domain, list: () => holders.list().map(asExpected), onChange: () => () => {} };
  const common = createPlacementRound(expected, { copies, isLeaving: false, refills: false });
  return given.filter((blob) => {
    const [one, rule] = [tracked.get(blob), rules.get(blob)];
    if (one === undefined || rule?.isUnknown) return true;
    const due = findDueCopy(getConfirmedHolders(one), common, rule);
    if (due === undefined) return false;
    if (due.need.have.size === 0 && !blobs.has(blob)) return true;
    const request = {
      key: blob,
      sizeBytes: one.size,
      copies,
      ownDomain: holders.domain,
      placedDomains: due.need.have,
      maySendTo: rule?.localTo === undefined ? maySendTo : null,
      owners: rule?.institutions,
    };
    return chooseHolders(request, due.round.allowed).chosen.length > 0;
  });
}

/** A holder that is silent within its grace period is expected back. One that has announced its absence is not. */
function asExpected(holder: ReplicaHolder): ReplicaHolder {
  if (holder.absence === 'away' || holder.absence === 'gone') return { ...holder, reachable: false };
  return { ...holder, absence: undefined, reachable: true };
}
