/**
 * Decides where a typed password may go, and who may have a Galaxy password. An institution's password must reach only
 * its own directory, whereas a Galaxy password is checked by the coordinator.
 */
import type { BlobOwnerAccount } from '../../../protocol/calls/placement.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { getInstitutionRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { checkEmail, checkUsername } from '../account-rules.js';
import type { Accounts, AccountsDeps, SignInResult } from '../accounts.js';
import type { LoginVerifier } from '../auth/logins.js';
import { accountErrors } from '../errors.js';
import { vouchingErrors } from './errors.js';
import { ANY_LDAP_SOURCE, isSamePerson, type VouchedIdentity } from './vouched-users.js';

/** A node that signs users in for its institution. */
export interface SignInSite {
  institution: string;
  url: string;
}

export interface PasswordAttempt {
  login: string;
  password: string;
  /** The client's IP address. */
  from: string;
  /** Whether the request came through the network's address or another node. No directory is then asked. */
  isRelayed?: boolean;
}

export interface LoginNames {
  email: string;
  username: string;
}

/** The account that a login names. */
export interface LoginOwner extends LoginNames {
  account: string;
  isOwn: boolean;
  isVouched: boolean;
  /** Where a vouched user signs in. Undefined on a standalone node. */
  site: SignInSite | undefined;
}

/** The authenticators of Galaxy's auth_conf.xml. */
export interface AuthenticatorChain {
  readonly hasDirectory: boolean;
  /** Returns what the chain allows a user of this institution to do with a Galaxy password. */
  getLocalRights(names: LoginNames): 'none' | 'use' | 'change';
  /** Whether the login may be a directory user's. True if a directory cannot be asked. */
  isListed(login: string, owner: LoginOwner): Promise<boolean>;
  /** Finds who has an address or name in the directories. `isComplete` is false unless all of them can be searched. */
  findNameOwners(field: keyof LoginNames, name: string): Promise<{ owners: VouchedIdentity[]; isComplete: boolean }>;
  /** Returns undefined if the password is to be checked as a Galaxy password. */
  signIn(attempt: PasswordAttempt, owner: LoginOwner | undefined): Promise<SignInResult | undefined>;
  /** Returns undefined if the user is to get an ordinary account. */
  signUp(request: LoginNames & Omit<PasswordAttempt, 'login'>): Promise<SignInResult | undefined>;
}

export interface PasswordRulesDeps extends Pick<AccountsDeps, 'institutions' | 'accountLog' | 'signInSites'> {
  accounts: Pick<Accounts, 'vouched' | 'byLogin' | 'heldByLogin'>;
  logins: Pick<LoginVerifier, 'verifyNobody'>;
}

/** Asks the other members for an account while the coordinator is down. */
type OwnerSearch = () => Promise<BlobOwnerAccount | undefined>;

const SITES_NAMED_MAX = 3;
const NAME_CHECKS = [
  ['email', 'address', checkEmail],
  ['username', 'name', checkUsername],
] as const;

export class PasswordRules {
  /** Set while `accounts.authConf` is. */
  chain: AuthenticatorChain | undefined;

  constructor(private readonly deps: PasswordRulesDeps) {}

  /** Whether any rule applies. Otherwise sign-in needs no further request. */
  get isInUse(): boolean {
    return this.chain !== undefined || this.deps.accounts.vouched.isOffered || this.sites().length > 0;
  }

  /** Lists one node of each institution that signs its users in. This node may be one. */
  sites(): SignInSite[] {
    return this.deps.signInSites?.() ?? [];
  }

  /**
   * Signs a user in. `checkLocally` checks a Galaxy password, and is called only if the password can be one.
   * @throws `vouching/*`, `ldap/*`, `accounts/wrong-login`
   */
  async signIn(attempt: PasswordAttempt, checkLocally: () => Promise<SignInResult>): Promise<SignInResult> {
    let outage: unknown;
    const owner = await this.findOwner(attempt.login, (error) => {
      outage = error;
    });
    const asksChain = !attempt.isRelayed && this.chain?.hasDirectory === true;
    // A name may also be another person's in this institution's directory, but an address cannot.
    if (owner?.isVouched && (!asksChain || (!owner.isOwn && attempt.login.includes('@')))) throw toRedirection(owner);
    try {
      const signedIn = asksChain ? await this.chain?.signIn(attempt, owner) : undefined;
      if (signedIn !== undefined) return signedIn;
      if (owner !== undefined && !owner.isVouched && this.getRights(owner) !== 'none') return await checkLocally();
      await this.deps.logins.verifyNobody();
      throw accountErrors('wrong-login');
    } catch (cause) {
      if (!isDomainError(cause, 'accounts/wrong-login')) throw cause;
      if (owner === undefined && outage !== undefined && !asksChain) throw outage;
      if (owner?.isVouched && !owner.isOwn) throw toRedirection(owner);
      const sites = this.sites();
      if (sites.length === 0 || asksChain) throw cause;
      const named = sites.length > SITES_NAMED_MAX ? 'see the sign-in page' : sites.map(({ url }) => url).join(', ');
      throw vouchingErrors('wrong-login', { sites: named }, { cause });
    }
  }

  /** Whether a request with this login's password may be passed on to the account's home. */
  async mayForward(login: string, isRelayed: boolean, search: OwnerSearch): Promise<boolean> {
    if (!this.isInUse) return true;
    const owner = await this.searchOwner(login, search);
    if (owner === undefined || owner.isVouched) return false;
    return isRelayed || !this.chain?.hasDirectory || !(await this.chain.isListed(login, owner));
  }

  /**
   * Checks that an account of which this node has the log may have a Galaxy password. `change` is a change by the user
   * with the current password, and `mail` a reset that anybody can request.
   * @throws `vouching/no-password`, `vouching/no-local-password`, `vouching/fixed-password`
   */
  async require(account: string, use: 'use' | 'change' | 'set' | 'mail'): Promise<void> {
    const { institutions, accountLog } = this.deps;
    if (use === 'mail' && institutions !== undefined) {
      // A removal from the directory outlasts the institution's last node, whose log may not be loaded since a start.
      await institutions.refresh(account);
      const user = institutions.loaded(institutions.idOf(account))?.get('vouchedUser', account);
      if (user?.state === 'suspended') throw vouchingErrors('no-password');
    }
    if (!this.isInUse) return;
    const { email = '', username = '' } = (await accountLog.view(account)).get('account', account) ?? {};
    const owner = await this.describe({ account, email, username });
    if (owner.isVouched) throw vouchingErrors('no-password');
    const rights = this.getRights(owner);
    if (rights === 'none' && use !== 'set') throw vouchingErrors('no-local-password');
    if (rights === 'use' && use === 'change') throw vouchingErrors('fixed-password');
  }

  /**
   * Checks names that users give themselves. With a colleague's, they would lock that person out or get that person's folder.
   * @throws `vouching/colleagues-name`, `vouching/unchecked-name`, `ldap/away`
   */
  async requireFreeNames(account: string, change: Partial<LoginNames>): Promise<void> {
    if (!this.isInUse) return;
    const { institutions, accountLog } = this.deps;
    const { email = '', username = '' } = (await accountLog.view(account)).get('account', account) ?? {};
    const owner = await this.describe({ account, email, username });
    const user = institutions.loaded(institutions.idOf(account))?.get('vouchedUser', account);
    for (const [field, what, check] of NAME_CHECKS) {
      const typed = change[field];
      if (typed === undefined || typed.trim().toLowerCase() === owner[field].toLowerCase()) continue;
      const found = await this.chain?.findNameOwners(field, check(typed));
      if (found?.owners.some((identity) => user === undefined || !isSamePerson(user, identity)))
        throw vouchingErrors('colleagues-name', { what });
      // A proxy can never be asked, so its users would otherwise never choose a public name.
      const needsCheck = owner.isVouched && (field === 'email' || user?.source.startsWith(ANY_LDAP_SOURCE));
      if (needsCheck && !(owner.isOwn && found?.isComplete)) throw vouchingErrors('unchecked-name', { what });
    }
  }

  /** Whether this node's copy of the institution's log says that the user has not been vouched for in time. */
  isOverdue(account: string, now: number): boolean {
    const { institutions } = this.deps;
    return now >= (institutions.loaded(institutions.idOf(account))?.get('vouchedUser', account)?.lapsesAt ?? Infinity);
  }

  /** Returns an overdue user if the access has really lapsed. It does not while no node could renew it. */
  async findLapsed(account: string, now: number): Promise<LoginOwner | undefined> {
    const owner = await this.describe({ account, email: '', username: '' });
    if (!owner.isVouched) return undefined;
    // The user may have signed in at another node a moment ago.
    await this.deps.institutions.refresh(account, 0);
    return this.isOverdue(account, now) ? owner : undefined;
  }

  /** Finds the account with this login, even if only other members have its log and the coordinator is down. */
  async searchOwner(login: string, search: OwnerSearch): Promise<LoginOwner | undefined> {
    const owner = await this.findOwner(login);
    const found = owner === undefined ? await search() : undefined;
    return found === undefined ? owner : this.describe({ ...found, email: '', username: '' });
  }

  /** Finds the account with this address or public name. While the coordinator is down, only local logs are searched. */
  private async findOwner(login: string, onOutage?: (error: unknown) => void): Promise<LoginOwner | undefined> {
    const { accounts, accountLog } = this.deps;
    const known = await accounts.byLogin(login).catch(async (error: unknown) => {
      if (!isDomainError(error, 'directory/away')) throw error;
      onOutage?.(error);
      const account = await accounts.heldByLogin(login);
      const record = account && (await accountLog.view(account)).get('account', account);
      return record ? { account: record.id, email: record.email, username: record.username } : undefined;
    });
    return known && this.describe(known);
  }

  private async describe(known: LoginNames & { account: string; origin?: string | undefined }): Promise<LoginOwner> {
    const { institutions, accounts } = this.deps;
    const { account, email, username, origin } = known;
    if (origin === undefined) await institutions.affiliations.learn(account);
    const log = origin === undefined ? institutions.idOf(account) : institutions.idOfNode(origin);
    const isOwn = log === institutions.id;
    const site = this.sites().find(({ institution }) => getInstitutionRoleGroupQuotaLogId(institution) === log);
    // Once no node signs in for the institution, its users can get passwords, or they would be locked out for ever.
    const isServed = log !== undefined && (site !== undefined || (isOwn && accounts.vouched.isOffered));
    const state = isServed ? (await institutions.view(log))?.get('vouchedUser', account)?.state : undefined;
    const isVouched = state === 'expected' || state === 'active' || state === 'suspended';
    return { account, email, username, isOwn, isVouched, site: isVouched ? site : undefined };
  }

  private getRights(owner: LoginOwner): 'none' | 'use' | 'change' {
    return owner.isOwn && this.chain !== undefined ? this.chain.getLocalRights(owner) : 'change';
  }
}

function toRedirection({ site }: LoginOwner) {
  return vouchingErrors('other-place', { url: site?.url ?? "the own address of the institution's node" });
}
