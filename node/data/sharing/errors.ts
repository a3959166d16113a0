/** Errors of reading what belongs to an account at another node. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const sharingErrors = defineErrors('sharing', {
  unconfirmed: {
    kind: 'unavailable',
    say: "This node cannot check what is shared: neither the owner's node nor a holder of an up-to-date copy responds.",
    mend: 'Try again later. Your own data is not affected.',
  },
  'rights-unconfirmed': {
    kind: 'unavailable',
    say: "Access depends on another institution's roles or library, which this node has been unable to check for an hour.",
    mend: 'Try again when the node reaches the network. Your own histories are not affected.',
  },
});
