/** Errors concerning the results that a faulty volunteer may have spoilt. */
import { defineErrors } from '../../../../protocol/runtime/errors.js';

export const suspectErrors = defineErrors('suspects', {
  'no-rerun': {
    kind: 'conflict',
    say: 'The job was not run again: {reason}.',
    mend: 'Try again when that has changed, or use the tool form.',
  },
  'too-many-marks': {
    kind: 'too-large',
    say: 'This node knows of {limit} suspect datasets, and accepts no more from other nodes.',
    mend: 'Ask the administrators of the other nodes to tell the affected users.',
  },
});
