/**
 * Encoding of lease epochs and revocation numbers as `term * 2 ** 32 + n`. A coordinator restored from a backup starts
 * a new term, so it never repeats a number.
 */

const COUNT = 2 ** 32;
/** The highest coordinator term, chosen so that epochs remain safe integers. */
export const COORDINATOR_TERM_MAX = 2 ** 20;

/** Extracts the term from an epoch or revocation number. */
export function getCoordinatorTermFromEpoch(number: number): number {
  return Math.floor(number / COUNT);
}

export function composeEpochFromCoordinatorTerm(term: number, count: number): number {
  if (!Number.isSafeInteger(term) || term < 0 || term > COORDINATOR_TERM_MAX)
    throw new Error(`term ${term} is out of range`);
  if (!Number.isSafeInteger(count) || count < 0 || count >= COUNT) throw new Error(`count ${count} is out of range`);
  return term * COUNT + count;
}
