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
