/** Decides what an error in the planning of a step means for its invocation. No I/O. */
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { InvocationMessage } from './progress.js';
import { WorkflowStepFailedError } from './when.js';

/** Maximum length of a failure's details, which must fit in one log entry. */
const DETAILS_CHARS_MAX = 8000;

/** Error kinds for which a retry would not help. */
const PERMANENT_ERROR_KINDS: ReadonlySet<string> = new Set([
  'bad-request',
  'malformed-id',
  'forbidden',
  'not-owner',
  'admin-required',
  'not-found',
  'conflict',
  'too-large',
  'not-implemented',
]);

export function isTransientError(error: unknown): boolean {
  return isDomainError(error) && !PERMANENT_ERROR_KINDS.has(error.kind);
}

/** Whether the error is a bug, which the node's log must record. */
export function isInternalError(error: unknown): boolean {
  return !isDomainError(error) && !(error instanceof WorkflowStepFailedError);
}

export function toStepFailureMessage(error: unknown, step: number): InvocationMessage {
  if (error instanceof WorkflowStepFailedError) return error.told;
  const details = isInternalError(error)
    ? "An internal error occurred on this node. Ask the administrator to check the node's log."
    : describeError(error).slice(0, DETAILS_CHARS_MAX);
  return { reason: 'unexpected_failure', workflow_step_id: step, details };
}
