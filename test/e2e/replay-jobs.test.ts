/** Unfinished jobs end as the last release recorded when their history, inputs or outputs are deleted or purged. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';
import { reviewChanges } from '../support/replay/changes.js';
import { REPLAY_EXCEPTIONS } from '../support/replay/exceptions.js';
import { parseJobCase } from '../support/replay/job-cases.js';
import { playJobCases } from '../support/replay/job-player.js';
import type { JsonObject } from '../support/replay/paths.js';
import { readRecordedJobs } from '../support/replay/records.js';
import { compareJobResult } from '../support/replay/replay.js';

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
  const changes = [...readRecordedJobs(release)].flatMap(([text, recorded]) =>
    compareJobResult(text, recorded, results.get(text)),
  );
  expect(reviewChanges(changes, REPLAY_EXCEPTIONS, { release, kind: 'jobCase' })).toEqual({
    unexplained: [],
    unused: [],
  });
});
