/** Tests that the requests of a study read no record of an earlier one. */

import { afterAll, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApiResponse } from '../../../fixtures/node/api/data-api.js';
import { countEarlierRecordsRead } from '../../../fixtures/node/data/earlier-records.js';
import { eventually } from '../../../support/stand-alone.js';

afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

async function succeed(request: Promise<TestApiResponse>): Promise<TestApiResponse['body']> {
  const { status, text, body } = await request;
  expect(status, text.slice(0, 300)).toBe(200);
  return body;
}

it('running tools on pairs, and looking up or deleting their items, reads nothing of an earlier study', async () => {
  const toolbox = await createCollectionToolbox();
  const api = await openTestApi({}, createDatatypes(), toolbox);
  api.jobs.toolbox = toolbox;
  const ada = await api.user('ada');
  const get = (path: string) => succeed(ada.get(`/api/${path}`));
  const post = (path: string, body: object) => succeed(ada.post(`/api/${path}`, body));
  // The first history stays the current one, which requests read by its id.
  await post('histories', { name: 'current' });

  const study = async (name: string) => {
    const history_id = (await post('histories', { name })).id;
    const reads = (await succeed(ada.paste(history_id, `${name}\n`, { file_type: 'txt' }))).outputs[0].id;
    const element_identifiers = ['forward', 'reverse'].map((name) => ({ name, src: 'hda', id: reads }));
    const pair = { src: 'new_collection', collection_type: 'paired', element_identifiers };
    const samples = await post('dataset_collections', {
      ...{ history_id, name, collection_type: 'list:paired' },
      element_identifiers: ['liver', 'lung'].map((name) => ({ ...pair, name })),
    });
    const run = (tool_id: string, inputs: object) =>
      post('tools', { history_id, tool_id, inputs, use_cached_job: true });
    const mapOver = (id: string, more = {}) => ({ batch: true, values: [{ src: 'hdca', id, ...more }] });

    const joined = await run('join_pair', { pair: mapOver(samples.id, { map_over_type: 'paired' }) });
    expect(joined.jobs).toHaveLength(2);
    for (const { id } of joined.jobs) await api.jobs.finish(ada.account, id, { out: name });
    await run('join_pair', { pair: { src: 'dce', id: samples.elements[0].id } });
    const doubled = await run('double', { one: mapOver(joined.implicit_collections[0].id) });
    await get(`jobs/${doubled.jobs[0].id}/build_for_rerun`);
    await get(`dataset_collection_element/${samples.elements[1].id}`);
    expect(await get(`datasets/${reads}/collections`)).toHaveLength(2);
    const items = [{ id: doubled.implicit_collections[0].id, history_content_type: 'dataset_collection' }];
    await succeed(ada.put(`/api/histories/${history_id}/contents/bulk`, { operation: 'delete', items }));

    const uuid = crypto.randomUUID();
    const steps = {
      0: { id: 0, type: 'data_input' },
      1: { id: 1, type: 'tool', tool_id: 'double', input_connections: { one: { id: 0, output_name: 'output' } } },
    };
    const workflow = await post('workflows', { workflow: { a_galaxy_workflow: 'true', name, uuid, steps } });
    expect((await get(`workflows/${uuid}`)).id).toBe(workflow.id);
    const inputs = { 0: { src: 'hda', id: reads } };
    const invocation = await post(`workflows/${workflow.id}/invocations`, { history_id, inputs });
    await get(`invocations/steps/${(await get(`invocations/${invocation.id}`)).steps[0].id}`);
    await get(`jobs?invocation_id=${invocation.id}`);
    await get(`workflows/${workflow.id}/counts`);

    // Unfinished jobs belong to the present.
    const view = await api.core.log.view(ada.account);
    await eventually('the run is scheduled', async () => view.get('invocation', invocation.id)?.ended);
    for (const { id } of view.openJobs()) await api.jobs.finish(ada.account, id, { out: name });
  };
  expect(await countEarlierRecordsRead(await api.core.log.view(ada.account), study)).toEqual({});
});
