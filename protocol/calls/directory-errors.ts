/**
 * Errors of the account directory, on a standalone node or on the coordinator. The codes are sent over the wire, so
 * both sides share these definitions.
 */
import { defineErrors } from '../runtime/errors.js';

export const accountDirectoryErrors = defineErrors('directory', {
  'email-taken': {
    kind: 'conflict',
    say: 'An account with this e-mail address already exists.',
    mend: 'Sign in to that account, or use another e-mail address.',
  },
  'username-taken': {
    kind: 'conflict',
    say: 'This public name is taken.',
    mend: 'Choose another name.',
  },
  'account-exists': {
    kind: 'conflict',
    say: 'The account {account} is already registered with different details.',
    mend: 'Sign in instead of signing up.',
  },
  'not-found': {
    kind: 'not-found',
    say: 'The account was not found.',
    mend: 'Check the e-mail address or public name, or register a new account.',
  },
  'not-home': {
    kind: 'forbidden',
    say: 'This node is not the home of the account {account}.',
    mend: "Open the network's address, which leads to the account's home node.",
  },
  'no-such-node': {
    kind: 'bad-request',
    say: 'The chosen node is not a serving member of this network.',
    mend: 'Choose one of the nodes that `GET /api/node/preferred` lists.',
  },
  'wrong-password': {
    kind: 'unauthenticated',
    say: 'No account matches this name and password.',
    mend: 'Check the name and the password, and try again.',
  },
  'bad-hash': {
    kind: 'bad-request',
    say: 'The password hash is not Argon2id, or its cost parameters are too high.',
    mend: "Lower the node's `passwordHashing` settings and set the password again.",
  },
  'key-revoked': {
    kind: 'conflict',
    say: 'This API key was revoked and cannot be restored.',
    mend: 'Create a new key.',
  },
  busy: {
    kind: 'too-many',
    say: 'There are too many sign-in attempts at the moment.',
    mend: 'Try again in a few seconds.',
  },
  away: {
    kind: 'unavailable',
    say: "The network's account directory cannot be reached at the moment.",
    mend: 'Try again in a minute. If you are already signed in, you can keep working.',
  },
});
