/**
 * Lets this node act as a temporary home when an account's home and the coordinator are both down. A failed-over
 * account is:
 * 1. open: changes and new jobs are written to a failover segment;
 * 2. closed: nothing is written, and queued jobs are left to the home;
 * 3. handed back: the home has every entry and resolves conflicts.
 * A restart closes the account, and it is reopened if still needed. fallback-router.ts decides when each transition
 * happens.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { tolerateFork } from '../../../protocol/log/forks.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { issueTemporaryHomeLease } from '../../../protocol/trust/temporary-home-lease.js';
import type { AccountHandoverUploadHooks } from '../homes/hand-over.js';
import type { AccountLogTransport } from '../homes/log-collector.js';
import { type AccountLocationReport, findNewestHome, maxByEpoch } from './choose-route.js';
import { fallbackUserRoutingErrors } from './errors.js';
import type { HomeAndTemporaryHomeLeases } from './failover-leases.js';
import { findNewestLeaseToken, isAccountLogGapFree } from './held-log.js';

export interface TemporaryHomeNodeServiceDeps {
  signer: Signer;
  credential: string;
  /** The coordinator's PeerId. */
  coordinator: string;
  log: Pick<AccountLog, 'vector' | 'read' | 'adopted' | 'seal' | 'unseal'>;
  guests: HomeAndTemporaryHomeLeases;
  courier: AccountLogTransport;
  /** Fetches the log of the account's institution if this node has none, while its holders are still reachable. */
  fetchMissingRights: (account: string) => Promise<void>;
  uploads: AccountHandoverUploadHooks & { hasUnused(account: string): boolean };
  /** Resumes the account's jobs and workflows that were submitted on this node, or releases them to its home. */
  work: { resume(account: string): Promise<void>; release(account: string): Promise<void> };
  /** Whether this node is draining or going offline temporarily. */
  isLeaving(): boolean;
  clock: Clock;
  logger: Logger;
}

const TRANSFER_MS = 60_000;
/**
 * How long a temporary home waits for all members to send an account's log entries. After that it serves the account if
 * the log has no gaps, and slower pulls continue in the background.
 */
const ALL_PULLS_MS = 5000;

export class TemporaryHomeNodeService {
  private readonly accountMutex = new KeyedMutex();

  constructor(private readonly deps: TemporaryHomeNodeServiceDeps) {}

  /**
   * Collects the account's log from the members that responded, and starts serving it as a temporary home.
   * @throws `detour/no-way`
   */
  open(account: string, reports: readonly AccountLocationReport[], signal: AbortSignal): Promise<void> {
    const { signer, log, guests, courier, clock } = this.deps;
    return this.accountMutex.take(account, async () => {
      const lease = maxByEpoch(reports.map((report) => report.lease));
      if (lease === undefined || guests.current(account) !== undefined) return;
      const others = reports.filter(({ peer }) => peer !== signer.peerId);
      const pulls = runWithTimeout(clock, TRANSFER_MS, signal, (limit) =>
        Promise.allSettled([
          ...others.map(({ peer }) => courier.pull(peer, account, limit)),
          this.deps.fetchMissingRights(account),
        ]),
      );
      await waitAtMost(clock, ALL_PULLS_MS, pulls);
      if (!(await isAccountLogGapFree(log, account))) await pulls;
      signal.throwIfAborted();
      if (!(await isAccountLogGapFree(log, account))) {
        throw fallbackUserRoutingErrors('no-way', {
          reason: 'its home node is down, and the reachable nodes have only part of its data',
        });
      }
      // Mark all of the account's items as changed, because open pages request only the changes since their last poll
      // of the old home.
      await log.adopted(account);
      if (this.deps.isLeaving())
        throw fallbackUserRoutingErrors('no-way', {
          reason: 'the node that would host it temporarily is shutting down',
        });
      if (guests.current(account) !== undefined) return;
      const { home } = findNewestHome(reports) ?? lease;
      await this.admit(account, lease, home);
      await this.deps.work.resume(account);
      this.deps.logger.info({ account, home, epoch: lease.epoch }, 'serving an account as its temporary home');
    });
  }

  /** Resolves when the failed-over account is not being opened, closed or handed back. */
  settled(account: string): Promise<void> {
    return this.accountMutex.take(account, async () => {});
  }

  /** Closes all failed-over accounts for a drain, which then replicates their segments like any others. */
  async closeAll(signal: AbortSignal): Promise<void> {
    for (const account of [...this.deps.guests.owed.keys()]) {
      await this.accountMutex.take(account, () => this.close(account, signal));
    }
  }

  /**
   * Hands a failed-over account back to `home`. Rejects, and leaves the account pending, if `home` did not receive all
   * entries that it can accept.
   */
  async handBack(account: string, home: string, signal: AbortSignal): Promise<void> {
    const { guests, courier, clock, signer, logger } = this.deps;
    const sendLog = async () => {
      if (home === signer.peerId) return;
      await runWithTimeout(clock, TRANSFER_MS, signal, (limit) => courier.offerAccount(home, account, limit));
    };
    // Send most entries before closing the account, so that the user waits only for the last ones.
    await sendLog().catch(() => {});
    await this.accountMutex.take(account, async () => {
      await this.close(account, signal);
      await tolerateFork(sendLog(), logger, { account, peer: home });
      await guests.forget(account);
    });
    logger.info({ account, home }, 'handed a failed-over account back to its home');
  }

  private async admit(
    account: string,
    { epoch, token: lease }: { epoch: number; token: string },
    home: string,
  ): Promise<void> {
    const { signer, credential, log, uploads, guests } = this.deps;
    const token = issueTemporaryHomeLease(signer, { lease, credential });
    log.unseal(account);
    uploads.stay(account);
    await guests.open({ account, epoch, token, standIn: signer.peerId }, home);
  }

  /**
   * Reopens a failed-over account that a restart closed, because recording its unused uploads in the log requires a
   * lease.
   */
  private async reopenForUploads(account: string): Promise<boolean> {
    const { guests, uploads, log, coordinator } = this.deps;
    const home = guests.owed.get(account);
    if (home === undefined || guests.current(account) !== undefined || !uploads.hasUnused(account)) return false;
    const token = await findNewestLeaseToken(log, account, coordinator);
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
        // Closing the log with `seal` waits for pending writes. Afterwards, the missing lease blocks new ones.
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
