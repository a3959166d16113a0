/**
 * Passes over the accounts that are at home here, for administrators. Each begins with the small rows of the census, loads
 * only the accounts that can have what is looked for, and pushes nobody who is at work out of memory.
 */
import { type AccountRecord, type AccountView, isPurged, isVisitor } from '../../protocol/account/records.js';
import type { AccountLog, LeaseSource } from '../../protocol/log/account-log.js';
import type { Counted } from '../../protocol/log/census.js';
import type { Tally } from '../../protocol/log/tally.js';
import { nextTurn } from '../../protocol/runtime/clock.js';

const VIEWS_PER_TURN = 32;

/** Which accounts can have what is looked for. */
export interface Sought {
  /** Only the owner of the thing with this id. */
  ownerOf?: string | null | undefined;
  /** Only those with such totals. */
  has?: (tally: Tally) => boolean;
  /**
   * Only those in which something has changed at this time or later. They are then given with the last changed first, and it
   * is asked before each: who wants the newest few raises it as they are found.
   */
  changedSince?: (() => number) | undefined;
}

export class HomedAccounts {
  constructor(
    private readonly deps: { accountLog: Pick<AccountLog, 'census' | 'view' | 'ownerOf'>; leases: LeaseSource },
  ) {}

  /** Everybody but visitors, oldest first. `includes` adds accounts that are at home elsewhere. */
  async *users(
    includes?: (account: string) => boolean,
  ): AsyncIterable<{ record: AccountRecord; tally: Tally | undefined }> {
    for await (const counted of this.counted(includes)) {
      const record = await this.deps.accountLog.census.recordOf(counted);
      if (record !== undefined && !isVisitor(record)) yield { record, tally: counted.tally };
    }
  }

  async *views({ ownerOf, has = () => true, changedSince }: Sought = {}): AsyncIterable<AccountView> {
    if (ownerOf) {
      const account = await this.deps.accountLog.ownerOf(ownerOf);
      if (account !== undefined && this.isHome(account)) yield* this.unlessPurged(account);
      return;
    }
    const found: Counted[] = [];
    for await (const counted of this.counted())
      if (counted.tally === undefined || has(counted.tally)) found.push(counted);
    if (changedSince) found.sort((a, b) => b.changedUntil - a.changedUntil);
    for (const [index, { account, changedUntil }] of found.entries()) {
      if (changedSince && changedUntil < changedSince()) return;
      // Accounts that are in memory come without a wait, and others must get their turn.
      if (index % VIEWS_PER_TURN === VIEWS_PER_TURN - 1) await nextTurn();
      yield* this.unlessPurged(account);
    }
  }

  view(account: string): Promise<AccountView> {
    return this.deps.accountLog.view(account, { inPassing: true });
  }

  private async *unlessPurged(account: string): AsyncIterable<AccountView> {
    const view = await this.view(account);
    if (!isPurged(view)) yield view;
  }

  private async *counted(includes?: (account: string) => boolean): AsyncIterable<Counted> {
    for await (const counted of this.deps.accountLog.census.all()) {
      if (this.isHome(counted.account) || includes?.(counted.account)) yield counted;
    }
  }

  private isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }
}
