/** Error definitions for reading data of accounts on other nodes. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const remoteAccountReadErrors = defineErrors('sharing', {
  unconfirmed: {
    kind: 'unavailable',
    say: "This node cannot verify the sharing settings: neither the owner's node nor a node with an up-to-date copy is responding.",
    mend: 'Try again later. Your own data is not affected.',
  },
  'rights-unconfirmed': {
    kind: 'unavailable',
    say: "Access depends on another institution's roles or library, which this node has been unable to check for an hour.",
    mend: 'Try again when this node has reconnected to the network. Your own histories are not affected.',
  },
});
