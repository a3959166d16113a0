/** Why an operation on collections cannot be done. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const operationErrors = defineErrors('operations', {
  impossible: {
    kind: 'bad-request',
    say: 'The operation cannot be done: {reason}.',
    mend: 'Change what is named, and run it again.',
  },
});
