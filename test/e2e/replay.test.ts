/**
 * Programs written against a release keep working, and what a release denied stays denied: the requests that were
 * recorded from each release are sent to this version. Intended changes are listed in
 * test/support/replay/exceptions.ts.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';
import { ALLOWED_API_CHANGES, type ApiBehaviourChange, matchesAllowedChange } from '../support/replay/exceptions.js';
import { findBreakingChanges, type ResponseSummary } from '../support/replay/outcomes.js';
import { RequestReplayer } from '../support/replay/player.js';
import { readRecordedExchanges } from '../support/replay/records.js';

const READERS_OF_PRIVATE_TEXT = ['owner', 'session', 'admin'];

describe.each(RECORDED_RELEASES)('the recorded requests of version %s', (release) => {
  const exceptions = ALLOWED_API_CHANGES.filter(({ releases }) => releases.includes(release));
  const changes: ApiBehaviourChange[] = [];
  const scratch = scratchFolder('galaxy-replay-');

  beforeAll(async () => {
    const player = new RequestReplayer({ folder: scratch.path, release });
    await player.start();
    for (const { step, outcomes: recorded } of readRecordedExchanges(release)) {
      const missing = player.missingVariables(step);
      const current = missing.length === 0 ? await player.play(step) : undefined;
      for (const [caller, outcome] of recorded) {
        const found = current
          ? findBreakingChanges(
              outcome,
              current.get(caller) as ResponseSummary,
              READERS_OF_PRIVATE_TEXT.includes(caller),
            )
          : [`was not sent, because nothing set ${missing.join(', ')}`];
        changes.push(...found.map((change) => ({ caller, request: `${step.method} ${step.path}`, change })));
      }
    }
  });

  afterAll(async () => {
    await killAllPrograms();
    scratch.remove();
  });

  it('keep their statuses, fields and types, and gain no access', () => {
    const unexplained = changes.filter(
      (change) => !exceptions.some((exception) => matchesAllowedChange(exception, change)),
    );
    expect(unexplained.map(({ caller, request, change }) => `${request} as ${caller}: ${change}`)).toEqual([]);
  });

  it('need every exception that is listed for them', () => {
    expect(
      exceptions.filter((exception) => !changes.some((change) => matchesAllowedChange(exception, change))),
    ).toEqual([]);
  });
});
