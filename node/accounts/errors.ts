/** What can go wrong with accounts. The sentences are Galaxy's own where its clients show or test them. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const accountErrors = defineErrors('accounts', {
  invalid: { kind: 'bad-request', say: '{message}', mend: '' },
  'email-exists': { kind: 'bad-request', say: "User with email '{email}' already exists.", mend: '' },
  'username-exists': { kind: 'bad-request', say: 'Public name is taken; please choose another.', mend: '' },
  'wrong-login': { kind: 'unauthenticated', say: 'No such user or invalid password.', mend: '' },
  'wrong-password': { kind: 'bad-request', say: 'Invalid current password.', mend: '' },
  'too-many-attempts': {
    kind: 'too-many',
    say: 'Too many failed sign-ins for this account or from this address.',
    mend: 'Wait a few minutes and try again.',
  },
  busy: { kind: 'unavailable', say: 'Too many sign-ins wait to be checked.', mend: 'Try again in a few seconds.' },
  'institution-frozen': {
    kind: 'unavailable',
    say: "This node is being drained, and no longer changes its institution's rights or libraries.",
    mend: 'Make the change at another node of the institution, or cancel the drain.',
  },
  'no-registration': {
    kind: 'forbidden',
    say: 'User registration is disabled. Please contact the local Galaxy administrator for an account.',
    mend: '',
  },
  'provider-only': {
    kind: 'forbidden',
    say: "Users of this institution sign in only with the institution's login, not with a Galaxy password.",
    mend: "Use the login button on the sign-in page of your institution's Galaxy. Scripts use an API key.",
  },
  'no-provider': {
    kind: 'bad-request',
    say: 'The option accounts.providerOnly is set and openid.providers is empty, so nobody could sign in.',
    mend: 'Configure a provider, or turn accounts.providerOnly off.',
  },
  'email-domain': {
    kind: 'forbidden',
    say: 'This Galaxy accepts only e-mail addresses at {domains}.',
    mend: 'Use such an address, or ask the administrator.',
  },
  'email-fixed': {
    kind: 'forbidden',
    say: "Your e-mail address comes from the institution's login.",
    mend: 'Ask the administrator to change it.',
  },
  'verify-email': {
    kind: 'forbidden',
    say: 'The e-mail address of this account has not been confirmed.',
    mend: 'Open the link that was mailed to it, or sign in with a browser to get a new link.',
  },
  'accept-terms': {
    kind: 'forbidden',
    say: 'This account has not accepted the terms of use.',
    mend: 'Open or reload this Galaxy in a browser, and accept them.',
  },
  'bad-verification': {
    kind: 'bad-request',
    say: 'This link has expired, is incomplete, or belongs to another account.',
    mend: 'Sign in to the account that asked for it, or ask for a new link.',
  },
  'already-verified': { kind: 'bad-request', say: 'The address of this account needs no confirmation.', mend: '' },
  'cannot-verify': {
    kind: 'not-implemented',
    say: 'This Galaxy cannot send e-mail.',
    mend: 'Its administrator can confirm an address with `galaxy-node user verify`.',
  },
  'too-many-mails': {
    kind: 'too-many',
    say: 'Too many links were requested for this account or from this network address.',
    mend: 'Wait five minutes and try again.',
  },
  'unverified-admin': {
    kind: 'conflict',
    say: 'Somebody registered {email} without confirming the address, so the account was not made an administrator.',
    mend: 'If the account belongs to the right person, run `galaxy-node user verify` first.',
  },
  'no-mail': {
    kind: 'not-implemented',
    say: 'This Galaxy cannot send e-mail.',
    mend: 'Ask its administrator for a link with which you choose a new password.',
  },
  'bad-link': {
    kind: 'bad-request',
    say: 'This link to choose a new password is not good: it was used, is too old, or is incomplete.',
    mend: 'Ask for a new one.',
  },
  'identity-taken': {
    kind: 'conflict',
    say: 'This identity opens another account already.',
    mend: 'Sign in to that one and disconnect it there first.',
  },
  'identity-not-linked': {
    kind: 'forbidden',
    say: 'An account with your e-mail address exists, but this identity is not connected to it.',
    mend: 'Ask the administrator for a sign-in link (`galaxy-node user link`), then connect the identity in your preferences.',
  },
  'identity-worn': {
    kind: 'conflict',
    say: 'This identity was connected and disconnected {max} times; it cannot be connected any more.',
    mend: 'Use another one, or your password.',
  },
  'no-identity': { kind: 'not-found', say: 'No identity of "{provider}" opens this account.', mend: '' },
  acts: {
    kind: 'bad-request',
    say: 'You cannot act as this user: it is you, or you act as somebody already.',
    mend: 'Go back to your own account first.',
  },
  deleted: {
    kind: 'unauthenticated',
    say: 'This account has been marked deleted, contact the local Galaxy administrator to restore the account.',
    mend: '',
  },
  'too-many-visitors': {
    kind: 'too-many',
    say: 'This node keeps the histories of {max} visitors already.',
    mend: 'Sign up, or sign in.',
  },
  'not-found': { kind: 'not-found', say: 'There is no user with id {id} here.', mend: '' },
  'not-deleted': {
    kind: 'bad-request',
    say: "User '{email}' has not been deleted, so they cannot be purged.",
    mend: 'Delete the user first.',
  },
  'is-purged': { kind: 'conflict', say: "User '{email}' has been purged, so they cannot be undeleted.", mend: '' },
  'no-role': { kind: 'not-found', say: 'There is no role with id {id} here.', mend: '' },
  'no-group': { kind: 'not-found', say: 'There is no group with id {id} here.', mend: '' },
  'no-quota': { kind: 'not-found', say: 'There is no quota with id {id} here.', mend: '' },
  'over-quota': {
    kind: 'forbidden',
    say: 'You are over your disk quota: you keep {used} and may keep {limit}.',
    mend: 'Delete datasets that you do not need permanently, or ask the administrator for more room.',
  },
  // Galaxy takes it for a wrong parameter, where for roles and groups it is a conflict.
  'quota-exists': {
    kind: 'bad-request',
    say: 'There is a quota with the name "{name}" already.',
    mend: 'Choose another.',
  },
  'name-taken': { kind: 'conflict', say: 'There is a {kind} with the name "{name}" already.', mend: 'Choose another.' },
  'too-many': { kind: 'conflict', say: 'There are {max} of the kind {kind} already.', mend: 'Remove some first.' },
  'other-institution': {
    kind: 'forbidden',
    say: 'This user belongs to another institution; nothing was changed.',
    mend: 'Ask an administrator of that institution.',
  },
  unconfirmed: {
    kind: 'unavailable',
    say: 'This account is at home on another node, and no node that holds its log responds.',
    mend: 'Try again later. The master key and the command line still administer this node.',
  },
  'home-silent': {
    kind: 'unavailable',
    say: "The user's home node did not confirm the change.",
    mend: 'Check the account and try again, or bring it to this node with `galaxy-coordinator rehome`.',
  },
  'older-home': {
    kind: 'conflict',
    say: 'The user is at home at {home}, whose version takes no changes from other nodes; nothing was changed.',
    mend: 'Upgrade that node, or bring the account to this node with `galaxy-coordinator rehome`.',
  },
  elsewhere: {
    kind: 'unavailable',
    say: 'This account is at home on another node at the moment.',
    mend: "Open the network's address; it leads there.",
  },
  'key-file': {
    kind: 'corrupt',
    say: 'The key file {file} cannot be used: {reason}.',
    mend: 'Restore it from a backup of the data folder. Without it stored API keys work on, and cannot be shown again.',
  },
});
