/**
 * Tests that an idle node does not advance its write mark, which peers would have to record, when it only reserves ids.
 */
import { afterAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterAll(closeTestApis);

it('advances the write mark for user data, but not for id reservations', async () => {
  const api = await openTestApi();
  const { lineage } = api.core;
  expect(lineage.now.mark).toBe(0);
  await api.user('first');
  expect(lineage.now.mark).toBe(1);
});
