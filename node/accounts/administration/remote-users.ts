/**
 * The institution's users who are at home at other nodes. Their accounts are read from a checked copy of the log, and
 * changed by a call to the home. See docs/decisions/079-administrators.md.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import type { UserAction } from '../../../protocol/calls/administration.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { hashApiKey } from '../auth/api-keys.js';
import type { Directory } from '../directory.js';
import { accountErrors } from '../errors.js';

export interface UserHomes {
  isOwnUser(account: string): Promise<boolean>;
  /** Whether the user belongs to another institution that still has a node. */
  isAdministeredElsewhere(account: string): Promise<boolean>;
  /** Updates the local copy of a log. False if no holder has confirmed it. */
  fetch(account: string): Promise<boolean>;
  /** Updates the copies of all remote users of the institution, and returns a test for being one of them. */
  fetchAll(): Promise<(account: string) => boolean>;
  /** Resolves with the home's result, after the local copy has been updated. */
  send(account: string, action: UserAction): Promise<unknown>;
  /** Moves the account to this node, and resolves when it is served here. */
  recall(account: string): Promise<void>;
}

export interface RemoteUsersDeps {
  accountLog: Pick<AccountLog, 'view'>;
  leases: LeaseSource;
  directory: Pick<Directory, 'byKeyHash'>;
  /** Undefined while the node is standalone or stopped. */
  userHomes?: () => UserHomes | undefined;
}

export class RemoteUsers {
  constructor(private readonly deps: RemoteUsersDeps) {}

  async has(account: string): Promise<boolean> {
    if (this.deps.leases.current(account) !== undefined) return false;
    return (await this.deps.userHomes?.()?.isOwnUser(account)) ?? false;
  }

  /** Errors: `accounts/unconfirmed`. */
  async view(account: string): Promise<AccountView> {
    if (!(await this.homes().fetch(account))) throw accountErrors('unconfirmed');
    return this.deps.accountLog.view(account);
  }

  async fetchAll(): Promise<(account: string) => boolean> {
    return this.deps.userHomes?.()?.fetchAll() ?? (() => false);
  }

  send(account: string, action: UserAction): Promise<unknown> {
    return this.homes().send(account, action);
  }

  recall(account: string): Promise<void> {
    return this.homes().recall(account);
  }

  /** The directory learns of a revocation first, so it knows even if the home has failed before replicating it. */
  async isKeyRevoked(key: string): Promise<boolean> {
    try {
      return (await this.deps.directory.byKeyHash(hashApiKey(key))) === 'revoked';
    } catch (error) {
      if (isDomainError(error, 'directory/away')) return false;
      throw error;
    }
  }

  /** Whether the user belongs to another institution that still has a node. */
  async isGuest(account: string): Promise<boolean> {
    return (await this.deps.userHomes?.()?.isAdministeredElsewhere(account)) ?? false;
  }

  /** Hosting a user gives a node's administrators no control of her account. Errors: `accounts/other-institution`. */
  async requireInCharge(account: string): Promise<void> {
    if (await this.isGuest(account)) throw accountErrors('other-institution');
  }

  private homes(): UserHomes {
    const homes = this.deps.userHomes?.();
    if (homes === undefined) throw accountErrors('elsewhere');
    return homes;
  }
}
