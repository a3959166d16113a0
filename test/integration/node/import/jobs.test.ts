/** Checks how the jobs of a Galaxy server arrive: their details, reruns and workflow extraction. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { deriveNestedCollectionId } from '../../../../node/data/collections/collection-drafts.js';
import { findRowsWithoutAccount } from '../../../../node/import/census.js';
import { buildImportedServerDraft } from '../../../../protocol/account/kinds/imported.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import {
  HDA,
  HDCA,
  type HistoryServer,
  LDDA,
  openHistoryServer,
  storedInput,
} from '../../../fixtures/node/import/history-server.js';

let server: HistoryServer;
let history: number;
let input: { id: number; dataset: number };
let output: { id: number; dataset: number };

beforeEach(async () => {
  server = await openHistoryServer();
  history = await server.galaxy.addHistory(server.ada.id);
  input = await server.galaxy.addDataset(history);
  output = await server.galaxy.addDataset(history);
});

afterEach(async () => {
  await closeTestApis();
  await server.galaxy.close();
});

const get = async (job: number, path = '') => server.as(server.ada).get(`/api/jobs/${server.id('job', job)}${path}`);
const recordOf = async (job: number) => (await server.harness.view(server.ada.id)).get('job', server.id('job', job));
const reference = (row: number) => ({ src: 'hda', id: server.id(HDA, row) });
const addJoin = (row = {}) =>
  server.addJob(history, {
    params: { first: storedInput('hda', input.id), more: [], lines: '7', label: '1.10' },
    ...{ inputs: { first: input.id }, outputs: { out: output.id }, row },
  });

async function extract(user: { id: number }, fields: object) {
  const { id } = (await server.as(user).post('/api/workflows', { workflow_name: 'Extracted', ...fields })).body;
  return Object.values((await server.as(user).get(`/api/workflows/${id}/download`)).body.steps);
}

it('a job keeps its details, and its form for a rerun has the same values', async () => {
  const { galaxy, ada, run, id, as } = server;
  const stdout = 'a line of output\n'.repeat(1500);
  const messages = [{ type: 'regex', stream: 'stderr', desc: 'Warning: Few reads', match: 'few', error_level: 2 }];
  const job = await addJoin({
    ...{ exit_code: 0, command_line: 'cat a > b', tool_stdout: stdout, tool_stderr: 'few', job_messages: messages },
    update_time: Date.UTC(2024, 2, 3),
  });
  await galaxy.update(HDA, output.id, { tool_version: 'cat 9.1' });
  const addMetric = (kind: string, plugin: string, name: string, value: unknown) =>
    galaxy.insert(`job_metric_${kind}`, { job_id: job, plugin, metric_name: name, metric_value: value });
  await addMetric('numeric', 'core', 'galaxy_slots', 4);
  await addMetric('numeric', 'core', 'start_epoch', 1_704_100_000);
  await addMetric('numeric', 'core', 'end_epoch', 1_704_100_090);
  await addMetric('text', 'env', 'TOKEN', 'SECRET');
  expect((await run()).findings).toEqual([]);
  const shown = await get(job, '?full=true');
  expect(shown.body).toMatchObject({
    ...{ state: 'ok', exit_code: 0, command_line: 'cat a > b', command_version: 'cat 9.1', tool_stderr: 'few' },
    ...{ inputs: { first: reference(input.id) }, outputs: { out: reference(output.id) } },
    ...{ job_messages: messages, update_time: expect.stringMatching(/^2024-03-03/) },
    job_metrics: expect.arrayContaining([
      expect.objectContaining({ name: 'galaxy_slots', raw_value: '4' }),
      expect.objectContaining({ name: 'runtime_seconds', raw_value: '90' }),
    ]),
  });
  expect(shown.text).not.toContain('SECRET');
  expect((await as(ada).get(`/api/jobs/${id('job', job)}/stdout`)).text).toBe(stdout);
  const { state_inputs: state } = (await get(job, '/build_for_rerun')).body;
  expect(state).toMatchObject({ first: { values: [reference(input.id)] }, label: '1.10' });
  expect(String(Reflect.get(state, 'lines'))).toBe('7');
  expect((await run({ rebuilds: true })).entries).toEqual([]);
});

it('row numbers are translated in every form and at every depth, and other numbers are not', async () => {
  const { galaxy, run, id, addJob, addElements, addCollection } = server;
  const rows = await addElements('list:paired', { sample: { inner: { forward: input.id, reverse: output.id } } });
  const collection = id(HDCA, await addCollection(history, 3, rows));
  const [forward, , pair] = [1, 2, 3];
  const params = {
    ...{ bare: String(input.id), listed: `${input.id},${output.id}`, lines: String(input.id) },
    ...{ reduced: '__collection_reduce__|1', whole: storedInput('hdca', 1), library: storedInput('ldda', 5) },
    outer: { more: [{ leaf: storedInput('dce', forward), pair: storedInput('dce', pair), old: output.id }] },
    gone: storedInput('dce', 99),
  };
  const inputs = { bare: input.id, listed1: input.id, listed2: output.id, 'outer|more_0|old': output.id };
  const job = await addJob(history, { params, inputs });
  await galaxy.insert('job_to_input_dataset_collection', { job_id: job, name: 'reduced', dataset_collection_id: 1 });
  expect((await run()).findings).toMatchObject([{ rule: 'job-input-unavailable', detail: 'gone' }]);
  const values = (...references: object[]) => ({ values: references });
  const nested = { src: 'dce', id: deriveNestedCollectionId(collection, 'sample'), element_identifier: 'sample' };
  expect((await recordOf(job))?.params).toEqual({
    ...{ bare: values(reference(input.id)), listed: values(reference(input.id), reference(output.id)), lines: '1' },
    ...{ reduced: values({ src: 'hdca', id: collection }), whole: values({ src: 'hdca', id: collection }) },
    ...{ library: values({ src: 'hda', id: id(LDDA, 5) }), gone: values({ src: 'hda', id: '0'.repeat(16) }) },
    outer: {
      more: [
        {
          leaf: values({ ...reference(input.id), element_identifier: 'forward' }),
          ...{ pair: values(nested), old: values(reference(output.id)) },
        },
      ],
    },
  });
});

it('a mapped run is extracted as one step that reads its collection', async () => {
  const { galaxy, ada, run, id, addJob, addElements, addCollection } = server;
  const add = async () => (await galaxy.addDataset(history, { visible: false })).id;
  const [inputs, outputs] = [
    { a: await add(), b: await add() },
    { a: await add(), b: await add() },
  ];
  await addCollection(history, 7, await addElements('list', inputs));
  const mapped = await addCollection(history, 8, await addElements('list', outputs), { implicit_output_name: 'out' });
  for (const [index, name] of (['a', 'b'] as const).entries()) {
    const params = { first: storedInput('dce', index + 1), more: [], lines: '1', label: '' };
    const job = await addJob(history, { params, inputs: { first: inputs[name] }, outputs: { out: outputs[name] } });
    await galaxy.insert('job_to_output_dataset_collection', {
      job_id: job,
      name: 'out',
      dataset_collection_id: mapped,
    });
  }
  await run();
  const selection = { from_history_id: id('history', history), job_ids: [id('job', 1)], dataset_collection_ids: [7] };
  expect(await extract(ada, selection)).toMatchObject([
    { type: 'data_collection_input' },
    { tool_id: 'join', input_connections: { first: { id: 0 } } },
  ]);
});

it('discovered datasets and output collections belong to their job, and a converted input is its source', async () => {
  const { galaxy, ada, run, id, as, addJob, addElements, addCollection } = server;
  const converted = await galaxy.addDataset(history, { visible: false });
  await galaxy.insert('implicitly_converted_dataset_association', { hda_id: converted.id, hda_parent_id: input.id });
  const collection = await addCollection(history, 4, await addElements('list', { a: output.id }));
  const job = await addJob(history, {
    ...{ params: { first: storedInput('hda', converted.id) }, inputs: { first: converted.id } },
    outputs: { '__new_primary_file_parts|a__': output.id },
  });
  await galaxy.insert('job_to_output_dataset_collection', {
    job_id: job,
    name: 'parts',
    dataset_collection_id: collection,
  });
  await run();
  expect((await get(job)).body).toMatchObject({
    inputs: { first: reference(input.id) },
    output_collections: { parts: { id: id(HDCA, collection) } },
  });
  expect((await as(ada).get(`/api/datasets/${id(HDA, output.id)}`)).body.creating_job).toBe(id('job', job));
});

it("a copy gets its own record of another user's job, which names the copied inputs and no command line", async () => {
  const { galaxy, ben, cy, run, id, as, addCopy, permit } = server;
  const original = await addJoin({ command_line: 'PRIVATE COMMAND', tool_stdout: 'CONSOLE' });
  const [bens, cys] = [await galaxy.addHistory(ben.id), await galaxy.addHistory(cy.id)];
  const [copiedInput, copiedOutput] = [await addCopy(bens, 1, input), await addCopy(bens, 2, output)];
  const alone = await addCopy(cys, 1, { id: copiedOutput, dataset: output.dataset });
  await run();
  const jobOf = async (user: { id: number }, row: number) =>
    (await as(user).get(`/api/datasets/${id(HDA, row)}`)).body.creating_job;
  const job = await jobOf(ben, copiedOutput);
  const shown = await as(ben).get(`/api/jobs/${job}?full=true`);
  expect(shown.body).toMatchObject({ tool_stdout: 'CONSOLE', inputs: { first: reference(copiedInput) } });
  expect(shown.text).not.toContain('PRIVATE');
  expect((await as(ben).get(`/api/jobs/${id('job', original)}`)).status).toBe(403);
  expect(await extract(ben, { from_history_id: id('history', bens), job_ids: [job], dataset_ids: [1] })).toMatchObject([
    { type: 'data_input' },
    { tool_id: 'join', input_connections: { first: { id: 0 } } },
  ]);
  const withoutInput = await as(cy).get(`/api/jobs/${await jobOf(cy, alone)}?full=true`);
  expect(withoutInput.body).toMatchObject({ tool_id: 'join', tool_stdout: '', inputs: {} });

  await permit(input, server.ada.role);
  await run();
  expect((await as(ben).get(`/api/jobs/${job}?full=true`)).text).not.toContain('CONSOLE');
});

it("a copy gets no record of another user's job that has an output which its owner may not read", async () => {
  const { galaxy, harness, ada, ben, run, addJob, addCopy, permit } = server;
  await addJob(history, { outputs: { out: output.id, log: input.id } });
  await permit(input, ada.role);
  await addCopy(await galaxy.addHistory(ben.id), 1, output);
  await run();
  expect([...(await harness.view(ben.id)).list('job')]).toEqual([]);
});

it('an unfinished job is never open, takes its real outcome later, and fails at the final run', async () => {
  const { galaxy, harness, ada, run, id, as, addJob } = server;
  const [finishing, stuck] = [await addJoin({ state: 'running' }), await addJob(history, { row: { state: 'paused' } })];
  await galaxy.update('dataset', output.dataset, { state: 'running' });
  const { entries, findings } = await run();
  expect(findings.map(({ rule }) => rule)).toEqual(['dataset-unfinished', 'job-unfinished', 'job-unfinished']);
  const types = entries.filter(({ payload }) => payload.id === id('job', stuck)).map(({ type }) => type);
  expect(types).toEqual(['job.outcome', 'job.submitted']);
  expect((await harness.view(ada.id)).openJobs()).toEqual([]);
  expect((await as(ada).get(`/api/datasets/${id(HDA, output.id)}`)).body).toMatchObject({
    state: 'error',
    file_size: 0,
  });
  await galaxy.update('job', finishing, { state: 'ok' });
  await galaxy.update('dataset', output.dataset, { state: 'ok' });
  await run({ isFinal: true });
  expect((await get(finishing)).body.state).toBe('ok');
  expect((await as(ada).get(`/api/datasets/${id(HDA, output.id)}/display`)).text).toBe('a line\n');
  expect((await recordOf(stuck))?.outcome).toMatchObject({
    state: 'error',
    message: expect.stringContaining('Run it again'),
  });
});

it('uploads lose the secrets of their requests, and internal jobs are left out', async () => {
  const { run, addJob } = server;
  const url = 'https://ada:SECRET@data.example/a.txt?token=SECRET';
  const params = { request_json: JSON.stringify({ url }), files: [{ url_paste: url, NAME: 'Reads' }] };
  const upload = await addJob(history, { params, outputs: { output0: input.id }, row: { tool_id: '__DATA_FETCH__' } });
  const internal = await addJob(history, { row: { tool_id: '__SET_METADATA__' } });
  expect((await run()).findings).toMatchObject([{ rule: 'job-internal', row: internal }]);
  expect((await recordOf(upload))?.params).toEqual({
    files: [{ url_paste: 'https://data.example/a.txt', NAME: 'Reads' }],
  });
  expect(await recordOf(internal)).toBeUndefined();
});

it('a parameter that is too large is reported, and a rerun does not fall back on its default', async () => {
  const { ada, run, id, as, addJob } = server;
  const params = { first: storedInput('hda', input.id), more: [], lines: '7', label: 'x'.repeat(70_000) };
  const job = await addJob(history, { params, outputs: { out: output.id } });
  expect((await run()).findings).toMatchObject([{ rule: 'job-parameters-too-large', detail: 'label' }]);
  const record = await recordOf(job);
  expect(record).toMatchObject({ params: { lines: '7' }, outcome: { message: expect.stringContaining('label') } });
  const request = {
    tool_id: 'join',
    history_id: id('history', history),
    input_format: '21.01',
    inputs: record?.params,
  };
  expect((await as(ada).post('/api/tools', request)).status).toBe(400);
  const form = await get(job, '/build_for_rerun');
  expect(form.body).toMatchObject({ errors: { label: expect.any(String) } });
});

it('parameters lose the wrappers of old and new releases', async () => {
  const adapter = {
    src: 'CollectionAdapter',
    adapter_type: 'PromoteDatasetToCollection',
    adapting: { src: 'hda', id: input.id },
  };
  const params = {
    first: { values: [adapter] },
    lines: { __class__: 'UnvalidatedValue', value: '7' },
    label: { __class__: 'NoReplacement' },
  };
  const job = await server.addJob(history, { params, inputs: { first: input.id }, outputs: { out: output.id } });
  await server.run();
  expect((await recordOf(job))?.params).toMatchObject({ lines: '7', label: null });
  expect((await get(job, '/build_for_rerun')).body.state_inputs).toMatchObject({
    first: { values: [reference(input.id)] },
  });
});

it('a job keeps the version of Galaxy under which it ran', async () => {
  const job = await server.addJob(history, {});
  await server.galaxy.update('job', job, { galaxy_version: '22.05' });
  await server.run();
  expect((await get(job)).body).toMatchObject({ galaxy_version: '22.05' });
});

it('an invocation without a history is reported', async () => {
  const row = await server.galaxy.insert('workflow_invocation');
  const findings = [];
  for await (const finding of findRowsWithoutAccount(await server.galaxy.open())) findings.push(finding);
  expect(findings).toEqual([{ rule: 'item-without-history', table: 'workflow_invocation', row }]);
});

it('an old rerun link leads to the form, for those who may read the dataset', async () => {
  const { ada, ben, run, id, as, harness } = server;
  await harness.api.core.institutions.append(() => [buildImportedServerDraft(harness.context.server, [])]);
  await server.addJob(history, {});
  await server.addJob(history, {});
  const job = await addJoin();
  await run();
  const link = (row: number, field = 'id') => `/tool_runner/rerun?${field}=${harness.context.encodeId(row)}`;
  for (const url of [link(output.id), link(job, 'job_id'), `/tool_runner/rerun?id=${id(HDA, output.id)}`])
    expect(await as(ada).get(url)).toMatchObject({
      status: 302,
      headers: { location: `/root?job_id=${id('job', job)}` },
    });
  expect((await as(ben).get(link(output.id))).status).toBe(403);
  expect((await harness.api.anonymous.get(link(output.id))).headers.location).toBe(
    `/login/start?redirect=${encodeURIComponent(link(output.id))}`,
  );
  expect((await as(ada).get(link(input.id))).text).toContain('no job to run again');
  for (const query of ['', `?id=${output.id}`])
    expect((await as(ada).get(`/tool_runner/rerun${query}`)).status).toBe(400);
});
