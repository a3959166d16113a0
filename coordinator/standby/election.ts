/** Automatic failover through a leader key with a lease. See docs/design/decisions/082-election.md. */

import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, isExpectedFailure } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';

export interface EtcdLeaderKeyValue {
  value: string;
  revision: string;
}

/**
 * The key used for leader election. Both methods have their own timeout.
 * @throws `standby/etcd`
 */
export interface EtcdLeaderKeyClient {
  read(signal: AbortSignal): Promise<EtcdLeaderKeyValue | undefined>;
  /**
   * Renews this machine's etcd lease and writes `value` to the leader key under that lease, unless the key has changed
   * since it was read as `seen`.
   */
  hold(value: string, seen: EtcdLeaderKeyValue | undefined, signal: AbortSignal): Promise<boolean>;
}

export interface CoordinatorElectionStatus {
  holdsLease: boolean;
  problem: string | null;
}

export interface CoordinatorElectionDeps {
  seat: CoordinatorRoleAndListTracker;
  leaderKey: EtcdLeaderKeyClient;
  /** Decides whether the standby should take over. Called while no machine holds the leader key. */
  shouldTakeOver(signal: AbortSignal): Promise<boolean>;
  takeOver(): Promise<void>;
  clock: Clock;
  log: Logger;
}

const ROUND_MS = 1000;
const UNAVAILABLE = 'automatic failover is not available';
/** How much earlier the lease expires locally than in etcd, whose clock may run faster. */
const MARGIN_MS = 1000;
/**
 * A coordinator that the members have not accepted within this time lets its leader key expire, so that the other
 * machine can take over.
 */
const ACCEPTANCE_MS = 30_000;

const leaderValue = z.object({ seat: z.number(), roster: z.string() });

export class CoordinatorElection implements LifecycleService {
  private readonly background: BackgroundTasks;
  private lease = { term: 0, untilMs: 0 };
  private unacceptedSinceMs: number | undefined;
  private problem: string | null = null;

  constructor(
    private readonly deps: CoordinatorElectionDeps,
    private readonly options: { leaseMs: number },
  ) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { seat, clock, log } = this.deps;
    this.background.repeat('take part in the election', {
      clock,
      // A longer delay would let the lease expire.
      retryMs: () => ROUND_MS,
      failureMessage: UNAVAILABLE,
      pass: async (signal) => {
        try {
          // Keep holding the etcd leader key after a standby is removed, because that standby may not know of its
          // removal.
          if (!seat.isSole) await this.round(signal);
          this.problem = null;
        } catch (error) {
          signal.throwIfAborted();
          const isNew = this.problem === null;
          this.problem = describeError(error);
          if (!isExpectedFailure(error)) throw error;
          if (isNew) log.warn({ reason: this.problem }, UNAVAILABLE);
        }
        return ROUND_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  status(): CoordinatorElectionStatus {
    const { seat, clock } = this.deps;
    const holdsLease = seat.isActive && this.lease.term === seat.term && clock.monotonic() < this.lease.untilMs;
    return { holdsLease, problem: this.problem };
  }

  private async round(signal: AbortSignal): Promise<void> {
    const { seat, leaderKey, clock } = this.deps;
    const seen = await leaderKey.read(signal);
    const leader = seen && leaderValue.parse(JSON.parse(seen.value));
    if (leader !== undefined) await seat.hear(leader.roster);
    this.unacceptedSinceMs =
      seat.isActive && !seat.isTermAccepted ? (this.unacceptedSinceMs ?? clock.monotonic()) : undefined;
    if (!seat.isActive) {
      if (seen !== undefined || !(await this.deps.shouldTakeOver(signal)) || !(await this.hold(seen, signal))) return;
      // Take over in the background, so that the lease is still renewed if startup is slow.
      return this.background.run('take over', () => this.deps.takeOver());
    }
    // A manually promoted coordinator may overwrite its predecessor's leader key.
    const mayHold = leader === undefined || leader.seat === seat.number || seat.check(leader.roster).term < seat.term;
    const isRejected = clock.monotonic() - (this.unacceptedSinceMs ?? Number.POSITIVE_INFINITY) > ACCEPTANCE_MS;
    if (!mayHold || isRejected || !(await this.hold(seen, signal))) this.lease.untilMs = 0;
  }

  private async hold(seen: EtcdLeaderKeyValue | undefined, signal: AbortSignal): Promise<boolean> {
    const { seat, leaderKey, clock } = this.deps;
    const lease = { term: seat.term, untilMs: clock.monotonic() + this.options.leaseMs - MARGIN_MS };
    const isHeld = await leaderKey.hold(JSON.stringify({ seat: seat.number, roster: seat.token }), seen, signal);
    if (isHeld) this.lease = lease;
    return isHeld;
  }
}
