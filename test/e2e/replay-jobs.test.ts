/** Unfinished jobs end as each release recorded when their history, inputs or outputs are deleted or purged. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';
import { parseJobCase } from '../support/replay/job-cases.js';
import { readRequiredJobs } from '../support/replay/job-conflicts.js';
import { playJobCases } from '../support/replay/job-player.js';
import type { JsonObject } from '../support/replay/paths.js';
import { readRecordedJobs } from '../support/replay/records.js';

const scratch = scratchFolder('galaxy-replay-');
let results: Map<string, JsonObject>;

// Each case has its own history, so it runs once for all the releases that recorded it.
beforeAll(async () => {
  const texts = new Set(RECORDED_RELEASES.flatMap((release) => [...readRecordedJobs(release).keys()]));
  const options = { folder: scratch.path, release: RECORDED_RELEASES.at(-1) as string };
  results = await playJobCases(Array.from(texts, parseJobCase), options);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.each(RECORDED_RELEASES)('unfinished jobs end with the states and outputs of version %s', (release) => {
  for (const [text, required] of readRequiredJobs(release)) expect.soft(results.get(text), text).toEqual(required);
});
