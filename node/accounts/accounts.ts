/**
 * This folder manages users: authentication, roles, groups, quotas, mail, notifications and the audit log. This file is
 * the entry point for sign-up, sign-in and account settings (names, keys, preferences, current history).
 * The directory is authoritative for names and password hashes. They are copied into the account log so that a new home
 * node has them. If the node crashes between claiming a name and writing the first log entries, the account is
 * completed at its first sign-in.
 */

import { createDraftEntry, type LogEntryPayload } from '../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import {
  type AccountRecord,
  type AccountView,
  isAccountPurged,
  isAnonymousAccount,
} from '../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import { assertAccountWritable } from '../../protocol/log/draft-check.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type DomainError, isDomainError } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { type Logger, silentLogger } from '../../protocol/runtime/logging/logger.js';
import type { Random } from '../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { checkEmail, checkUsername, validateNewPassword } from './account-rules.js';
import { redactIfPurged, UserAdministration, type UserFilter } from './administration/administration.js';
import { RemoteUserAdministration, type RemoteUserAdministrationDeps } from './administration/remote-users.js';
import { Admins } from './admins.js';
import { SignUpAndSignInGuard, type SignUpAndSignInGuardDeps } from './admission/admission.js';
import { UserInvitations } from './admission/invitations.js';
import type { EmailAddressSource, SignUpAndSignInRules } from './admission/policy.js';
import { AnonymousUsers, type AnonymousUsersDeps } from './anonymous-users.js';
import {
  AccountApiKeys,
  hasAccountLeaseFromCoordinator,
  listActiveApiKeys,
  type WaitUntilAccountServedHere,
} from './auth/account-keys.js';
import { getApiKeyHashFromLogin, type SecretCipher } from './auth/api-keys.js';
import { LinkedIdentities } from './auth/identities.js';
import { LoginVerifier } from './auth/logins.js';
import { PagePassIssuer } from './auth/page-passes.js';
import { type PasswordChangeRequest, PasswordChanges } from './auth/password-changes.js';
import type { PasswordHasher, PasswordHashingOptions } from './auth/passwords.js';
import { OpenedSharingLinks } from './auth/presented-links.js';
import {
  applyMissedSessionAndKeyRevocations,
  getNextSessionCutoff,
  type QueryRevokedSessionsAndKeys,
} from './auth/revocations.js';
import {
  getSessionRevocationCutoff,
  isSessionRevoked,
  SESSION_LIFETIME_MS_MAX,
  type SessionIdentity,
  type SessionTokenClaims,
  SessionTokenService,
  type TrustedSessionTokenIssuers,
} from './auth/session.js';
import { ViewerLinks } from './auth/viewer-links.js';
import { CourseRoles } from './courses/course-roles.js';
import { retryOnCoordinatorFailover, type UserDirectory, type UserDirectoryAccount } from './directory.js';
import { accountErrors } from './errors.js';
import { planFormerLinks } from './former-links.js';
import { type AccountScanFilter, HomeAccountScanner } from './homed-accounts.js';
import type { InstitutionRoleGroupQuotaLogs } from './institution/institutions.js';
import type { RoleGroupQuotaStore } from './institution/rights.js';
import { Quotas } from './quotas.js';
import { UserRoleAndGroupService } from './roles.js';
import { ToolCredentials } from './tool-credentials/tool-credentials.js';
import { DiskQuotaChecker } from './usage.js';
import { UserLookup } from './user-lookup.js';
import { type PasswordAttempt, PasswordRules, type SignInSite } from './vouching/password-rules.js';
import { VouchedUsers } from './vouching/vouched-users.js';

export interface AccountsDeps extends Pick<SignUpAndSignInGuardDeps, 'audit' | 'isOwnUser' | 'reachability'> {
  /** Asks the network which account has a record. */
  findOwnerElsewhere: (id: string) => Promise<string | undefined>;
  /** Returns this node's storage limit for a user of another institution. Null for its own users or if unlimited. */
  hostedQuota: (account: string) => number | null;
  store: KeyValueStore;
  accountLog: AccountLog;
  leases: AccountLogWriteLeaseSource;
  directory: UserDirectory;
  ids: { next(): string };
  clock: Clock;
  random: Random;
  signer: Signer;
  sealer: Pick<SecretCipher, 'seal' | 'open'>;
  secrets: AnonymousUsersDeps['secrets'];
  /** Returns the peers that may sign session tokens. Defaults to this node only. */
  trust?: () => TrustedSessionTokenIssuers;
  /** Policy and callbacks for anonymous users. If omitted, anonymous use is disabled. */
  visitors?: Pick<AnonymousUsersDeps, 'mayCome' | 'mayStay' | 'onCome' | 'elsewhere'>;
  userHomes?: RemoteUserAdministrationDeps['userHomes'];
  /** Lists one node of each institution in the network that signs its users in by a directory or proxy. */
  signInSites?: () => SignInSite[];
  isErased: (account: string) => boolean;
  /** Whether the account can have changed elsewhere since this node lost its membership. */
  isOutdated: (account: string) => boolean;
  /** Whether the node or its network has imported a Galaxy server. */
  hasImports?: () => boolean;
  /** Storage for roles, groups and quotas. */
  rights: RoleGroupQuotaStore;
  institutions: InstitutionRoleGroupQuotaLogs;
  log?: Logger;
  hasher?: PasswordHasher | undefined;
}

export interface AccountsOptions {
  passwordHashing: PasswordHashingOptions;
  sessionHours: number;
  /** Restrictions on sign-up and sign-in. */
  rules: SignUpAndSignInRules;
}

export interface SignInResult {
  account: string;
  /** PeerId of the account's home node; `here` is false when that is another node. */
  home: string;
  here: boolean;
  /** Token that also signs the browser in at the network's address. Only set on member nodes. */
  handOff?: string;
}

export class Accounts implements LifecycleService {
  readonly sessions: SessionTokenService;
  readonly passes: PagePassIssuer;
  readonly links: OpenedSharingLinks;
  readonly viewerLinks: ViewerLinks;
  readonly admins: Admins;
  readonly admission: SignUpAndSignInGuard;
  readonly invitations: UserInvitations;
  readonly keys: AccountApiKeys;
  readonly toolCredentials: ToolCredentials;
  readonly identities: LinkedIdentities;
  readonly rights: RoleGroupQuotaStore;
  readonly roles: UserRoleAndGroupService;
  readonly courseRoles: CourseRoles;
  readonly quotas: Quotas;
  readonly usage: DiskQuotaChecker;
  readonly visitors: AnonymousUsers;
  readonly homed: HomeAccountScanner;
  readonly remote: RemoteUserAdministration;
  readonly administration: UserAdministration;
  readonly people: UserLookup;
  readonly vouched: VouchedUsers;
  readonly passwordRules: PasswordRules;
  readonly logins: LoginVerifier;
  private readonly passwordChanges: PasswordChanges;
  private unsubscribe: (() => void) | undefined;

  constructor(
    private readonly deps: AccountsDeps,
    options: AccountsOptions,
  ) {
    const { clock, random, signer, leases, store } = deps;
    const trust = deps.trust ?? (() => ({ issuers: [signer.peerId], coordinator: undefined, admits: () => false }));
    this.sessions = new SessionTokenService({ clock, random, signer, leases, trust }, options);
    this.passes = new PagePassIssuer({ sessions: this.sessions, directory: deps.directory, signer, trust });
    this.links = new OpenedSharingLinks(deps.sealer);
    this.toolCredentials = new ToolCredentials(deps);
    this.viewerLinks = new ViewerLinks({ ...deps, trust, mustBeHere: (account) => this.mustBeHere(account) });
    this.admins = new Admins({ store, clock });
    this.admission = new SignUpAndSignInGuard(deps, options.rules);
    this.invitations = new UserInvitations(deps);
    this.rights = deps.rights;
    this.roles = new UserRoleAndGroupService(deps);
    this.courseRoles = new CourseRoles({ ...deps, roles: this.roles });
    this.quotas = new Quotas({ ...deps, roles: this.roles });
    this.usage = new DiskQuotaChecker({ ...deps, quotas: this.quotas });
    this.visitors = new AnonymousUsers({
      ...deps,
      expiryClock: new JumpResistantClock(deps.clock),
      log: deps.log ?? silentLogger,
      ...(deps.visitors ?? {
        mayCome: () => false,
        mayStay: () => false,
        onCome: () => {},
        elsewhere: () => {
          throw accountErrors('elsewhere');
        },
      }),
    });
    this.logins = new LoginVerifier(deps, options.passwordHashing);
    this.homed = new HomeAccountScanner(deps);
    this.remote = new RemoteUserAdministration(deps);
    this.administration = new UserAdministration({ ...deps, accounts: this });
    this.people = new UserLookup({ ...deps, accounts: this });
    this.vouched = new VouchedUsers({ ...deps, accounts: this });
    this.passwordRules = new PasswordRules({ ...deps, accounts: this, logins: this.logins });
    this.identities = new LinkedIdentities(deps);
    this.keys = new AccountApiKeys({ ...deps, mustBeHere: (account) => this.mustBeHere(account) });
    const { logins, admission, identities, keys } = this;
    this.passwordChanges = new PasswordChanges({ ...deps, logins, admission, identities, keys });
  }

  async start(): Promise<void> {
    await this.admins.start();
    await this.roles.start();
    await this.quotas.start();
    await this.visitors.start();
    this.unsubscribe = this.deps.accountLog.onApplied(({ entries }) => this.logins.applied(entries));
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    await this.visitors.stop();
  }

  /**
   * Creates an account and signs it in. `visitor` is an anonymous account to convert, retaining its data. `source` says
   * who supplied the e-mail address. `id` is the account's id, if the caller has chosen it.
   * @throws admission policy errors, `accounts/invalid`, `accounts/email-exists`, `accounts/username-exists`,
   * `accounts/busy`, `directory/away`
   */
  async signUp(
    request: { email: string; username: string; password: string; confirm?: string | null },
    visitor?: string,
    source: EmailAddressSource = 'admin',
    id = visitor,
  ): Promise<SignInResult> {
    const email = checkEmail(request.email);
    this.admission.require({ action: 'sign-up', email, source });
    const username = checkUsername(request.username);
    const password = validateNewPassword(request.password, request.confirm);
    // Check for duplicate names first, to avoid an expensive password hash.
    if (await this.byLogin(email)) throw accountErrors('email-exists', { email });
    if (await this.byLogin(username)) throw accountErrors('username-exists');
    const passwordHash = await this.logins.hash(password);
    const account = id ?? this.deps.ids.next();
    const claimed = await this.deps.directory
      .claim({ account, email, username, passwordHash })
      .catch((error: unknown) => Promise.reject(toDuplicateNameError(error, email)));
    await this.ensureCreated(claimed, source);
    if (visitor !== undefined) await this.visitors.signedUp(visitor);
    return this.signedIn(account);
  }

  /**
   * Signs a user in by e-mail address or public name. `from` is the client's IP address.
   * @throws `accounts/provider-only`, `accounts/wrong-login`, `accounts/too-many-attempts`, `accounts/deleted`,
   * `accounts/busy`, `directory/away`
   */
  async signIn(attempt: PasswordAttempt): Promise<SignInResult> {
    const { audit } = this.deps;
    try {
      const { login, password, from } = attempt;
      const checkLocally = async () => {
        const signedIn = await this.checkSignIn(login, password);
        await audit?.record({ type: 'sign-in', actor: signedIn.account, via: 'password' });
        return signedIn;
      };
      return await this.logins.withThrottle(login, from, () =>
        this.passwordRules.isInUse ? this.passwordRules.signIn(attempt, checkLocally) : checkLocally(),
      );
    } catch (error) {
      // Throttled attempts are not audited, because they are free to send and could flood the log.
      if (audit && isDomainError(error) && ['unauthenticated', 'forbidden'].includes(error.kind)) {
        const owner = await this.heldByLogin(attempt.login);
        await audit.record({ type: 'sign-in-failed', owner, via: 'password', details: { reason: error.code } });
      }
      throw error;
    }
  }

  private async checkSignIn(login: string, password: string): Promise<SignInResult> {
    const { account: found, handOff } = await this.logins.verify(login, password);
    const here = this.isHome(found.account);
    if (here) {
      this.requireCurrent(found.account);
      this.admission.require({ action: 'use-password' }, found.account);
      await this.ensureCreated(found, 'user');
      if ((await this.record(found.account)).deleted) throw accountErrors('deleted');
      // A new hash ends the network's sessions, including the hand-off that the directory has just issued.
      if (await this.passwordChanges.replaceWrappedHash(found, password)) return this.checkSignIn(login, password);
    }
    // Administrators with another home node also get a session on this node, so its password rules apply.
    if (!here && this.isAdmin(found.account)) this.admission.require({ action: 'use-password' }, found.account);
    return { account: found.account, home: found.home, here, ...(handOff === undefined ? {} : { handOff }) };
  }

  /**
   * Returns the session and account view for a valid session cookie. `whenHere` waits for an account that is moving to
   * this node and throws if its home is another node, so that a replica of its log is never served.
   */
  async sessionOf(
    token: string,
    whenHere: WaitUntilAccountServedHere = this.mustBeHere,
  ): Promise<{ session: SessionTokenClaims; view: AccountView } | undefined> {
    const session = this.sessions.open(token);
    const view = session && (await this.viewOfSession(session, whenHere));
    return view && { session, view };
  }

  /** Returns the account of an authentic session, unless the session or the account has been ended. */
  async viewOfSession(
    session: SessionIdentity,
    whenHere: WaitUntilAccountServedHere = this.mustBeHere,
  ): Promise<AccountView | undefined> {
    if (this.deps.isErased(session.account)) return undefined;
    if (session.visitor) return this.visitors.viewOf(session);
    await whenHere(session.account);
    const view = await this.deps.accountLog.view(session.account);
    const record = view.get('account', session.account);
    if (!record || record.deleted || isSessionRevoked(session, view)) return undefined;
    if (session.actor !== undefined && !(await this.administration.mayAct(session.actor, session.account)))
      return undefined;
    return view;
  }

  async signOut(session: Pick<SessionTokenClaims, 'account' | 'id'>): Promise<void> {
    // Retain the revocation for the maximum lifetime: renewed tokens of this session may expire later than this one.
    const expiresAt = this.deps.clock.now() + SESSION_LIFETIME_MS_MAX;
    await this.append(session.account, 'session.revoked', { id: session.id, expiresAt });
  }

  /** Issues a new session, which stays valid until the account's sessions are next revoked. */
  async openSession(
    account: string,
    actor?: SessionTokenClaims['actor'],
  ): Promise<{ token: string; session: SessionTokenClaims }> {
    return this.sessions.issue(
      account,
      undefined,
      actor,
      getSessionRevocationCutoff(await this.deps.accountLog.view(account)),
    );
  }

  /** Revokes all sessions of the account. */
  async signOutEverywhere(account: string): Promise<void> {
    const sessionsNotBefore = await getNextSessionCutoff(this.deps, account, 1);
    await this.append(account, 'account.updated', { id: account, sessionsNotBefore });
  }

  /**
   * Revokes the sessions at the network's address.
   * @throws `directory/away`
   */
  async endNetworkSessions(account: string): Promise<void> {
    await this.deps.directory.endSessions?.(account);
  }

  /**
   * Revokes all API keys and sessions.
   * @throws `directory/away`
   */
  async revokeAccess(account: string): Promise<{ keys: number }> {
    // Revoke in this order, because a session at the network's address can open a session on this node, which in turn
    // can create an API key.
    await this.endNetworkSessions(account).catch(async (error: unknown) => {
      // The home serves without the coordinator, so it revokes what it can. The caller repeats the whole.
      await this.signOutEverywhere(account);
      await this.keys.revokeAtHome(account);
      throw error;
    });
    await this.signOutEverywhere(account);
    const keys = listActiveApiKeys(await this.deps.accountLog.view(account)).length;
    await this.keys.revokeAll(account);
    await this.keys.repeatRevocations(account);
    return { keys };
  }

  /**
   * Changes the password and revokes all existing sessions.
   * @throws `accounts/invalid`, `accounts/wrong-password`
   */
  async changePassword(account: string, change: PasswordChangeRequest): Promise<void> {
    await this.passwordRules.require(account, change.current === undefined ? 'set' : 'change');
    return this.passwordChanges.change(account, change);
  }

  /**
   * Changes the account's e-mail address or public name.
   * @throws admission policy errors, `accounts/invalid`, `accounts/email-exists`, `accounts/username-exists`
   */
  async rename(
    account: string,
    change: { email?: string; username?: string },
    source: EmailAddressSource = 'admin',
  ): Promise<void> {
    const before = await this.record(account);
    const email = change.email === undefined ? before.email : checkEmail(change.email);
    // An imported name may have capital letters, and forms send it back unchanged.
    const { username: typed = before.username } = change;
    const username = typed === before.username ? typed : checkUsername(typed);
    if (email === before.email && username === before.username) return;
    assertAccountWritable(await this.deps.accountLog.view(account));
    if (email !== before.email) this.admission.require({ action: 'change-email', email, source }, account);
    const links = username === before.username ? [] : await planFormerLinks(this.deps, account, before.username);
    await this.deps.directory
      .update(account, { email, username })
      .catch((error: unknown) => Promise.reject(toDuplicateNameError(error, email)));
    await this.deps.accountLog.append(account, () => [
      ...links,
      createDraftEntry('account.updated', { id: account, email, username }),
      ...(email.toLowerCase() === before.email.toLowerCase() ? [] : this.admission.draftsForNewAddress(before, source)),
    ]);
  }

  /** Merges values into the user's preferences. A null value removes that preference. */
  async setPreferences(account: string, preferences: JsonObject): Promise<void> {
    await this.updatePreferences(account, () => preferences);
  }

  /** Sets the default access roles for datasets in the user's future histories. */
  async setNewAccess(account: string, newAccess: string[]): Promise<void> {
    await this.append(account, 'account.updated', { id: account, newAccess });
  }

  /** Atomically reads, modifies and writes one preference. */
  async changePreference<T extends JsonValue>(account: string, key: string, change: (old: JsonValue) => T): Promise<T> {
    let value: T | undefined;
    await this.updatePreferences(account, ({ preferences }) => {
      value = change(preferences[key] ?? null);
      return { [key]: value };
    });
    return value as T;
  }

  private async updatePreferences(account: string, change: (record: AccountRecord) => JsonObject): Promise<void> {
    await this.deps.accountLog.append(account, (view) => {
      // A standalone node has a lease for every id, so the log would accept entries for a user who does not exist.
      const record = view.get('account', account);
      if (record === undefined) throw accountErrors('not-found', { id: account });
      return [createDraftEntry('account.updated', { id: account, preferences: change(record) })];
    });
  }

  setDeleted(account: string, deleted: boolean, by?: 'owner' | 'admin'): Promise<void> {
    return this.administration.setDeleted(account, deleted, by);
  }

  purge(account: string): Promise<void> {
    return this.administration.purge(account);
  }

  /** Refreshes the roles, groups and quotas of this node's institution and of the user's institution. */
  async refreshRights(account: string | undefined): Promise<void> {
    const { institutions } = this.deps;
    await Promise.all([institutions.refresh(), account && institutions.refresh(account)]);
  }

  /** Applies key and session revocations that this node missed for the account. */
  takeBack(account: string, ask: QueryRevokedSessionsAndKeys): Promise<void> {
    return applyMissedSessionAndKeyRevocations(this.deps.accountLog, account, ask);
  }

  /**
   * Returns the view of an account whose home is this node.
   * @throws `accounts/not-found`, `accounts/elsewhere`
   */
  async viewOf(account: string): Promise<AccountView> {
    const view = await this.knownView(account);
    // The account need not be the caller's, so an outdated one is no reason to send the caller to another node.
    if (view && !this.isHome(account)) throw accountErrors('elsewhere');
    if (!view?.get('account', account)) throw accountErrors('not-found', { id: account });
    return view;
  }

  /** Like `viewOf`, but treats a purged account as not found. Use it for API responses. */
  async servedViewOf(account: string): Promise<AccountView> {
    const view = await this.viewOf(account);
    if (isAccountPurged(view)) throw accountErrors('not-found', { id: account });
    return view;
  }

  /** Returns the account record, redacted if the account was purged. */
  async record(account: string): Promise<AccountRecord> {
    return redactIfPurged((await this.viewOf(account)).get('account', account) as AccountRecord);
  }

  byLogin(login: string): Promise<UserDirectoryAccount | undefined> {
    return retryOnCoordinatorFailover(this.deps.directory, () => this.deps.directory.find(login));
  }

  /** Resolves a public name, address or `getApiKeyLogin` to an account id from local logs, without the directory. */
  heldByLogin(login: string): Promise<string | undefined> {
    const keyHash = getApiKeyHashFromLogin(login);
    return keyHash === undefined ? this.logins.homed.accountNamed(login) : this.keys.heldByHash(keyHash);
  }

  /** Returns the id of the account with this public name, on any home node. */
  async named(username: string): Promise<string | undefined> {
    const found = await this.byLogin(username);
    return found?.username === username ? found.account : undefined;
  }

  person(addressOrId: string): Promise<{ account: string; email: string } | undefined> {
    return this.people.find(addressOrId);
  }

  /** Yields the views of this node's accounts that may match the filter. */
  views(filter?: AccountScanFilter): AsyncIterable<AccountView> {
    return this.homed.views(filter);
  }

  list(filter: UserFilter, onIncomplete?: () => void): Promise<AccountRecord[]> {
    return this.administration.list(filter, onIncomplete);
  }

  /** Returns the names of a user's roles and groups. Most courses give their role only for the use `routing`. */
  membershipsOf(
    account: string,
    use: 'routing' | 'access' = 'access',
  ): { roles: string[]; groups: string[]; isAdmin: boolean } {
    const { roles, groups } = this.roles.namesOf(account);
    const byCourses = this.courseRoles.of(account, use).map(({ name }) => name);
    return { roles: [...new Set([...roles, ...byCourses])], groups, isAdmin: this.isAdmin(account) };
  }

  isAdmin(account: string): boolean {
    return this.admins.has(account);
  }

  grantAdmin(account: string): Promise<void> {
    return this.administration.grantAdmin(account);
  }

  revokeAdmin(account: string): Promise<void> {
    return this.admins.revoke(account);
  }

  isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  /** Completes a sign-in that was authenticated without a password. This node must be the account's home. */
  async signedIn(account: string, via?: 'provider' | 'password-link' | 'institution'): Promise<SignInResult> {
    await this.mustBeHere(account);
    if (via !== undefined) await this.deps.audit?.record({ type: 'sign-in', actor: account, via });
    return { account, home: this.deps.signer.peerId, here: true, ...(await this.handOff(account)) };
  }

  /** Requests the token for signing in at the network's address. A failure does not fail the local sign-in. */
  private async handOff(account: string): Promise<{ handOff?: string }> {
    try {
      const handOff = await this.deps.directory.handOff(account);
      return handOff === undefined ? {} : { handOff };
    } catch (error) {
      if (isDomainError(error)) return {};
      throw error;
    }
  }

  /**
   * Rejects an account whose keys, sessions and password may have been revoked without this node's knowledge.
   * @throws `accounts/outdated-node`
   */
  requireCurrent(account: string): void {
    if (this.deps.isOutdated(account)) throw accountErrors('outdated-node');
  }

  private readonly mustBeHere: WaitUntilAccountServedHere = async (account) => {
    if (!this.isHome(account)) throw accountErrors('elsewhere');
    this.requireCurrent(account);
  };

  /** Loads a view only if the account has a lease or is in the directory, because ids are untrusted input. */
  private async knownView(account: string): Promise<AccountView | undefined> {
    const known =
      hasAccountLeaseFromCoordinator(this.deps.leases, account) ||
      (await this.deps.directory.byId(account)) !== undefined;
    return known ? this.deps.accountLog.view(account) : undefined;
  }

  /** Writes the first entries of an account that the directory has registered, unless they exist. */
  async ensureCreated(known: UserDirectoryAccount, source: EmailAddressSource): Promise<void> {
    const { account, email, username, passwordHash } = known;
    const view = await this.deps.accountLog.view(account);
    const isDone = (record: AccountRecord | undefined) => record !== undefined && !isAnonymousAccount(record);
    if (isDone(view.get('account', account))) return;
    const createdAt = this.deps.clock.now();
    await this.deps.accountLog.append(account, (current) => {
      const record = current.get('account', account);
      if (isDone(record)) return [];
      const names = { id: account, email, username, passwordHash };
      const first = record
        ? createDraftEntry('account.updated', names)
        : createDraftEntry('account.created', { ...names, createdAt });
      return [first, ...this.admission.draftsForNew(account, source)];
    });
    await this.deps.audit?.record({ type: 'sign-up', owner: account, details: { by: source } });
  }

  private async append<T extends Parameters<typeof createDraftEntry>[0]>(
    account: string,
    type: T,
    payload: LogEntryPayload<T>,
  ): Promise<void> {
    await this.deps.accountLog.append(account, () => [createDraftEntry(type, payload)]);
  }
}

/** Translates the directory's duplicate-name errors into the errors that Galaxy's clients expect. */
function toDuplicateNameError(error: unknown, email: string): DomainError | unknown {
  if (isDomainError(error, 'directory/email-taken')) return accountErrors('email-exists', { email }, { cause: error });
  if (isDomainError(error, 'directory/username-taken')) return accountErrors('username-exists', {}, { cause: error });
  return error;
}
