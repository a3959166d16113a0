/** Errors of sign-in through an LDAP directory. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const ldapErrors = defineErrors('ldap', {
  'bad-conf': {
    kind: 'bad-request',
    say: 'The file {file} in accounts.authConf cannot be used: {reason}.',
    mend: "Correct the file. It must have the format of Galaxy's auth_conf.xml.",
  },
  away: {
    kind: 'unavailable',
    say: "The institution's directory cannot be used at the moment: {reason}.",
    mend: 'Try again later, or tell the administrator. Existing sessions and API keys keep working.',
  },
  closed: {
    kind: 'unavailable',
    say: "Sign-in through the institution's directory is closed, because a restriction in its configuration is misspelt.",
    mend: 'Tell the administrator, who finds it with `galaxy-node config validate`. Existing sessions and API keys keep working.',
  },
  ambiguous: {
    kind: 'forbidden',
    say: "Several entries of the institution's directory match this name, so it cannot be used to sign in.",
    mend: 'Ask the administrator to correct the entries or the search-filter.',
  },
  'not-admitted': {
    kind: 'forbidden',
    say: "Your password is correct, but your entry in the institution's directory is disabled or not in the required group.",
    mend: 'Ask the administrator.',
  },
  'no-sign-up': {
    kind: 'forbidden',
    say: 'This Galaxy does not accept a registration with this name and address here.',
    mend: "Sign in with your institution's login at its own node, or ask the administrator.",
  },
  'account-tied': {
    kind: 'conflict',
    say: 'This account belongs to the entry {dn}, which is still in the directory.',
    mend: 'If another person now has its address, free it: give this account its current address under Admin → Users. To hand over the account with all its data, run `galaxy-node user vouch --off` first.',
  },
  'tie-unknown': {
    kind: 'conflict',
    say: 'This account belongs to an entry of the directory, and it cannot be checked whether that entry still exists.',
    mend: 'Use a running node that can search the directory. To hand over the account with all its data anyway, run `galaxy-node user vouch --off` first.',
  },
  'no-directory': {
    kind: 'conflict',
    say: 'This node has no LDAP directory.',
    mend: 'Set accounts.authConf, or run the command at the node that has it.',
  },
});
