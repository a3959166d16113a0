/** The error for a job that the caller may not read. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const jobAccessErrors = defineErrors('jobs', {
  'not-accessible': {
    kind: 'forbidden',
    say: 'You are not allowed to access this job.',
    mend: "Ask the job's owner to share its outputs with you.",
  },
});
