/** Errors for invalid membership gossip. */
import { defineErrors } from '../runtime/errors.js';

export const membershipGossipErrors = defineErrors('membership', {
  'malformed-change': {
    kind: 'untrusted',
    say: 'A membership gossip message cannot be read: {reason}.',
    mend: 'The sender runs another version, or is faulty; its message is ignored.',
  },
});
