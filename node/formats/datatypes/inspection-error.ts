/** The error for a file that could not be inspected. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const fileInspectionErrors = defineErrors('datasets', {
  'not-seen': {
    kind: 'unavailable',
    say: 'The content of this dataset could not be inspected: {reason}.',
    mend: 'Try again in a moment, or choose the datatype yourself.',
  },
});
