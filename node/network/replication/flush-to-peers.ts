/**
 * Waits before a graceful stop until all data has at least one copy on a peer, so that users who continue on other
 * nodes miss nothing. The replicators do the sending; the wait ends early if no holder can accept more. It does not
 * wait for the full number of copies.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { isHolderReachable, type ReplicaHolderList } from './holders.js';
import type { ReplicationLedger } from './ledger.js';
import type { ReplicationDurabilityTracker } from './replication.js';

export interface WaitUntilPeersHoldAllDataDeps {
  replication: Pick<ReplicationDurabilityTracker, 'onlyHere'>;
  ledger: Pick<ReplicationLedger, 'onChange'>;
  holders: ReplicaHolderList;
  isPaused: () => boolean;
  /** Whether no holder accepts any of the remaining files. */
  isStuck: () => boolean;
  /** Counts the unreplicated changes that no holder is allowed to store. */
  unplaceable: () => number;
  clock: Clock;
  logger: Logger;
}

export type FlushObstacle = 'paused' | 'unreachable' | 'rejected';

const POLL_MS = 100;
/** How long to wait for a holder that disconnects during the flush. It covers a redial or a restart. */
const RECONNECT_MS = 15_000;
/** How long replication must stay stuck, because it also appears so while it chooses a file's next holder. */
const STUCK_MS = 1000;

/** Returns what prevents the remaining data from being sent at this moment, if anything. */
export function findFlushObstacle(deps: WaitUntilPeersHoldAllDataDeps, changes: number): FlushObstacle | undefined {
  if (deps.isPaused()) return 'paused';
  if (countReachable(deps.holders) === 0) return 'unreachable';
  return changes <= deps.unplaceable() && deps.isStuck() ? 'rejected' : undefined;
}

function countReachable(holders: ReplicaHolderList): number {
  return holders.list().filter((holder) => holder.serving && isHolderReachable(holder)).length;
}

/** Returns how long an obstacle may last before the flush gives up. */
function getPatienceMs(obstacle: FlushObstacle, hasLostHolder: boolean): number {
  if (obstacle === 'paused') return 0;
  if (hasLostHolder) return RECONNECT_MS;
  return obstacle === 'rejected' ? STUCK_MS : 0;
}

/** Waits up to `waitMs` until peers have all data that exists only on this node. Returns whether they do. */
export async function waitUntilPeersHoldAllData(
  deps: WaitUntilPeersHoldAllDataDeps,
  {
    waitMs,
    onLeft,
    signal,
    isPatient,
  }: {
    waitMs: number;
    /** Whether to wait out an obstacle that may be momentary. */
    isPatient: boolean;
    signal?: AbortSignal;
    onLeft?: (left: ReturnType<ReplicationDurabilityTracker['onlyHere']>) => void;
  },
): Promise<boolean> {
  const { replication, ledger, holders, clock, logger } = deps;
  const limit = startDeadline(clock, waitMs, signal);
  const wakeup = new WakeupSignal(clock);
  const releases = [ledger.onChange(() => wakeup.wake()), holders.onChange(() => wakeup.wake())];
  let reachable = 0;
  // A long wait also allows for a holder that disconnected just before, and does not count as absent yet.
  let hasLostHolder =
    waitMs > RECONNECT_MS && holders.list().some((one) => one.serving && !isHolderReachable(one) && !one.absence);
  let hopefulAtMs = clock.monotonic();
  const canProgress = ({ changes }: { changes: number }) => {
    const obstacle = findFlushObstacle(deps, changes);
    const before = reachable;
    reachable = countReachable(holders);
    hasLostHolder ||= reachable < before;
    if (obstacle === undefined) hopefulAtMs = clock.monotonic();
    return (
      obstacle === undefined || (isPatient && clock.monotonic() - hopefulAtMs < getPatienceMs(obstacle, hasLostHolder))
    );
  };
  try {
    let left = replication.onlyHere();
    while (left.changes + left.objects > 0 && canProgress(left) && !limit.signal.aborted) {
      onLeft?.(left);
      await wakeup.wait(limit.signal, POLL_MS);
      left = replication.onlyHere();
    }
    if (left.changes + left.objects === 0) return true;
    logger.warn(left, 'some changes and files exist only on this node and are unavailable until it is back');
    return false;
  } finally {
    limit.cancel();
    for (const release of releases) release();
  }
}
