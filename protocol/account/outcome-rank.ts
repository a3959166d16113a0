/**
 * Which outcome of a job counts when there are several: that of the highest (epoch, attempt). Below all of them ranks the
 * word of a node that only lacked what the job needed (`unable`): uploaded bytes, the tool. A home that took over says so
 * in a higher epoch than the node that had it all, and must not win over what that one did.
 * Since 0.3.0 every failure is written with epoch 0 (node/jobs/handover/ranked-outcome.ts).
 */

/** What of an outcome decides it. Entries as they lie in a log have values of any kind. */
interface Told {
  state?: unknown;
  startedAt?: unknown;
  message?: unknown;
  unable?: unknown;
}

/** Attempts begin at 1. The epoch is what versions that do not know the mark go by: no run in a network has it. */
const UNABLE: [number, number] = [0, 0];

/** How entries without the mark say it, all from before there was one. */
const UNMARKED = /^The uploaded bytes (are no longer on this node|cannot be had any more)\b/;

export function isUnable({ state, startedAt, message, unable }: Told): boolean {
  if (unable === true) return true;
  return state === 'error' && startedAt === null && typeof message === 'string' && UNMARKED.test(message);
}

export function outcomeRank(outcome: Told & { epoch: number; attempt: number }): [number, number] {
  return isUnable(outcome) ? UNABLE : [outcome.epoch, outcome.attempt];
}
