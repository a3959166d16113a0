/**
 * While the coordinator is away nobody confirms the leases of this node, and an account may have got another home while the
 * node was off or cut off. So the members are asked about an account when it is first used and then every few minutes, and it is given up when one of them
 * shows a newer lease that the coordinator has signed.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Recent } from '../../../protocol/runtime/recent.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import type { Homes } from '../homes/homes.js';
import { type Heard, newest } from './way.js';

export interface OwnLeasesDeps {
  self: string;
  leases: Pick<HeldLeases, 'current' | 'onChange'>;
  homes: Pick<Homes, 'leave'>;
  search(account: string): Promise<Heard>;
  clock: Clock;
  logger: Logger;
}

interface Check {
  ended: Promise<void>;
  /** On the monotonic clock. */
  until: number;
}

const CHECKS_MAX = 10_000;
const WAIT_MS = 5000;
/** Members may not be connected yet, so a search that nobody answered is repeated after this. */
const AGAIN_MS = 5000;
/** The coordinator may be away for this node alone, and move the account later. */
const ANSWER_HOLDS_MS = 5 * 60_000;

export class OwnLeases {
  private checks = new Recent<string, Check>(CHECKS_MAX);
  private wasConfirmed = false;

  constructor(private readonly deps: OwnLeasesDeps) {}

  /** The coordinator has said which accounts are at home here. */
  confirmed(): void {
    this.wasConfirmed = true;
    this.checks = new Recent(CHECKS_MAX);
  }

  /** Never rejects. Leases that were confirmed since the start are nearly always right, so nobody waits for their search. */
  async check(account: string): Promise<void> {
    const { leases, clock, logger } = this.deps;
    if ((leases.current(account)?.epoch ?? 0) === 0) return;
    let check = this.checks.get(account);
    if (check === undefined || clock.monotonic() >= check.until) {
      const begun: Check = {
        until: Number.POSITIVE_INFINITY,
        ended: this.compare(account)
          .catch((error: unknown) =>
            logger.debug({ account, reason: describeError(error) }, 'a lease was not compared'),
          )
          .then((isAnswered) => {
            begun.until = clock.monotonic() + (isAnswered ? ANSWER_HOLDS_MS : AGAIN_MS);
          }),
      };
      this.checks.set(account, begun);
      check = begun;
    }
    if (!this.wasConfirmed) await waitAtMost(clock, WAIT_MS, check.ended);
  }

  /** False when no other member said anything of the account. */
  private async compare(account: string): Promise<boolean> {
    const { self, leases, search } = this.deps;
    const others = (await search(account)).words.filter(({ peer }) => peer !== self);
    const last = newest(others.map(({ lease }) => lease));
    const held = leases.current(account);
    if (last && held && last.epoch > held.epoch && last.home !== self)
      await this.giveUp(account, last.epoch, last.home);
    return last !== undefined;
  }

  /** Resolves when the lease is gone; the tail goes to the new home behind that. */
  private giveUp(account: string, epoch: number, home: string): Promise<void> {
    const { leases, homes, logger } = this.deps;
    logger.info({ account, epoch, home }, 'the members know of a newer home of an account');
    return new Promise((resolve, reject) => {
      const release = leases.onChange((changed) => changed === account && resolve());
      homes.leave(account, epoch, home).then(resolve, reject).finally(release);
    });
  }
}
