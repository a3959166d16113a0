/** Tests which outputs of a run its owner is offered to free, and how its exports treat those that are gone. */
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { RecomputeDrafts } from '../../../../node/jobs/dispatch/recompute/drafts.js';
import { isRunAtRest } from '../../../../node/workflows/intermediates/purge-plan.js';
import { IntermediatePurger } from '../../../../node/workflows/intermediates/purger.js';
import { listInvocationItems } from '../../../../node/workflows/invocations/archive.js';
import { resolveStoredRun } from '../../../../node/workflows/storage/needed-items.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import { buildIntermediatePurge } from '../../../../protocol/account/intermediates.js';
import { getDatasetContent, type InvocationRecord, type JobRecord } from '../../../../protocol/account/records.js';
import { ReleaseGate } from '../../../../protocol/releases/gate.js';
import { removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { openStorageAccount, openStorageApi, type StorageAccount } from '../../../fixtures/node/api/storage-account.js';
import { datasetCreated, singleFileContent, toHexEntityId } from '../../../fixtures/protocol/log/fixture.js';
import { computeTextBlobId } from '../../../sim/executor.js';
import { eventually } from '../../../support/stand-alone.js';

let api: Awaited<ReturnType<typeof openStorageApi>>;
let ada: StorageAccount;
let count = 0;

beforeAll(async () => {
  api = await openStorageApi();
});
beforeEach(async () => {
  ada = await openStorageAccount(api, `ada${++count}`);
});
afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

/** Runs two steps on two samples. The outputs of the first have 100 bytes each, and those of the second 7. */
async function runStudy({ marks = true, request = {} } = {}) {
  const double = (id: number, output_name: string) => ({
    ...{ id, type: 'tool', tool_id: 'double' },
    input_connections: { one: { id: id - 1, output_name } },
  });
  const steps = {
    0: { id: 0, type: 'data_collection_input', tool_state: '{"collection_type": "list"}' },
    1: double(1, 'output'),
    2: { ...double(2, 'out'), workflow_outputs: marks ? [{ output_name: 'out', label: 'result' }] : [] },
  };
  const workflow = await ada.post('workflows', { workflow: { a_galaxy_workflow: 'true', name: 'Twice', steps } });
  const samples = await ada.collect([await ada.upload(3000), await ada.upload(3000)]);
  const body = { history_id: ada.history, inputs: { 0: { src: 'hdca', id: samples.id } }, ...request };
  const { id } = await ada.post(`workflows/${workflow.id}/invocations`, body);
  const jobs = await eventually('the first step has its jobs', async () => {
    const open = ada.view.openJobs();
    const isSample = (id = '') => ada.view.get('dataset', id)?.copiedFrom !== undefined;
    return open.length >= 2 && open.filter(({ inputs }) => isSample(inputs.one?.[0]?.id));
  });
  for (const [at, job] of jobs.entries()) await api.jobs.finish(ada.user.account, job.id, { out: `${at}`.repeat(100) });
  await eventually('the run is scheduled', async () => ada.view.get('invocation', id)?.ended);
  const intermediates = jobs.map(({ outputs }) => outputs.out as string);
  const [collection = ''] = ada.view.collectionsWith?.(intermediates[0] ?? '') ?? [];
  return { id: id as string, path: `invocations/${id}/intermediates`, intermediates, collection };
}

it.each([{}, { keep_only_marked_outputs: true }])('frees the unmarked outputs of a run with %j', async (request) => {
  const gate = vi.spyOn(ReleaseGate.prototype, 'require').mockResolvedValue();
  onTestFinished(() => gate.mockRestore());
  const { id, path, intermediates } = await runStudy({ request });
  expect(await ada.get(path)).toEqual({ total_items: 0, total_size: 0, obstacle: 'unfinished' });
  expect((await ada.user.delete(`/api/${path}`)).status).toBe(409);
  await ada.finishJobs(7);
  expect(await ada.get(path)).toEqual({ total_items: 2, total_size: 200, obstacle: null });
  expect(await ada.list('intermediates')).toMatchObject([{ id, name: 'Twice in "study"', size: 200 }]);
  expect(await ada.clear('intermediates')).toBe(200);
  const purged = [...ada.view.list('dataset')].filter((dataset) => dataset.purged);
  expect(purged.map((dataset) => dataset.id).sort()).toEqual(intermediates.toSorted());
  expect(purged.map(({ intermediateOf }) => intermediateOf)).toEqual([id, id]);
  expect(await ada.list('intermediates')).toEqual([]);
});

it('frees the unmarked outputs that a change of samples has superseded, and keeps the marked ones', async () => {
  const gate = vi.spyOn(ReleaseGate.prototype, 'require').mockResolvedValue();
  onTestFinished(() => gate.mockRestore());
  const { id, path, intermediates, collection } = await runStudy();
  await ada.finishJobs(7);
  await ada.remove(`invocations/${id}/samples`, {
    samples: [ada.view.get('collection', collection)?.elements[0]?.identifier],
  });
  await eventually('the run is scheduled again', () => ada.view.get('invocation', id)?.ended);
  expect(await ada.remove(path)).toMatchObject({ success_item_count: 2, total_free_bytes: 200 });
  const purged = [...ada.view.list('dataset')].filter((dataset) => dataset.purged);
  expect(purged.map((dataset) => dataset.id).sort()).toEqual(intermediates.toSorted());
});

it('does not offer the empty outputs of jobs that a change of samples has cancelled', async () => {
  const gate = vi.spyOn(ReleaseGate.prototype, 'require').mockResolvedValue();
  onTestFinished(() => gate.mockRestore());
  const { id } = await runStudy();
  const [left = '', other = ''] = ada.view.openJobs().map(({ outputs }) => outputs.out);
  await ada.remove(`invocations/${id}/samples`, { samples: ['sample0'] });
  await eventually('the run is scheduled again', () => ada.view.get('invocation', id)?.ended);
  await api.core.log.append(ada.user.account, () =>
    [left, other].map((one) => createDraftEntry('dataset.updated', { id: one, deleted: true })),
  );
  const tagged = [left, other].filter((one) => ada.view.get('dataset', one)?.tags?.includes('superseded'));
  expect(tagged).toHaveLength(1);
  expect(await ada.listIds()).not.toContain(tagged[0]);
});

it('leaves a freed file its grace period, also at a holder that applies the whole log at once', async () => {
  const blob = computeTextBlobId('a freed file');
  const [id, content] = [toHexEntityId(0x7000), singleFileContent(blob)];
  await api.core.log.append(ada.user.account, () => [
    datasetCreated(id, 1, { history: ada.history, content }),
    buildIntermediatePurge(id, toHexEntityId(0x7001)),
  ]);
  expect(await api.core.log.needs.of(blob)).toEqual({ neededBy: new Set(), endedAt: expect.any(Number) });
});

it('frees one run for its owner only, and nothing when asked again', async () => {
  const { path } = await runStudy();
  await ada.finishJobs(7);
  expect((await (await api.user('ben')).delete(`/api/${path}`)).status).toBe(404);
  expect(await ada.remove(path)).toMatchObject({ success_item_count: 2, total_free_bytes: 200 });
  expect(await ada.remove(path)).toMatchObject({ success_item_count: 0, total_free_bytes: 0, errors: [] });
});

it('frees nothing if a job has failed, no output is marked, or the history is shared', async () => {
  const failed = await runStudy();
  for (const { id } of ada.view.openJobs()) await api.jobs.finish(ada.user.account, id, { out: '' }, { message: 'no' });
  expect(await ada.get(failed.path)).toMatchObject({ total_items: 0, obstacle: 'failed' });
  for (const obstacle of ['no_marked_outputs', 'shared']) {
    expect(await ada.list('intermediates')).toEqual([]);
    ada = await openStorageAccount(api, `ada${++count}`);
    const { path } = await runStudy({ marks: obstacle === 'shared' });
    await ada.finishJobs(7);
    if (obstacle === 'shared') await ada.put(`histories/${ada.history}/enable_link_access`);
    expect(await ada.get(path)).toMatchObject({ total_items: 0, obstacle });
  }
  expect(await ada.list('intermediates')).toEqual([]);
});

const runTool = async (tool_id: string, inputs: object) =>
  ada.post('tools', { history_id: await ada.addHistory(), tool_id, inputs });

it.each<[string, number, (id: string, collection: string) => Promise<unknown>]>([
  ['copied', 1, async (id) => ada.copy(id, await ada.addHistory())],
  ['given to a tool', 1, (id) => runTool('double', { one: { src: 'hda', id } })],
  ['given to a tool as a list', 0, (_, id) => runTool('gather', { parts: { src: 'hdca', id } })],
  ['put into a list', 1, (id) => ada.collect([id], { copy_elements: false })],
  ['opened to others', 1, (id) => ada.put(`datasets/${id}/permissions`, { action: 'remove_restrictions' })],
])('keeps an output that the user has %s', async (_, left, use) => {
  const { path, intermediates, collection } = await runStudy();
  await use(intermediates[0] ?? '', collection);
  await ada.finishJobs(7);
  expect(await ada.get(path)).toEqual({ total_items: left, total_size: 100 * left, obstacle: null });
});

async function finishStudy() {
  const gate = vi.spyOn(ReleaseGate.prototype, 'require').mockResolvedValue();
  onTestFinished(() => gate.mockRestore());
  const study = await runStudy({ request: { keep_only_marked_outputs: true } });
  await ada.finishJobs(7);
  return study;
}

/** Returns a function that downloads the archive. */
async function prepareArchive(of: string) {
  const body = { model_store_format: 'tar', include_files: true, include_hidden: true };
  const { storage_request_id: id } = await ada.post(`${of}/prepare_store_download`, body);
  return async () => (await ada.user.get(`/api/short_term_storage/${id}`)).text;
}

it('names an intermediate whose file is gone in an archive, and has the others', async () => {
  const { id, collection } = await finishStudy();
  await api.core.blobs.remove(computeTextBlobId('0'.repeat(100)), async () => true);
  for (const of of [`invocations/${id}`, `histories/${ada.history}`]) {
    const archive = await (await prepareArchive(of))();
    expect(archive.match(/it is an intermediate, and no node provides its file/g)).toHaveLength(1);
    expect(archive).toContain(`\0${'1'.repeat(100)}\0`);
  }
  const zip = await ada.user.get(`/api/dataset_collections/${collection}/download`);
  expect([zip.status, zip.text.includes('NOT_INCLUDED.txt')]).toEqual([200, true]);
});

it('sends a download although the run has purged its intermediates since it was prepared', async () => {
  const { id, path, intermediates } = await finishStudy();
  const download = await prepareArchive(`invocations/${id}`);
  await ada.remove(path);
  expect(await download()).toContain('it was purged');
  const [purged = ''] = intermediates;
  await expect(api.datasets.open(ada.view, purged)).rejects.toMatchObject({ code: 'datasets/intermediate-gone' });
  expect(await api.datasets.open(ada.view, purged, { isInArchive: true })).toMatchObject({ size: 100 });
});

it("delays the purge while the run's history is being exported", async () => {
  const { id: run } = await finishStudy();
  await eventually('the run is at rest', () => isRunAtRest(ada.view, run));
  const id = toHexEntityId(0x7002);
  const request = createDraftEntry('export.requested', {
    ...{ id, createdAt: 1, of: 'history', item: ada.history, uri: 'gxfiles://lab/a', format: 'tar', origin: 'here' },
    ...{ includeFiles: true, includeDeleted: false, includeHidden: true },
  } as const);
  await api.core.log.append(ada.user.account, () => [request]);
  expect(isRunAtRest(ada.view, run)).toBe(false);
  await api.core.log.append(ada.user.account, () => [
    createDraftEntry('export.ended', { id, state: 'ok', endedAt: 2 }),
  ]);
  expect(isRunAtRest(ada.view, run)).toBe(true);
});

it('purges a run without waiting for a former intermediate, or for an output that was purged', async () => {
  const { intermediates } = await finishStudy();
  const [used = '', other = ''] = intermediates;
  await ada.copy(used, await ada.addHistory());
  const results = [...ada.view.list('dataset')].filter((one) => getDatasetContent(ada.view, one)?.size === 7);
  const listAwaitingCopies = vi.fn(async (blobs: readonly string[]) => [...blobs]);
  const { log, leases, runtime } = api.core;
  const purger = new IntermediatePurger({ ...runtime, log, leases, listAwaitingCopies });
  onTestFinished(() => purger.stop());
  await purger.start();
  purger.open();
  const [awaited] = results.flatMap((one) => getDatasetContent(ada.view, one)?.files ?? []);
  await eventually('the run waits', () => listAwaitingCopies.mock.calls.flat(2).includes(awaited?.blob ?? ''));
  await log.append(ada.user.account, () => results.map(({ id }) => createDraftEntry('dataset.purged', { id })));
  await eventually('the other intermediate is purged', () => ada.view.get('dataset', other)?.purged);
  expect(ada.view.get('dataset', used)?.purged).toBe(false);
});

it('exports what an ordinary run has computed again after a change', async () => {
  const { id, intermediates } = await runStudy();
  await ada.finishJobs(7);
  const { view } = ada;
  const repeat = new RecomputeDrafts(view, 1);
  repeat.addRepeat(view.get('job', view.get('dataset', intermediates[0] ?? '')?.job ?? '') as JobRecord, id);
  const change = createDraftEntry('invocation.repaired', { id, repairs: 1 });
  await api.core.log.append(ada.user.account, () => [...repeat.drafts, change]);
  await ada.finishJobs(100);
  const run = resolveStoredRun(view, view.get('invocation', id) as InvocationRecord);
  const output = view.get('job', repeat.jobs[0] ?? '')?.outputs.out;
  expect(run && listInvocationItems(run)).toContainEqual({ kind: 'dataset', id: output, isMarked: false });
});
