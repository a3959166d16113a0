import { afterEach, expect, it } from 'vitest';
import { type ApiResponseBody, closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

async function withRuns() {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'data' })).body.id;
  const run = async (id: string) => {
    const request = { history_id: history, tool_id: 'cat1', inputs: { input1: { src: 'hda', id } } };
    return (await ana.post('/api/tools', request)).body;
  };
  const first = (await ana.paste(history, 'text')).body.outputs[0].id;
  const second = await run(first);
  const third = await run(second.outputs[0].id);
  const graph = async (query = '') =>
    (await ana.get(`/api/histories/${history}/graph?${query}`)).body as unknown as Graph;
  return { ...api, ana, history, graph, first, second, third, run };
}

type Ref = { src: string; id: string };
interface Graph {
  nodes: (Ref & Partial<ApiResponseBody>)[];
  edges: { source: Ref; target: Ref; type: string }[];
  truncated: object;
}

const ids = ({ nodes }: Graph) => nodes.map(({ id }) => id).sort();

it('the graph connects tool runs to their inputs and outputs', async () => {
  const { graph, first, second, third } = await withRuns();
  const [middle, last] = [second.outputs[0].id, third.outputs[0].id];
  const [runs, hda] = [[second.jobs[0].id, third.jobs[0].id], (id: string) => ({ src: 'hda', id })];
  const run = (id = '') => ({ src: 'tool_request', id });
  const whole = await graph();
  expect(ids(whole)).toEqual([first, middle, last, ...runs].sort());
  expect(whole.nodes).toContainEqual({ ...run(runs[0]), tool_id: 'cat1', tool_name: 'cat1' });
  expect(whole.nodes).toContainEqual(expect.objectContaining({ ...hda(first), hid: 1, state: 'ok', extension: 'txt' }));
  expect(whole.edges).toHaveLength(4);
  expect(whole.edges).toEqual(
    expect.arrayContaining([
      { source: hda(first), target: run(runs[0]), type: 'dataset_input' },
      { source: run(runs[0]), target: hda(middle), type: 'dataset_output' },
      { source: hda(middle), target: run(runs[1]), type: 'dataset_input' },
      { source: run(runs[1]), target: hda(last), type: 'dataset_output' },
    ]),
  );
  expect(whole.truncated).toEqual({ item_count_capped: false, scope_type: 'recent', seed_in_scope: null });

  // The newest dataset's tool run and input are included despite the limit.
  const newest = await graph('limit=1');
  expect(ids(newest)).toEqual([middle, last, runs[1]].sort());
  expect(newest.truncated).toMatchObject({ item_count_capped: true });
  const before = await graph(`seed_src=hda&seed_id=${middle}&direction=backward`);
  expect(ids(before)).toEqual([first, middle, runs[0]].sort());
  expect(ids(await graph(`seed_src=hda&seed_id=${middle}&depth=1`))).toEqual([middle, ...runs].sort());
  expect(await graph(`limit=1&seed_scope_src=hda&seed_scope_id=${first}`)).toMatchObject({
    nodes: [{ id: first }],
    truncated: { scope_type: 'seed_centered' },
  });
});

it('shows a collection instead of its elements when a run used all of them', async () => {
  const { ana, history, graph, first, second, run } = await withRuns();
  const element_identifiers = [{ name: 'one', src: 'hda', id: first }];
  const body = { collection_type: 'list', name: 'all', history_id: history, element_identifiers };
  const list = (await ana.post('/api/dataset_collections', body)).body.id;
  const created = await run(first);
  const { edges } = await graph(`seed_src=tool_request&seed_id=${created.jobs[0].id}&direction=backward&depth=1`);
  expect(edges).toMatchObject([{ source: { src: 'hdca', id: list }, type: 'collection_input' }]);
  await ana.delete(`/api/datasets/${second.outputs[0].id}`);
  expect(ids(await graph())).not.toContain(second.outputs[0].id);
  expect(ids(await graph('include_deleted=true'))).toContain(second.outputs[0].id);
});

it('requires read access to the history and valid parameters', async () => {
  const { ana, user, history, first } = await withRuns();
  const bob = await user('bob');
  const url = `/api/histories/${history}/graph`;
  expect((await bob.get(url)).status).toBe(403);
  expect((await ana.get(`${url}?seed_src=hda`)).status).toBe(400);
  expect((await ana.get(`${url}?seed_src=hdca&seed_id=${first}`)).status).toBe(400);
  expect((await ana.get(`${url}?direction=up`)).status).toBe(400);
});
