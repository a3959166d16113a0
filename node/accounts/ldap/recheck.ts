/** Compares the vouched users with their directory: updates their roles, and ends the access of those who have left. */
import type { VouchedUser } from '../../../protocol/account/kinds/vouched-user.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { Accounts } from '../accounts.js';
import type { LoginNames } from '../vouching/password-rules.js';
import { ANY_LDAP_SOURCE, isAwaitingAddress, isBindSource, isSamePerson } from '../vouching/vouched-users.js';
import type { LdapAuthenticators } from './authenticators.js';
import type { LdapFinder, LdapPerson } from './directory.js';

export interface LdapCheckDeps {
  accounts: Pick<Accounts, 'vouched'>;
  /** Returns an account's names, wherever its home is. */
  namesOf: (account: string) => Promise<LoginNames | undefined>;
  log: Logger;
}

export interface LdapCheckReport {
  checked: number;
  /** The accounts that lost their sessions and keys. */
  revoked: string[];
  /** The accounts that are missing but keep their access, because too many are missing at once. */
  spared: string[];
  problems: string[];
}

interface LdapCheckOptions {
  signal: AbortSignal;
  /** Whether missing users lose their access however many they are. */
  isForced: boolean;
  /** The accounts that the last check spared. */
  spared: ReadonlySet<string>;
}

/** What the directories say of a user. `unclear` changes nothing. */
type Finding = LdapPerson | 'missing' | 'unclear';

const FEW_MISSING = 10;

/** Whether so many users are missing that a fault of the directory is the likelier cause. */
export function isMassDisappearance(missing: number, all: number): boolean {
  if (missing > FEW_MISSING) return missing > all / 5;
  return missing > 1 && missing > all / 2;
}

/** Selects the missing users who keep their access: only those who vanished together, and only while they are many. */
export function selectSpared(missing: readonly string[], all: number, sparedBefore: ReadonlySet<string>): Set<string> {
  const earlier = missing.filter((account) => sparedBefore.has(account));
  const isNewMass = isMassDisappearance(missing.length - earlier.length, all - earlier.length);
  const spared = isNewMass ? missing : earlier;
  return new Set(isMassDisappearance(spared.length, all) ? spared : []);
}

/** Runs one check. */
export async function checkVouchedUsers(
  deps: LdapCheckDeps,
  chain: Pick<LdapAuthenticators, 'listDirectories'>,
  options: LdapCheckOptions,
): Promise<LdapCheckReport> {
  const report: LdapCheckReport = { checked: 0, revoked: [], spared: [], problems: [] };
  // Accounts that nobody has claimed yet are counted apart, because an import brings many whose users left long ago.
  const bySource = new Map<string, VouchedUser[]>();
  // The configuration has its own warning for a directory that cannot be searched.
  const unsearched = new Set<string>();
  for (const { settings } of chain.listDirectories()) {
    if (settings.isCheckable) bySource.set(settings.source, []).set(ANY_LDAP_SOURCE, []);
    else unsearched.add(settings.source);
  }
  let unchecked = 0;
  for (const user of await deps.accounts.vouched.list()) {
    const isActive = user.state === 'active';
    const isDue = isActive
      ? user.handle !== '' || !unsearched.has(user.source)
      : ['optional', 'expected'].includes(user.state);
    if (isDue && isBindSource(user.source) && bySource.size > 0 && !bySource.has(user.source))
      bySource.set(user.source, []);
    const users = isDue ? bySource.get(user.source) : undefined;
    if (users !== undefined) users.push(user);
    else if (isActive && user.source.startsWith(ANY_LDAP_SOURCE) && !unsearched.has(user.source)) unchecked += 1;
  }
  for (const [source, users] of bySource) {
    try {
      const findings = await findUsers(deps, chain, source, users, options);
      unchecked += users.filter(
        (user) => user.state === 'active' && (findings.get(user) ?? 'unclear') === 'unclear',
      ).length;
      await applyFindings(deps, findings, report, options);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      report.problems.push(`${error.message} Nobody has lost access.`);
      for (const { id } of users) if (options.spared.has(id)) report.spared.push(id);
    }
  }
  if (unchecked > 0)
    report.problems.push(
      `${pluralise(unchecked, 'user')} cannot be checked, because accounts.authConf no longer has their directory, or its search has not found them by their id since they signed in.`,
    );
  if (report.spared.length > 0)
    report.problems.push(
      `${pluralise(report.spared.length, 'user')} disappeared from the directory at once, and keep their access.`,
    );
  return { ...report, problems: [...new Set(report.problems)] };
}

/** Asks every directory before anything changes, so that a failure half way revokes nobody. */
async function findUsers(
  deps: LdapCheckDeps,
  chain: Pick<LdapAuthenticators, 'listDirectories'>,
  source: string,
  users: readonly VouchedUser[],
  { signal, isForced }: LdapCheckOptions,
): Promise<Map<VouchedUser, Finding>> {
  const findings = new Map<VouchedUser, Finding>();
  if (users.length === 0) return findings;
  for (const directory of chain.listDirectories()) {
    const { isCheckable, isClosed } = directory.settings;
    const mayBeSource = source === directory.settings.source || isBindSource(source);
    if (source !== ANY_LDAP_SOURCE && !(mayBeSource && isCheckable)) continue;
    const ask = async (find: LdapFinder) => {
      for (const user of users) {
        const before = findings.get(user);
        if (typeof before === 'object' && before.standing === 'admitted') continue;
        let found: Finding | undefined;
        if (user.handle !== '') found = await findByHandle(user, find);
        else {
          const names = await deps.namesOf(user.id);
          if (!names || !chain.listDirectories(names).some(({ settings }) => settings === directory.settings)) continue;
          if (!isCheckable || isClosed) found = 'unclear';
          else if (user.state === 'active') found = await findWithoutHandle(user, names, find, isForced);
          else found = await findUnclaimed(user, names, find);
        }
        if (
          before === undefined ||
          before === 'missing' ||
          (typeof found === 'object' &&
            (found.standing === 'admitted' || (before === 'unclear' && user.state === 'active')))
        )
          findings.set(user, found);
      }
    };
    await (isCheckable ? directory.lookUp(signal, ask) : ask(async () => undefined));
  }
  return findings;
}

async function findByHandle(user: VouchedUser, find: LdapFinder): Promise<Finding> {
  const person = await find(user.handle);
  return person !== undefined && isEntryOf(user, person) ? person : 'missing';
}

/** Whether the entry that a user's handle finds is still that person's. Unlike an id, a DN can pass to a successor. */
export function isEntryOf(user: VouchedUser, { identity }: LdapPerson): boolean {
  return !isNameHandle(user.handle) || isSamePerson(user, identity);
}

export function isNameHandle(handle: string): boolean {
  return /^(entryDN|distinguishedName)=/.test(handle);
}

/** Looks for a user who last signed in before the directory could be searched. */
async function findWithoutHandle(
  user: VouchedUser,
  names: LoginNames,
  find: LdapFinder,
  isForced: boolean,
): Promise<Finding> {
  const person = await find(names, (identity) => isSamePerson(user, identity)).catch(toUnclear);
  if (person === 'unclear') return person;
  if (person !== undefined && isSamePerson(user, person.identity)) return person;
  if (person?.standing === 'admitted') return 'unclear';
  // Nothing shows that this directory is the one to which the user was bound.
  return person === undefined && isBindSource(user.source) && !isForced ? 'unclear' : 'missing';
}

async function findUnclaimed(user: VouchedUser, names: LoginNames, find: LdapFinder): Promise<Finding> {
  try {
    const person = await find(names);
    // An account that may still use its own password need not be in the directory.
    if (user.state === 'optional' && person?.standing !== 'admitted') return 'unclear';
    if (person === undefined) return 'missing';
    return [person.identity.email, names.email].every((email) => isAwaitingAddress(user, email)) ? person : 'unclear';
  } catch (error) {
    return toUnclear(error);
  }
}

function toUnclear(error: unknown): 'unclear' {
  if (isDomainError(error, 'ldap/ambiguous')) return 'unclear';
  throw error;
}

async function applyFindings(
  { accounts: { vouched }, log }: LdapCheckDeps,
  findings: ReadonlyMap<VouchedUser, Finding>,
  report: LdapCheckReport,
  options: LdapCheckOptions,
): Promise<void> {
  const clear = [...findings].flatMap(([user, found]) =>
    found === 'unclear'
      ? []
      : { user, ...(found === 'missing' ? { standing: 'outside', identity: undefined } : found) },
  );
  const missing = clear.filter(({ standing }) => standing === 'outside').map(({ user }) => user.id);
  const spared = selectSpared(options.isForced ? [] : missing, clear.length, options.spared);
  report.checked += findings.size;
  let failures = 0;
  let reason = '';
  for (const { user, standing, identity } of clear) {
    options.signal.throwIfAborted();
    // A sign-in or an administrator may have changed the record since the directory was asked.
    const { state, subject } = vouched.get(user.id) ?? {};
    if (state !== user.state || subject !== user.subject) continue;
    try {
      if (spared.has(user.id)) report.spared.push(user.id);
      else if (standing !== 'admitted') {
        await vouched.suspend(user.id, identity);
        report.revoked.push(user.id);
        log.info({ account: user.id }, 'revoked the sessions and keys of a user who has left the directory');
      } else if (identity !== undefined) await vouched.confirm(user.id, identity);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      failures += 1;
      reason = describeError(error);
    }
  }
  if (failures > 0)
    report.problems.push(`The access of ${pluralise(failures, 'user')} could not be updated: ${reason}`);
}
