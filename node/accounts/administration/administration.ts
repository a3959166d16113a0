/**
 * This folder lets administrators manage users, wherever their home nodes are.
 *
 * Lists, disables and purges users for this node's administrators. See docs/design/decisions/079-administrators.md.
 */
import { buildAccountDeletionDraft, isAccountWithdrawn } from '../../../protocol/account/deletion.js';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountRecord, AccountView } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type { Accounts, AccountsDeps } from '../accounts.js';
import { getNextSessionCutoff } from '../auth/revocations.js';
import { getSessionRevocationCutoff, isSessionRevoked, type SessionTokenClaims } from '../auth/session.js';
import { accountErrors } from '../errors.js';

export interface UserAdministrationDeps extends Pick<AccountsDeps, 'accountLog' | 'clock' | 'store'> {
  accounts: Accounts;
}

export interface UserFilter {
  deleted: boolean | 'either';
  email?: string;
  name?: string;
  any?: string;
}

export class UserAdministration {
  constructor(private readonly deps: UserAdministrationDeps) {}

  /**
   * Returns a user whose home is this node or who belongs to this institution.
   * @throws `accounts/not-found`, `accounts/elsewhere`
   */
  async user(account: string): Promise<{ view: AccountView; record: AccountRecord }> {
    const { accounts } = this.deps;
    const view = await ((await accounts.remote.has(account))
      ? accounts.remote.view(account)
      : accounts.viewOf(account));
    const record = view.get('account', account);
    if (record === undefined) throw accountErrors('not-found', { id: account });
    return { view, record: redactIfPurged(record) };
  }

  /** Returns the account records of the given users, omitting users that this node does not administer. */
  async recordsOf(users: readonly string[]): Promise<AccountRecord[]> {
    const { accounts } = this.deps;
    const isRemote = users.every((id) => accounts.isHome(id)) ? undefined : await accounts.remote.fetchAll();
    const records: AccountRecord[] = [];
    for (const id of users.filter((one) => accounts.isHome(one) || isRemote?.(one))) {
      const record = (await this.deps.accountLog.view(id, { inPassing: true, kinds: ['account'] })).get('account', id);
      if (record !== undefined) records.push(redactIfPurged(record));
    }
    return records;
  }

  /** Lists the institution's users and the users hosted on this node, oldest first. */
  async list(filter: UserFilter, onIncomplete?: () => void): Promise<AccountRecord[]> {
    const { accounts } = this.deps;
    const found: AccountRecord[] = [];
    for await (const user of accounts.homed.users(await accounts.remote.fetchAll(onIncomplete))) {
      const record = redactIfPurged(user.record);
      if (filter.deleted !== 'either' && (record.deleted ?? false) !== filter.deleted) continue;
      if (matches(record, filter)) found.push(record);
    }
    return found;
  }

  /**
   * Makes a user an administrator of this node.
   * @throws `accounts/unverified-admin`, because anyone can register the address of a future administrator
   */
  async grantAdmin(account: string): Promise<void> {
    const email = await this.findDoubtfulAddress(account);
    if (email !== undefined) throw accountErrors('unverified-admin', { email });
    await this.deps.accounts.admins.grant(account);
  }

  /** Returns the user's address, if it may be somebody else's. */
  async findDoubtfulAddress(account: string): Promise<string | undefined> {
    const { accounts } = this.deps;
    const source = accounts.remote.isElsewhere(account) ? accounts.remote : this.deps.accountLog;
    const record = (await source.view(account)).get('account', account);
    return record && accounts.admission.isAddressInDoubt(record) ? record.email : undefined;
  }

  /** Whether an impersonating administrator is still signed in and still administers this node and the user. */
  async mayAct(
    { account, session: id, issuedAt, cutoff }: NonNullable<SessionTokenClaims['actor']>,
    user: string,
  ): Promise<boolean> {
    const { accounts } = this.deps;
    if (!accounts.isAdmin(account) || (await accounts.remote.isGuest(user))) return false;
    const view = await (accounts.isHome(account) ? this.deps.accountLog : accounts.remote).view(account);
    return view.get('account', account)?.deleted !== true && !isSessionRevoked({ account, id, issuedAt, cutoff }, view);
  }

  /**
   * Marks an account as deleted, or restores it. A deleted account cannot sign in or use its keys, but retains its
   * data. If its owner deletes it, everything that it shares is closed too.
   */
  async setDeleted(account: string, deleted: boolean, by: 'owner' | 'admin' = 'admin'): Promise<void> {
    const { accounts, accountLog } = this.deps;
    const { purged, email } = await accounts.record(account);
    if (purged && !deleted) throw accountErrors('is-purged', { email });
    const cutoff = await getNextSessionCutoff(this.deps, account, 1);
    await accountLog.append(account, (view) => [
      deleted
        ? // Disabling the account again must not reopen what its owner has closed.
          buildAccountDeletionDraft(account, cutoff, isAccountWithdrawn(view) ? 'owner' : by)
        : createDraftEntry('account.updated', { id: account, deleted }),
    ]);
  }

  /**
   * Disables another institution's user to stop abuse, or re-enables a user that this node disabled. Disabling raises
   * the session cutoff, so an unchanged cutoff shows that no other node has disabled the user since.
   * @throws `accounts/other-institution`
   */
  async setGuestDeleted(account: string, deleted: boolean): Promise<void> {
    const { accounts, accountLog, store } = this.deps;
    await accounts.viewOf(account);
    const row = { ns: NODE_DATABASE_NAMESPACES.disabledGuests, key: account };
    const ownCutoff = parseStoredJson<number>(await store.get(row.ns, row.key));
    const sessionsNotBefore = await getNextSessionCutoff(this.deps, account, 1);
    await accountLog.append(account, (view) => {
      const record = view.get('account', account);
      if (deleted === (record?.deleted ?? false)) return [];
      if (deleted) {
        const drafts = [buildAccountDeletionDraft(account, sessionsNotBefore, 'admin')];
        return { drafts, also: [{ ...row, value: JSON.stringify(sessionsNotBefore) }] };
      }
      if (record?.purged || ownCutoff !== getSessionRevocationCutoff(view)) throw accountErrors('other-institution');
      return {
        drafts: [createDraftEntry('account.updated', { id: account, deleted })],
        also: [{ ...row, delete: true }],
      };
    });
  }

  /**
   * Closes a deleted account permanently and frees its identities for reuse. The caller purges its histories.
   * @throws `accounts/not-deleted`
   */
  async purge(account: string): Promise<void> {
    const { accounts, accountLog } = this.deps;
    const { deleted, email } = await accounts.record(account);
    if (!deleted) throw accountErrors('not-deleted', { email });
    await accounts.keys.revokeAll(account);
    await accounts.identities.unlink(account);
    await accountLog.append(account, (view) => [
      ...[...view.list('fileSource')].flatMap(({ id, purged }) =>
        purged ? [] : createDraftEntry('file_source.purged', { id }),
      ),
      createDraftEntry('account.purged', { id: account }),
    ]);
  }

  /** Removes an erased account from this node's administrators, roles, groups and quotas. */
  async erase(account: string): Promise<void> {
    const { accounts } = this.deps;
    await accounts.admins.revoke(account);
    try {
      await accounts.vouched.release(account);
      await accounts.roles.removeUser(account);
      await accounts.quotas.removeUser(account);
    } catch (error) {
      // A draining node cannot write the institution's log, but must still erase the user's data. The remaining
      // memberships grant no access, because an erased user cannot sign in.
      if (!isDomainError(error, 'accounts/institution-frozen')) throw error;
    }
    await accounts.visitors.signedUp(account);
    await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.disabledGuests, key: account, delete: true }]);
  }
}

/** Replaces a purged account's name, address and preferences with placeholders. Other records are unchanged. */
export function redactIfPurged(record: AccountRecord): AccountRecord {
  const username = `purged-${record.id}`;
  return record.purged ? { ...record, username, email: `${username}@purged.invalid`, preferences: {} } : record;
}

function matches(record: AccountRecord, filter: UserFilter): boolean {
  const email = record.email.toLowerCase();
  const name = record.username.toLowerCase();
  const any = filter.any?.toLowerCase();
  return (
    (filter.email === undefined || email.includes(filter.email.toLowerCase())) &&
    (filter.name === undefined || name.includes(filter.name.toLowerCase())) &&
    (any === undefined || email.includes(any) || name.includes(any))
  );
}
