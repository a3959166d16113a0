import { afterEach, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { closeTestApis, fakeTool, fakeToolbox, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

async function setUp() {
  const cited = fakeTool('cat1', { citations: [{ type: 'bibtex', content: '@misc{cat}' }] });
  const api = await openTestApi({}, createDatatypes(), fakeToolbox([cited]));
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'one' })).body.id;
  const id = (await ana.paste(history, '<b>text</b>\n')).body.outputs[0].id;
  return { ...api, ana, history, id };
}

it('returns a history’s citations without duplicates, and its job state summary', async () => {
  const { ana, user, history, id } = await setUp();
  const run = () =>
    ana.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs: { input1: { src: 'hda', id } } });
  const [first] = [(await run()).body.jobs[0], await run()];
  expect((await ana.get(`/api/histories/${history}/citations`)).body).toEqual([
    { format: 'bibtex', type: 'bibtex', content: '@misc{cat}' },
  ]);
  const summary = `/api/histories/${history}/jobs_summary`;
  expect((await ana.get(`${summary}?ids=${first.id}&types=Job`)).body).toEqual([
    { id: first.id, model: 'Job', populated_state: 'ok', states: { new: 1 } },
  ]);
  expect((await ana.get(`${summary}?ids=${first.id}&types=Job,Job`)).status).toBe(400);
  expect((await (await user('bob')).get(`/api/histories/${history}/citations`)).status).toBe(403);
});

it('hides or deletes several items in one request and returns those that changed', async () => {
  const { ana, user, history, id } = await setUp();
  const url = `/api/histories/${history}/contents`;
  const items = [id, '00000000000000ff'].map((one) => ({ id: one, history_content_type: 'dataset' }));
  const changed = await ana.put(url, { items, visible: false, deleted: true });
  expect(changed.body).toMatchObject([{ id, visible: false, deleted: true }]);
  expect((await (await user('bob')).put(url, { items, deleted: false })).status).toBe(403);
});

it('the "Copy Datasets" page copies to selected or new histories, and escapes dataset names', async () => {
  const { ana, user, history, id } = await setUp();
  await ana.put(`/api/histories/${history}/contents/${id}`, { name: '<img src=x>' });
  const page = await ana.get('/dataset/copy_datasets');
  expect(page.headers['content-type']).toMatch(/html/);
  expect(page.text).toContain('&lt;img src=x&gt;');
  expect(page.text).not.toContain('<img');
  const send = (sender: typeof ana, fields: Record<string, string>) =>
    sender.request('POST', '/dataset/copy_datasets', Buffer.from(new URLSearchParams(fields).toString()), {
      'content-type': 'application/x-www-form-urlencoded',
    });
  const wanted = { source_history: history, source_content_ids: `dataset|${id}`, new_history_name: 'two' };
  expect((await send(ana, wanted)).text).toContain('Copied into: two.');
  const [created] = (await ana.get('/api/histories?q=name&qv=two')).body;
  expect((await ana.get(`/api/histories/${created?.id}/contents`)).body).toMatchObject([{ name: '<img src=x>' }]);
  expect((await send(ana, { source_history: history, new_history_name: 'three' })).text).toContain(
    'Select the datasets or collections to copy',
  );
  const bob = await user('bob');
  expect((await send(bob, wanted)).status).toBe(404);
  const own = (await bob.post('/api/histories', { name: 'his' })).body.id;
  expect((await send(bob, { ...wanted, source_history: own })).text).toContain('Copying stopped after 0 items');
  expect((await bob.get('/api/histories')).body).toHaveLength(1);
});
