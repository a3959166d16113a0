/** Deleting a collection stops the jobs whose outputs nobody can see any more. */
import { afterEach, expect, it, vi } from 'vitest';
import type { JobSubmission } from '../../../../node/jobs/job.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

async function openScene() {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', {})).body.id as string;
  /** Starts a job that never ends, with one hidden dataset for each name. */
  const start = async (...names: string[]) => {
    const outputs = names.map((name) => ({ name, label: name, extension: 'txt', hidden: true }));
    const submission = {
      history,
      tool: 'cat1',
      toolVersion: '1',
      state: {},
      inputs: {},
      outputs,
    } satisfies JobSubmission;
    const job = (await api.jobs.submit(ana.account, [submission]))[0]?.job as string;
    const made = (await api.core.log.view(ana.account)).get('job', job)?.outputs ?? {};
    return { job, outputs: names.map((name) => made[name] as string) };
  };
  const collect = async (...ids: (string | undefined)[]): Promise<string> => {
    const element_identifiers = ids.map((id, at) => ({ name: `sample${at}`, src: 'hda', id }));
    const list = { history_id: history, name: 'list', collection_type: 'list', element_identifiers };
    return (await ana.post('/api/dataset_collections', list)).body.id;
  };
  const page = api.browser();
  page.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const deleteSelected = (...ids: string[]) => {
    const items = ids.map((id) => ({ id, history_content_type: 'dataset_collection' }));
    const headers = { 'sec-fetch-site': 'same-origin' };
    return page.request('PUT', `/api/histories/${history}/contents/bulk`, { operation: 'delete', items }, headers);
  };
  /** Returns the cancelled jobs, once a further deletion has shown that the earlier ones were handled. */
  const getCancelled = async () => {
    const marker = await start('out');
    await deleteSelected(await collect(marker.outputs[0]));
    await vi.waitFor(() => expect(api.jobs.cancelled).toContain(marker.job), HANG_MS);
    return api.jobs.cancelled.splice(0).filter((job) => job !== marker.job);
  };
  return {
    api,
    ana,
    page,
    history,
    contents: `/api/histories/${history}/contents`,
    start,
    collect,
    deleteSelected,
    getCancelled,
  };
}

it('stops a job once all collections with its hidden outputs are deleted', async () => {
  const { start, collect, deleteSelected, getCancelled } = await openScene();
  const [one, two, shared] = [await start('out'), await start('reads', 'report'), await start('out')];
  const reads = await collect(one.outputs[0], two.outputs[0], shared.outputs[0]);
  const [reports, other] = [await collect(two.outputs[1]), await collect(shared.outputs[0])];
  await deleteSelected(reads);
  expect(await getCancelled()).toEqual([one.job]);
  await deleteSelected(reports, other);
  expect(await getCancelled()).toEqual([two.job, shared.job]);
});

it.each([
  ['/bulk', true, { operation: 'delete' }],
  ['', false, { deleted: true }],
])('when a script deletes a collection with PUT contents%s, stopping its jobs is %s', async (path, stops, change) => {
  const { ana, contents, start, collect, getCancelled } = await openScene();
  const { job, outputs } = await start('out');
  const id = await collect(outputs[0]);
  await ana.put(`${contents}${path}`, { ...change, items: [{ id, history_content_type: 'dataset_collection' }] });
  expect((await ana.get(`${contents}/dataset_collections/${id}`)).body.deleted).toBe(true);
  expect(await getCancelled()).toEqual(stops ? [job] : []);
});

it('keeps a job with a visible output, or a visible copy of one', async () => {
  const { ana, contents, start, collect, deleteSelected, getCancelled } = await openScene();
  const [shown, copied] = [await start('out'), await start('out')];
  const list = await collect(shown.outputs[0], copied.outputs[0]);
  await ana.put(`${contents}/${shown.outputs[0]}`, { visible: true });
  const copy = (await ana.post(contents, { source: 'hda', content: copied.outputs[0], type: 'dataset' })).body.id;
  await ana.put(`${contents}/${copy}`, { visible: true });
  await deleteSelected(list);
  expect(await getCancelled()).toEqual([]);
});

it.each([
  ['a script', '', false],
  ['a script', '?stop_job=false', false],
  ['a script', '?stop_job=true', true],
  ['a script', '?recursive=true', true],
  ['the web client', '', false],
  ['the web client', '?stop_job=true', true],
  ['the web client', '?stop_job=false', false],
])('when %s deletes one collection with "%s", stopping its jobs is %s', async (sender, query, stops) => {
  const { ana, page, contents, start, collect, getCancelled } = await openScene();
  const { job, outputs } = await start('out');
  const path = `${contents}/dataset_collections/${await collect(outputs[0])}${query}`;
  if (sender === 'a script') await ana.delete(path);
  else await page.request('DELETE', path, undefined, { 'sec-fetch-site': 'same-origin' });
  expect(await getCancelled()).toEqual(stops ? [job] : []);
});

it('keeps a job whose hidden output remains after a dataset, not a collection, was deleted', async () => {
  const { ana, contents, start, getCancelled } = await openScene();
  await ana.delete(`${contents}/${(await start('reads', 'report')).outputs[0]}`);
  expect(await getCancelled()).toEqual([]);
});

it.each([
  ['', true],
  ['?stop_job=false', false],
])('when a job’s only output is a collection that is deleted with "%s", stopping it is %s', async (query, stops) => {
  const { api, ana, history, contents, getCancelled } = await openScene();
  const collections = [{ name: 'parts', label: 'parts', collectionType: 'list', hidden: false, discovered: true }];
  const submission = { history, tool: 'cat1', toolVersion: '1', state: {}, inputs: {}, outputs: [], collections };
  const job = (await api.jobs.submit(ana.account, [submission]))[0]?.job as string;
  const { parts } = (await api.core.log.view(ana.account)).get('job', job)?.outputCollections ?? {};
  await ana.delete(`${contents}/dataset_collections/${parts}${query}`);
  expect(await getCancelled()).toEqual(stops ? [job] : []);
});
