/**
 * Tests response values that clients of version 0.1.0 rely on. test/e2e/replay.test.ts compares only statuses and
 * types.
 */
import { afterEach, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const FROM_PAGE: Record<string, string>[] = [{ referer: 'http://localhost/' }, { 'sec-fetch-site': 'same-origin' }];

async function withPublishedHistory() {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'work' })).body.id as string;
  const dataset = (await ana.paste(history, 'four\n')).body.outputs[0].id as string;
  await ana.put(`/api/histories/${history}/publish`);
  return { api, ana, dataset, url: `/api/histories/${history}` };
}

it('`owner` indicates whether the caller owns the history', async () => {
  const { api, ana, url } = await withPublishedHistory();
  for (const user of [ana, await api.user('bob'), api.anonymous]) {
    expect((await user.get(url)).body).toHaveProperty('owner', user === ana);
    expect((await user.get('/api/histories/published?keys=owner')).body).toEqual([{ owner: user === ana }]);
  }
});

it.each(FROM_PAGE)('the web client gets no `owner`, which it would show as the author: %o', async (headers) => {
  const { api, ana, url } = await withPublishedHistory();
  const [listed] = (await api.anonymous.get('/api/histories/published?view=detailed', headers)).body;
  for (const history of [listed, (await api.anonymous.get(url, headers)).body]) {
    expect(history).toMatchObject({ username: 'ana' });
    expect(history).not.toHaveProperty('owner');
  }
  expect((await ana.get(url, headers)).body).toHaveProperty('owner', true);
});

it('item lists include each item’s id regardless of `keys`', async () => {
  const { ana, dataset, url } = await withPublishedHistory();
  const [summary] = (await ana.get(`${url}/contents?v=dev&view=summary`)).body;
  expect((await ana.get(`${url}/contents?v=dev&keys=size`)).body).toEqual([{ ...summary, id: dataset, size: 5 }]);
  expect((await ana.get('/api/datasets?keys=size')).body).toEqual([{ id: dataset, size: 5 }]);
});
