/** Looks up users to share data with, on any home node. */
import { isAccountPurged } from '../../protocol/account/records.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Accounts, AccountsDeps } from './accounts.js';
import { retryOnCoordinatorFailover } from './directory.js';

export interface UserLookupDeps extends Pick<AccountsDeps, 'accountLog' | 'directory' | 'isErased'> {
  accounts: Pick<Accounts, 'isHome' | 'record'>;
}

export class UserLookup {
  constructor(private readonly deps: UserLookupDeps) {}

  /** Finds a user by e-mail address or id. A disabled user whose home is this node is treated as not found. */
  async find(addressOrId: string): Promise<{ account: string; email: string } | undefined> {
    const { accounts, directory } = this.deps;
    const isId = /^[0-9a-f]{16}$/.test(addressOrId);
    if (!isId && !addressOrId.includes('@')) return undefined;
    const found = await (isId
      ? directory.byId(addressOrId)
      : retryOnCoordinatorFailover(directory, () => directory.find(addressOrId))
    ).catch(async (error: unknown) => {
      // If the directory is unreachable, fall back to a local copy of the account log to resolve the id.
      const email = isId && isDomainError(error, 'directory/away') && (await this.addressOf(addressOrId));
      if (!email) throw error;
      return { account: addressOrId, email };
    });
    if (found === undefined) return undefined;
    const isGone = accounts.isHome(found.account) && (await accounts.record(found.account)).deleted;
    return isGone ? undefined : { account: found.account, email: found.email };
  }

  /** Whether a user was erased, or purged according to the local copy of the account log. */
  async isRemoved(account: string): Promise<boolean> {
    return (
      this.deps.isErased(account) ||
      isAccountPurged(await this.deps.accountLog.view(account, { inPassing: true, kinds: ['account'] }))
    );
  }

  /** Returns the current e-mail address of a user of any node. */
  async addressOf(account: string): Promise<string | undefined> {
    return (await this.namesOf(account))?.email;
  }

  async nameOf(account: string): Promise<string | undefined> {
    return (await this.namesOf(account))?.username;
  }

  /** Uses local logs if the directory is unreachable. */
  private async namesOf(account: string): Promise<{ email: string; username: string } | undefined> {
    try {
      return await this.deps.directory.byId(account);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return (await this.deps.accountLog.view(account, { inPassing: true, kinds: ['account'] })).get(
        'account',
        account,
      );
    }
  }
}
