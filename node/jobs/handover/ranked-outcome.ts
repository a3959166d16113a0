/**
 * Decides how an outcome is written into the log. Every release shows the outcome with the highest (epoch, attempt), so the
 * writer chooses that pair to make a good result win over a failure. See decision 073. Pure.
 */
import { createHash } from 'node:crypto';
import type { Content, JobOutcome } from '../../../protocol/account/entries.js';
import { outcomeRank } from '../../../protocol/account/outcome-rank.js';
import type { JobRecord } from '../../../protocol/account/records.js';

type Outcome = Omit<JobOutcome, 'id'>;

/** Whether the run gave no result. A cancelled one counts, since the job may have ended well at another node before. */
export function isFailure({ state }: Outcome): boolean {
  return state === 'error' || state === 'failed' || state === 'deleted';
}

/** Whether the outcome that is shown stays when this one comes. */
export function isOutranked(outcome: JobOutcome, known: Outcome | undefined): boolean {
  if (known === undefined) return false;
  const [[epoch, attempt], [knownEpoch, knownAttempt]] = [outcomeRank(outcome), outcomeRank(known)];
  return knownEpoch > epoch || (knownEpoch === epoch && knownAttempt >= attempt);
}

/** The outcome as it is to be written, or undefined if it adds nothing to the job. */
export function rankedOutcome(outcome: JobOutcome, job: JobRecord | undefined): JobOutcome | undefined {
  const known = job?.outcome;
  // A run that ends after its job was cancelled changes nothing, unless another home has recorded and shown its result.
  if (known?.state === 'deleted' && !job?.outcomeRivals?.some((one) => isSameRun(one, outcome))) return undefined;
  if (outcome.state !== 'ok') {
    if (isFailure(outcome) && known?.state === 'ok') return undefined;
    // A good result may exist at a node that is cut off. No lease in a network has epoch 0, so that result will win.
    const ranked = isFailure(outcome) ? { ...outcome, epoch: 0 } : outcome;
    return isOutranked(ranked, known) ? undefined : ranked;
  }
  const good = { ...outcome, result: resultDigest(outcome) };
  if (known?.state === 'ok') {
    const isKnown = [known, ...(job?.outcomeRivals ?? [])].some(
      (one) => isSameRun(one, good) || resultDigest(one) === good.result,
    );
    // The user has seen the known result, so the new one goes beside it.
    return isKnown ? undefined : { ...good, epoch: 0 };
  }
  if (known === undefined || !isOutranked(good, known)) return good;
  return isFailure(known) ? { ...good, epoch: known.epoch, attempt: known.attempt + 1 } : undefined;
}

/** A text that is equal for contents with equal bytes. Indexes do not count, since they follow from the other files. */
export function bytesOf(content: Pick<Content, 'files'> | undefined): string {
  const files = (content?.files ?? []).filter(({ role }) => role !== 'metadata');
  return JSON.stringify(files.map(({ path, blob }) => `${blob} ${path}`).sort());
}

function isSameRun(a: Outcome, b: Outcome): boolean {
  return a.executor === b.executor && a.attempt === b.attempt && a.endedAt === b.endedAt;
}

export function resultDigest({ outputs, found }: Pick<Outcome, 'outputs' | 'found'>): string {
  const hash = createHash('sha256').update(found?.blob ?? '');
  for (const name of Object.keys(outputs).sort()) hash.update(`\0${name}\0${bytesOf(outputs[name])}`);
  return hash.digest('hex').slice(0, 16);
}
