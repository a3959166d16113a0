/** Recognises the commits that a steady stream of jobs consists of, which peers may get in batches. */
import type { AccountLogEntry } from './entry.js';

/** Whether a commit only records jobs and their new outputs. Any other may revoke access, and must not wait. */
export function isJobProgress(entries: readonly { type: string }[]): boolean {
  return (
    entries.some(({ type }) => type.startsWith('job.')) &&
    entries.every(({ type }) => /^(job|invocation)\.|^(dataset|collection)\.created$/.test(type))
  );
}

/**
 * Whether a commit only records that accepted jobs have started on this node. It holds no work of a user: a new home
 * that lacks it runs those jobs itself, as it does those that start after this node was cut off.
 * The first entry of a segment does not count, because the coordinator has to learn of the segment.
 */
export function isLocalJobStart(entries: readonly AccountLogEntry[]): boolean {
  return entries.every(({ type, seq, payload }) => type === 'job.started' && payload.lender === undefined && seq > 1);
}
