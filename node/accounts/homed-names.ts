/**
 * E-mail and public name → account, for the accounts at home here, out of their own logs: so that people can sign in at
 * their home while the network's directory is away. The list is made when it is first asked for, from one small row of each
 * account. After that only the accounts whose names have changed are read again.
 */
import { type AccountRecord, isVisitor } from '../../protocol/account/records.js';
import type { AccountLog, Applied, LeaseSource } from '../../protocol/log/account-log.js';
import type { Counted } from '../../protocol/log/census.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';

export class HomedNames {
  /** The accounts that have or had a name. Those that have given it up are passed over when it is asked for. */
  private readonly names = new Map<string, string[]>();
  /** Accounts whose names are to be read again. Undefined: all are. */
  private renamed: Set<string> | undefined;
  private readonly turns = new Limit(1);

  constructor(private readonly deps: { accountLog: AccountLog; leases: LeaseSource }) {}

  /** Among all logs that are here, copies too. */
  async accountNamed(login: string): Promise<string | undefined> {
    const { accountLog, leases } = this.deps;
    await this.turns.run(() => this.catchUp());
    const name = login.trim().toLowerCase();
    const bearers: string[] = [];
    for (const account of this.names.get(name) ?? []) {
      if ((await this.namesOf(await accountLog.census.of(account))).includes(name)) bearers.push(account);
    }
    // A name may be both a copy's and that of an account which this node made before it joined.
    bearers.sort();
    return bearers.findLast((account) => leases.current(account) !== undefined) ?? bearers[0];
  }

  async find(login: string): Promise<AccountRecord | undefined> {
    const account = await this.accountNamed(login);
    if (account === undefined || this.deps.leases.current(account) === undefined) return undefined;
    return (await this.deps.accountLog.view(account)).get('account', account);
  }

  applied(entries: Applied['entries']): void {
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
      if (renamed === undefined) for await (const counted of census.all()) await this.note(counted);
      else for (const account of renamed) await this.note(await census.of(account));
    } catch (error) {
      this.renamed = undefined;
      throw error;
    }
  }

  private async note(counted: Counted): Promise<void> {
    for (const name of await this.namesOf(counted)) {
      const known = this.names.get(name) ?? [];
      if (!known.includes(counted.account)) this.names.set(name, known.concat(counted.account));
    }
  }

  private async namesOf(counted: Counted): Promise<string[]> {
    const record = await this.deps.accountLog.census.recordOf(counted);
    return record === undefined || isVisitor(record) ? [] : [record.username.toLowerCase(), record.email.toLowerCase()];
  }
}
