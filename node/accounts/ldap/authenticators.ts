/** Asks the authenticators of auth_conf.xml in order, and keeps a directory's passwords from going anywhere else. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type DomainError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Accounts, SignInResult } from '../accounts.js';
import { accountErrors } from '../errors.js';
import type { AuthenticatorChain, LoginNames, LoginOwner, PasswordAttempt } from '../vouching/password-rules.js';
import { type Authenticator, selectAuthenticators } from './auth-conf.js';
import { LdapDirectory, type LdapPerson } from './directory.js';
import type { LdapSettings } from './directory-settings.js';
import { ldapErrors } from './errors.js';
import { listNameFields } from './templates.js';

export interface LdapAuthenticatorsDeps {
  accounts: Pick<Accounts, 'vouched' | 'logins' | 'isHome'>;
  clock: Clock;
  log: Logger;
}

export class LdapAuthenticators implements AuthenticatorChain {
  readonly hasDirectory: boolean;
  /** The directories whose last request timed out. */
  private readonly stalls = new Map<LdapSettings, { error: unknown; isProbing: boolean }>();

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
    const names = getNames(login, owner);
    for (const { settings } of this.listDirectories(names)) {
      const answer = await this.ask(settings, (directory) => directory.isListed(names)).catch(
        (error: unknown) => isDomainError(error, 'ldap/ambiguous') || 'perhaps',
      );
      if (answer === 'perhaps' ? !this.isProbablyLocal(login, owner) : answer) return true;
    }
    return false;
  }

  async findNameOwners(field: keyof LoginNames, name: string) {
    const all = this.listDirectories();
    const searchable = all.filter(({ settings }) => settings.isCheckable);
    const people: LdapPerson[] = [];
    for (const { settings } of searchable)
      people.push(...(await this.ask(settings, (one) => one.findNameOwners(field, name))));
    return {
      owners: people.map(({ identity }) => identity),
      isComplete: all.length > 0 && searchable.length === all.length,
    };
  }

  async signIn(
    { login, password, from }: PasswordAttempt,
    owner: LoginOwner | undefined,
  ): Promise<SignInResult | undefined> {
    const { accounts } = this.deps;
    const names = getNames(login, owner);
    const local =
      owner && !owner.isVouched && (!owner.isOwn || this.getLocalRights(owner) !== 'none') ? owner : undefined;
    // A Galaxy password that this node can check neither waits for a directory, nor counts there as a wrong guess.
    if (local && accounts.isHome(local.account) && (await accounts.logins.matchesHeld(local.account, password)))
      return undefined;
    let failure: DomainError | undefined;
    let [isRejected, isAccepted] = [false, false];
    for (const { settings } of this.listDirectories(names)) {
      try {
        const person = await this.ask(settings, (directory) =>
          directory.authenticate(names, password).catch((error: unknown) => {
            // Users choose their account's names, so the one that was not typed may be another person's.
            if (!isDomainError(error, 'ldap/ambiguous') || !owner?.isOwn) throw error;
            return directory.authenticate(getNames(login, undefined), password);
          }),
        );
        isAccepted ||= typeof person !== 'string';
        if (typeof person !== 'string') return await this.admit(person);
        isRejected ||= person === 'rejected';
      } catch (error) {
        if (!isDomainError(error)) throw error;
        if (error.code.startsWith('ldap/')) this.deps.log.warn({ reason: error.message }, 'a directory sign-in failed');
        failure ??= error;
      }
    }
    const isListed = isRejected || failure !== undefined;
    if (local !== undefined && !isAccepted && (!isListed || this.isProbablyLocal(login, local))) return undefined;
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
        const found = await this.ask(directory, (one) => one.authenticate(names, request.password));
        if (found === 'rejected' || (found === 'unknown' && !mayBeLocal)) throw accountErrors('wrong-login');
        return found;
      });
      if (person === 'unknown') continue;
      // The form has two names, and the directory may have confirmed only the other one.
      const isAddressTyped = listNameFields(directory.registration.email).length > 0;
      return this.admit({ ...person, identity: { ...person.identity, mayCreate: true, isAddressTyped } });
    }
    throw ldapErrors('no-sign-up');
  }

  /**
   * Lets only one request at a time wait for a directory that has stopped answering. Otherwise its users would occupy
   * all of the node's password checks.
   */
  private async ask<T>(settings: LdapSettings, work: (directory: LdapDirectory) => Promise<T>): Promise<T> {
    const { clock } = this.deps;
    const stall = this.stalls.get(settings);
    if (stall?.isProbing) throw stall.error;
    if (stall !== undefined) stall.isProbing = true;
    const start = clock.monotonic();
    try {
      return await work(new LdapDirectory(this.deps, settings));
    } catch (error) {
      const isLate = isDomainError(error, 'ldap/away') && clock.monotonic() - start > settings.timeoutMs / 2;
      if (isLate) this.stalls.set(settings, { error, isProbing: false });
      throw error;
    } finally {
      if (this.stalls.get(settings) === stall) this.stalls.delete(settings);
    }
  }

  private async admit({ identity, standing }: LdapPerson): Promise<SignInResult> {
    if (standing !== 'admitted') throw ldapErrors('not-admitted');
    const boundSources = this.listDirectories().flatMap(({ settings }) => (settings.search ? [] : settings.source));
    return this.deps.accounts.vouched.signIn({ ...identity, boundSources });
  }

  /**
   * Whether the login is the address of an ordinary account whose password this node cannot check by itself. No
   * directory user's account has that address, but anybody may have registered it before that user's first sign-in.
   */
  private isProbablyLocal(login: string, { account }: LoginOwner): boolean {
    const { accounts } = this.deps;
    return login.includes('@') && !accounts.isHome(account) && accounts.vouched.get(account)?.state !== 'optional';
  }
}

/** As in Galaxy, an existing account supplies the name that was not typed. */
function getNames(login: string, owner: LoginOwner | undefined): LoginNames {
  const { email = '', username = '' } = owner?.isOwn ? owner : {};
  return login.includes('@') ? { email: login.trim(), username } : { email, username: login.trim() };
}
