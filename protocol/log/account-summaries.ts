/**
 * Queries over all accounts that read one or two small rows per account instead of loading it. The results come from
 * disk, so they reflect every completed append.
 */
import type { AccountRecord, AccountView } from '../account/records.js';
import { isDomainError } from '../runtime/errors.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import type { OutdatedAccountViewRebuilder } from './account-rebuilder.js';
import type { AccountTotals } from './account-totals.js';
import { toPlainRecord } from './merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey } from './namespaces.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import { type AccountLogRowParser, type AccountLogSummaryRow, accountLogSummaryRowSchema } from './rows.js';

export interface StoredAccountSummary {
  account: string;
  /**
   * The account's totals. Undefined if the stored ones are missing or unreliable; loading the account recomputes them.
   */
  tally: AccountTotals | undefined;
  /** An upper bound on the time of the account's last change on this node. */
  changedUntil: number;
  /** Set by `all` if the account is erased, and its rows await their deletion. */
  isErased?: true;
}

export interface AccountSummaryReaderDeps {
  store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate'>;
  rows: AccountLogRowParser;
  refolding: Pick<OutdatedAccountViewRebuilder, 'noneIsOld'>;
  /** Loads an account without evicting active ones. */
  view: (account: string) => Promise<AccountView>;
  isErased: (account: string) => boolean;
}

export class AccountSummaryReader {
  constructor(private readonly deps: AccountSummaryReaderDeps) {}

  /** Lists the summary of every account, in id order. */
  async *all(): AsyncIterable<StoredAccountSummary> {
    let isAnyOld = false;
    for await (const [account, bytes] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.account)) {
      const row = this.parseCurrentRow(account, bytes);
      if (row === undefined) isAnyOld = true;
      const summary = toSummary(account, row);
      yield this.deps.isErased(account) ? { ...summary, isErased: true } : summary;
    }
    if (!isAnyOld) this.deps.refolding.noneIsOld();
  }

  async of(account: string): Promise<StoredAccountSummary> {
    const bytes = await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.account, account);
    return toSummary(account, bytes && this.parseCurrentRow(account, bytes));
  }

  /** Lists the accounts whose totals match the predicate or are unknown. */
  async *where(isWanted: (tally: AccountTotals) => boolean): AsyncIterable<string> {
    for await (const { account, tally } of this.all()) if (tally === undefined || isWanted(tally)) yield account;
  }

  /** Lists each account that has a segment from a writer outside the given set. */
  async *writtenByOthers(writers: ReadonlySet<string>): AsyncIterable<string> {
    let last: string | undefined;
    for await (const [segment] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.position)) {
      const [account = '', , writer = ''] = segment.split('/');
      if (account === last || writers.has(writer)) continue;
      last = account;
      yield account;
    }
  }

  /**
   * Returns the account record, which has the e-mail address and username.
   * @throws `log/corrupt`
   */
  async recordOf({ account, tally }: StoredAccountSummary): Promise<AccountRecord | undefined> {
    const { store, rows, view } = this.deps;
    if (tally === undefined) return (await view(account)).get('account', account);
    const key = getAccountRecordDbKey(account, 'account', account);
    const bytes = store.getSync(ACCOUNT_LOG_DB_NAMESPACES.record, key);
    return bytes && (toPlainRecord(rows.record(key, bytes)) as unknown as AccountRecord | undefined);
  }

  /**
   * Parses an account row. Returns undefined if it is from another reducer version or corrupt; loading the account
   * reports corruption.
   */
  private parseCurrentRow(account: string, bytes: Uint8Array): AccountLogSummaryRow | undefined {
    try {
      const row = this.deps.rows.json(accountLogSummaryRowSchema, ACCOUNT_LOG_DB_NAMESPACES.account, account, bytes);
      return row.reducer === ACCOUNT_LOG_REDUCER_VERSION ? row : undefined;
    } catch (error) {
      if (isDomainError(error, 'log/corrupt')) return undefined;
      throw error;
    }
  }
}

function toSummary(account: string, row: AccountLogSummaryRow | undefined): StoredAccountSummary {
  return { account, tally: row?.tally, changedUntil: row?.applied ?? Number.MAX_SAFE_INTEGER };
}
