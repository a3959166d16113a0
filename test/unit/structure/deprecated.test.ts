/**
 * Tests deprecated calls that only programs written against earlier releases make. The expected values come from those
 * releases' sources.
 */
import { afterAll, expect, it } from 'vitest';
import { datasetErrors } from '../../../node/data/datasets/errors.js';
import { jobErrors } from '../../../node/jobs/errors.js';
import type { StampedAccountRecord } from '../../../protocol/account/patch.js';
import { MaterialisedAccountView } from '../../../protocol/log/view.js';
import { closeTestApis, openTestApi } from '../../fixtures/node/api/data-api.js';

afterAll(closeTestApis);

it('addTags adds each tag once, and usageOf lists the tags', async () => {
  const api = await openTestApi();
  const { account } = await api.user('ada');
  const { id } = await api.histories.create(account, { name: 'Phage' });
  await api.histories.addTags(account, id, ['a']);
  expect((await api.histories.addTags(account, id, ['b', 'a'])).tags).toEqual(['a', 'b']);
  expect(api.core.accounts.usageOf(await api.core.log.view(account))).toEqual({ bytes: 0, tags: ['a', 'b'] });
});

it('bump changes only the time at which a record was applied', () => {
  const record: StampedAccountRecord = { kind: 'history', id: 'h', last: {}, keys: {}, once: {}, best: {}, applied: 5 };
  const view = new MaterialisedAccountView('account', [record]);
  expect(view.appliedMax).toBe(5);
  expect(view.bump('history', 'h', 9)).toEqual({ ...record, applied: 9 });
  expect(view.appliedMax).toBe(9);
  expect(() => view.bump('history', 'other', 9)).toThrow('no history other');
});

it('an error factory still creates the errors of its area that are now declared in a lower layer', () => {
  expect(jobErrors('not-accessible' as never)).toMatchObject({ code: 'jobs/not-accessible', kind: 'forbidden' });
  expect(datasetErrors('not-seen' as never)).toMatchObject({ code: 'datasets/not-seen' });
});
