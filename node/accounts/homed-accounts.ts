/**
 * Scans the accounts whose home is this node, for administrators. A scan reads the account summaries first, loads only
 * accounts that may match, and does not evict active users from the cache.
 */
import {
  type AccountRecord,
  type AccountRecordKind,
  type AccountView,
  isAccountPurged,
  isAnonymousAccount,
} from '../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import type { StoredAccountSummary } from '../../protocol/log/account-summaries.js';
import type { AccountTotals } from '../../protocol/log/account-totals.js';
import { yieldToEventLoop } from '../../protocol/runtime/clock.js';

const VIEWS_PER_YIELD = 32;

/** Filter that narrows a scan to the accounts that may contain a match. */
export interface AccountScanFilter {
  /** Selects only the account that owns the record with this id. */
  ownerOf?: string | null | undefined;
  /** Selects only accounts whose aggregate counts satisfy this predicate. */
  has?: (tally: AccountTotals) => boolean;
  /**
   * Selects only accounts changed at or after the returned time, most recent first. Called before each account, so a
   * caller that wants only the newest results can raise the cutoff during the scan.
   */
  changedSince?: (() => number) | undefined;
  /** The only kinds of records that the caller reads, apart from the account record. The views may lack the others. */
  kinds?: readonly AccountRecordKind[] | undefined;
}

export class HomeAccountScanner {
  constructor(
    private readonly deps: {
      accountLog: Pick<AccountLog, 'census' | 'view' | 'ownerOf'>;
      leases: AccountLogWriteLeaseSource;
    },
  ) {}

  /** Yields this node's registered users, oldest first. `includes` adds accounts that have another home node. */
  async *users(
    includes?: (account: string) => boolean,
  ): AsyncIterable<{ record: AccountRecord; tally: AccountTotals | undefined }> {
    for await (const counted of this.counted(includes)) {
      const record = await this.deps.accountLog.census.recordOf(counted);
      if (record !== undefined && !isAnonymousAccount(record)) yield { record, tally: counted.tally };
    }
  }

  async *views({ ownerOf, has = () => true, changedSince, kinds }: AccountScanFilter = {}): AsyncIterable<AccountView> {
    if (ownerOf) {
      const account = await this.deps.accountLog.ownerOf(ownerOf);
      if (account !== undefined && this.isHome(account)) yield* this.unlessPurged(account);
      return;
    }
    const found: StoredAccountSummary[] = [];
    for await (const counted of this.counted())
      if (counted.tally === undefined || has(counted.tally)) found.push(counted);
    if (changedSince) found.sort((a, b) => b.changedUntil - a.changedUntil);
    for (const [index, { account, changedUntil }] of found.entries()) {
      if (changedSince && changedUntil < changedSince()) return;
      // Cached accounts load without I/O, so yield to the event loop periodically.
      if (index % VIEWS_PER_YIELD === VIEWS_PER_YIELD - 1) await yieldToEventLoop();
      yield* this.unlessPurged(account, kinds);
    }
  }

  view(account: string): Promise<AccountView> {
    return this.deps.accountLog.view(account, { inPassing: true });
  }

  private async *unlessPurged(account: string, kinds?: readonly AccountRecordKind[]): AsyncIterable<AccountView> {
    const view = await this.deps.accountLog.view(account, { inPassing: true, kinds: kinds && ['account', ...kinds] });
    if (!isAccountPurged(view)) yield view;
  }

  private async *counted(includes?: (account: string) => boolean): AsyncIterable<StoredAccountSummary> {
    for await (const counted of this.deps.accountLog.census.all()) {
      if (this.isHome(counted.account) || includes?.(counted.account)) yield counted;
    }
  }

  private isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }
}
