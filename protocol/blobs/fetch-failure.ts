/** Says why a file that a user or a job waits for could not be fetched. */
import { defineErrors, isDomainError } from '../runtime/errors.js';
import { formatBytes } from '../runtime/text/amounts.js';

export const fetchFailureErrors = defineErrors('fetch', {
  // Jobs and transfers keep retrying, because the file can come back.
  lost: {
    kind: 'unavailable',
    say: 'The file {blob} is lost: no node has an intact copy.',
    mend: 'Upload the same content again, or ask the administrator whether a backup has it.',
  },
  'not-sent': {
    kind: 'unavailable',
    say: 'The file {blob} could not be fetched: {reason}.',
    mend: 'The file becomes available when that changes.',
  },
});

export interface FetchFailure {
  is: 'lost' | 'no-space' | 'withheld' | 'not-sent';
  /** The cause, as a clause for users. */
  reason: string;
}

/** Returns the cause of a failed fetch, or undefined if the error does not establish one. */
export function explainFetchFailure(error: unknown): FetchFailure | undefined {
  if (!isDomainError(error)) return undefined;
  const { needed, reason } = error.data;
  switch (error.code) {
    case 'fetch/lost':
      return { is: 'lost', reason: 'the file is lost, because no node has an intact copy' };
    case 'fetch/not-sent':
      return { is: 'not-sent', reason: String(reason) };
    case 'placement/forbidden':
      return { is: 'withheld', reason: String(reason) };
    default: {
      if (error.kind !== 'no-space') return undefined;
      const amount = typeof needed === 'number' && needed > 0 ? ` (${formatBytes(needed)})` : '';
      return { is: 'no-space', reason: `this node's disk has no space for the file${amount}` };
    }
  }
}
