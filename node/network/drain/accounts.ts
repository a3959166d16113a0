/**
 * Third step: accounts go to their new homes, one by one (homes/hand-over.ts). One that could not go is opened again at
 * once: its user goes on here until it is tried again.
 */
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type AccountUploads, handOver, type LeavingHomes, stay } from '../homes/hand-over.js';
import { whileAnnounced } from './announce.js';
import { drainErrors } from './errors.js';
import type { Handover } from './handover.js';
import type { Drainable, StepContext, StepResult } from './part.js';

export interface AccountsDeps {
  log: Pick<AccountLog, 'accounts' | 'vector'>;
  leases: LeaseSource & { accounts(): string[] };
  homes: LeavingHomes;
  uploads: AccountUploads;
  handover: Pick<Handover, 'rehome' | 'reachable'>;
  /** Accounts that the directory has at home here, whether or not this node knows of it. */
  assigned: () => AsyncIterable<string>;
  /** Ends the stays of accounts for whose home this node stands in. */
  closeGuests?: (signal: AbortSignal) => Promise<void>;
  logger: Logger;
}

export class AccountsStep implements Drainable {
  readonly name = 'accounts';
  readonly say = 'handing accounts over to their new homes';
  /** Accounts of this node alone, which the directory does not know: made before joining, their name taken elsewhere. */
  private readonly locals = new Set<string>();

  constructor(private readonly deps: AccountsDeps) {}

  run(context: StepContext): Promise<StepResult> {
    return whileAnnounced(async () => {
      await this.handOver(context);
      return undefined;
    });
  }

  async undo(): Promise<void> {
    for (const account of this.locals) stay(this.deps, account);
    this.locals.clear();
  }

  /** Accounts that cannot have another home; their data is copied like everything else. */
  local(): readonly string[] {
    return [...this.locals];
  }

  /** Errors: `drain/away`, `drain/accounts-stay` when some could not go. */
  async handOver({ signal, report }: StepContext): Promise<void> {
    await this.deps.closeGuests?.(signal);
    const waiting = await this.here();
    let left = waiting.length;
    report({ objects: left });
    let failed = 0;
    let failure: unknown;
    for (const account of waiting) {
      signal.throwIfAborted();
      try {
        await this.handOverOne(account, signal);
        left -= 1;
        report({ objects: left });
      } catch (error) {
        signal.throwIfAborted();
        if (isDomainError(error, 'drain/away') || isDomainError(error, 'handover/not-draining')) throw error;
        failed += 1;
        failure ??= error;
        this.deps.logger.warn({ account, reason: describeError(error) }, 'an account could not be handed over yet');
      }
    }
    if (failed > 0) {
      throw drainErrors('accounts-stay', { count: failed, reason: describeError(failure) }, { cause: failure });
    }
  }

  /** At home here by the word of either side. */
  private async here(): Promise<string[]> {
    const accounts = new Set(this.deps.leases.accounts());
    for await (const account of this.deps.log.accounts()) {
      if (this.deps.leases.current(account) !== undefined) accounts.add(account);
    }
    for await (const account of this.deps.assigned()) accounts.add(account);
    return [...accounts].filter((account) => !this.locals.has(account)).sort();
  }

  /** A sign-up that was cut off leaves a lease and no entry, so a directory that forgot it cannot be reminded of it. */
  private async isLocal(account: string): Promise<boolean> {
    const { leases, log } = this.deps;
    return leases.current(account)?.epoch === 0 || Object.keys(await log.vector(account)).length === 0;
  }

  private async handOverOne(account: string, signal: AbortSignal): Promise<void> {
    const { handover, logger } = this.deps;
    // Asked before the seal: an account is not closed to its user for a call that cannot be made.
    if (!handover.reachable()) throw drainErrors('away');
    try {
      const rehome = (id: string, limit: AbortSignal) => handover.rehome(id, limit);
      const { home, epoch, reasons } = await handOver(this.deps, account, rehome, signal);
      logger.info({ account, home, epoch, reasons }, 'an account was handed over');
    } catch (error) {
      if (isDomainError(error, 'directory/not-found') && (await this.isLocal(account))) {
        this.locals.add(account);
        logger.warn({ account }, 'an account of this node alone stays: the directory does not know it');
        return;
      }
      stay(this.deps, account);
      throw error;
    }
  }
}
