/** The outcome of the jobs of a skipped workflow step. */
import { createSkippedOutputContent, JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import type { JobSubmission } from '../../jobs/job.js';

/**
 * Marks a job submission as skipped, with null outputs. `blob` is the id of the blob that contains `JSON_NULL_TEXT`.
 */
export function markSubmissionSkipped(submission: JobSubmission, blob: string): JobSubmission {
  const content = createSkippedOutputContent(blob);
  return {
    ...submission,
    outputs: submission.outputs.map((output) => ({ ...output, extension: JSON_VALUE_DATATYPE, hidden: true })),
    ...(submission.collections && { collections: submission.collections.map((one) => ({ ...one, hidden: true })) }),
    known: { state: 'skipped', outputs: Object.fromEntries(submission.outputs.map(({ name }) => [name, content])) },
  };
}
