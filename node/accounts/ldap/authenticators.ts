/** Asks the authenticators of auth_conf.xml in order, and keeps a directory's passwords from going anywhere else. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type DomainError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Accounts, SignInResult } from '../accounts.js';
import { accountErrors } from '../errors.js';
import type { AuthenticatorChain, LoginNames, LoginOwner, PasswordAttempt } from '../vouching/password-rules.js';
import { type Authenticator, selectAuthenticators } from './auth-conf.js';
import { LdapDirectory, type LdapPerson } from './directory.js';
import { ldapErrors } from './errors.js';

export interface LdapAuthenticatorsDeps {
  accounts: Pick<Accounts, 'vouched' | 'logins' | 'isHome'>;
  clock: Clock;
  log: Logger;
}

export class LdapAuthenticators implements AuthenticatorChain {
  readonly hasDirectory: boolean;

  constructor(
    private readonly deps: LdapAuthenticatorsDeps,
    private readonly authenticators: readonly Authenticator[],
  ) {
    this.hasDirectory = authenticators.some(({ directory }) => directory !== undefined);
  }

  /** Lists all directories, or those that a user with these names can reach. */
  listDirectories(names?: LoginNames): LdapDirectory[] {
    const reached = names ? selectAuthenticators(this.authenticators, names) : this.authenticators;
    return reached.flatMap(({ directory }) => (directory ? new LdapDirectory(this.deps, directory) : []));
  }

  getLocalRights(names: LoginNames): 'none' | 'use' | 'change' {
    const local = selectAuthenticators(this.authenticators, names).find(({ kind }) => kind === 'local');
    if (local === undefined) return 'none';
    return local.allowsPasswordChange ? 'change' : 'use';
  }

  async isListed(login: string, owner: LoginOwner): Promise<boolean> {
    if (this.isSurelyLocal(login, owner)) return false;
    const names = getNames(login, owner);
    for (const directory of this.listDirectories(names)) {
      if (await directory.isListed(names).catch(() => true)) return true;
    }
    return false;
  }

  async signIn(
    { login, password, from }: PasswordAttempt,
    owner: LoginOwner | undefined,
  ): Promise<SignInResult | undefined> {
    const { accounts } = this.deps;
    const names = getNames(login, owner);
    const local =
      owner && !owner.isVouched && (!owner.isOwn || this.getLocalRights(owner) !== 'none') ? owner : undefined;
    const isHeldPassword = async () =>
      local !== undefined && accounts.isHome(local.account) && accounts.logins.matchesHeld(local.account, password);
    let failure: DomainError | undefined;
    let isRejected = false;
    for (const { kind, directory } of selectAuthenticators(this.authenticators, names)) {
      if (kind === 'local' && (await isHeldPassword())) return undefined;
      if (directory === undefined) continue;
      try {
        const person = await new LdapDirectory(this.deps, directory).authenticate(names, password);
        if (typeof person !== 'string') return await this.admit(person);
        isRejected ||= person === 'rejected';
      } catch (error) {
        if (!isDomainError(error)) throw error;
        if (error.code.startsWith('ldap/')) this.deps.log.warn({ reason: error.message }, 'a directory sign-in failed');
        failure ??= error;
      }
    }
    const isListed = isRejected || failure !== undefined;
    if (local !== undefined && (!isListed || this.isSurelyLocal(login, local) || (await isHeldPassword())))
      return undefined;
    if (failure !== undefined) {
      // Otherwise one directory's outage would allow unlimited guesses at every other password.
      if (isRejected || local !== undefined) accounts.logins.countFailure(login, from);
      throw failure;
    }
    await accounts.logins.verifyNobody();
    throw accountErrors('wrong-login');
  }

  async signUp(request: LoginNames & Omit<PasswordAttempt, 'login'>): Promise<SignInResult | undefined> {
    const names = { email: request.email.trim(), username: request.username.trim() };
    const mayBeLocal = this.getLocalRights(names) !== 'none';
    for (const { allowsRegistration, directory } of selectAuthenticators(this.authenticators, names)) {
      if (allowsRegistration === false) break;
      if (allowsRegistration === true && mayBeLocal) return undefined;
      // A Galaxy password would be useless to this user, so the directory has to confirm the one that was typed.
      if (directory === undefined || request.isRelayed) continue;
      const person = await this.deps.accounts.logins.withThrottle(names.email, request.from, async () => {
        const found = await new LdapDirectory(this.deps, directory).authenticate(names, request.password);
        if (found === 'rejected' || (found === 'unknown' && !mayBeLocal)) throw accountErrors('wrong-login');
        return found;
      });
      if (person !== 'unknown') return this.admit({ ...person, identity: { ...person.identity, mayCreate: true } });
    }
    throw ldapErrors('no-sign-up');
  }

  private async admit({ identity, standing }: LdapPerson): Promise<SignInResult> {
    if (standing !== 'admitted') throw ldapErrors('not-admitted');
    return this.deps.accounts.vouched.signIn(identity);
  }

  /**
   * Whether the login is the address of an ordinary account whose password this node cannot check by itself. No
   * directory user can have that address, so the password may be passed on even if a directory lists it.
   */
  private isSurelyLocal(login: string, { account }: LoginOwner): boolean {
    const { accounts } = this.deps;
    return login.includes('@') && !accounts.isHome(account) && accounts.vouched.get(account)?.state !== 'optional';
  }
}

/** As in Galaxy, an existing account supplies the name that was not typed. */
function getNames(login: string, owner: LoginOwner | undefined): LoginNames {
  const { email = '', username = '' } = owner?.isOwn ? owner : {};
  return login.includes('@') ? { email: login.trim(), username } : { email, username: login.trim() };
}
