/** Account errors. The messages match Galaxy's where its clients display or test them. */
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
  busy: {
    kind: 'unavailable',
    say: 'The server is busy with too many sign-in attempts.',
    mend: 'Try again in a few seconds.',
  },
  'institution-frozen': {
    kind: 'unavailable',
    say: "This node is being drained, so it cannot change its institution's roles, groups, quotas or libraries.",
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
  'not-invited': {
    kind: 'forbidden',
    say: 'This Galaxy admits only invited people.',
    mend: 'Ask its administrator for an invitation, or open the link of your course first.',
  },
  'bad-invitation': {
    kind: 'bad-request',
    say: 'This invitation has expired, is incomplete, or is for another node.',
    mend: 'If that node is only down, try again later. Otherwise ask the administrator for a new invitation.',
  },
  'used-invitation': {
    kind: 'bad-request',
    say: 'This invitation has been used.',
    mend: 'Sign in, or ask the administrator for a new one.',
  },
  'other-invitation': {
    kind: 'forbidden',
    say: 'Your invitation is for {email}.',
    mend: 'Register with that address.',
  },
  'email-domain': {
    kind: 'forbidden',
    say: 'This Galaxy accepts only e-mail addresses at {domains}.',
    mend: 'Use an address at one of these domains, or ask the administrator.',
  },
  'email-fixed': {
    kind: 'forbidden',
    say: "Your e-mail address comes from the institution's login.",
    mend: 'Ask the administrator to change it.',
  },
  'verify-email': {
    kind: 'forbidden',
    say: 'The e-mail address of this account has not been confirmed.',
    mend: 'Open the link in the confirmation e-mail, or sign in with a browser to get a new link.',
  },
  'accept-terms': {
    kind: 'forbidden',
    say: 'This account has not accepted the terms of use.',
    mend: 'Open or reload this Galaxy in a browser and accept the terms of use.',
  },
  'bad-verification': {
    kind: 'bad-request',
    say: 'This link has expired, is incomplete, or belongs to another account.',
    mend: 'Sign in to the account that requested the link, or request a new one.',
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
    say: 'The address {email} was registered but never confirmed, so the account was not made an administrator.',
    mend: 'If the account belongs to the right person, run `galaxy-node user verify {email}` first.',
  },
  'no-mail': {
    kind: 'not-implemented',
    say: 'This Galaxy cannot send e-mail.',
    mend: 'Ask the administrator for a password reset link.',
  },
  'bad-link': {
    kind: 'bad-request',
    say: 'This password reset link has already been used, has expired or is incomplete.',
    mend: 'Request a new link.',
  },
  'identity-taken': {
    kind: 'conflict',
    say: 'This external identity is already connected to another account.',
    mend: 'Sign in to that account and disconnect the identity first.',
  },
  'identity-not-linked': {
    kind: 'forbidden',
    say: 'An account with your e-mail address exists, but this identity is not connected to it.',
    mend: 'Ask the administrator for a sign-in link (`galaxy-node user link`), then connect the identity in your preferences.',
  },
  'identity-worn': {
    kind: 'conflict',
    say: 'This external identity has been connected and disconnected {max} times and cannot be connected again.',
    mend: 'Sign in with another identity or with your password.',
  },
  'no-identity': { kind: 'not-found', say: 'No "{provider}" identity is connected to this account.', mend: '' },
  acts: {
    kind: 'bad-request',
    say: 'You cannot impersonate yourself, or impersonate a user while already impersonating another.',
    mend: 'Go back to your own account first.',
  },
  deleted: {
    kind: 'unauthenticated',
    say: 'This account has been marked deleted, contact the local Galaxy administrator to restore the account.',
    mend: '',
  },
  'too-many-visitors': {
    kind: 'too-many',
    say: 'This node has reached its limit of {max} anonymous users.',
    mend: 'Sign up, or sign in.',
  },
  'not-found': { kind: 'not-found', say: 'There is no user with id {id} on this node.', mend: '' },
  'not-deleted': {
    kind: 'bad-request',
    say: "User '{email}' has not been deleted, so they cannot be purged.",
    mend: 'Delete the user first.',
  },
  'is-purged': { kind: 'conflict', say: "User '{email}' has been purged, so they cannot be undeleted.", mend: '' },
  'no-role': { kind: 'not-found', say: 'There is no role with id {id} on this node.', mend: '' },
  'no-group': { kind: 'not-found', say: 'There is no group with id {id} on this node.', mend: '' },
  'no-quota': { kind: 'not-found', say: 'There is no quota with id {id} on this node.', mend: '' },
  'does-not-fit': {
    kind: 'forbidden',
    say: 'This file does not fit: it has {size}, and {free} of your disk quota of {limit} is free.',
    mend: 'Ask the administrator for a larger quota, or make room if you can.',
  },
  'over-quota': {
    kind: 'forbidden',
    say: 'You are over your disk quota: you are using {used} of {limit}.',
    mend: 'Permanently delete datasets that you no longer need, or ask the administrator for a larger quota.',
  },
  // Galaxy reports a duplicate quota name as a bad request, but a duplicate role or group name as a conflict.
  'quota-exists': {
    kind: 'bad-request',
    say: 'A quota named "{name}" already exists.',
    mend: 'Choose a different name.',
  },
  'name-taken': { kind: 'conflict', say: 'A {kind} named "{name}" already exists.', mend: 'Choose a different name.' },
  'too-many': {
    kind: 'conflict',
    say: 'Cannot create another {kind}: the limit of {max} has been reached.',
    mend: 'Remove those that are no longer needed, then try again.',
  },
  'other-institution': {
    kind: 'forbidden',
    say: 'This user belongs to another institution; nothing was changed.',
    mend: 'Ask an administrator of that institution.',
  },
  unconfirmed: {
    kind: 'unavailable',
    say: 'This account is served by another node, and no node that holds its log is responding.',
    mend: 'Try again later. You can still administer this node with the master key or the command line.',
  },
  'home-silent': {
    kind: 'unavailable',
    say: "The user's home node did not confirm the change.",
    mend: 'Check the account and try again, or move it to this node with `galaxy-coordinator rehome`.',
  },
  'no-key': {
    kind: 'not-found',
    say: 'The user has no API key with the id {id}.',
    mend: 'List the keys with `GET /api/users/current/api_keys`.',
  },
  'older-home': {
    kind: 'conflict',
    say: "The user's home node, {home}, runs a version that does not support this change; nothing was changed.",
    mend: 'Upgrade that node, or move the account to this node with `galaxy-coordinator rehome`.',
  },
  'outdated-node': {
    kind: 'moved',
    say: 'This node is no longer a member of its network, so its copy of your account may be out of date.',
    mend: "Use the network's address. This node's administrator finds the cause with `galaxy-node status`.",
  },
  elsewhere: {
    kind: 'unavailable',
    say: 'This account is currently served by another node.',
    mend: "Open the network's address to be redirected to that node.",
  },
  'key-file': {
    kind: 'corrupt',
    say: 'The key file {file} cannot be used: {reason}.',
    mend: 'Restore the file from a backup of the data folder. Without it, existing API keys still work but cannot be displayed, and the credentials and signed URLs that a standalone node stored cannot be used.',
  },
});
