/** Tests the order in which a job's outputs get their numbers in a history. The expected order is Galaxy's. */

import { expect, it } from 'vitest';
import type { ImplicitCollectionsByOutput, JobSubmission } from '../../../../../node/jobs/job.js';
import { planSubmission } from '../../../../../node/jobs/submit/submission.js';

const dataset = (name: string, collection?: string) => ({
  ...{ name, label: name, extension: 'txt', hidden: false },
  ...(collection && { element: { collection, identifiers: [name] } }),
});
const collection = (name: string) => ({ name, label: name, collectionType: 'list', hidden: false, discovered: false });
const submission: JobSubmission = {
  ...{ tool: 'split', toolVersion: '1', history: 'h', state: {}, inputs: {} },
  outputs: [dataset('log'), dataset('a', 'first'), dataset('b', 'first'), dataset('c', 'second')],
  collections: [collection('first'), collection('second')],
};

function numbers(around?: ImplicitCollectionsByOutput) {
  const { drafts, hids } = planSubmission(submission, { job: 'j', output: (name) => name }, 5, 0, around);
  const items = drafts.filter(({ payload }) => payload.hid !== undefined);
  return [Object.fromEntries(items.map(({ payload }) => [payload.name, payload.hid])), hids];
}

it('numbers each collection after its elements, and plain datasets last', () => {
  expect(numbers()).toEqual([{ a: 5, b: 6, first: 7, c: 8, second: 9, log: 10 }, 6]);
});

it('uses no numbers for the collections of a mapped job', () => {
  const around = new Map(['first', 'second'].map((id, index) => [id, { id, hid: index + 1 }]));
  expect(numbers(around)).toEqual([{ first: 1, second: 2, a: 5, b: 6, c: 7, log: 8 }, 4]);
});
