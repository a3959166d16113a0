/**
 * Waits before a graceful stop until all data has at least one copy on a peer, so that users who continue on other
 * nodes miss nothing. The replicators do the sending; the wait ends early if no holder can accept more. It does not
 * wait for the full number of copies.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { withDefaults } from '../../../protocol/runtime/with-defaults.js';
import { isHolderReachable, type ReplicaHolderList } from './holders.js';
import type { ReplicationLedger } from './ledger.js';
import { FLUSH_DEFAULTS } from './released-defaults.js';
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

const POLL_MS = 100;

/** Waits up to `waitMs` until peers have all data that exists only on this node. Returns whether they do. */
export async function waitUntilPeersHoldAllData(
  deps: WaitUntilPeersHoldAllDataDeps,
  {
    waitMs,
    onLeft,
    signal,
  }: {
    waitMs: number;
    signal?: AbortSignal;
    onLeft?: (left: ReturnType<ReplicationDurabilityTracker['onlyHere']>) => void;
  },
): Promise<boolean> {
  const { replication, ledger, holders, unplaceable, clock, logger } = withDefaults(deps, FLUSH_DEFAULTS);
  const limit = startDeadline(clock, waitMs, signal);
  const wakeup = new WakeupSignal(clock);
  const releases = [ledger.onChange(() => wakeup.wake()), holders.onChange(() => wakeup.wake())];
  const canProgress = ({ changes }: { changes: number }) =>
    !deps.isPaused() &&
    (changes > unplaceable() || !deps.isStuck()) &&
    holders.list().some((holder) => holder.serving && isHolderReachable(holder));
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
