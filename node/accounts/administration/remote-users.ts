/**
 * Administers this institution's users whose home is another node. Reads use a verified copy of the account log;
 * changes are sent to the home node. See docs/design/decisions/079-administrators.md.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import type { AdminActionOnUser } from '../../../protocol/calls/administration.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { hashApiKey } from '../auth/api-keys.js';
import type { UserDirectory } from '../directory.js';
import { accountErrors } from '../errors.js';

export interface RemoteUserAdministrationClient {
  isOwnUser(account: string): Promise<boolean>;
  /** Whether the user belongs to another institution that still has a node. */
  isAdministeredElsewhere(account: string): Promise<boolean>;
  /** Updates the local copy of an account log. Returns false if no holder has confirmed that the copy is current. */
  fetch(account: string): Promise<boolean>;
  /**
   * Updates the log copies of all the institution's remote users, and returns a predicate that identifies them.
   * `onIncomplete` gets the users whose copies may be outdated, or nothing if the list itself may lack users.
   */
  fetchAll(onIncomplete?: (unconfirmed?: string[]) => void): Promise<(account: string) => boolean>;
  /** Sends an action to the user's home node, and resolves with the result after updating the local log copy. */
  send(account: string, action: AdminActionOnUser): Promise<unknown>;
  /** Moves the account to this node, and resolves once this node serves it. */
  recall(account: string): Promise<void>;
}

export interface RemoteUserAdministrationDeps {
  accountLog: Pick<AccountLog, 'view'>;
  leases: AccountLogWriteLeaseSource;
  directory: Pick<UserDirectory, 'byKeyHash'>;
  /** Returns the client for users' home nodes. Undefined while the node is standalone or stopped. */
  userHomes?: () => RemoteUserAdministrationClient | undefined;
}

export class RemoteUserAdministration {
  constructor(private readonly deps: RemoteUserAdministrationDeps) {}

  async has(account: string): Promise<boolean> {
    if (this.deps.leases.current(account) !== undefined) return false;
    return (await this.deps.userHomes?.()?.isOwnUser(account)) ?? false;
  }

  /** Whether a user of any institution has another home, which this node can ask. */
  isElsewhere(account: string): boolean {
    return this.deps.leases.current(account) === undefined && this.deps.userHomes?.() !== undefined;
  }

  /**
   * Refreshes and returns a remote user's account view.
   * @throws `accounts/unconfirmed`
   */
  async view(account: string): Promise<AccountView> {
    if (!(await this.homes().fetch(account))) throw accountErrors('unconfirmed');
    return this.deps.accountLog.view(account);
  }

  async fetchAll(onIncomplete?: () => void): Promise<(account: string) => boolean> {
    return this.deps.userHomes?.()?.fetchAll(onIncomplete) ?? (() => false);
  }

  send(account: string, action: AdminActionOnUser): Promise<unknown> {
    return this.homes().send(account, action);
  }

  recall(account: string): Promise<void> {
    return this.homes().recall(account);
  }

  /** Whether the directory lists the API key as revoked. It knows even if the home node failed before replicating. */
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

  /**
   * Rejects administration of another institution's user: hosting an account gives no control over it.
   * @throws `accounts/other-institution`
   */
  async requireInCharge(account: string): Promise<void> {
    if (await this.isGuest(account)) throw accountErrors('other-institution');
  }

  private homes(): RemoteUserAdministrationClient {
    const homes = this.deps.userHomes?.();
    if (homes === undefined) throw accountErrors('elsewhere');
    return homes;
  }
}
