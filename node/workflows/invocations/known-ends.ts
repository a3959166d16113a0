/** The outcome of the jobs of a skipped workflow step. */
import type { KnownEnd, Submission } from '../../jobs/job.js';

/** What stands in the datasets of a step that was left out: `null`, as JSON. */
export const NULL_TEXT = 'null';
/** The datatype of a dataset that holds one value as JSON. */
export const VALUE_TYPE = 'expression.json';

/** `blob`: the bytes of `NULL_TEXT`. */
export function leftOut(submission: Submission, blob: string): Submission {
  const size = NULL_TEXT.length;
  const content: KnownEnd['outputs'][string] = {
    state: 'ok',
    extension: VALUE_TYPE,
    files: [{ role: 'primary', path: '', blob, size }],
    ...{ size, peek: NULL_TEXT, blurb: 'skipped', info: '', metadata: {} },
  };
  return {
    ...submission,
    outputs: submission.outputs.map((output) => ({ ...output, extension: VALUE_TYPE, hidden: true })),
    ...(submission.collections && { collections: submission.collections.map((one) => ({ ...one, hidden: true })) }),
    known: { state: 'skipped', outputs: Object.fromEntries(submission.outputs.map(({ name }) => [name, content])) },
  };
}
