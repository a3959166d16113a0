import { afterEach, expect, it } from 'vitest';
import { JobManagerFixture, removeJobFixtures } from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { NO_JOB_GUARDS } from '../../../fixtures/node/no-guards.js';

afterEach(removeJobFixtures);

it('runs a job without the guards, which programs written against 0.2.0 omit', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.deps = Object.fromEntries(Object.keys(NO_JOB_GUARDS).map((key) => [key, undefined]));
  await fixture.open();
  const { job } = await fixture.submit('true', { outputs: [] });
  await fixture.fake.until(1);
  fixture.fake.finish(job);
  expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
});
