/**
 * Index from e-mail address and public name to account, built from local account logs so that users can sign in at
 * their home node while the network's directory is unreachable. It is built on first use from the account summaries;
 * afterwards only renamed accounts are re-read.
 */
import { type AccountRecord, isAnonymousAccount } from '../../protocol/account/records.js';
import type {
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogWriteLeaseSource,
} from '../../protocol/log/account-log.js';
import type { StoredAccountSummary } from '../../protocol/log/account-summaries.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';

export class OfflineAccountLoginIndex {
  /** Maps a name to the accounts that use or once used it. Lookups skip stale entries. */
  private readonly names = new Map<string, string[]>();
  /** Accounts whose names must be re-read. Undefined means that the whole index must be rebuilt. */
  private renamed: Set<string> | undefined;
  private readonly mutex = new Semaphore(1);

  constructor(private readonly deps: { accountLog: AccountLog; leases: AccountLogWriteLeaseSource }) {}

  /** Finds the account with this login among all logs on this node, including replicas. */
  async accountNamed(login: string): Promise<string | undefined> {
    const { accountLog, leases } = this.deps;
    await this.mutex.run(() => this.catchUp());
    const name = login.trim().toLowerCase();
    const matches: string[] = [];
    for (const account of this.names.get(name) ?? []) {
      if ((await this.namesOf(await accountLog.census.of(account))).includes(name)) matches.push(account);
    }
    // A replica may share its name with an account that this node created before joining. Prefer the leased account.
    matches.sort();
    return matches.findLast((account) => leases.current(account) !== undefined) ?? matches[0];
  }

  async find(login: string): Promise<AccountRecord | undefined> {
    const account = await this.accountNamed(login);
    if (account === undefined || this.deps.leases.current(account) === undefined) return undefined;
    return (await this.deps.accountLog.view(account)).get('account', account);
  }

  applied(entries: AccountLogEntriesAppliedEvent['entries']): void {
    for (const { account, type, payload } of entries) {
      const isRenamed = type === 'account.updated' && (payload.email !== undefined || payload.username !== undefined);
      if (isRenamed || type === 'account.created') this.renamed?.add(account);
    }
  }

  private async catchUp(): Promise<void> {
    const { census } = this.deps.accountLog;
    const { renamed } = this;
    this.renamed = new Set();
    try {
      if (renamed === undefined) for await (const counted of census.all()) await this.addToIndex(counted);
      else for (const account of renamed) await this.addToIndex(await census.of(account));
    } catch (error) {
      this.renamed = undefined;
      throw error;
    }
  }

  private async addToIndex(counted: StoredAccountSummary): Promise<void> {
    for (const name of await this.namesOf(counted)) {
      const known = this.names.get(name) ?? [];
      if (!known.includes(counted.account)) this.names.set(name, known.concat(counted.account));
    }
  }

  private async namesOf(counted: StoredAccountSummary): Promise<string[]> {
    const record = await this.deps.accountLog.census.recordOf(counted);
    return record === undefined || isAnonymousAccount(record)
      ? []
      : [record.username.toLowerCase(), record.email.toLowerCase()];
  }
}
