/** Decides from a node's options whether anonymous users may use it. */
import { hasSignUpOrSignInRestrictions, type SignUpAndSignInRules } from './admission/policy.js';
import type { AnonymousUsersDeps } from './anonymous-users.js';

/** Returns the rules for new and existing anonymous accounts. `options` is read at each call. */
export function createAnonymousRules(
  options: SignUpAndSignInRules & { requireLogin: boolean | null },
  reachability: { readonly isReachable: boolean },
  isStandalone: () => boolean,
): Pick<AnonymousUsersDeps, 'mayCome' | 'mayStay'> {
  // Anonymous use would bypass the admission rules, so with any of those the operator must allow it explicitly.
  const isRestricted = () => hasSignUpOrSignInRestrictions(options);
  return {
    mayCome: () => isStandalone() && !(options.requireLogin ?? (isRestricted() || reachability.isReachable)),
    mayStay: () => !(options.requireLogin ?? isRestricted()),
  };
}
