import { expect, it } from 'vitest';
import { hasEmptyRecords } from '../../../../../node/jobs/submit/empty-records.js';
import type { AccountView, DatasetRecord } from '../../../../../protocol/account/records.js';

/** Creates tables with empty rows, each of which the next tool makes from the one before. */
function createChain(tools: readonly string[]) {
  const content = { state: 'ok', files: [], metadata: { dialect: ['empty-rows'] } };
  const records = {
    dataset: tools.map((_, index) => ({ id: String(index), job: String(index), content })),
    job: tools.map((tool, index) => ({ tool, inputs: { input: [{ kind: 'dataset', id: String(index - 1) }] } })),
  };
  const view = { get: (kind: 'dataset' | 'job', id: string) => records[kind][Number(id)] };
  return [view as unknown as AccountView, records.dataset.at(-1) as unknown as DatasetRecord] as const;
}

it.each([
  [['__DATA_FETCH__'], false],
  [['__DATA_FETCH__', 'Remove beginning1', 'cat1'], false],
  [['__DATA_FETCH__', 'Cut1'], true],
  [['__DATA_FETCH__', 'Cut1', 'Remove beginning1'], true],
])('the empty rows after %j are records: %s', (tools, expected) => {
  expect(hasEmptyRecords(...createChain(tools))).toBe(expected);
});
