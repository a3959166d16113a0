/** Looks up the users whom data can be shared with, wherever their homes are. */
import { isPurged } from '../../protocol/account/records.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Accounts, AccountsDeps } from './accounts.js';
import { acrossTakeover } from './directory.js';

export interface PeopleDeps extends Pick<AccountsDeps, 'accountLog' | 'directory' | 'isErased'> {
  accounts: Pick<Accounts, 'isHome' | 'record'>;
}

export class People {
  constructor(private readonly deps: PeopleDeps) {}

  /** A user who is at home here and disabled counts as missing. */
  async find(addressOrId: string): Promise<{ account: string; email: string } | undefined> {
    const { accounts, directory } = this.deps;
    const isId = /^[0-9a-f]{16}$/.test(addressOrId);
    if (!isId && !addressOrId.includes('@')) return undefined;
    const found = await (isId
      ? directory.byId(addressOrId)
      : acrossTakeover(directory, () => directory.find(addressOrId))
    ).catch(async (error: unknown) => {
      // While the directory is away, a log that is held here still shows whose an id is.
      const email = isId && isDomainError(error, 'directory/away') && (await this.addressOf(addressOrId));
      if (!email) throw error;
      return { account: addressOrId, email };
    });
    if (found === undefined) return undefined;
    const isGone = accounts.isHome(found.account) && (await accounts.record(found.account)).deleted;
    return isGone ? undefined : { account: found.account, email: found.email };
  }

  /** Whether a user was erased, or purged according to the log that is held here. */
  async isRemoved(account: string): Promise<boolean> {
    return this.deps.isErased?.(account) || isPurged(await this.deps.accountLog.view(account, { inPassing: true }));
  }

  /** The present address of a user of any node. While the directory is away, only the logs held here can tell it. */
  async addressOf(account: string): Promise<string | undefined> {
    try {
      return (await this.deps.directory.byId(account))?.email;
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return (await this.deps.accountLog.view(account, { inPassing: true })).get('account', account)?.email;
    }
  }
}
