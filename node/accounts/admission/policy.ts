/** The institution's rules for who gets an account, how users sign in, and which addresses they may have. Pure. */
import type { AddressProof } from '../../../protocol/account/address-proof.js';
import type { AnnouncedSignUpRules } from '../../../protocol/calls/register.js';
import type { DomainError } from '../../../protocol/runtime/errors.js';
import { emailDomainSchema, getEmailDomain, matchesEmailDomain } from '../../../protocol/runtime/text/email-domain.js';
import { accountErrors } from '../errors.js';

/** The options of a node that the policy reads. */
export interface SignUpAndSignInRules {
  allowRegistration: boolean | null;
  'accounts.providerOnly': boolean;
  'accounts.emailDomains': readonly string[] | null;
  'accounts.verifyEmail': boolean;
  'accounts.termsUrl': string | null;
  'mail.server': string | null;
}

export const OPEN_SIGN_UP_AND_SIGN_IN_RULES: SignUpAndSignInRules = {
  allowRegistration: true,
  'accounts.providerOnly': false,
  'accounts.emailDomains': null,
  'accounts.verifyEmail': true,
  'accounts.termsUrl': null,
  'mail.server': null,
};

/**
 * The source of an e-mail address. A `participant` is a user with a course's link. A `verifying-provider` also stated
 * that it has verified the address. `institution` is the institution's directory or proxy, and a `directory-user` has
 * signed in there, but typed the address.
 */
export type EmailAddressSource =
  | 'user'
  | 'participant'
  | 'provider'
  | 'verifying-provider'
  | 'directory-user'
  | 'institution'
  | 'invitation'
  | 'admin';

/** The registration mode of a node. A user with an invitation can register in every mode, including `closed`. */
export type Registration = 'open' | 'invited' | 'closed';

/** Unless the administrator has decided, strangers may register only where their address can be proved. */
export function getRegistration(rules: SignUpAndSignInRules, isReachable: boolean): Registration {
  if (rules.allowRegistration !== null) return rules.allowRegistration ? 'open' : 'closed';
  return !isReachable || needsEmailVerification(rules, 'user') ? 'open' : 'invited';
}

export type SignUpOrSignInPolicyRequest =
  | { action: 'sign-up' | 'change-email'; email: string; source: EmailAddressSource }
  | { action: 'use-password' | 'unlink-identity' };

export { emailDomainSchema };

/** Returns the error with which the rules reject a request, or undefined. Administrators may assign any address. */
export function getSignUpOrSignInRuleError(
  rules: SignUpAndSignInRules,
  request: SignUpOrSignInPolicyRequest,
  isReachable: boolean,
): DomainError | undefined {
  const providerOnly = rules['accounts.providerOnly'];
  if (!('email' in request)) return providerOnly ? accountErrors('provider-only') : undefined;
  const { action, email, source } = request;
  if (source === 'admin') return undefined;
  if (source === 'invitation') return providerOnly ? accountErrors('provider-only') : undefined;
  const registration = action === 'sign-up' ? getRegistration(rules, isReachable) : 'open';
  // As in Galaxy, closing the registration does not stop the newcomers of a directory or proxy.
  if (registration === 'closed' && source !== 'institution') return accountErrors('no-registration');
  if (providerOnly && isTypedByStranger(source))
    return accountErrors(action === 'sign-up' ? 'provider-only' : 'email-fixed');
  if (registration === 'invited' && source === 'user') return accountErrors('not-invited');
  const domains = rules['accounts.emailDomains'];
  if (domains === null || matchesEmailDomain(getEmailDomain(email), domains)) return undefined;
  return accountErrors('email-domain', { domains: domains.join(', ') });
}

/** Summarises whom a node admits, for the coordinator. `isVouching` means that it has a directory or a sign-in proxy. */
export function summariseSignUpRules(
  rules: SignUpAndSignInRules & { 'openid.providers': readonly unknown[] },
  isVouching: boolean,
): AnnouncedSignUpRules {
  const domains = rules['accounts.emailDomains'];
  return {
    takesPasswords: getRegistration(rules, true) === 'open' && !rules['accounts.providerOnly'],
    hasOwnSignIn: isVouching || (rules.allowRegistration !== false && rules['openid.providers'].length > 0),
    domains: domains && [...domains],
  };
}

/** The options that `summariseSignUpRules` reads. */
export const ANNOUNCED_SIGN_UP_OPTIONS = [
  'allowRegistration',
  'accounts.emailDomains',
  'accounts.providerOnly',
  'accounts.verifyEmail',
  'mail.server',
  'openid.providers',
] as const;

/** Whether an address must be confirmed with a mailed link. */
export function needsEmailVerification(rules: SignUpAndSignInRules, source: EmailAddressSource): boolean {
  if (!rules['accounts.verifyEmail'] || rules['mail.server'] === null) return false;
  // Some providers let users type any address, which matters when the address decides who is admitted.
  const mayBeTyped = source === 'provider' || source === 'directory-user';
  return isTypedByStranger(source) || (mayBeTyped && rules['accounts.emailDomains'] !== null);
}

export function isTypedByStranger(source: EmailAddressSource): boolean {
  return source === 'user' || source === 'participant';
}

/** Whether a stranger may get an account. A provider may be a public one, and an unconfirmed domain proves nothing. */
export function isSignUpOpenToAnyone(rules: SignUpAndSignInRules): boolean {
  return (
    rules.allowRegistration !== false &&
    (rules['accounts.emailDomains'] === null || !needsEmailVerification(rules, 'user'))
  );
}

/** Whether any admission rule is set that anonymous use would bypass. */
export function hasSignUpOrSignInRestrictions(rules: SignUpAndSignInRules): boolean {
  return (
    rules['accounts.providerOnly'] || rules['accounts.emailDomains'] !== null || rules['accounts.termsUrl'] !== null
  );
}

/**
 * Rejects options with which no user could sign in.
 * @throws `accounts/no-provider`
 */
export function assertOptionsAllowSignIn(
  options: SignUpAndSignInRules & {
    'openid.providers': readonly unknown[];
    'accounts.authConf'?: string | null;
    'accounts.proxySignIn'?: object | null;
  },
): void {
  if (options['accounts.authConf'] || options['accounts.proxySignIn']) return;
  if (options['accounts.providerOnly'] && options['openid.providers'].length === 0) throw accountErrors('no-provider');
}

export function getProofOfSource(source: EmailAddressSource): AddressProof {
  if (isTypedByStranger(source)) return 'none';
  return source === 'directory-user' ? 'person' : 'address';
}
