/**
 * This folder manages the accounts that an institution vouches for: its LDAP directory or its proxy says who the user
 * is, and the account has no password of its own. See docs/design/decisions/114-vouched-users.md.
 *
 * This file maps such an identity to an account. A way of signing in calls `offer` when it is configured, which makes
 * the other nodes send users here, and `signIn` for each identity that it has verified.
 */
import { hash } from 'node:crypto';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { VouchedUser } from '../../../protocol/account/kinds/vouched-user.js';
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { randomHex } from '../../../protocol/runtime/random.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { checkEmail } from '../account-rules.js';
import type { Accounts, AccountsDeps, SignInResult } from '../accounts.js';
import { runAdminActionOnUser, sendAdminActionToHome } from '../administration/user-actions.js';
import { accountErrors } from '../errors.js';
import { vouchingErrors } from './errors.js';
import { type GroupMapping, NO_GROUPS, planMemberships } from './memberships.js';

/** A person as an institution's directory or proxy describes them. */
export interface VouchedIdentity {
  /** The identity provider: an LDAP directory or the proxy. A `subject` is unique only within its provider. */
  source: string;
  /** An id that the source never gives to another person. */
  subject: string;
  /** The subjects that the person had if the directory was only bound to, and not searched. */
  boundNames?: readonly string[];
  /** The sources of the directories that are still only bound to. Their users are other people. */
  boundSources?: readonly string[];
  /** What the source needs to check later that the person still exists. Other institutions can read it. */
  handle?: string | undefined;
  email: string;
  /** Whether the address is only the person's word. It then claims no account. */
  isAddressTyped?: boolean | undefined;
  /** The wanted public name. It is adapted if it is not valid or taken. */
  username: string;
  /** Whether an account is created if the person has none. */
  mayCreate: boolean;
  /** Omitted if the source maps no groups. */
  groups?: GroupMapping | undefined;
  /** Given by a source that cannot be asked later whether the person has left. */
  lapsesAt?: number | null;
}

export interface VouchedUsersDeps
  extends Pick<AccountsDeps, 'institutions' | 'accountLog' | 'directory' | 'ids' | 'random' | 'isErased' | 'audit'> {
  accounts: Accounts;
}

const BY_SUBJECT: RecordGrouping<'vouchedUser'> = {
  kind: 'vouchedUser',
  keyOf: ({ state, subject }) => (state === 'released' ? undefined : subject),
};
const BY_BIND_SOURCE: RecordGrouping<'vouchedUser'> = {
  kind: 'vouchedUser',
  keyOf: ({ state, source }) => (state !== 'released' && isBindSource(source) ? 'all' : undefined),
};
const NAMES_TRIED_MAX = 50;
const ADDRESS_SOURCE = 'institution';
/** The source of accounts that any directory may claim. The source of each directory begins with it. */
export const ANY_LDAP_SOURCE = 'ldap';

export class VouchedUsers {
  private readonly methods = new Set<string>();
  private readonly mutex = new KeyedMutex();

  constructor(private readonly deps: VouchedUsersDeps) {}

  /** Whether this node signs users in for its institution. */
  get isOffered(): boolean {
    return this.methods.size > 0;
  }

  offer(method: 'ldap' | 'proxy', isOn: boolean): void {
    if (isOn) this.methods.add(method);
    else this.methods.delete(method);
  }

  /** Whether the account belongs to this node's institution, which alone can vouch for it. */
  async isOwn(account: string): Promise<boolean> {
    const { accounts } = this.deps;
    if (!accounts.isHome(account)) return accounts.remote.has(account);
    return this.institutions().idOf(account) === this.institutions().id;
  }

  /** Returns the record of a user of this institution. */
  get(account: string): VouchedUser | undefined {
    return this.deps.institutions.loaded()?.get('vouchedUser', account);
  }

  /** Whether an account belongs to this identity, and the source still knows the person. */
  isIdentityOf(account: string, identity: Pick<VouchedIdentity, 'source' | 'subject'>): boolean {
    const user = this.get(account);
    return user?.state === 'active' && user.subject === hashSubject(identity);
  }

  async list(): Promise<VouchedUser[]> {
    const view = await this.institutions().view();
    return [...view.list('vouchedUser')].filter(({ id }) => !this.deps.isErased(id));
  }

  /**
   * Signs in a person whom the caller has authenticated, wherever the account's home is. Creates or claims the account
   * if necessary, and updates its roles.
   * @throws `vouching/*`, admission policy errors, `accounts/deleted`, `directory/away`
   */
  signIn(identity: VouchedIdentity): Promise<SignInResult> {
    return this.mutex.take(hashSubject(identity), async () => {
      await this.institutions().refresh();
      const user =
        (await this.find(hashSubject(identity))) ??
        (await this.findByBoundName(identity)) ??
        (await this.findAwaiting(identity)) ??
        (await this.create(identity));
      await this.confirm(user.id, identity).catch((error: unknown) => {
        // A draining node cannot write the institution's log, and must not lock its users out for that.
        if (user.state !== 'active' || !isDomainError(error, 'accounts/institution-frozen')) throw error;
      });
      return this.open(user.id);
    });
  }

  /** Records that the source knows the user as this identity, and updates the roles and groups that it has granted. */
  confirm(
    account: string,
    identity: Pick<VouchedIdentity, 'source' | 'subject' | 'handle' | 'groups' | 'lapsesAt'>,
  ): Promise<void> {
    const { source, handle = '', groups = NO_GROUPS, lapsesAt = null } = identity;
    return this.change(account, { state: 'active', source, subject: hashSubject(identity), handle, lapsesAt }, groups);
  }

  /** Connects an account for an administrator. Whoever registered its address, or had it before, loses every way in. */
  async connect(account: string, email: string, source: string): Promise<void> {
    // The old password would otherwise work at an older home, and whenever the account becomes an ordinary one again.
    const password = randomHex(this.deps.random, 32);
    await runAdminActionOnUser(this.deps, account, { type: 'set-password', password }).catch((error: unknown) => {
      // An account that is read-only still gets its password from an import.
      if (!isDomainError(error, 'vouching/no-password') && !isDomainError(error, 'log/read-only')) throw error;
    });
    await runAdminActionOnUser(this.deps, account, { type: 'revoke-access', identities: true });
    // From now on, only the person who has this address at the institution gets in.
    await runAdminActionOnUser(this.deps, account, { type: 'verify' });
    await this.expect(account, email, source, 'expected');
  }

  /** Lets the person with this address claim an existing account of this institution, instead of any former person. */
  async expect(
    account: string,
    email: string,
    source: string,
    state: 'optional' | 'expected',
    lapsesAt: number | null = null,
  ): Promise<void> {
    await this.change(account, { state, source, subject: hashAddress(email), handle: '', lapsesAt });
  }

  /**
   * Ends the sessions, keys, linked identities and granted roles of a user whom the source no longer knows. The state is
   * written last, so that a failure is retried. With `identity`, that person can return to an unclaimed account.
   */
  async suspend(account: string, identity?: Pick<VouchedIdentity, 'source' | 'subject' | 'handle'>): Promise<void> {
    try {
      await this.change(account, {}, NO_GROUPS);
    } finally {
      // A draining node cannot withdraw roles, but can still end access.
      if (await this.exists(account))
        await runAdminActionOnUser(this.deps, account, { type: 'revoke-access', identities: true });
    }
    const person = identity && {
      source: identity.source,
      subject: hashSubject(identity),
      handle: identity.handle ?? '',
    };
    await this.change(account, { state: 'suspended', ...person });
  }

  /** Makes the account an ordinary one, which can get a password. It keeps its roles. */
  async release(account: string): Promise<void> {
    if (this.get(account) !== undefined)
      await this.change(account, { state: 'released', subject: '', handle: '', lapsesAt: null });
  }

  private async find(subject: string): Promise<VouchedUser | undefined> {
    const view = this.institutions().loaded();
    for (const user of view ? listRecordGroup(view, BY_SUBJECT, subject) : []) {
      if (await this.exists(user.id)) return user;
    }
    return undefined;
  }

  /** Finds the account that the person got before a search was added to the directory's configuration. */
  private async findByBoundName(identity: VouchedIdentity): Promise<VouchedUser | undefined> {
    const view = this.institutions().loaded();
    if (view === undefined || identity.boundNames === undefined) return undefined;
    const formerSources = Array.from(listRecordGroup(view, BY_BIND_SOURCE, 'all'), ({ source }) => source);
    for (const source of new Set([identity.source, ...formerSources])) {
      if (source !== identity.source && identity.boundSources?.includes(source)) continue;
      for (const subject of [identity.subject, ...identity.boundNames]) {
        const user = await this.find(hashSubject({ source, subject }));
        // Once a check has found the user gone, the name is probably a successor's.
        if (user?.state === 'active' && isSamePerson(user, identity)) return user;
      }
    }
    return undefined;
  }

  /**
   * Finds the unclaimed account that waits for this address, and still has it. If its owner was found to have left, the
   * address is probably a new person's.
   */
  private async findAwaiting({ email, isAddressTyped }: VouchedIdentity): Promise<VouchedUser | undefined> {
    const view = this.institutions().loaded();
    if (isAddressTyped || view === undefined) return undefined;
    for (const user of listRecordGroup(view, BY_SUBJECT, hashAddress(email))) {
      if (user.state === 'suspended' || !(await this.exists(user.id))) continue;
      if ((await this.deps.accounts.byLogin(email))?.account === user.id) return user;
    }
    return undefined;
  }

  private async exists(account: string): Promise<boolean> {
    const { accountLog, accounts, directory, isErased } = this.deps;
    if (isErased(account)) return false;
    if ((await accountLog.view(account, { inPassing: true })).get('account', account) !== undefined) return true;
    const known = await directory.byId(account);
    if (known !== undefined && accounts.isHome(account)) await accounts.ensureCreated(known, ADDRESS_SOURCE);
    return known !== undefined;
  }

  private async create(identity: VouchedIdentity): Promise<Pick<VouchedUser, 'id' | 'state'>> {
    const { accounts, ids, random } = this.deps;
    const email = checkVouchedEmail(identity.email);
    const name = identity.username.toLowerCase().replace(/[^a-z0-9._-]+/g, '-') || 'user';
    if (await accounts.byLogin(email)) throw vouchingErrors('address-taken');
    const namesake = await accounts.byLogin(name);
    if (namesake && this.get(namesake.account)?.state === 'expected') throw vouchingErrors('name-in-doubt');
    if (!identity.mayCreate) throw vouchingErrors('no-account');
    const source = identity.isAddressTyped ? 'directory-user' : ADDRESS_SOURCE;
    accounts.admission.require({ action: 'sign-up', email, source });
    const id = ids.next();
    // The record comes first. After a crash, an account without one would keep its own user from the address.
    await this.confirm(id, { ...identity, groups: NO_GROUPS });
    for (let n = namesake ? 1 : 0; ; n += 1) {
      try {
        const username = name.slice(0, 200) + (n === 0 ? '' : `-${n}`);
        await accounts.signUp({ email, username, password: randomHex(random, 32) }, undefined, source, id);
        return { id, state: 'active' };
      } catch (error) {
        if (isDomainError(error, 'accounts/username-exists') && n < NAMES_TRIED_MAX) continue;
        // After any other failure, the account may exist.
        if (isDomainError(error) && error.kind === 'bad-request') await this.release(id);
        throw error;
      }
    }
  }

  private async open(account: string): Promise<SignInResult> {
    const { accounts, audit } = this.deps;
    if (!accounts.isHome(account)) {
      const { home, handOff } = await sendAdminActionToHome(accounts.remote, account, { type: 'sign-in' });
      await audit?.record({ type: 'sign-in', actor: account, via: 'institution' });
      return { account, home, here: accounts.isHome(account), ...(handOff === undefined ? {} : { handOff }) };
    }
    if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
    return accounts.signedIn(account, 'institution');
  }

  /** Saves the changed fields and, given `groups`, makes the granted roles and groups match them. */
  private change(id: string, fields: Partial<VouchedUser>, groups?: GroupMapping): Promise<void> {
    const { accounts, ids } = this.deps;
    return this.mutex.take(id, async () => {
      const before = this.get(id)?.granted ?? [];
      if (groups === undefined) return this.save(id, fields);
      const newIds = new Map<string, string>();
      const idFor = (key: string) => newIds.get(key) ?? (newIds.set(key, ids.next()).get(key) as string);
      const plan = () => planMemberships(accounts.rights.own(), { account: id, granted: before, groups, idFor });
      // A grant is recorded before it is made, and its record is removed last, so a crash leaves no untracked role.
      let { granted } = plan();
      await this.save(id, { ...fields, granted: [...new Set([...before, ...granted])].sort() });
      await accounts.rights.update(() => {
        const current = plan();
        granted = current.granted;
        return current.changes;
      });
      await this.save(id, { granted });
    });
  }

  private async save(id: string, fields: Partial<VouchedUser>): Promise<void> {
    const {
      state = 'released',
      source = '',
      subject = '',
      handle = '',
      granted = [],
      lapsesAt = null,
    } = this.get(id) ?? {};
    const before = { id, state, source, subject, handle, granted, lapsesAt };
    const after = { ...before, ...fields };
    if (JSON.stringify(after) === JSON.stringify(before)) return;
    await this.institutions().append(() => [createDraftEntry('vouched_user.saved', after)]);
  }

  private institutions() {
    if (this.deps.institutions === undefined) throw new Error("vouched users need the institution's log");
    return this.deps.institutions;
  }
}

/** Whether the record still waits for the person with this address. */
export function isAwaitingAddress({ subject }: VouchedUser, email: string): boolean {
  return subject === hashAddress(email);
}

/** Whether a source is named after a `bind-user` such as `{username}@uni.example`. Adding a search renames it. */
export function isBindSource(source: string): boolean {
  return source.includes('{');
}

/** Whether the record belongs to this person, even if it dates from before the directory was searched. */
export function isSamePerson(user: VouchedUser, identity: VouchedIdentity): boolean {
  const { source } = user;
  const subjects = [identity.subject, ...(identity.boundNames ?? [])];
  if (source !== identity.source && (!isBindSource(source) || isBindSource(identity.source))) return false;
  // A name without a domain may be another person's in another directory.
  const usable = source === identity.source ? subjects : subjects.filter((subject) => /[=@\\]/.test(subject));
  return usable.some((subject) => hashSubject({ source, subject }) === user.subject);
}

function hashSubject({ source, subject }: Pick<VouchedIdentity, 'source' | 'subject'>): string {
  return hash('sha256', JSON.stringify([source, subject]));
}

function hashAddress(email: string): string {
  return hash('sha256', `address ${email.trim().toLowerCase()}`);
}

function checkVouchedEmail(email: string): string {
  try {
    return checkEmail(email);
  } catch (cause) {
    throw vouchingErrors('no-email', {}, { cause });
  }
}
