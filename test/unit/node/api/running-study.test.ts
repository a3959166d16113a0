/** Tests that the requests which pages repeat during a study read only what has changed, whatever the study's size. */

import { afterAll, expect, it } from 'vitest';
import { LIST_BLOCK_LENGTH } from '../../../../node/data/histories/block-memo.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { listReads } from '../../../fixtures/node/data/earlier-records.js';
import { eventually } from '../../../support/stand-alone.js';

afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

/** Starts a workflow of two steps, and returns the number of reads of each poll after one job has ended. */
async function countReadsOfPolls(samples: number): Promise<Record<string, number>> {
  const api = await openTestApi({}, createDatatypes(), await createCollectionToolbox());
  const ada = await api.user('ada');
  const history_id = (await ada.post('/api/histories', {})).body.id;
  const reads = (await ada.paste(history_id, 'reads\n', { file_type: 'txt' })).body.outputs[0].id;
  const element_identifiers = Array.from({ length: samples }, (_, at) => ({ name: `s${at}`, src: 'hda', id: reads }));
  const request = { history_id, name: 'samples', collection_type: 'list', element_identifiers, copy_elements: false };
  const list = (await ada.post('/api/dataset_collections', request)).body.id;
  const double = (id: number, output_name: string) => ({
    ...{ id, type: 'tool', tool_id: 'double' },
    input_connections: { one: { id: id - 1, output_name } },
  });
  const steps = { 0: { id: 0, type: 'data_collection_input' }, 1: double(1, 'output'), 2: double(2, 'out') };
  const workflow = await ada.post('/api/workflows', { workflow: { a_galaxy_workflow: 'true', name: 'study', steps } });
  const inputs = { 0: { src: 'hdca', id: list } };
  const run = (await ada.post(`/api/workflows/${workflow.body.id}/invocations`, { history_id, inputs })).body.id;
  const view = await api.core.log.view(ada.account);
  await eventually('the run is scheduled', async () => view.get('invocation', run)?.ended);
  const outputs = view.get('collection', (await ada.get(`/api/invocations/${run}/step_jobs_summary`)).body[0].id);
  const [first = '', second = ''] = outputs?.elements.map(({ id }) => view.get('dataset', id)?.job) ?? [];

  const polls = {
    run: `invocations/${run}`,
    runs: `invocations?history_id=${history_id}`,
    runSummary: `invocations/${run}/jobs_summary`,
    stepSummary: `invocations/${run}/step_jobs_summary`,
    completion: `invocations/${run}/completion`,
    collectionSummary: `histories/${history_id}/jobs_summary?ids=${outputs?.id}&types=ImplicitCollectionJobs`,
    panel: `histories/${history_id}/contents?v=dev&order=hid&limit=100&q=visible&qv=true`,
    history: `histories/${history_id}?keys=size,contents_active,update_time,state`,
    jobs: `jobs?history_id=${history_id}&limit=5`,
    user: 'users/current',
    usage: 'users/current/usage',
    notifications: 'notifications/status',
  };
  const poll = async (path: string) => expect((await ada.get(`/api/${path}`)).status, path).toBe(200);
  for (const path of Object.values(polls)) await poll(path);
  await api.jobs.finish(ada.account, first, { out: 'result' });
  api.jobs.setLocal(ada.account, second, { state: 'running', reason: '' });
  const counts: Record<string, number> = {};
  for (const [name, path] of Object.entries(polls)) counts[name] = (await listReads(() => poll(path))).length;

  const summarise = async (path: string) => JSON.parse((await ada.get(`/api/${path}`)).text);
  expect((await summarise(polls.runSummary)).states).toEqual({ ok: 1, running: 1, new: 2 * samples - 2 });
  expect((await summarise(polls.collectionSummary))[0].states).toEqual({ ok: 1, running: 1, new: samples - 2 });
  return counts;
}

it('after a job has ended, each poll of a large study reads as much as that of a small one', async () => {
  expect(await countReadsOfPolls(6 * LIST_BLOCK_LENGTH)).toEqual(await countReadsOfPolls(2 * LIST_BLOCK_LENGTH));
});
