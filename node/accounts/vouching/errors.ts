/** Errors of sign-in through an institution. The sign-in form shows them as HTML, so they never repeat a user's text. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const vouchingErrors = defineErrors('vouching', {
  'other-place': {
    kind: 'unauthenticated',
    say: "This account signs in with its institution's login, which is accepted only at {url}.",
    mend: 'Sign in there. A script can fetch its API key there, and then use the key at any address of the network.',
  },
  'wrong-login': {
    kind: 'unauthenticated',
    say: 'No such user or invalid password.',
    mend: "An institution's own login is accepted only at its node: {sites}.",
  },
  'no-password': {
    kind: 'forbidden',
    say: "This account signs in with its institution's login, and has no Galaxy password.",
    mend: 'Change the password at the institution. Its administrator can detach the account with `galaxy-node user vouch --off`.',
  },
  'no-local-password': {
    kind: 'forbidden',
    say: "This institution's sign-in rules (accounts.authConf) do not accept a Galaxy password for this user.",
    mend: "Use the institution's login, or ask the administrator.",
  },
  'fixed-password': {
    kind: 'forbidden',
    say: 'Password change not supported.',
    mend: 'Ask the administrator to change it.',
  },
  'no-account': {
    kind: 'forbidden',
    say: "Your institution's login is correct, but you have no account on this Galaxy yet.",
    mend: 'Register with the same name and password, or ask the administrator.',
  },
  'no-email': {
    kind: 'forbidden',
    say: 'An account needs an e-mail address, and your institution did not supply a valid one for you.',
    mend: 'Ask the administrator.',
  },
  'address-taken': {
    kind: 'forbidden',
    say: 'Your e-mail address belongs to an account that is not connected to this login.',
    mend: 'If it is yours and belongs to this institution, the administrator can connect it with `galaxy-node user vouch`. Otherwise its address must be changed.',
  },
  'colleagues-name': {
    kind: 'forbidden',
    say: "In your institution's directory, this {what} belongs to an entry that is not connected to your account.",
    mend: 'Choose another one. If it is yours, ask the administrator to set it.',
  },
  'unchecked-name': {
    kind: 'forbidden',
    say: "You sign in with your institution's login, and this node cannot check there whether this {what} is another person's.",
    mend: "Ask your institution's administrator to change it.",
  },
  'no-header': {
    kind: 'forbidden',
    say: "Your institution's login did not tell this node who you are.",
    mend: "Open this Galaxy at your institution's own address. If you did, its administrator must check the proxy and the node's log.",
  },
  'bad-header': {
    kind: 'forbidden',
    say: "The header with which your institution's login names you cannot be used, because {reason}.",
    mend: 'Ask the administrator to check the proxy.',
  },
  'other-person': {
    kind: 'forbidden',
    say: "Another person is now signed in at the institution's login, so this session has ended.",
    mend: 'Reload the page.',
  },
  lapsed: {
    kind: 'unauthenticated',
    say: "You have not used your institution's login for too long, so your sessions and API keys are paused.",
    mend: 'Open {url} in a browser. After you have signed in there, they work again.',
  },
  'bad-secret': {
    kind: 'bad-request',
    say: 'The secretFile of accounts.proxySignIn, {file}, {reason}.',
    mend: "Write the output of `openssl rand -hex 32` to a file that only the node's user can read.",
  },
  'name-in-doubt': {
    kind: 'forbidden',
    say: 'An account with your name is waiting for its owner, but has another e-mail address than your institution supplied.',
    mend: 'If it is yours, the administrator can correct the address and run `galaxy-node user vouch`. Otherwise `galaxy-node user vouch --off` lets you get a new account.',
  },
});
