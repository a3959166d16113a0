import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { UnloggedJobStateChangeTracker } from '../../../../node/data/datasets/activity.js';
import { buildWorkflowVersionDrafts } from '../../../../node/workflows/versions.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import { closeTestApis, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { getExportTask, openExportApi, waitForExport } from '../../../fixtures/node/api/exports.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';

const OUT = 'gxfiles://out';
let folder: string;
let scene: Awaited<ReturnType<typeof openExportApi>>;
let ana: TestUser;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'exports-'));
  scene = await openExportApi([
    { id: 'out', label: 'Out', doc: '', folder, writable: true },
    { id: 'in', label: 'In', doc: '', folder },
    { id: 'staff', label: 'Staff', doc: '', folder, writable: true, groups: ['staff'] },
  ]);
  ana = scene.ana;
});

afterEach(async () => {
  await closeTestApis();
  await rm(folder, { recursive: true });
});

const read = (name: string) => readFile(join(folder, name), 'latin1');
const json = async (path: string, accept = 'application/vnd.galaxy.task.export+json') =>
  JSON.parse((await ana.get(path, { accept })).text);
const tar = { model_store_format: 'tar' };

async function runWorkflow(more: object) {
  const { core } = scene.api;
  const definition = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('cat1', { input1: [0, 'output'] }, { tool: { id: 'cat1', version: '1.0.0' } }),
  );
  const id = core.ids.next();
  await core.log.append(ana.account, () => [
    { type: 'workflow.created', payload: { id, createdAt: 1, name: 'joining' } },
    ...buildWorkflowVersionDrafts({ id: core.ids.next(), workflow: id, createdAt: 1 }, definition),
  ]);
  const inputs = { 0: { src: 'hda', id: await scene.paste('the input\n') } };
  const response = await ana.post(`/api/workflows/${id}/invocations`, { inputs, history_id: scene.history, ...more });
  const view = await core.log.view(ana.account);
  const findJob = () => vi.waitUntil(() => view.openJobs()[0]?.id);
  return { response, view, findJob };
}

it.each(['tar', 'tar.gz', 'rocrate.zip'])('exports a history as %s, and imports it again', async (format) => {
  await scene.paste('first\n');
  const uri = `${OUT}/new folder/h.${format}`;
  const { id, state } = await scene.write(scene.historyPath, uri, { model_store_format: format });
  expect(state).toBe('SUCCESS');
  const record = {
    ...{ id, task_uuid: id, ready: true, preparing: false, up_to_date: true },
    export_metadata: {
      request_data: { object_id: scene.history, object_type: 'history', payload: { target_uri: uri } },
      result_data: { success: true, uri },
    },
  };
  expect(await json(`${scene.historyPath}/exports`)).toMatchObject([record]);
  expect(await json('/api/exports')).toMatchObject([record]);
  const copy = (await ana.post('/api/histories/from_store', { store_content_uri: uri })).body.id;
  const [dataset] = await json(`/api/histories/${copy}/contents`, '*/*');
  expect((await ana.get(`/api/datasets/${dataset.id}/display`)).text).toBe('first\n');
  await scene.paste('second\n');
  expect(await json(`${scene.historyPath}/exports`)).toMatchObject([{ ready: true, up_to_date: false }]);
});

it('rejects a target that the user may not write to, and records nothing', async () => {
  for (const [uri, status, message] of [
    ['gxfiles://in/a.tar', 403, 'not writable'],
    ['gxfiles://staff/a.tar', 404, 'no file source "staff"'],
    [`${OUT}/../a.tar`, 400, 'must stay inside'],
    [`${OUT}/folder/`, 400, 'names a folder'],
    ['file:///a.tar', 400, 'not a valid file source path'],
  ] as const) {
    const response = await ana.post(`${scene.historyPath}/write_store`, { target_uri: uri });
    expect([response.status, response.body.err_msg]).toEqual([status, expect.stringContaining(message)]);
  }
  expect(await json('/api/exports')).toEqual([]);
});

it("keeps a local-only account's data from a source that its user added", async () => {
  const { fileSourceCatalog, placement } = scene.api.core;
  const own = { id: 'own', label: 'Own', doc: '', folder, writable: true, uriRoot: 'gxuserfiles://own' };
  fileSourceCatalog.useProvider({ isInUse: () => true, sourcesFor: async () => [own] });
  expect((await scene.write(scene.historyPath, 'gxuserfiles://own/a')).state).toBe('SUCCESS');
  vi.spyOn(placement, 'isLocalOnly').mockReturnValue(true);
  await expect(scene.write(scene.historyPath, 'gxuserfiles://own/b')).rejects.toThrow('local-only');
  expect((await scene.write(scene.historyPath, `${OUT}/c`)).state).toBe('SUCCESS');
});

it('never replaces a file, and notifies the user, but accepts a file that another home has finished', async () => {
  await scene.paste('a\n');
  await writeFile(join(folder, 'taken.tar'), 'mine');
  const failed = await scene.write(scene.historyPath, `${OUT}/taken.tar`, tar);
  expect(failed).toMatchObject({ state: 'FAILURE', result: expect.stringContaining('already exists') });
  expect(await read('taken.tar')).toBe('mine');
  expect((await ana.get('/api/notifications')).text).toMatch(/The export of a history failed.*already exists/);
  for (const _ of [1, 2]) expect((await scene.write(scene.historyPath, `${OUT}/same.tar`, tar)).state).toBe('SUCCESS');
  expect((await readdir(folder)).sort()).toEqual(['same.tar', 'taken.tar']);
});

it("accepts its own finished file although the node's memory of the job is gone", async () => {
  await scene.paste('a\n');
  expect((await scene.write(scene.historyPath, `${OUT}/h.tar`, tar)).state).toBe('SUCCESS');
  const touched = vi.spyOn(UnloggedJobStateChangeTracker.prototype, 'touchedAt').mockReturnValue(2 ** 42);
  onTestFinished(() => touched.mockRestore());
  expect((await scene.write(scene.historyPath, `${OUT}/h.tar`, tar)).state).toBe('SUCCESS');
});

it('does not compress a history of compressed datatypes again', async () => {
  const size = 200_000;
  const id = await scene.paste('a'.repeat(size));
  await scene.api.core.log.append(ana.account, () => [{ type: 'dataset.updated', payload: { id, extension: 'bam' } }]);
  expect((await scene.write(scene.historyPath, `${OUT}/h`)).state).toBe('SUCCESS');
  const file = await readFile(join(folder, 'h'));
  expect(file.length).toBeGreaterThan(size);
  expect(gunzipSync(file).includes('a'.repeat(size))).toBe(true);
});

it('waits for unfinished datasets, and names failed and purged ones in the archive', async () => {
  const purged = await scene.paste('gone\n');
  await ana.delete(`${scene.historyPath}/contents/${purged}?purge=true`);
  scene.api.jobs.endsUploads = false;
  const job = async () => (await ana.paste(scene.history, 'x')).body.jobs[0].id;
  const [late, broken] = [await job(), await job()];
  const id = await scene.start(scene.historyPath, `${OUT}/h.tar`, { ...tar, include_deleted: true });
  await waitForExport(ana, id, ({ result }) => /Dataset 2 .* has not finished/.test(result));
  await scene.api.jobs.finish(ana.account, broken, { output0: '' }, { message: 'no' });
  await scene.api.jobs.finish(ana.account, late, { output0: 'the late result\n' });
  expect(await waitForExport(ana, id)).toEqual({ state: 'SUCCESS', result: expect.stringContaining('of 1 item;') });
  expect(await read('h.tar')).toMatch(/NOT_INCLUDED.*Dataset 1 .*purged\nDataset 3 .*"error".*the late result/s);
  const single = await scene.write(`${scene.historyPath}/contents/datasets/${purged}`, `${OUT}/d.tar`);
  expect(single).toMatchObject({ state: 'FAILURE', result: expect.stringContaining('it was purged') });
});

it('warns of a dataset that was purged while its export waited', async () => {
  const purged = await scene.paste('gone\n');
  scene.api.jobs.endsUploads = false;
  const late = (await ana.paste(scene.history, 'x')).body.jobs[0].id;
  const id = await scene.start(scene.historyPath, `${OUT}/h.tar`, tar);
  await waitForExport(ana, id, ({ result }) => result.includes('has not finished'));
  await ana.delete(`${scene.historyPath}/contents/${purged}?purge=true`);
  await scene.api.jobs.finish(ana.account, late, { output0: 'the late result\n' });
  expect(await waitForExport(ana, id)).toEqual({ state: 'SUCCESS', result: expect.stringContaining('of 1 item;') });
  expect(await read('h.tar')).toMatch(/NOT_INCLUDED.*Dataset 1 .*purged/s);
});

it('exports a dataset and a collection', async () => {
  const id = await scene.paste('an element\n');
  const element_identifiers = [{ src: 'hda', id, name: 'one' }];
  const list = { type: 'dataset_collection', collection_type: 'list', name: 'list', element_identifiers };
  const collection = (await ana.post(`${scene.historyPath}/contents`, list)).body.id;
  for (const [name, path] of [
    ['d.tar', `datasets/${id}`],
    ['c.tar', `dataset_collections/${collection}`],
  ] as const) {
    expect((await scene.write(`${scene.historyPath}/contents/${path}`, `${OUT}/${name}`, tar)).state).toBe('SUCCESS');
    expect(await read(name)).toContain('an element\n');
  }
});

it('lists a download as a record that expires, so that the client does not purge a history for it', async () => {
  expect(await json(`${scene.historyPath}/exports`)).toEqual([]);
  const prepared = await ana.post(`${scene.historyPath}/prepare_store_download`, { model_store_format: 'rocrate.zip' });
  const payload = { short_term_storage_request_id: JSON.parse(prepared.text).storage_request_id, duration: 86_400 };
  expect(await json(`${scene.historyPath}/exports`)).toMatchObject([
    { ready: true, export_metadata: { request_data: { payload } } },
  ]);
});

it('reports an export to directory_uri as a job', async () => {
  await scene.paste('a\n');
  const sent = { directory_uri: OUT, file_name: 'old style' };
  const { job_id: id } = JSON.parse((await ana.put(`${scene.historyPath}/exports`, sent)).text);
  await waitForExport(ana, id);
  expect((await ana.get(`/api/jobs/${id}?full=true`)).body).toMatchObject({ id, state: 'ok' });
  expect(await readdir(folder)).toEqual(['old style.tar.gz']);
  const bob = await scene.api.user('bob');
  expect((await bob.get(`/api/jobs/${id}`)).status).toBe(404);
  expect(await getExportTask(bob, id)).toEqual({ state: 'PENDING', result: '' });
});

it('exports of a shared history only what the reader may read when the export runs', async () => {
  const { api, historyPath } = scene;
  const bob = await api.user('bob');
  expect((await bob.post(`${historyPath}/write_store`, { target_uri: `${OUT}/b.tar` })).status).toBe(404);
  await scene.paste('open to readers\n');
  const closed = await scene.paste('only for the owner\n');
  await ana.put(`${historyPath}/publish`);
  await ana.put(`/api/datasets/${closed}/permissions`, { action: 'make_private' });
  expect((await scene.write(historyPath, `${OUT}/b.tar`, tar, bob)).state).toBe('SUCCESS');
  expect(await read('b.tar')).toContain('open to readers');
  expect(await read('b.tar')).not.toContain('only for the owner');
  await ana.put(`${historyPath}/disable_link_access`);
  const wanted = { of: 'history', item: scene.history, uri: `${OUT}/late.tar`, format: 'tar' } as const;
  const draft = api.archiveExports.draft({
    ...wanted,
    includeFiles: true,
    includeDeleted: false,
    includeHidden: false,
  });
  await api.core.log.append(bob.account, () => [draft]);
  expect((await waitForExport(bob, String(draft.payload.id))).state).toBe('FAILURE');
  expect(await readdir(folder)).toEqual(['b.tar']);
});

it("does not write another institution's export to a source with the same id", async () => {
  const { ids, log } = scene.api.core;
  const id = ids.next();
  const request = createDraftEntry('export.requested', {
    ...{ id, createdAt: 1, of: 'history', item: scene.history, uri: `${OUT}/h.tar`, format: 'tar', origin: 'ffffffff' },
    ...{ includeFiles: true, includeDeleted: false, includeHidden: false },
  });
  await log.append(ana.account, () => [request]);
  expect((await waitForExport(ana, id)).result).toContain('moved to another institution');
  expect(await readdir(folder)).toEqual([]);
});

it('purges an archived history only if its export is whole, current and still there', async () => {
  const { historyPath, write } = scene;
  await scene.paste('a\n');
  await ana.put(`${historyPath}/contents/${await scene.paste('hidden\n')}`, { visible: false });
  const purge = ({ id }: { id: string }) =>
    ana.post(`${historyPath}/archive`, { archive_export_id: id, purge_history: true });
  const all = { include_hidden: true };
  expect((await purge(await write(historyPath, `${OUT}/1`))).text).toContain('lacks datasets');
  expect((await purge(await write(historyPath, `${OUT}/2`, { ...all, include_files: false }))).text).toContain('lacks');
  expect((await purge(await write(historyPath, `${OUT}/1`, all))).text).toContain('it failed');
  const [outdated, removed] = [await write(historyPath, `${OUT}/3`, all), await write(historyPath, `${OUT}/4`, all)];
  await rm(join(folder, '4'));
  expect((await purge(removed)).text).toContain('changed or removed');
  await scene.paste('new\n');
  expect((await purge(outdated)).text).toContain('has changed since');
  expect((await ana.get(historyPath)).body).toMatchObject({ archived: false, purged: false });
  const archived = { archived: true, purged: true, export_record_data: { target_uri: `${OUT}/5` } };
  expect((await purge(await write(historyPath, `${OUT}/5`, all))).body).toMatchObject(archived);
  expect((await ana.get('/api/histories/archived')).body).toMatchObject([archived]);
  expect((await ana.put(`${historyPath}/archive/restore`)).status).toBe(400);
});

it('purges no history at a temporary home, and one with the output of a failed job only if the archive has it', async () => {
  const { api, historyPath, write } = scene;
  const purge = async (name: string) => {
    const { id } = await write(historyPath, `${OUT}/${name}`);
    return (await ana.post(`${historyPath}/archive`, { archive_export_id: id, purge_history: true })).text;
  };
  const temporary = vi.spyOn(api.archiveExports, 'isTemporaryHome').mockReturnValue(true);
  expect(await purge('1')).toContain('temporary home');
  temporary.mockRestore();
  api.jobs.endsUploads = false;
  const job = (await ana.paste(scene.history, 'x')).body.jobs[0].id;
  await api.jobs.finish(ana.account, job, { output0: 'half a result\n' }, { message: 'no' });
  const allItems = api.datasets.allItems.bind(api.datasets);
  const lost = vi
    .spyOn(api.datasets, 'allItems')
    .mockImplementation(async (...args) => (await allItems(...args)).map((item) => ({ ...item, isLost: true })));
  expect(await purge('2')).toContain('lacks datasets that purging would destroy');
  lost.mockRestore();
  expect(JSON.parse(await purge('3'))).toMatchObject({ purged: true });
  expect(gunzipSync(await readFile(join(folder, '3'))).includes('half a result')).toBe(true);
});

it('exports a workflow run once, when its last job has finished', async () => {
  const { response, view, findJob } = await runWorkflow({
    on_complete: [{ export_to_file_source: { target_uri: `${OUT}/` } }],
  });
  const name = `joining-${response.body.id}.rocrate.zip`;
  expect(response.body).toMatchObject({ on_complete: [{ export_to_file_source: { target_uri: `${OUT}/${name}` } }] });
  const [{ id }] = await json('/api/exports');
  const job = await findJob();
  await waitForExport(ana, id, ({ result }) => result.includes('has not finished'));
  await scene.api.archiveExports.release(ana.account);
  await scene.api.jobs.finish(ana.account, job, { out_file1: 'the result\n' });
  for (const _ of [1, 2]) scene.api.archiveExports.adopt(ana.account);
  expect(await waitForExport(ana, id)).toEqual({ state: 'SUCCESS', result: '' });
  expect(await readdir(folder)).toEqual([name]);
  expect(await read(name)).toMatch(/ro-crate-metadata.json.*the result\n/s);
  expect([...view.list('export')]).toHaveLength(1);
  await scene.write(`/api/invocations/${response.body.id}`, `${OUT}/run.json`, { model_store_format: 'bco.json' });
  expect(JSON.parse(await read('run.json'))).toHaveProperty('provenance_domain');
});

it('validates on_complete before it creates a run, and reports a cancelled run', async () => {
  const asking = (action: object) => runWorkflow({ on_complete: [{ export_to_file_source: action }] });
  for (const action of [{}, { target_uri: 'gxfiles://in/a' }, { target_uri: `${OUT}/a`, format: 'rar' }]) {
    const { response, view } = await asking(action);
    expect([response.status >= 400, [...view.list('invocation')]]).toEqual([true, []]);
  }
  const { response } = await asking({ target_uri: `${OUT}/a.zip` });
  await ana.delete(`/api/invocations/${response.body.id}`);
  const [{ id }] = await json('/api/exports');
  expect(await waitForExport(ana, id)).toEqual({ state: 'FAILURE', result: expect.stringContaining('was cancelled') });
});
