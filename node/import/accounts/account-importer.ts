/**
 * Creates the planned accounts, and on later runs follows the old server's changes to them. The directory is written
 * before the log, and the user's state last, so a run that was killed at any point can simply be repeated.
 */

import { hash } from 'node:crypto';
import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import {
  buildImportedAccountDraft,
  buildImportedAliasDraft,
  getLibraryAccountNames,
} from '../../../protocol/account/kinds/imported.js';
import type { AccountRecord, AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { ThroughputLimiter } from '../../../protocol/runtime/waiting/throttle.js';
import { getArgon2Hash } from '../../../protocol/trust/wrapped-password.js';
import type { Accounts } from '../../accounts/accounts.js';
import { redactIfPurged } from '../../accounts/administration/administration.js';
import { buildEmailUnprovenDraft, buildEmailUnverifiedDraft } from '../../accounts/admission/admission.js';
import type { PasswordHashingService } from '../../accounts/auth/passwords.js';
import { getNextSessionCutoff } from '../../accounts/auth/revocations.js';
import type { UserDirectory } from '../../accounts/directory.js';
import { type PurgeUserDeps, purgeUser } from '../../accounts/purge-user.js';
import { getProxyLapseTime, PROXY_LAPSE_DAYS, PROXY_SOURCE } from '../../accounts/vouching/proxy-header.js';
import { ANY_LDAP_SOURCE } from '../../accounts/vouching/vouched-users.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { reconcileDrafts } from '../reconcile.js';
import { listNumbers, splitIntoPages } from '../records/row-values.js';
import { type CredentialImportDeps, importCredentials } from './credentials.js';
import { readGalaxyRoles } from './roles.js';
import { createFinding } from './rules.js';
import type { UserNameField } from './user-mapping.js';
import {
  DIRECTORY_CALLS_PER_SECOND,
  type ImportedUserPlan,
  type PlannedAccount,
  type UserPlanDeps,
} from './user-plan.js';
import { type GalaxyUser, readGalaxyUsers } from './user-rows.js';
import { buildImportedUserStateOp, type ImportedUserState } from './user-state.js';

export interface GalaxyAccountImporterDeps
  extends CredentialImportDeps,
    Pick<UserPlanDeps, 'clock' | 'isInNetwork'>,
    Pick<PurgeUserDeps, 'histories'> {
  store: Pick<KeyValueStore, 'commit'>;
  log: Pick<AccountLog, 'append' | 'view'>;
  accounts: Accounts;
  directory: UserDirectory;
  /** An instance of the import's own, so that users who sign in never queue behind it. */
  passwords: Pick<PasswordHashingService, 'hash' | 'verify'>;
  random: Random;
}

type Report = (finding: ImportFinding) => void;
type Registration = Record<UserNameField | 'account' | 'passwordHash', string>;

/** Enough accounts to share their disk writes. */
const CONCURRENT_ACCOUNTS = 16;
export const DIRECTORY_CALLS_PER_ACCOUNT = 5;
/** The errors that concern one account, and do not stop the others. */
const ACCOUNT_ERROR = /^(directory\/(.*-taken|account-exists|not-home)|log\/not-home|accounts\/elsewhere|erasure\/.*)$/;

export class GalaxyAccountImporter {
  /** One hash at a time leaves the thread pool to sign-ins and file access. */
  private readonly hashing = new Semaphore(1);
  private readonly pace: ThroughputLimiter;
  private unusableHash: Promise<string> | undefined;

  constructor(
    private readonly deps: GalaxyAccountImporterDeps,
    private readonly context: GalaxyImportContext,
  ) {
    this.pace = new ThroughputLimiter(deps.clock, DIRECTORY_CALLS_PER_SECOND);
  }

  /**
   * Saves the plan's decisions and writes its accounts, which are read-only. A user whose account cannot be written is
   * reported and removed from the plan. `onUser` is called for each user who is done.
   * @throws `directory/away`
   */
  async importAccounts(plan: ImportedUserPlan, report: Report, onUser: () => void = () => {}): Promise<void> {
    const { context } = this;
    await this.deps.store.commit(
      Array.from(plan.decisions, ([row, decision]) => buildImportedUserStateOp(context.server, row, { decision })),
    );
    const attempt = async (row: number, work: () => Promise<void>) => {
      context.signal.throwIfAborted();
      try {
        await work();
      } catch (error) {
        if (!isDomainError(error) || !ACCOUNT_ERROR.test(error.code)) throw error;
        report({ ...createFinding('user-not-written', 'galaxy_user', row, describeError(error)), isTemporary: true });
        plan.users.delete(row);
      }
    };
    for (const closed of plan.closed) await attempt(closed.row, () => this.close(closed));
    // A new user may have a name that another has given up.
    for (const [row, { account, email, username, isRenamed }] of plan.users)
      if (isRenamed) await attempt(row, () => this.deps.directory.update(account, { email, username }));
    const unseen = new Set(plan.users.keys());
    for await (const page of readGalaxyUsers(context)) {
      const users = page.filter(({ row }) => unseen.delete(row));
      const privateRoleOf = await this.readPrivateRoles(users);
      for (const some of splitIntoPages(users, CONCURRENT_ACCOUNTS)) {
        const writes = some.map(async (user) => {
          const planned = plan.users.get(user.row) as PlannedAccount;
          await attempt(user.row, () => this.write(user, planned, privateRoleOf(user), report));
          onUser();
        });
        for (const result of await Promise.allSettled(writes)) if (result.status === 'rejected') throw result.reason;
      }
    }
    // These rows disappeared after the plan was made. The next run's plan reports them.
    for (const row of unseen) plan.users.delete(row);
    if (plan.libraryAccount !== undefined) await this.createLibraryAccount(plan.libraryAccount);
  }

  /** Returns a function that gives the row of the role that becomes a user's own id. */
  private async readPrivateRoles(users: readonly GalaxyUser[]) {
    const { database } = this.context;
    const held = await database.select('user_role_association', { user_id: users.map(({ row }) => row) });
    const rows = await database.select('role', { id: listNumbers(held, 'role_id'), type: 'private' });
    const roles = (await readGalaxyRoles(database, rows)).filter(({ form }) => form === 'private');
    const byUser = new Map(roles.map(({ row, users: [user] }) => [user, row.id]));
    return ({ row }: GalaxyUser) => byUser.get(row);
  }

  private async write(user: GalaxyUser, planned: PlannedAccount, role: number | undefined, report: Report) {
    const { server, signal, encodeId } = this.context;
    const { passwordStamp, isDeleted, isInactive, isUnproven, key, identities } = user;
    const { account, isMerged, state: before } = planned;
    const chosen = before.chosen ?? [];
    const state = {
      account,
      isMerged,
      chosen,
      isDeleted,
      isInactive,
      ...(isMerged ? {} : { passwordStamp, isUnproven }),
    };
    // A merged account stays enabled, so a user who is locked out of the old server must lose the way into it. Nor may
    // the old server's credentials administer this node.
    const isLockedOut = isMerged && (isDeleted || isInactive || this.deps.accounts.isAdmin(account));
    const credentials = isLockedOut ? { key: undefined, identities: [] } : { key, identities };
    const digest = hash('sha256', JSON.stringify([state, user.username, credentials, role, user.ldap ?? user.proxy]));
    if (digest === before.digest && !planned.isRenamed) return;
    if (this.deps.isInNetwork) await this.pace.take(DIRECTORY_CALLS_PER_ACCOUNT, signal);
    const drafts = isMerged ? [] : await this.writeOwnAccount(user, planned);
    if (before.account === undefined) drafts.push(buildImportedAccountDraft(account, server, { isReadOnly: true }));
    if (isMerged) drafts.push(buildImportedAliasDraft(server, 'galaxy_user', encodeId(user.row), account));
    if (role !== undefined) drafts.push(buildImportedAliasDraft(server, 'role', encodeId(role), account));
    if (user.username !== '' && (isMerged || user.username !== planned.username))
      drafts.push(buildImportedAliasDraft(server, 'username', user.username, account));
    await this.append(account, drafts, user.row, state);
    if (!isMerged) await this.expectVouchedUser(account, user);
    const problems = await importCredentials(this.deps, server, account, credentials);
    for (const rule of problems) report(createFinding(rule, 'galaxy_user', user.row));
    if (problems.length === 0)
      await this.deps.store.commit([buildImportedUserStateOp(server, user.row, { ...state, digest })]);
  }

  /** Lets the directory's or the proxy's user claim the account, unless that has happened or an administrator has decided otherwise. */
  private async expectVouchedUser(account: string, { email, ldap, proxy }: GalaxyUser): Promise<void> {
    const state = ldap ?? proxy;
    if (state === undefined) return;
    const { vouched } = this.deps.accounts;
    const before = vouched.get(account)?.state ?? state;
    if (before !== 'expected' && before !== 'optional') return;
    // The imported keys of a proxy's user who left long ago must not work for ever.
    const lapsesAt = ldap ? null : getProxyLapseTime(this.deps.clock.now(), PROXY_LAPSE_DAYS);
    await vouched.expect(account, email, ldap ? ANY_LDAP_SOURCE : PROXY_SOURCE, state, lapsesAt);
  }

  /** Writes the names and password to the directory, and returns the entries that bring the log up to date. */
  private async writeOwnAccount(user: GalaxyUser, planned: PlannedAccount) {
    const { account: id, email, username, state } = planned;
    const record = await this.recordOf(id);
    const isNew = state.account === undefined || record === undefined;
    const isSamePassword = !isNew && (await this.hasSamePassword(user, state, record));
    const passwordHash = isSamePassword ? record.passwordHash : await this.wrapPassword(user);
    const names = { email, username, passwordHash };
    if (isNew) await this.register({ account: id, ...names });
    else if (!isSamePassword) await this.deps.directory.update(id, { passwordHash });
    const change: LogEntryPayload<'account.updated'> = { id, ...names };
    if (user.isDeleted !== (state.isDeleted ?? false)) change.deleted = user.isDeleted;
    if (record !== undefined && (!isSamePassword || change.deleted)) change.sessionsNotBefore = await this.cutoffOf(id);
    // A confirmation on this node holds until the address changes.
    const isSameProof =
      user.isUnproven === (state.isUnproven ?? false) && !(user.isUnproven && record?.email !== email);
    return [
      ...(isNew ? [createDraftEntry('account.created', { id, ...names, createdAt: user.createdAt })] : []),
      ...(record === undefined && !change.deleted ? [] : [createDraftEntry('account.updated', change)]),
      ...(user.isInactive === (state.isInactive ?? false) ? [] : [buildEmailUnverifiedDraft(id, user.isInactive)]),
      ...(isSameProof ? [] : [buildEmailUnprovenDraft(id, user.isUnproven)]),
    ];
  }

  /** Claims a new account, or corrects the claim of a run that was interrupted. */
  private async register({ account, ...names }: Registration): Promise<void> {
    const { directory } = this.deps;
    const claimed = await directory.claim({ account, ...names }).catch((error: unknown) => {
      if (!isDomainError(error, 'directory/account-exists')) throw error;
    });
    if (claimed?.passwordHash !== names.passwordHash) await directory.update(account, names);
  }

  private async hasSamePassword(user: GalaxyUser, state: ImportedUserState, { passwordHash }: AccountRecord) {
    const { password } = user;
    if (state.passwordStamp === user.passwordStamp) return true;
    if (password === undefined || password.isSalted) return false;
    // The stamp of an unsalted hash changes with any change to the row.
    return this.hashing.run(() => this.deps.passwords.verify(getArgon2Hash(passwordHash), password.secret));
  }

  private async wrapPassword({ password }: Pick<GalaxyUser, 'password'>): Promise<string> {
    const { passwords, random } = this.deps;
    if (password !== undefined)
      return password.recipe + (await this.hashing.run(() => passwords.hash(password.secret)));
    this.unusableHash ??= this.hashing.run(() => passwords.hash(randomHex(random, 32)));
    return this.unusableHash;
  }

  private async close({ account, isMerged, isPurged, row, state }: ImportedUserPlan['closed'][number]): Promise<void> {
    const { accounts, directory, histories } = this.deps;
    const record = await this.recordOf(account);
    if (record === undefined) return;
    // If the row comes back, the next run must write the user again, and enable the account that is disabled here.
    const { digest, ...kept } = state;
    if (!isMerged && !record.deleted) kept.isDeleted = true;
    if (digest !== undefined || kept.isDeleted !== state.isDeleted)
      await this.deps.store.commit([buildImportedUserStateOp(this.context.server, row, kept)]);
    await importCredentials(this.deps, this.context.server, account, { key: undefined, identities: [] });
    if (isMerged) return;
    // Galaxy does not record who deleted a user.
    if (!record.deleted) await accounts.setDeleted(account, true, 'owner');
    const { email, username } = redactIfPurged({ ...record, purged: true });
    if (!isPurged || record.email === email) return;
    await purgeUser({ accounts, histories }, account);
    // Galaxy frees the names of a purged user, and another user may have taken them.
    await directory.update(account, { email, username });
    await this.append(account, [createDraftEntry('account.updated', { id: account, email, username })], row, {
      account,
    });
  }

  /**
   * A library's owner has every permission on it, and Galaxy's libraries have none. The institution's log would need no
   * owner, but is replicated before the release, so they get an account that nobody can use.
   */
  private async createLibraryAccount(id: string): Promise<void> {
    if ((await this.recordOf(id)) !== undefined) return;
    const passwordHash = await this.wrapPassword({ password: undefined });
    const names = { ...getLibraryAccountNames(id), passwordHash };
    await this.register({ account: id, ...names });
    await this.deps.log.append(id, () => [
      createDraftEntry('account.created', { id, ...names, createdAt: this.context.now }),
      buildImportedAccountDraft(id, this.context.server, { isReadOnly: true }),
    ]);
  }

  private async append(account: string, drafts: DraftLogEntry[], row: number, state: ImportedUserState): Promise<void> {
    const also = [buildImportedUserStateOp(this.context.server, row, state)];
    const build = (view: AccountView) => ({ drafts: reconcileDrafts(view, drafts, this.context.run), also });
    await this.deps.log.append(account, build, { ignoresReadOnly: true });
  }

  private async recordOf(account: string): Promise<AccountRecord | undefined> {
    return (await this.deps.log.view(account, { inPassing: true })).get('account', account);
  }

  private cutoffOf(account: string): Promise<number> {
    return getNextSessionCutoff({ accountLog: this.deps.log, clock: this.deps.clock }, account, 1);
  }
}
