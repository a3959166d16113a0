/**
 * Checks this node's leases against the members while the coordinator is down. An account may have moved while the node
 * was off or partitioned, so the members are queried at its first use and then every few minutes. The node releases the
 * account if a member shows a newer lease signed by the coordinator.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import type { AccountHomeManager } from '../homes/homes.js';
import { type AccountLocationSearchResult, maxByEpoch } from './choose-route.js';

export interface SupersededOwnLeaseDetectorDeps {
  self: string;
  leases: Pick<HeldAccountLeases, 'current' | 'onChange'>;
  homes: Pick<AccountHomeManager, 'leave'>;
  search(account: string): Promise<AccountLocationSearchResult>;
  clock: Clock;
  logger: Logger;
}

interface Check {
  ended: Promise<void>;
  /** When the result of the lease check expires, on the monotonic clock. */
  until: number;
}

const CHECKS_MAX = 10_000;
const WAIT_MS = 5000;
/** Delay before querying the members for a newer lease again if none responded, since they may not be connected yet. */
const RETRY_MS = 5000;
/**
 * How long a successful lease check stays valid. If only this node is partitioned, the coordinator may still move the
 * account.
 */
const CHECK_VALID_MS = 5 * 60_000;

export class SupersededOwnLeaseDetector {
  private checks = new LruCache<string, Check>(CHECKS_MAX);
  private wasConfirmed = false;
  /** The accounts of which a member has shown no newer lease, while the coordinator has not answered since startup. */
  private readonly trusted = new Set<string>();

  constructor(private readonly deps: SupersededOwnLeaseDetectorDeps) {}

  /** Records that the coordinator has confirmed this node's leases, and clears the cached checks. */
  confirmed(): void {
    this.wasConfirmed = true;
    this.checks = new LruCache(CHECKS_MAX);
    this.trusted.clear();
  }

  /** Whether the account may have moved while this node was off, and nobody has shown otherwise since. */
  isInDoubt(account: string): boolean {
    return !this.wasConfirmed && (this.deps.leases.current(account)?.epoch ?? 0) > 0 && !this.trusted.has(account);
  }

  /**
   * Checks an account's lease against the members. Waits for the result only if the coordinator has not confirmed the
   * leases since startup. Never rejects.
   */
  async check(account: string): Promise<void> {
    const { leases, clock, logger } = this.deps;
    if ((leases.current(account)?.epoch ?? 0) === 0) return;
    let check = this.checks.get(account);
    if (check === undefined || clock.monotonic() >= check.until) {
      const begun: Check = {
        until: Number.POSITIVE_INFINITY,
        ended: this.compare(account)
          .catch((error: unknown) =>
            logger.debug({ account, reason: describeError(error) }, 'failed to check a lease against the members'),
          )
          .then((isAnswered) => {
            begun.until = clock.monotonic() + (isAnswered ? CHECK_VALID_MS : RETRY_MS);
          }),
      };
      this.checks.set(account, begun);
      check = begun;
    }
    if (!this.wasConfirmed) await waitAtMost(clock, WAIT_MS, check.ended);
  }

  /** Releases the account if a member knows a newer lease. Returns false if the members' answers prove nothing. */
  private async compare(account: string): Promise<boolean> {
    const { self, leases, search } = this.deps;
    const { words, isPartial } = await search(account);
    const others = words.filter(({ peer }) => peer !== self);
    const last = maxByEpoch(others.map(({ lease }) => lease));
    const held = leases.current(account);
    if (last && held && last.epoch > held.epoch && last.home !== self)
      await this.releaseAccount(account, last.epoch, last.home);
    if (last === undefined || isPartial) return false;
    if (this.isInDoubt(account)) this.trusted.add(account);
    return true;
  }

  /**
   * Releases an account to its newer home. Resolves when the lease is dropped; unreplicated entries are sent
   * afterwards.
   */
  private releaseAccount(account: string, epoch: number, home: string): Promise<void> {
    const { leases, homes, logger } = this.deps;
    logger.info({ account, epoch, home }, 'members report a newer home for an account; releasing it');
    return new Promise((resolve, reject) => {
      const release = leases.onChange((changed) => changed === account && resolve());
      homes.leave(account, epoch, home).then(resolve, reject).finally(release);
    });
  }
}
