/** Errors of `/galaxy/join/1`. */
import { defineErrors } from '../runtime/errors.js';

export const networkJoinErrors = defineErrors('join', {
  'unknown-invitation': {
    kind: 'untrusted',
    say: 'The coordinator does not know this invitation.',
    mend: 'Check that you pasted the whole invitation. If it is older than a month, ask the network operator for a new one.',
  },
  'used-invitation': {
    kind: 'untrusted',
    say: 'This invitation was used by another node.',
    mend: 'Ask the network operator for a new invitation. Each is valid for one node.',
  },
  'expired-invitation': {
    kind: 'untrusted',
    say: 'This invitation has expired.',
    mend: 'Ask the network operator for a new invitation.',
  },
  'already-member': {
    kind: 'conflict',
    say: 'This node is already a member of the network, as {name}.',
    mend: 'Leave this invitation to the institution that it was created for. If an earlier join was interrupted, repeat it with the original invitation.',
  },
  revoked: {
    kind: 'untrusted',
    say: 'This node was revoked from the network.',
    mend: 'Keep the data folder, and contact the network operator. To rejoin, you need a new invitation and a new key: run `galaxy-node init --data NEW_FOLDER`.',
  },
  'wrong-network': {
    kind: 'untrusted',
    say: 'The invitation is for another network.',
    mend: 'Check that you pasted the right invitation.',
  },
});
