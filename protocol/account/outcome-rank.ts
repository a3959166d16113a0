/**
 * Ranks competing outcomes of a job: the highest (epoch, attempt) wins. An `unable` outcome, from a node that lacked
 * the upload or the tool, ranks lowest. Otherwise a new home node, with its higher epoch, would override the result of
 * the node that could run the job.
 * Since 0.3.0 every failure is written with epoch 0 (node/jobs/rules/ranked-outcome.ts).
 */

/** The outcome fields that affect ranking. They are `unknown` because stored entries are not validated. */
interface RankingFields {
  state?: unknown;
  startedAt?: unknown;
  message?: unknown;
  unable?: unknown;
}

/**
 * The rank (epoch, attempt) of an outcome whose job could not run. It is the lowest, since attempts start at 1.
 * Versions that ignore `unable` compare the epoch, which is never 0 for a run in a network.
 */
const UNABLE_RANK: [number, number] = [0, 0];

/** Matches the failure messages of outcomes written before the `unable` flag existed. */
const LEGACY_UNABLE_MESSAGE = /^The uploaded bytes (are no longer on this node|cannot be had any more)\b/;

export function wasJobUnableToRun({ state, startedAt, message, unable }: RankingFields): boolean {
  if (unable === true) return true;
  return state === 'error' && startedAt === null && typeof message === 'string' && LEGACY_UNABLE_MESSAGE.test(message);
}

export function getJobOutcomeRank(outcome: RankingFields & { epoch: number; attempt: number }): [number, number] {
  return wasJobUnableToRun(outcome) ? UNABLE_RANK : [outcome.epoch, outcome.attempt];
}
