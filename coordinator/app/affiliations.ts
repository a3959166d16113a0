/** Finds the accounts whose e-mail domain another institution names, for `galaxy-coordinator affiliations`. */
import { getEmailDomain } from '../../protocol/runtime/text/email-domain.js';
import { institutionOfAccount } from '../../protocol/trust/institution.js';
import { namesEmailDomain } from '../members/institution-offers.js';
import type { CoordinatorCore } from './core.js';

export interface DoubtfulAffiliations {
  accounts: { email: string; username: string; institution: string | null; suggested: string[] }[];
  /** Number of further accounts beyond the limit of the list. */
  omitted: number;
}

const ACCOUNTS_LISTED_MAX = 10_000;

export async function listDoubtfulAffiliations({
  registry,
  directory,
  members,
}: Pick<CoordinatorCore, 'registry' | 'directory' | 'members'>): Promise<DoubtfulAffiliations> {
  const records = registry
    .list()
    .map(({ record }) => record)
    .filter(({ state }) => state !== 'drained' && state !== 'revoked');
  const namesByDomain = new Map<string, string[]>();
  const found: DoubtfulAffiliations = { accounts: [], omitted: 0 };
  for await (const account of directory.accounts()) {
    const { email, username } = account;
    const domain = getEmailDomain(email);
    const suggested = namesByDomain.get(domain) ?? [
      ...new Set(records.filter((record) => namesEmailDomain(record, domain)).map(({ name }) => name)),
    ];
    namesByDomain.set(domain, suggested);
    const institution = institutionOfAccount(account, members) ?? null;
    if (suggested.length === 0 || suggested.some((name) => name === institution)) continue;
    if (found.accounts.length < ACCOUNTS_LISTED_MAX) found.accounts.push({ email, username, institution, suggested });
    else found.omitted += 1;
  }
  return found;
}
