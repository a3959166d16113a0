/** The `doctor` check of accounts whose address nobody has proved. */
import type { UnprovedUser } from '../../node/commands/unproved-users.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

const NAMED_MAX = 10;

export function assessAddresses(users: readonly UnprovedUser[]): DoctorCheckResult {
  if (users.length === 0) return createDoctorOkResult("Every user's address is proved.");
  const trusted = users.filter(({ keepsAccess }) => keepsAccess);
  const limited = users.filter(({ keepsAccess }) => !keepsAccess);
  const limits = `No share by address reaches ${listAccounts(limited)}, for lack of proof.`;
  if (trusted.length === 0) return createDoctorOkResult(limits);
  return createDoctorWarning(
    `Nobody has proved the address of ${listAccounts(trusted)}, which can still get shares by address and use your file sources.` +
      (limited.length > 0 ? ` ${limits}` : ''),
    '`galaxy-node user unproved` lists all. Run `galaxy-node user verify EMAIL` for each person whom you know, and `user disable` for the others.',
  );
}

function listAccounts(users: readonly UnprovedUser[]): string {
  const named = users.slice(0, NAMED_MAX).map(({ email }) => sanitiseForDisplay(email));
  return `${pluralise(users.length, 'account')} (${named.join(', ')}${users.length > NAMED_MAX ? ', …' : ''})`;
}
