/**
 * Questions about all accounts, answered from one or two small rows of each: no account is brought into memory for them.
 * The answers come from the disk, so they hold every append that has resolved.
 */
import type { AccountRecord, AccountView } from '../account/records.js';
import { isDomainError } from '../runtime/errors.js';
import type { Store } from '../runtime/store/store.js';
import { REDUCER_VERSION } from './fold.js';
import { toPlain } from './merge.js';
import { LOG_NAMESPACE, recordKey } from './namespaces.js';
import type { Refolding } from './refolding.js';
import { type AccountRow, accountRow, type RowReader } from './rows.js';
import type { Tally } from './tally.js';

export interface Counted {
  account: string;
  /** Undefined when its row has none that can be believed: the account may then hold anything. Reading it mends that. */
  tally: Tally | undefined;
  /** No record of it was applied here later than this. */
  changedUntil: number;
}

export interface CensusDeps {
  store: Pick<Store, 'get' | 'getSync' | 'iterate'>;
  rows: RowReader;
  refolding: Pick<Refolding, 'noneIsOld'>;
  /** Reads an account without pushing others out of memory. */
  view: (account: string) => Promise<AccountView>;
}

export class Census {
  constructor(private readonly deps: CensusDeps) {}

  /** Every account, in order of ids. */
  async *all(): AsyncIterable<Counted> {
    let isAnyOld = false;
    for await (const [account, bytes] of this.deps.store.iterate(LOG_NAMESPACE.account)) {
      const row = this.foldedRow(account, bytes);
      if (row === undefined) isAnyOld = true;
      yield counted(account, row);
    }
    if (!isAnyOld) this.deps.refolding.noneIsOld();
  }

  async of(account: string): Promise<Counted> {
    const bytes = await this.deps.store.get(LOG_NAMESPACE.account, account);
    return counted(account, bytes && this.foldedRow(account, bytes));
  }

  /** The accounts whose totals are as `isWanted` says, and those whose totals are not known. */
  async *where(isWanted: (tally: Tally) => boolean): AsyncIterable<string> {
    for await (const { account, tally } of this.all()) if (tally === undefined || isWanted(tally)) yield account;
  }

  /** The accounts that have a segment of another writer than these, each once. */
  async *writtenByOthers(writers: ReadonlySet<string>): AsyncIterable<string> {
    let last: string | undefined;
    for await (const [segment] of this.deps.store.iterate(LOG_NAMESPACE.position)) {
      const [account = '', , writer = ''] = segment.split('/');
      if (account === last || writers.has(writer)) continue;
      last = account;
      yield account;
    }
  }

  /** The account's own record, with its address and name. Errors: `log/corrupt`. */
  async recordOf({ account, tally }: Counted): Promise<AccountRecord | undefined> {
    const { store, rows, view } = this.deps;
    if (tally === undefined) return (await view(account)).get('account', account);
    const key = recordKey(account, 'account', account);
    const bytes = store.getSync(LOG_NAMESPACE.record, key);
    return bytes && (toPlain(rows.record(key, bytes)) as unknown as AccountRecord | undefined);
  }

  /** Undefined when another version folded the account, or the row is damaged. Who reads the account is told of the damage. */
  private foldedRow(account: string, bytes: Uint8Array): AccountRow | undefined {
    try {
      const row = this.deps.rows.json(accountRow, LOG_NAMESPACE.account, account, bytes);
      return row.reducer === REDUCER_VERSION ? row : undefined;
    } catch (error) {
      if (isDomainError(error, 'log/corrupt')) return undefined;
      throw error;
    }
  }
}

function counted(account: string, row: AccountRow | undefined): Counted {
  return { account, tally: row?.tally, changedUntil: row?.applied ?? Number.MAX_SAFE_INTEGER };
}
