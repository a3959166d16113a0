/**
 * This node in place of a home that is gone while the coordinator is away. The stay of a guest:
 *
 *   open (changes and new jobs go into a guest segment) → closed (nothing is written, waiting jobs are left to the home)
 *   → handed back (the home has every entry, and settles what collides)
 *
 * A stay that a restart has closed opens again when it is still needed. When each step is due, detours.ts finds out.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import { Turns } from '../../../protocol/runtime/waiting/turns.js';
import { issueGuestLease } from '../../../protocol/trust/guest-lease.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import type { LogCourier } from '../homes/gathering.js';
import type { AccountUploads } from '../homes/hand-over.js';
import { detourErrors } from './errors.js';
import type { GuestLeases } from './guest-leases.js';
import { hasNoGap, newestLease } from './held-log.js';
import { lastHome, newest, type Word } from './way.js';

export interface StandInDeps {
  signer: Signer;
  credential: string;
  /** PeerId. */
  coordinator: string;
  log: Pick<AccountLog, 'vector' | 'read' | 'adopted' | 'seal' | 'unseal'>;
  guests: GuestLeases;
  courier: LogCourier;
  /** Fetches the log of the account's institution if this node has none, while its holders may still be reached. */
  fetchMissingRights?: (account: string) => Promise<void>;
  uploads: AccountUploads & { hasUnused(account: string): boolean };
  /** Jobs and workflows of the account that were submitted here go on, or are left to its home. */
  work: { resume(account: string): Promise<void>; release(account: string): Promise<void> };
  /** The node is being drained, or goes away for a while. */
  isLeaving(): boolean;
  clock: Clock;
  logger: Logger;
}

const TRANSFER_MS = 60_000;
/** After this a log without a gap is served, and what slow members have comes in behind it. */
const ALL_PULLS_MS = 5000;

export class StandIn {
  private readonly turns = new Turns();

  constructor(private readonly deps: StandInDeps) {}

  /** Brings together what the members that answered have of the log, and serves the account. Error: `detour/no-way`. */
  open(account: string, words: readonly Word[], signal: AbortSignal): Promise<void> {
    const { signer, log, guests, courier, clock } = this.deps;
    return this.turns.take(account, async () => {
      const lease = newest(words.map((word) => word.lease));
      if (lease === undefined || guests.current(account) !== undefined) return;
      const others = words.filter(({ peer }) => peer !== signer.peerId);
      const pulls = within(clock, TRANSFER_MS, signal, (limit) =>
        Promise.allSettled([
          ...others.map(({ peer }) => courier.pull(peer, account, limit)),
          this.deps.fetchMissingRights?.(account),
        ]),
      );
      await waitAtMost(clock, ALL_PULLS_MS, pulls);
      if (!(await hasNoGap(log, account))) await pulls;
      signal.throwIfAborted();
      if (!(await hasNoGap(log, account))) {
        throw detourErrors('no-way', { reason: 'its home is gone, and the nodes that answer have only a part of it' });
      }
      // An open page asks for what changed since its last look at the home.
      await log.adopted(account);
      if (this.deps.isLeaving()) throw detourErrors('no-way', { reason: 'the node that would stand in is leaving' });
      if (guests.current(account) !== undefined) return;
      const { home } = lastHome(words) ?? lease;
      await this.admit(account, lease, home);
      await this.deps.work.resume(account);
      this.deps.logger.info({ account, home, epoch: lease.epoch }, 'standing in for the home of an account');
    });
  }

  /** Resolves when no step of the account's stay is under way. */
  settled(account: string): Promise<void> {
    return this.turns.take(account, async () => {});
  }

  /** For a drain, which then copies guest segments like everything else. */
  async closeAll(signal: AbortSignal): Promise<void> {
    for (const account of [...this.deps.guests.owed.keys()]) {
      await this.turns.take(account, () => this.close(account, signal));
    }
  }

  /** `home` serves the account. Rejects when it has not got everything yet; it is owed until then. */
  async handBack(account: string, home: string, signal: AbortSignal): Promise<void> {
    const { guests, courier, clock, signer } = this.deps;
    const give = async () => {
      if (home === signer.peerId) return;
      await within(clock, TRANSFER_MS, signal, (limit) => courier.offerAccount(home, account, limit));
    };
    // Most of it goes while she still works here, so that she waits only for the last entries.
    await give().catch(() => {});
    await this.turns.take(account, async () => {
      await this.close(account, signal);
      await give();
      await guests.forget(account);
    });
    this.deps.logger.info({ account, home }, 'a guest was handed back to its home');
  }

  private async admit(
    account: string,
    { epoch, token: lease }: { epoch: number; token: string },
    home: string,
  ): Promise<void> {
    const { signer, credential, log, uploads, guests } = this.deps;
    const token = issueGuestLease(signer, { lease, credential });
    log.unseal(account);
    uploads.stay(account);
    await guests.open({ account, epoch, token, standIn: signer.peerId }, home);
  }

  /** A restart closes a stay without putting its unused uploads into the log, and that takes a lease. */
  private async reopenForUploads(account: string): Promise<boolean> {
    const { guests, uploads, log, coordinator } = this.deps;
    const home = guests.owed.get(account);
    if (home === undefined || guests.current(account) !== undefined || !uploads.hasUnused(account)) return false;
    const token = await newestLease(log, account, coordinator);
    if (token === undefined) return false;
    await this.admit(account, { epoch: checkLease(token, { coordinator }).epoch, token }, home);
    return true;
  }

  private async close(account: string, signal: AbortSignal): Promise<void> {
    const { guests, uploads, log, work } = this.deps;
    const isReopened = await this.reopenForUploads(account);
    if (guests.isOpen(account)) {
      try {
        await uploads.leave(account, signal);
        // Sealing waits for what is on its way to the disk. After that the missing lease keeps writers out.
        await log.seal(account);
        guests.close(account);
      } finally {
        if (isReopened) guests.close(account);
        log.unseal(account);
        uploads.stay(account);
      }
    }
    if (guests.current(account) === undefined) await work.release(account);
  }
}
