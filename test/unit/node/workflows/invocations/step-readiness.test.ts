import { expect, it } from 'vitest';
import { selectAwaitedJobs } from '../../../../../node/workflows/invocations/step-readiness.js';
import type { AccountView } from '../../../../../protocol/account/records.js';

it('a step that waits for many jobs is woken by the first, if that finishes last', () => {
  const jobs = Array.from({ length: 50 }, (_, index) => `job ${index}`);
  const view = { get: (_kind: string, id: string) => (id === jobs[0] ? {} : { outcome: { state: 'ok' } }) };
  expect(selectAwaitedJobs(view as AccountView, jobs)).toEqual([jobs[0]]);
});
