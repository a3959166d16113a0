import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { GATED_RELEASE } from '../../../../protocol/wire/versions.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { eventually } from '../../../support/stand-alone.js';
import { readZipTexts } from '../../../support/zip.js';

let api: TestApi;
let ada: TestUser;
let bob: TestUser;

beforeAll(async () => {
  api = await openTestApi({}, createDatatypes(), await createCollectionToolbox());
  [ada, bob] = [await api.user('ada'), await api.user('bob')];
});

afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

async function upload(user: TestUser, history?: string, type = 'txt') {
  const target = history ?? (await user.post('/api/histories', {})).body.id;
  return { src: 'hda', id: (await user.paste(target, 'reads\n', { file_type: type })).body.outputs[0].id };
}

async function createList(history_id: string, names: string[]) {
  const element_identifiers = [];
  for (const name of names) element_identifiers.push({ name, ...(await upload(ada, history_id)) });
  const request = { history_id, name: 'samples', collection_type: 'list', element_identifiers };
  return { src: 'hdca', id: (await ada.post('/api/dataset_collections', request)).body.id };
}

async function startRun(names: string[]) {
  const history_id = (await ada.post('/api/histories', {})).body.id;
  const steps = { trim: { tool_id: 'double', in: { one: 'reads' } } };
  const outputs = { trimmed: { outputSource: 'trim/out' } };
  const workflow = {
    class: 'GalaxyWorkflow',
    label: 'study',
    inputs: { reads: { type: 'collection' } },
    steps,
    outputs,
  };
  const { id } = (await ada.post('/api/workflows', { workflow })).body;
  const inputs = { 0: await createList(history_id, names) };
  const run = (await ada.post(`/api/workflows/${id}/invocations`, { history_id, inputs })).body.id;
  const view = await api.core.log.view(ada.account);
  /** Finishes the run's jobs, and returns the names of its results. */
  const finish = async () => {
    await eventually('the run is scheduled', () => view.get('invocation', run)?.ended);
    for (const job of view.openJobs())
      if (!job.cancelled) await api.jobs.finish(ada.account, job.id, { out: 'trimmed' });
    const { output_collections: lists } = JSON.parse((await ada.get(`/api/invocations/${run}`)).text);
    return view.get('collection', lists.trimmed.id)?.elements.map(({ identifier }) => identifier);
  };
  await finish();
  return { path: `/api/invocations/${run}`, run, history: history_id, view, finish };
}

it('waits for the release gate', async () => {
  const { path, run, view } = await startRun(['liver', 'lung']);
  expect((await ada.delete(`${path}/samples/lung`)).status).toBe(409);
  expect(view.get('invocation', run)?.revision).toBeUndefined();
});

const openGate = () => api.releaseGate.open({ release: GATED_RELEASE });

it('adds, replaces, leaves out and takes back samples', async () => {
  await openGate();
  const { path, run, history, finish, view } = await startRun(['liver', 'lung/left']);
  const late = await createList((await ada.post('/api/histories', {})).body.id, ['skin', 'bone']);
  expect((await ada.post(`${path}/samples`, { inputs: { reads: late } })).status).toBe(200);
  expect(await finish()).toEqual(['liver', 'lung/left', 'skin', 'bone']);
  const list = view.get('collection', view.get('invocation', run)?.revision?.inputs[0]?.id ?? '');
  expect(list?.elements.map(({ id }) => view.get('dataset', id)?.history)).toEqual(Array(4).fill(history));
  await ada.put(`${path}/samples/liver`, { inputs: { 0: await upload(ada, history) }, reason: 'resequenced' });
  await ada.delete(`${path}/samples/lung%2Fleft?reason=too+few+reads`);
  await ada.delete(`${path}/samples`, { samples: ['skin', 'bone'] });
  expect(await finish()).toEqual(['liver']);
  const answer = await ada.put(`${path}/samples/lung%2Fleft`, {});
  expect(await finish()).toEqual(['liver', 'lung/left']);
  expect(JSON.parse(answer.text).sample_changes).toMatchObject([
    { action: 'add', samples: ['skin', 'bone'], user: 'ada', reason: null },
    { action: 'replace', samples: ['liver'], reason: 'resequenced' },
    { action: 'leave_out', samples: ['lung/left'], reason: 'too few reads' },
    { action: 'leave_out', samples: ['skin', 'bone'] },
    { action: 'take_back', samples: ['lung/left'] },
  ]);
  expect((await ada.get(`/api/jobs?invocation_id=${run}`)).body).toHaveLength(2);
  expect((await ada.get(`/api/jobs?history_id=${history}&tool_id=double`)).body).toHaveLength(5);
});

it('takes the name of one sample in the body, because a path cannot have every name', async () => {
  await openGate();
  const names = ['.', '..', 'a/b', '50%2F', 'why?', '#1', '__proto__'];
  const { path, history, finish } = await startRun(['liver', ...names]);
  await ada.delete(`${path}/samples`, { samples: ['.', '..'] });
  const file = await upload(ada, history);
  for (const name of names)
    await ada.put(`${path}/samples`, { name, ...(name !== '.' && { inputs: { reads: file } }) });
  expect(await finish()).toEqual(['liver', ...names]);
  const changes: { samples: string[] }[] = JSON.parse((await ada.get(path)).text).sample_changes;
  expect(changes.slice(1).flatMap(({ samples }) => samples)).toEqual(names);
});

it('finds the run of a repaired job that names none, as those of 0.6.0 do not', async () => {
  const submit = api.jobs.submit.bind(api.jobs);
  const spy = vi.spyOn(api.jobs, 'submit').mockImplementation((account, submissions, ...rest) =>
    submit(
      account,
      submissions.map(({ invocation: _, ...one }) => one),
      ...rest,
    ),
  );
  onTestFinished(() => spy.mockRestore());
  const { run, history, view } = await startRun(['liver', 'lung']);
  const one = await upload(ada, history);
  const rerun = async (job: string | undefined) => {
    const inputs = { one, rerun_remap_job_id: job };
    return (await ada.post('/api/tools', { history_id: history, tool_id: 'double', inputs })).body.jobs[0].id;
  };
  const last = [...view.list('job')].findLast((job) => job.history === history && job.tool === 'double');
  const outside = await rerun(last?.id);
  expect([last?.invocation, spy.mock.lastCall?.[3]?.replacedIn]).toEqual([undefined, run]);
  await rerun(outside);
  expect(spy.mock.lastCall?.[3]).toMatchObject({ replaces: outside, replacedIn: undefined });
});

it('refuses files that the user may not read or that do not fit, and any change by a reader', async () => {
  await openGate();
  const { path, run, history, view } = await startRun(['liver', 'lung']);
  const replace = async (inputs: object) => {
    const { status, text } = await ada.put(`${path}/samples/liver`, { inputs });
    return `${status} ${JSON.parse(text).err_msg}`;
  };
  expect(await replace({ reads: await upload(bob) })).toMatch(/^40[034] /);
  expect(await replace({ reads: await upload(ada, history, 'bam') })).toMatch(/^400 .*its datatype is bam/);
  expect(await replace({ genome: await upload(ada, history) })).toMatch(/^400 .*"reads" \(index 0\)/);
  expect(await replace({ reads: 'text' })).toMatch(/^400 /);
  expect(await replace({})).toMatch(/^400 /);
  const { url } = JSON.parse((await ada.put(`${path}/enable_link_access`)).text);
  const cookie = [(await bob.get(url)).headers['set-cookie'] ?? []]
    .flat()
    .map((one) => String(one).split(';')[0])
    .join('; ');
  expect((await bob.get(path, { cookie })).status).toBe(200);
  expect((await bob.request('DELETE', `${path}/samples/liver`, {}, { cookie })).status).toBe(403);
  expect(view.get('invocation', run)?.revision).toBeUndefined();
  await ada.delete(`${path}/samples/lung`);
  await eventually('the run is scheduled', () => view.get('invocation', run)?.ended);
  const shared = JSON.parse((await bob.get(path, { cookie })).text);
  expect(shared).toMatchObject({ sample_changes: [{ samples: ['lung'] }], output_collections: { trimmed: {} } });
});

it('says in the report and in every export who has left out which sample, also after an import', async () => {
  await openGate();
  const { path, finish } = await startRun(['liver', 'lung']);
  await ada.delete(`${path}/samples/lung`, { reason: '<b>mixed</b> up' });
  await finish();
  const sentence = 'ada left out the sample "lung". Reason: <b>mixed</b> up';
  const { markdown } = JSON.parse((await ada.get(`${path}/report`)).text);
  expect(markdown).toContain('ada left out the sample \\"lung\\"\\. Reason\\: \\<b\\>');
  expect(JSON.parse((await ada.get(`${path}/biocompute`)).text).usability_domain).toEqual([
    expect.stringContaining(sentence),
  ]);
  const prepared = await ada.post(`${path}/prepare_store_download`, { model_store_format: 'rocrate.zip' });
  const headers = { 'x-api-key': ada.key };
  const { rawPayload } = await api.server.app.inject({
    url: `/api/short_term_storage/${prepared.body.storage_request_id}`,
    headers,
  });
  const crate = JSON.parse((await readZipTexts(rawPayload))['ro-crate-metadata.json'] ?? '')['@graph'];
  expect(crate).toContainEqual(
    expect.objectContaining({ '@type': 'UpdateAction', description: expect.stringContaining(sentence) }),
  );
  const history_id = (await bob.post('/api/histories', {})).body.id;
  const store = {
    history_id,
    store_content_uri: `base64://${rawPayload.toString('base64')}`,
    model_store_format: 'rocrate.zip',
  };
  const imported = `/api/invocations/${(await bob.post('/api/invocations/from_store', store)).body[0]?.id}`;
  const [before, after] = [await ada.get(path), await bob.get(imported)].map(
    ({ text }) => JSON.parse(text).sample_changes,
  );
  expect(after).toEqual(before);
  expect((await bob.get(`${imported}/jobs_summary`)).body).toMatchObject({ states: { ok: 1 } });
  expect((await bob.put(`${imported}/samples/lung`, {})).text).toContain('it was imported');
});
