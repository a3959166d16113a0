/**
 * Decides how an outcome is written to the account log. Every release shows the outcome with the highest (epoch,
 * attempt), so the writer chooses that pair to make a success outrank a failure. See decision 073.
 */
import { createHash } from 'node:crypto';
import type { DatasetContent, JobOutcome } from '../../../protocol/account/entries.js';
import { getJobOutcomeRank } from '../../../protocol/account/outcome-rank.js';
import type { JobRecord } from '../../../protocol/account/records.js';

type Outcome = Omit<JobOutcome, 'id'>;

/**
 * Whether the run produced no result. Includes cancellation, since the job may already have succeeded on another node.
 */
export function isFailedOutcome({ state }: Outcome): boolean {
  return state === 'error' || state === 'failed' || state === 'deleted';
}

/** Whether the `known` outcome ranks at least as high as the new one, and so stays visible. */
export function isJobOutcomeOutranked(outcome: JobOutcome, known: Outcome | undefined): boolean {
  if (known === undefined) return false;
  const [[epoch, attempt], [knownEpoch, knownAttempt]] = [getJobOutcomeRank(outcome), getJobOutcomeRank(known)];
  return knownEpoch > epoch || (knownEpoch === epoch && knownAttempt >= attempt);
}

/**
 * Returns the job outcome with the rank (epoch, attempt) under which to log it, or undefined if the job's existing
 * outcome makes it redundant.
 */
export function assignOutcomeRank(outcome: JobOutcome, job: JobRecord | undefined): JobOutcome | undefined {
  const known = job?.outcome;
  // A run that ends after its job was cancelled changes nothing, unless another home has recorded and shown its result.
  if (known?.state === 'deleted' && !job?.outcomeRivals?.some((one) => isSameRun(one, outcome))) return undefined;
  if (outcome.state !== 'ok') {
    if (isFailedOutcome(outcome) && known?.state === 'ok') return undefined;
    // The outcome with the highest epoch is shown. Give failures epoch 0, so that a success reported later by a
    // disconnected node replaces them.
    const ranked = isFailedOutcome(outcome) ? { ...outcome, epoch: 0 } : outcome;
    return isJobOutcomeOutranked(ranked, known) ? undefined : ranked;
  }
  const good = { ...outcome, result: computeJobResultDigest(outcome) };
  if (known?.state === 'ok') {
    const isKnown = [known, ...(job?.outcomeRivals ?? [])].some(
      (one) => isSameRun(one, good) || computeJobResultDigest(one) === good.result,
    );
    // The user has already seen the known result, so store the new one with a lower rank.
    return isKnown ? undefined : { ...good, epoch: 0 };
  }
  if (known === undefined || !isJobOutcomeOutranked(good, known)) return good;
  return isFailedOutcome(known) ? { ...good, epoch: known.epoch, attempt: known.attempt + 1 } : undefined;
}

/** Returns a key for comparing dataset contents. Index files are ignored, because they derive from the other files. */
export function contentComparisonKey(content: Pick<DatasetContent, 'files'> | undefined): string {
  const files = (content?.files ?? []).filter(({ role }) => role !== 'metadata');
  return JSON.stringify(files.map(({ path, blob }) => `${blob} ${path}`).sort());
}

function isSameRun(a: Outcome, b: Outcome): boolean {
  return a.executor === b.executor && a.attempt === b.attempt && a.endedAt === b.endedAt;
}

export function computeJobResultDigest({ outputs, found }: Pick<Outcome, 'outputs' | 'found'>): string {
  const hash = createHash('sha256').update(found?.blob ?? '');
  for (const name of Object.keys(outputs).sort()) hash.update(`\0${name}\0${contentComparisonKey(outputs[name])}`);
  return hash.digest('hex').slice(0, 16);
}
