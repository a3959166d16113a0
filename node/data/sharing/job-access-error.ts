/** The error `jobs/not-accessible`. This layer throws it but cannot import `jobErrors`, which registers the code. */
import { DomainError, type ErrorSpec } from '../../../protocol/runtime/errors.js';

export const JOB_NOT_ACCESSIBLE: ErrorSpec = {
  kind: 'forbidden',
  say: 'You are not allowed to access this job.',
  mend: 'Ask its owner to share what it made.',
};

export function jobAccessError(): DomainError {
  return new DomainError('jobs/not-accessible', JOB_NOT_ACCESSIBLE, {});
}
