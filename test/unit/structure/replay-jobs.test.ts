/** Checks the records of unfinished jobs against each other. test/e2e/replay-jobs.test.ts replays them. */
import { expect, it } from 'vitest';
import { readProjectFile } from '../../fixtures/docs/markdown.js';
import { RECORDED_RELEASES } from '../../support/releases/interface.js';
import { parseJobCases } from '../../support/replay/job-cases.js';
import { JOB_CONFLICTS, readRequiredJobs } from '../../support/replay/job-conflicts.js';
import { readRecordedJobs } from '../../support/replay/records.js';

const latest = readRequiredJobs(RECORDED_RELEASES.at(-1) as string);

it.each(RECORDED_RELEASES)('version %s requires the same results as the latest release', (release) => {
  const required = readRequiredJobs(release);
  expect(required.size).toBeGreaterThan(90);
  for (const [text, result] of required) expect.soft(result, text).toEqual(latest.get(text));
});

it.each(JOB_CONFLICTS)(
  'a conflict matches only cases whose records differ: $note',
  ({ jobCase, overruled, decidedBy }) => {
    const deciding = readRecordedJobs(decidedBy);
    for (const release of overruled) {
      const matched = [...readRecordedJobs(release)].filter(([text]) => jobCase.test(text));
      expect(matched, release).not.toEqual([]);
      for (const [text, result] of matched) expect.soft(result, `${release}: ${text}`).not.toEqual(deciding.get(text));
    }
  },
);

it('the next release records every case of the latest one', () => {
  const texts = parseJobCases(readProjectFile('test/data/job-cases.txt')).map(({ text }) => text);
  expect(texts).toEqual(expect.arrayContaining([...latest.keys()]));
});
