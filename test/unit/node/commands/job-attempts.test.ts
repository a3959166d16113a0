import { expect, it } from 'vitest';
import { describeAttempts } from '../../../../node/commands/jobs.js';

const EITHER = 'at Uppsala or on one of its volunteers';

it.each([
  [undefined, { 1: 'desk', 2: 'laptop' }, ['on the volunteer desk', 'on the volunteer laptop', 'at peer']],
  ['unchecked', {}, [EITHER, 'on the volunteer desk']],
  ['passed', {}, ['on the volunteer desk', 'at peer']],
  ['inconclusive', {}, [EITHER, EITHER, 'at peer']],
])('names the volunteers of the attempts of a job whose check is %s', (check, names, places) => {
  const attempts = Object.fromEntries(places.map((_, at) => [at + 1, { executor: 'peer', startedAt: 0 }]));
  const metrics = { node: 'Uppsala', volunteer: 'desk', volunteer_check: check };
  const outcome = check && { executor: 'peer', attempt: places.length, metrics };
  expect(describeAttempts({ attempts, outcome } as never, names)).toEqual(
    places.map((place, at) => `Attempt ${at + 1} began 1970-01-01T00:00:00.000Z ${place}.`),
  );
});
