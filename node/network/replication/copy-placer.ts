/** Queues each copy that is due for a suitable holder with its rank, and parks those that no holder can take. */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { UnderReplicatedBlob } from './backlog.js';
import { type CopyKind, chooseFirstTarget, type FileWorth, isFirstCopy, listRanks, rankCopy } from './copy-order.js';
import { findHolder, isHolderReachable, type ReplicaHolder, type ReplicaHolderList } from './holders.js';
import { chooseHolders, type ReplicaPlacementRequest } from './placement.js';
import type { DueCopy } from './placement-round.js';
import type { BlobPushScheduler } from './pushes.js';
import { BlobRejections } from './rejections.js';
import type { BlobReplicationNeed } from './repair.js';

/** Maximum number of copies of one kind that are queued or in transfer, over all holders. */
export const QUEUED_COPIES_MAX = 20_000;
/** Queue length at which a node is skipped if other holders are suitable, so that slow nodes do not fill the queues. */
const QUEUED_FOR_NODE_MAX = 2000;
/** Delay before rejected blobs are offered again, unless the holders change sooner. */
const PARKED_MS = 60_000;
/** Delay before retrying blobs for which no holder has free space. */
const NO_SPACE_RETRY_MS = 600_000;
/** Maximum number of rejections stored per holder. A holder that reaches it is skipped until they are cleared. */
const REFUSALS_MAX = 10_000;
const REFILL_REFUSALS_MAX = 1000;

export type AppraisedCopy = DueCopy<UnderReplicatedBlob> & { worth: FileWorth };

export interface CopyPlacerDeps {
  pushes: BlobPushScheduler;
  holders: ReplicaHolderList;
  speedTo: (peer: string) => number | undefined;
  clock: Clock;
  logger: Logger;
}

export class CopyPlacer {
  /** Whether some under-replicated blob is waiting because no holder can currently accept it. */
  hasParked = false;
  parkedUntil = Number.POSITIVE_INFINITY;
  /** Cleared when the holders change, or after a minute. A rejected refill says nothing about other copies. */
  readonly rejected = { copies: new BlobRejections(REFUSALS_MAX), refills: new BlobRejections(REFILL_REFUSALS_MAX) };

  constructor(
    private readonly deps: CopyPlacerDeps,
    private readonly options: { maySendTo: readonly string[] | null },
  ) {}

  countQueued(kind: CopyKind): number {
    return this.deps.pushes.countRanked(listRanks(kind));
  }

  unpark(): void {
    this.hasParked = false;
    this.parkedUntil = Number.POSITIVE_INFINITY;
    this.rejected.copies.clear();
    this.rejected.refills.clear();
  }

  placeRefill({ blob, size, round }: AppraisedCopy): void {
    const { pushes } = this.deps;
    const { rejected } = this;
    const peer = round.repository;
    if (peer === undefined || rejected.refills.has(peer, blob) || rejected.copies.has(peer, blob)) return;
    if (pushes.rankAt(peer, blob) !== undefined) pushes.rerank(peer, blob, 'refill');
    else if (pushes.isFailing(peer)) this.offerAgain(PARKED_MS);
    else pushes.add({ peer, kind: 'repository' }, blob, size, false, true, 'refill');
  }

  /** Queues a blob's missing copies, and ranks those that are already queued or under way again. */
  place(copy: AppraisedCopy): void {
    const { pushes } = this.deps;
    const { blob, size, kind, worth, need, round } = copy;
    const inFlight = pushes.peersOf(blob);
    const added = this.chooseFurtherHolders(copy, inFlight);
    const first = kind === 'first' ? this.chooseFirstHolder(copy, inFlight, added) : undefined;
    const rankAt = (peer: string) => rankCopy(kind === 'first' && peer !== first?.peer ? 'further' : kind, worth);
    for (const peer of inFlight) pushes.rerank(peer, blob, rankAt(peer));
    const isRarest = need.have.size === (kind === 'repair' ? 1 : 0);
    // The blob is checked again after its first copy, so a full queue need not take the others now.
    const others = first !== undefined && this.countQueued('further') >= QUEUED_COPIES_MAX ? [] : added;
    for (const [index, holder] of (first === undefined ? others : [first, ...others]).entries()) {
      if (pushes.rankAt(holder.peer, blob) !== undefined) continue;
      // The best holder always gets the blob immediately, so batching does not prolong the time without a copy.
      pushes.add(holder, blob, size, isRarest, index > 0 && !round.isLeaving, rankAt(holder.peer));
    }
  }

  /** Chooses among the blob's targets, or else another holder, if all of them have stalled. */
  private chooseFirstHolder(
    copy: AppraisedCopy,
    inFlight: readonly string[],
    added: readonly ReplicaHolder[],
  ): ReplicaHolder | undefined {
    const { pushes } = this.deps;
    const { blob, round } = copy;
    const isResponding = (holder: ReplicaHolder) => isHolderReachable(holder) && !pushes.isStalled(holder.peer);
    const counted = inFlight.filter((peer) => round.domainOf(peer) !== undefined);
    const targets = [...counted.flatMap((peer) => round.holders.get(peer) ?? []), ...added];
    const chosen = chooseFirstTarget(
      targets.filter(isResponding).map(({ peer }) => ({
        peer,
        isFirst: isFirstCopy(pushes.rankAt(peer, blob) ?? 'further'),
        bytesPerSecond: this.deps.speedTo(peer),
      })),
    );
    if (chosen !== undefined) return round.holders.get(chosen);
    const others = round.allowed.filter(
      (holder) => isResponding(holder) && !this.rejected.copies.has(holder.peer, blob),
    );
    return chooseHolders(this.requestFor(copy), others).chosen[0] ?? targets[0];
  }

  private chooseFurtherHolders(copy: AppraisedCopy, inFlight: readonly string[]): ReplicaHolder[] {
    const { pushes } = this.deps;
    const { blob, need, round } = copy;
    const placedDomains = new Set([...need.have, ...inFlight.flatMap((peer) => round.domainOf(peer) ?? [])]);
    if (placedDomains.size >= need.wanted) return [];
    const request = { ...this.requestFor(copy), placedDomains };
    // A holder that is busy with transfers can still be chosen for this blob, unless pushes to it keep failing or its
    // queue is too long.
    const open = round.allowed.filter(({ peer }) => !this.rejected.copies.has(peer, blob) && !pushes.isFailing(peer));
    const free = open.filter(({ peer, kind }) => kind === 'repository' || pushes.countFor(peer) < QUEUED_FOR_NODE_MAX);
    let placement = chooseHolders(request, free);
    if (placement.missing > 0 && free.length < open.length) placement = chooseHolders(request, open);
    if (placement.missing === 0) return placement.chosen;
    this.hasParked = true;
    // If no holder has rejected the blob or is failing, only a new holder or freed space can help. Both trigger a
    // recheck anyway, so use the long retry delay.
    this.offerAgain(open.length < round.allowed.length || round.rule?.isUnknown ? PARKED_MS : NO_SPACE_RETRY_MS);
    return placement.chosen;
  }

  private requestFor({ blob, size, need, round: { rule } }: AppraisedCopy): ReplicaPlacementRequest {
    const request = { ...this.request(blob, need), sizeBytes: size, owners: rule?.institutions };
    return rule?.localTo === undefined ? request : { ...request, maySendTo: null };
  }

  request(key: string, { have, wanted }: BlobReplicationNeed): ReplicaPlacementRequest {
    const { maySendTo } = this.options;
    return { key, sizeBytes: 0, copies: wanted, ownDomain: this.deps.holders.domain, placedDomains: have, maySendTo };
  }

  private offerAgain(delayMs: number): void {
    this.parkedUntil = Math.min(this.parkedUntil, this.deps.clock.monotonic() + delayMs);
  }

  refuse(peer: string, blob: BlobId, reason: string, isRefill: boolean): void {
    const rejections = isRefill ? this.rejected.refills : this.rejected.copies;
    // The coordinator's status explains a rejected refill to the one who can help.
    if (!isRefill && !rejections.hasAny(peer))
      this.deps.logger.warn(
        { peer, holder: findHolder(this.deps.holders, peer)?.domain, blob, reason },
        'a holder rejected blobs',
      );
    rejections.add(peer, blob, reason);
    this.offerAgain(PARKED_MS);
  }
}
