/**
 * Programs written against a release keep working, and what a release denied stays denied: the requests that were
 * recorded from each release are sent to this version, and the responses' values are compared.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';
import { type ChangeReview, reviewChanges } from '../support/replay/changes.js';
import { KNOWN_CHANGES } from '../support/replay/exceptions.js';
import { RequestReplayer } from '../support/replay/player.js';
import { readRecordedExchanges } from '../support/replay/records.js';
import { replayRequests } from '../support/replay/replay.js';

const scratch = scratchFolder('galaxy-replay-');
const reviews = new Map<string, ChangeReview>();

// Each release gets its own programs: it was sent only the steps that it supports, which changes later counts and lists.
beforeAll(async () => {
  await Promise.all(
    RECORDED_RELEASES.map(async (release) => {
      const player = new RequestReplayer({ folder: join(scratch.path, release), release });
      try {
        await player.start();
        const changes = await replayRequests(readRecordedExchanges(release), player);
        reviews.set(release, reviewChanges(changes, KNOWN_CHANGES, { release, kind: 'request' }));
      } finally {
        await player.stop();
      }
    }),
  );
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.each(RECORDED_RELEASES)('the recorded requests of version %s', (release) => {
  it('keep their statuses, fields, types and values, and gain no access', () => {
    const lines = reviews
      .get(release)
      ?.unexplained.map(({ step, caller, change }) => `${step} as ${caller}: ${change}`);
    expect(lines).toEqual([]);
  });

  it('need every exception that is listed for them', () => {
    expect(reviews.get(release)?.unused).toEqual([]);
  });
});
