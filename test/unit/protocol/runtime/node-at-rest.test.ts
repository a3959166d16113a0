/** A node that nobody uses has nothing to say: its ids go on with the time, and that makes no mark which others would write down. */
import { afterAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterAll(closeTestApis);

it('makes a mark when something is written, and none for its ids', async () => {
  const api = await openTestApi();
  const { lineage } = api.core;
  expect(lineage.now.mark).toBe(0);
  await api.user('first');
  expect(lineage.now.mark).toBe(1);
});
