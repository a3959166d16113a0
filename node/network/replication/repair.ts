/**
 * Classifies a holder's absence, and decides which copies a blob needs (docs/design/decisions/031-repair.md).
 * online → away (announced, with a return time) → online, or missing once that time has passed
 * online → missing (copies do not count) → online, or gone after the grace period (copies are replaced) → online
 */
import { explainUncountedHolderCopies, type HolderAbsence, type ReplicaHolder } from './holders.js';

/**
 * How long a holder must be silent before it counts as missing. Longer for the repository, which cannot announce a
 * restart.
 */
const NOTICE_MS = { node: 10_000, repository: 60_000 };

export function classifyHolderAbsence(
  silentMs: number,
  kind: ReplicaHolder['kind'],
  graceMs: number,
): HolderAbsence | undefined {
  if (silentMs < NOTICE_MS[kind]) return undefined;
  return silentMs < graceMs ? 'missing' : 'gone';
}

export interface ConfirmedBlobHolders {
  peers: readonly string[];
  /**
   * Whether the blob has lost a copy that `peers` does not list: a confirmation was invalidated, or its former home was
   * lost.
   */
  hasLostCopy?: boolean | undefined;
}

export interface BlobReplicationNeedInputs {
  /** Every member that is not revoked, by PeerId. */
  holders: ReadonlyMap<string, ReplicaHolder>;
  ownDomain: string | undefined;
  copies: number;
  /**
   * Whether this node is draining. It then does not wait for absent holders, and does not throttle copies as repairs.
   */
  isLeaving: boolean;
}

export interface BlobReplicationNeed {
  /** The kind of copy that the blob needs. `awaited` means that it lacks only copies on holders that may return. */
  is: 'nothing' | 'awaited' | 'first' | 'further' | 'repair';
  /** The failure domains that have a valid copy. `wanted` is the target number after the next pushes. */
  have: Set<string>;
  wanted: number;
}

export function getBlobReplicationNeed(
  { peers, hasLostCopy = false }: ConfirmedBlobHolders,
  context: BlobReplicationNeedInputs,
): BlobReplicationNeed {
  const { holders, ownDomain, copies, isLeaving } = context;
  const have = new Set<string>();
  const expected = new Set<string>();
  let isLoss = hasLostCopy;
  for (const peer of peers) {
    const holder = holders.get(peer);
    if (holder === undefined || holder.absence === 'gone') isLoss = true;
    else if (explainUncountedHolderCopies({ ...holder, absence: undefined }, ownDomain) === undefined) {
      expected.add(holder.domain);
      if (holder.absence !== 'missing') have.add(holder.domain);
    }
  }
  if (have.size >= copies) return { is: 'nothing', have, wanted: copies };
  const isRepair = isLoss && !isLeaving;
  const wanted = isLeaving ? copies : copies - (expected.size - have.size);
  if (have.size === 0) return { is: 'first', have, wanted: isRepair ? 1 : Math.max(1, wanted) };
  if (have.size >= wanted) return { is: 'awaited', have, wanted };
  return { is: isRepair ? 'repair' : 'further', have, wanted };
}

export function needsMoreCopiesNow(
  need: BlobReplicationNeed,
): need is BlobReplicationNeed & { is: 'first' | 'further' | 'repair' } {
  return need.is !== 'nothing' && need.is !== 'awaited';
}
