/** The outcome of the jobs of a skipped workflow step. */
import { nullContent, VALUE_TYPE } from '../../data/datasets/value-content.js';
import type { Submission } from '../../jobs/job.js';

/** Marks a job submission as skipped, with null outputs. `blob` is the id of the blob that contains `NULL_TEXT`. */
export function leftOut(submission: Submission, blob: string): Submission {
  const content = nullContent(blob);
  return {
    ...submission,
    outputs: submission.outputs.map((output) => ({ ...output, extension: VALUE_TYPE, hidden: true })),
    ...(submission.collections && { collections: submission.collections.map((one) => ({ ...one, hidden: true })) }),
    known: { state: 'skipped', outputs: Object.fromEntries(submission.outputs.map(({ name }) => [name, content])) },
  };
}
