/** Finds the few updates of the peers' statuses that affect where copies can go. */
import { isHolderReachable, type ReplicaHolder } from './holders.js';

/** Minimum increase in a holder's free space that triggers a retry of the blobs that no holder could accept. */
const FREE_SPACE_STEP_BYTES = 2 ** 20;

export class HolderChangeDetector {
  private known = new Map<string, ReplicaHolder>();
  private readonly lastFreeBytes = new Map<string, number>();

  /** Returns whether, since the last call, the `holders` have changed, or one of them has gained `space`. */
  compare(holders: readonly ReplicaHolder[]): 'holders' | 'space' | undefined {
    const hasMoreSpace = this.updateFreeSpace(holders);
    if (holders.length === this.known.size && holders.every((one) => isUnchanged(one, this.known.get(one.peer))))
      return hasMoreSpace ? 'space' : undefined;
    this.known = new Map(holders.map((holder) => [holder.peer, holder]));
    return 'holders';
  }

  private updateFreeSpace(holders: readonly ReplicaHolder[]): boolean {
    let isMore = false;
    for (const { peer, freeBytes } of holders) {
      const before = this.lastFreeBytes.get(peer);
      if (before !== undefined && freeBytes > before * 1.1 + FREE_SPACE_STEP_BYTES) isMore = true;
      if (before === undefined || freeBytes < before || isMore) this.lastFreeBytes.set(peer, freeBytes);
    }
    return isMore;
  }
}

/** Whether a holder is unchanged in every property that affects counting or sending copies. */
function isUnchanged(now: ReplicaHolder, before: ReplicaHolder | undefined): boolean {
  if (before === undefined || isHolderReachable(now) !== isHolderReachable(before)) return false;
  return (
    now.domain === before.domain &&
    now.kind === before.kind &&
    now.serving === before.serving &&
    now.absence === before.absence
  );
}
