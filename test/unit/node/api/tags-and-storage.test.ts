/** Tests the tag endpoints, and the storage page that lists deleted items with their sizes and purges them. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let user: TestUser;
let other: TestUser;
let history: string;
let dataset: string;

beforeAll(async () => {
  const api = await openTestApi();
  [user, other] = [await api.user('tagger'), await api.user('other')];
  history = (await user.post('/api/histories', { name: 'tagged' })).body.id;
  dataset = (await user.paste(history, 'some text')).body.outputs[0].id;
});
afterAll(closeTestApis);

it('adds, changes, reads and removes a tag of a history and of a dataset', async () => {
  for (const [itemUrl, detailsUrl] of [
    [`/api/histories/${history}`, `/api/histories/${history}`],
    [`/api/histories/${history}/contents/${dataset}`, `/api/datasets/${dataset}`],
  ]) {
    const { body: made } = await user.post(`${itemUrl}/tags/origin`, { value: 'sea' });
    expect(made).toMatchObject({ user_tname: 'origin', user_value: 'sea' });
    expect((await user.get(detailsUrl as string)).body.tags).toEqual(['origin:sea']);
    await user.put(`${itemUrl}/tags/origin`, { value: 'lake' });
    await user.post(`${itemUrl}/tags/cold`);
    expect((await user.get(detailsUrl as string)).body.tags).toEqual(['origin:lake', 'cold']);
    expect((await user.get(`${itemUrl}/tags/origin`)).body).toMatchObject({ id: made.id, user_value: 'lake' });
    expect((await user.get(`${itemUrl}/tags`)).body).toHaveLength(2);
    expect((await other.delete(`${itemUrl}/tags/origin`)).status).toBeGreaterThanOrEqual(403);
    expect((await user.delete(`${itemUrl}/tags/origin`)).text).toBe('true');
    expect((await user.delete(`${itemUrl}/tags/origin`)).status).toBe(404);
    expect((await user.get(detailsUrl as string)).body.tags).toEqual(['cold']);
  }
});

it('stores all tags that are added concurrently', async () => {
  const names = ['one', 'two', 'three', 'four'];
  await Promise.all(names.map((name) => user.post(`/api/histories/${history}/tags/${name}`)));
  expect((await user.get(`/api/histories/${history}`)).body.tags).toEqual(expect.arrayContaining(names));
});

it('replaces all tags of an item, only for its owner', async () => {
  const body = { item_class: 'HistoryDatasetAssociation', item_id: dataset, item_tags: ['a', 'b', 'a'] };
  expect((await other.put('/api/tags', body)).status).toBeGreaterThanOrEqual(403);
  expect((await user.put('/api/tags', body)).status).toBe(204);
  expect((await user.get(`/api/datasets/${dataset}`)).body.tags).toEqual(['a', 'b']);
  expect((await user.put('/api/tags', { ...body, item_class: 'Planet' })).status).toBe(400);
});

it('normalises tags and limits their number', async () => {
  const tags = ['#sample 1', 'name:sample1', 'organ=liver', 'a, b', ' ', 'A'];
  const { body } = await user.put(`/api/datasets/${dataset}`, { tags });
  expect(body.tags).toEqual(['name:sample1', 'organ:liver', 'a', 'b', 'A']);
  expect((await user.put(`/api/datasets/${dataset}`, { tags: ['x,'.repeat(120), 'y,'.repeat(120)] })).status).toBe(200);
  const many = [0, 1, 2].map((part) =>
    Array.from({ length: 67 }, (_, index) => (part * 67 + index).toString(36)).join(),
  );
  expect((await user.put(`/api/histories/${history}`, { tags: many })).status).toBe(400);
});

it('lists deleted datasets and purges the selected ones', async () => {
  expect((await user.get('/api/storage/datasets/discarded')).body).toEqual([]);
  await user.delete(`/api/datasets/${dataset}`);
  expect((await user.get('/api/storage/datasets/discarded')).body).toMatchObject([{ id: dataset, size: 9 }]);
  expect((await user.get('/api/storage/datasets/discarded/summary')).body).toEqual({ total_items: 1, total_size: 9 });
  const foreign = await other.delete('/api/storage/datasets', { item_ids: [dataset] });
  expect(foreign.body).toMatchObject({ success_item_count: 0, errors: [{ item_id: dataset }] });
  const { body } = await user.delete('/api/storage/datasets', { item_ids: [dataset, history] });
  expect(body).toMatchObject({ total_item_count: 2, success_item_count: 1, total_free_bytes: 9 });
  expect((await user.get(`/api/datasets/${dataset}`)).body).toMatchObject({ purged: true });
  expect((await user.get('/api/storage/datasets/discarded/summary')).body).toEqual({ total_items: 0, total_size: 0 });
});

it('lists deleted histories and purges the selected ones', async () => {
  const spare = (await user.post('/api/histories', { name: 'spare' })).body.id;
  await user.delete(`/api/histories/${spare}`);
  expect((await user.get('/api/storage/histories/discarded')).body).toMatchObject([{ id: spare, name: 'spare' }]);
  const { body } = await user.delete('/api/storage/histories', { item_ids: [spare] });
  expect(body).toMatchObject({ success_item_count: 1, errors: [] });
  expect((await user.get('/api/storage/histories/discarded')).body).toEqual([]);
});
