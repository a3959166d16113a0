/** Compares the vouched users with their directory: updates their roles, and ends the access of those who have left. */
import type { VouchedUser } from '../../../protocol/account/kinds/vouched-user.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { Accounts } from '../accounts.js';
import type { LoginNames } from '../vouching/password-rules.js';
import { isAwaitingAddress } from '../vouching/vouched-users.js';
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

/** What the directories say of a user. `unclear` changes nothing. */
type Finding = LdapPerson | 'missing' | 'unclear';

/** The source of accounts that any directory may claim. */
export const ANY_LDAP_SOURCE = 'ldap';
const FEW_MISSING = 10;

/** Whether so many users are missing that a fault of the directory is the likelier cause. */
export function isMassDisappearance(missing: number, all: number): boolean {
  if (missing > FEW_MISSING) return missing > all / 5;
  return missing > 1 && missing > all / 2;
}

/** Runs one check. With `isForced`, missing users lose their access however many they are. */
export async function checkVouchedUsers(
  deps: LdapCheckDeps,
  chain: Pick<LdapAuthenticators, 'listDirectories'>,
  { signal, isForced }: { signal: AbortSignal; isForced: boolean },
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
    const isDue = user.state === 'active' ? user.handle !== '' : ['optional', 'expected'].includes(user.state);
    const users = isDue ? bySource.get(user.source) : undefined;
    if (users !== undefined) users.push(user);
    else if (user.state === 'active' && user.source.startsWith(ANY_LDAP_SOURCE) && !unsearched.has(user.source))
      unchecked += 1;
  }
  if (unchecked > 0)
    report.problems.push(
      `${pluralise(unchecked, 'user')} cannot be checked, because accounts.authConf no longer has their directory, or its search has not found them by their id since they signed in.`,
    );
  for (const [source, users] of bySource) {
    try {
      const findings = await findUsers(deps, chain, source, users, signal);
      await applyFindings(deps, findings, report, { signal, isForced });
    } catch (error) {
      if (!isDomainError(error)) throw error;
      report.problems.push(`${error.message} Nobody has lost access.`);
    }
  }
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
  signal: AbortSignal,
): Promise<Map<VouchedUser, Finding>> {
  const findings = new Map<VouchedUser, Finding>();
  if (users.length === 0) return findings;
  for (const directory of chain.listDirectories()) {
    if (source !== ANY_LDAP_SOURCE && (source !== directory.settings.source || !directory.settings.isCheckable))
      continue;
    const ask = async (find: LdapFinder) => {
      for (const user of users) {
        const before = findings.get(user);
        if (typeof before === 'object' && before.standing === 'admitted') continue;
        let found: Finding | undefined;
        if (user.state === 'active') found = (await find(user.handle)) ?? 'missing';
        else {
          const names = await deps.namesOf(user.id);
          if (!names || !chain.listDirectories(names).some(({ settings }) => settings === directory.settings)) continue;
          found = directory.settings.isCheckable ? await findUnclaimed(user, names, find) : 'unclear';
        }
        if (
          before === undefined ||
          before === 'missing' ||
          (typeof found === 'object' && found.standing === 'admitted')
        )
          findings.set(user, found);
      }
    };
    await (directory.settings.isCheckable ? directory.lookUp(signal, ask) : ask(async () => undefined));
  }
  return findings;
}

async function findUnclaimed(user: VouchedUser, names: LoginNames, find: LdapFinder): Promise<Finding> {
  try {
    const person = await find(names);
    // An account that may still use its own password need not be in the directory.
    if (user.state === 'optional' && person?.standing !== 'admitted') return 'unclear';
    if (person === undefined) return 'missing';
    return [person.identity.email, names.email].every((email) => isAwaitingAddress(user, email)) ? person : 'unclear';
  } catch (error) {
    if (isDomainError(error, 'ldap/ambiguous')) return 'unclear';
    throw error;
  }
}

async function applyFindings(
  { accounts: { vouched }, log }: LdapCheckDeps,
  findings: ReadonlyMap<VouchedUser, Finding>,
  report: LdapCheckReport,
  { signal, isForced }: { signal: AbortSignal; isForced: boolean },
): Promise<void> {
  const clear = [...findings].flatMap(([user, found]) =>
    found === 'unclear'
      ? []
      : { user, ...(found === 'missing' ? { standing: 'outside', identity: undefined } : found) },
  );
  const missing = clear.filter(({ standing }) => standing === 'outside').length;
  const isSparing = !isForced && isMassDisappearance(missing, clear.length);
  report.checked += findings.size;
  let failures = 0;
  let reason = '';
  for (const { user, standing, identity } of clear) {
    signal.throwIfAborted();
    // A sign-in or an administrator may have changed the record since the directory was asked.
    const { state, subject } = vouched.get(user.id) ?? {};
    if (state !== user.state || subject !== user.subject) continue;
    try {
      if (standing === 'outside' && isSparing) report.spared.push(user.id);
      else if (standing !== 'admitted') {
        await vouched.suspend(user.id, identity);
        report.revoked.push(user.id);
        log.info({ account: user.id }, 'revoked the sessions and keys of a user who has left the directory');
      } else if (identity !== undefined && !(isSparing && state === 'active')) await vouched.confirm(user.id, identity);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      failures += 1;
      reason = describeError(error);
    }
  }
  if (failures > 0)
    report.problems.push(`The access of ${pluralise(failures, 'user')} could not be updated: ${reason}`);
}
