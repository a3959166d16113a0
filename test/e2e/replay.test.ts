/**
 * Scripts that work with the last release keep working, and what it denied stays denied: the requests that were recorded
 * from it are sent to this version, and the responses' values are compared.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';
import { type ChangeReview, reviewChanges } from '../support/replay/changes.js';
import { REPLAY_EXCEPTIONS } from '../support/replay/exceptions.js';
import { RequestReplayer } from '../support/replay/player.js';
import { readRecordedExchanges } from '../support/replay/records.js';
import { replayRequests } from '../support/replay/replay.js';

const scratch = scratchFolder('galaxy-replay-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.each(RECORDED_RELEASES)('the recorded requests of version %s', (release) => {
  let review: ChangeReview;

  beforeAll(async () => {
    const player = new RequestReplayer({ folder: join(scratch.path, release), release });
    try {
      await player.start();
      const changes = await replayRequests(readRecordedExchanges(release), player);
      review = reviewChanges(changes, REPLAY_EXCEPTIONS, { release, kind: 'request' });
    } finally {
      await player.stop();
    }
  });

  it('keep their statuses, fields, types and values, and gain no access', () => {
    expect(review.unexplained.map(({ step, caller, change }) => `${step} as ${caller}: ${change}`)).toEqual([]);
  });

  it('need every exception that is listed for them', () => {
    expect(review.unused).toEqual([]);
  });
});
