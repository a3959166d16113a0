/**
 * Before an orderly stop: what nobody else has goes to others, so that users who go on elsewhere miss nothing. Waits for the
 * replicators, which send it anyway, and no longer than somebody can take it. A machine that is lost is another matter:
 * that needs more copies, and takes as long as it takes.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import { canReach, type Holders } from './holders.js';
import type { Ledger } from './ledger.js';
import type { Replication } from './replication.js';

export interface BringAwayDeps {
  replication: Pick<Replication, 'onlyHere'>;
  ledger: Pick<Ledger, 'onChange'>;
  holders: Holders;
  isPaused: () => boolean;
  /** No holder takes any of the files that are left. */
  isStuck: () => boolean;
  /** How many of the changes that are left have no allowed holder. */
  unplaceable?: () => number;
  clock: Clock;
  logger: Logger;
}

const LOOK_MS = 100;

/** True when others have everything. */
export async function bringAway(
  deps: BringAwayDeps,
  {
    waitMs,
    onLeft,
    signal,
  }: { waitMs: number; signal?: AbortSignal; onLeft?: (left: ReturnType<Replication['onlyHere']>) => void },
): Promise<boolean> {
  const { replication, ledger, holders, clock, logger } = deps;
  const limit = startDeadline(clock, waitMs, signal);
  const wakeup = new Wakeup(clock);
  const releases = [ledger.onChange(() => wakeup.wake()), holders.onChange(() => wakeup.wake())];
  const canGo = ({ changes }: { changes: number }) =>
    !deps.isPaused() &&
    (changes > (deps.unplaceable?.() ?? 0) || !deps.isStuck()) &&
    holders.list().some((holder) => holder.serving && canReach(holder));
  try {
    let left = replication.onlyHere();
    while (left.changes + left.objects > 0 && canGo(left) && !limit.signal.aborted) {
      onLeft?.(left);
      await wakeup.wait(limit.signal, LOOK_MS);
      left = replication.onlyHere();
    }
    if (left.changes + left.objects === 0) return true;
    logger.warn(left, 'these changes and files are on this node alone: their users see them again when it is back');
    return false;
  } finally {
    limit.cancel();
    for (const release of releases) release();
  }
}
