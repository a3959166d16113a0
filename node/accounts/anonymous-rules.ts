/** Decides from a node's options whether anonymous users may use it. */
import { hasSignUpOrSignInRestrictions, type SignUpAndSignInRules } from './admission/policy.js';
import { type AnonymousUsersDeps, allowsAnonymousUsers } from './anonymous-users.js';

/** Returns the rules for new and existing anonymous accounts. `options` is read at each call. */
export function createAnonymousRules(
  options: SignUpAndSignInRules & Parameters<typeof allowsAnonymousUsers>[0],
  isStandalone: () => boolean,
): Pick<AnonymousUsersDeps, 'mayCome' | 'mayStay'> {
  // Anonymous use would bypass the admission rules, so with any of those the operator must allow it explicitly.
  const isRestricted = () => hasSignUpOrSignInRestrictions(options);
  return {
    mayCome: () => isStandalone() && (isRestricted() ? options.requireLogin === false : allowsAnonymousUsers(options)),
    mayStay: () => !(options.requireLogin ?? isRestricted()),
  };
}
