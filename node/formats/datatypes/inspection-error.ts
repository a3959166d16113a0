/** The error `datasets/not-seen`. This layer throws it but cannot import `datasetErrors`, which registers the code. */
import { DomainError, type ErrorSpec } from '../../../protocol/runtime/errors.js';

export const INSPECTION_FAILED: ErrorSpec = {
  kind: 'unavailable',
  say: 'The content of this dataset could not be looked at: {reason}.',
  mend: 'Try again in a moment, or choose the datatype yourself.',
};

export function inspectionError(reason: string): DomainError {
  return new DomainError('datasets/not-seen', INSPECTION_FAILED, { reason });
}
