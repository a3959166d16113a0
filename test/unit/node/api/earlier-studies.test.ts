/** Tests that the requests of a study read no record of an earlier one. */

import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { AccountRecordIndex } from '../../../../protocol/log/record-index.js';
import { runAtOnce } from '../../../../protocol/runtime/event-loop-yielder.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApiResponse } from '../../../fixtures/node/api/data-api.js';
import {
  countEarlierRecordsRead,
  countReadsByKind,
  listReads,
  listRecordNames,
} from '../../../fixtures/node/data/earlier-records.js';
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

/** Returns an account with a function that does a whole study in it, and returns the ids of its records. */
async function openAccount() {
  const toolbox = await createCollectionToolbox();
  const api = await openTestApi({}, createDatatypes(), toolbox);
  api.jobs.toolbox = toolbox;
  const ada = await api.user('ada');
  const get = (path: string) => succeed(ada.get(`/api/${path}`));
  const post = (path: string, body: object) => succeed(ada.post(`/api/${path}`, body));
  // The first history stays the current one, which requests read by its id.
  await post('histories', { name: 'current' });

  const ben = await api.user('ben');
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
    const elsewhere = (await post('histories', { name: `${name} again` })).id;
    await get(`jobs/${doubled.jobs[0].id}/build_for_rerun?history_id=${elsewhere}`);
    const search = { tool_id: 'join_pair', inputs: { pair: mapOver(samples.id) } };
    expect(await post('jobs/search', search)).toHaveLength(3);
    expect(await get(`jobs?history_id=${history_id}`)).toHaveLength(6);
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
    const step = (await get(`invocations/${invocation.id}`)).steps[0].id;
    await get(`invocations/steps/${step}`);
    await get(`jobs?invocation_id=${invocation.id}`);
    await get(`workflows/${workflow.id}/counts`);
    expect(await get(`invocations?history_id=${history_id}`)).toHaveLength(1);

    // The colleague may read the dataset only as an element of a collection in another, published history.
    await post('dataset_collections', {
      history_id: elsewhere,
      name,
      collection_type: 'paired',
      element_identifiers,
      copy_elements: false,
    });
    await succeed(ada.put(`/api/histories/${elsewhere}/publish`));
    await succeed(ben.get(`/api/datasets/${reads}`));

    // Unfinished jobs belong to the present.
    const view = await api.core.log.view(ada.account);
    await eventually('the run is scheduled', async () => view.get('invocation', invocation.id)?.ended);
    for (const { id } of view.openJobs()) await api.jobs.finish(ada.account, id, { out: name });
    return {
      ...{ histories: history_id, datasets: reads, contents: reads, jobs: joined.jobs[0].id, users: ada.account },
      ...{ dataset_collections: samples.id, dataset_collection_element: samples.elements[0].id, tools: 'double' },
      ...{ workflows: workflow.id, invocations: invocation.id, usage: invocation.id, steps: step },
    };
  };
  return { api, ada, study, view: await api.core.log.view(ada.account) };
}

it('running tools on pairs, and looking up, sharing or deleting their items, reads nothing of an earlier study', async () => {
  const { view, study } = await openAccount();
  expect(await countEarlierRecordsRead(view, study)).toEqual({});
});

it('a study searches only for elements that exist, since any other search hashes all elements of the account', async () => {
  const { view, study } = await openAccount();
  const searches = vi.spyOn(AccountRecordIndex.prototype, 'searchElement');
  onTestFinished(() => searches.mockRestore());
  await study('first');
  const ids = searches.mock.calls.map(([id]) => id);
  expect(ids).not.toEqual([]);
  expect(ids.filter((id) => !runAtOnce(view.searchElement?.(id) ?? expect.unreachable()))).toEqual([]);
});

const DISCARDED_KINDS = ['collection', 'dataset', 'history', 'invocation', 'workflow', 'workflowVersion'];
/** The routes that list or search the whole account, with the kinds of earlier records that each may read. */
const ACCOUNT_LISTS: Record<string, string[]> = {
  '/api/datasets': ['dataset', 'history', 'job'],
  '/api/histories': ['history'],
  '/api/histories/archived': ['history'],
  '/api/histories/count': ['history'],
  '/api/histories/deleted': ['history'],
  '/api/histories/most_recently_used': ['history'],
  '/api/histories/published': ['history'],
  '/api/invocations': ['invocation', 'workflow', 'workflowVersion'],
  '/api/jobs': ['job'],
  '/api/storage/datasets/discarded': DISCARDED_KINDS,
  '/api/storage/datasets/discarded/summary': DISCARDED_KINDS,
  '/api/storage/histories/archived': ['history'],
  '/api/storage/histories/archived/summary': ['history'],
  '/api/storage/histories/discarded': ['history'],
  '/api/storage/histories/discarded/summary': ['history'],
  '/api/storage/intermediates': ['history', 'invocation', 'workflowVersion'],
  '/api/storage/intermediates/summary': ['history', 'invocation', 'workflowVersion'],
  '/api/storage/usage': ['collection', 'dataset', 'history'],
  '/api/workflows': ['workflow', 'workflowVersion'],
  '/api/workflows/menu': ['workflow', 'workflowVersion'],
};

it('no route reads a record of an earlier study, except the lists of the whole account', async () => {
  const { api, ada, view, study } = await openAccount();
  const standing = listRecordNames(view);
  await study('first');
  const earlier = listRecordNames(view).difference(standing);
  const ids: Record<string, string> = await study('second');
  const found: Record<string, string[]> = {};
  let answered = 0;
  // The other routes wait for a change.
  for (const { method, path } of api.routes.filter(({ path }) => !/events|wait_for_change/.test(path))) {
    // A parameter names a record of the kind in the segment before it.
    const url = path.replace(/(\w+)\/:\w+/g, (whole, kind) => (ids[kind] ? `${kind}/${ids[kind]}` : whole));
    if (method.toUpperCase() !== 'GET' || !url.startsWith('/api/') || /[:*]/.test(url)) continue;
    // An index reads each changed record once, at its next use.
    if ((await ada.get(url)).status === 200) answered += 1;
    const kinds = Object.keys(countReadsByKind(await listReads(() => ada.get(url)), earlier));
    if (kinds.length > 0) found[path] = kinds.sort();
  }
  expect(found).toEqual(ACCOUNT_LISTS);
  expect(answered).toBeGreaterThan(100);
});
