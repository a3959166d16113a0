/** Errors of collection operations. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const collectionOpErrors = defineErrors('operations', {
  impossible: {
    kind: 'bad-request',
    say: 'The collection operation failed: {reason}.',
    mend: 'Correct the input or the setting in the tool form, then run the tool again.',
  },
});
