/** Checks the record of unfinished jobs and its comparison. test/e2e/replay-jobs.test.ts replays them. */
import { expect, it } from 'vitest';
import { readProjectFile } from '../../fixtures/docs/markdown.js';
import { RECORDED_RELEASES } from '../../support/releases/interface.js';
import { parseJobCases } from '../../support/replay/job-cases.js';
import { readRecordedJobs } from '../../support/replay/records.js';
import { compareJobResult } from '../../support/replay/replay.js';

const latest = readRecordedJobs(RECORDED_RELEASES.at(-1) as string);

it('reports a changed, missing or new field of a result', () => {
  const recorded = { status: 200, state: 'ok', output: { deleted: false } };
  expect(compareJobResult('a case', recorded, structuredClone(recorded))).toEqual([]);
  const changes = compareJobResult('a case', recorded, { status: 200, output: { deleted: true }, copy: 1 });
  expect(changes.map(({ change }) => change)).toEqual([
    '.state was "ok" and is undefined',
    '.output was {"deleted":false} and is {"deleted":true}',
    '.copy was undefined and is 1',
  ]);
});

it('the next release records every case of the latest one', () => {
  const texts = parseJobCases(readProjectFile('test/data/job-cases.txt')).map(({ text }) => text);
  expect(latest.size).toBeGreaterThan(90);
  expect(texts).toEqual(expect.arrayContaining([...latest.keys()]));
});
