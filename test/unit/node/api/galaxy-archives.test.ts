/** Tests archives and stored workflows against what Galaxy 26.1 writes and reads. test/conformance has the real trips. */
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { readWorkflow } from '../../../../node/workflows/read.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { eventually } from '../../../support/stand-alone.js';
import { buildTarArchive } from '../../../support/tar.js';
import { readZipTexts } from '../../../support/zip.js';

let api: TestApi;
let anna: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  anna = await api.user('anna');
});

afterAll(closeTestApis);

const getJson = async (path: string) => JSON.parse((await anna.get(path)).text);
const createHistory = async () => (await anna.post('/api/histories', {})).body.id;
const toStore = (archive: Buffer) => ({ store_content_uri: `base64://${archive.toString('base64')}` });

async function exportArchive(path: string, options = {}) {
  const body = { model_store_format: 'rocrate.zip', include_hidden: true, ...options };
  const prepared = await anna.post(`/api/${path}/prepare_store_download`, body);
  const url = `/api/short_term_storage/${prepared.body.storage_request_id}`;
  const { rawPayload } = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': anna.key } });
  return { store: toStore(rawPayload), texts: await readZipTexts(rawPayload) };
}

function buildArchive(members: Record<string, string | object>) {
  const toText = (content: string | object) => (typeof content === 'string' ? content : JSON.stringify(content));
  return toStore(buildTarArchive(Object.entries(members).map(([path, one]) => ({ path, text: toText(one) }))));
}

async function importInvocations(store: object) {
  const body = { ...store, history_id: await createHistory(), step_details: true };
  const { status, text } = await anna.post('/api/invocations/from_store', body);
  expect(status, text).toBe(200);
  return JSON.parse(text);
}

const join = (source: string, top: number) => ({ tool_id: 'cat1', in: { input1: source }, position: { left: 0, top } });
const text = { type: 'data', position: { left: 0, top: 0 } };
const INNER = {
  class: 'GalaxyWorkflow',
  inputs: { text },
  steps: { copy: join('text', 1) },
  outputs: { made: 'copy/out_file1' },
};
/** Galaxy puts `inner` before `lower`, because it is nearer to the corner. */
const OUTER = {
  class: 'GalaxyWorkflow',
  label: 'outer',
  inputs: { text },
  steps: { lower: join('text', 900), inner: { run: INNER, in: { text: 'text' }, position: { left: 0, top: 300 } } },
  outputs: { result: 'inner/made' },
};

describe("a run's archive", () => {
  let run: { id: string; workflow_id: string; outputs: { result: { id: string } }; steps: { job_id: string }[] };
  let archive: Awaited<ReturnType<typeof exportArchive>>;

  beforeAll(async () => {
    const history = await createHistory();
    const inputs = { 0: { src: 'hda', id: (await anna.paste(history, 'a\n')).body.outputs[0].id } };
    const workflow = (await anna.post('/api/workflows', { workflow: OUTER })).body.id;
    const { id } = (await anna.post(`/api/workflows/${workflow}/invocations`, { history_id: history, inputs })).body;
    run = await eventually('the run is scheduled', async () => {
      const found = await getJson(`/api/invocations/${id}`);
      return found.steps.length === 3 && found.state !== 'ready' && found;
    });
    for (const job of await getJson(`/api/jobs?history_id=${history}&tool_id=cat1`))
      await api.jobs.finish(anna.account, job.id, { out_file1: 'a\n' });
    archive = await exportArchive(`invocations/${id}`);
  });

  it('has the outputs, an entry for the inner run, and the numbers that Galaxy gives to the steps', () => {
    const [outer, inner] = JSON.parse(archive.texts['invocation_attrs.txt'] ?? '');
    const dataset = { encoded_id: run.outputs.result.id };
    expect(outer).toMatchObject({
      steps: [
        { order_index: 0 },
        { order_index: 1, outputs: [{ output_name: 'made', dataset }] },
        { order_index: 2, job: { encoded_id: run.steps[1]?.job_id } },
      ],
      output_datasets: [{ order_index: 1, workflow_output: { label: 'result' }, dataset }],
      subworkflow_invocations: [{ order_index: 1, subworkflow_invocation: { encoded_id: inner.encoded_id } }],
    });
    const listSteps = (name: string) => Object.keys(parse(archive.texts[`workflows/${name}.gxwf.yml`] ?? '').steps);
    expect([listSteps(outer.workflow), listSteps(inner.workflow)]).toEqual([['inner', 'lower'], ['copy']]);
  });

  it('gives a node the same workflow and order of steps back, and both runs', async () => {
    const [outer, inner] = await importInvocations(archive.store);
    expect(outer).toMatchObject({
      workflow_id: run.workflow_id,
      steps: [{}, { workflow_step_label: 'lower', jobs: [{}] }, { subworkflow_invocation_id: inner.id }],
      outputs: { result: { id: inner.outputs.made.id } },
    });
  });
});

it.each(['as Galaxy links it', 'as 0.6.0 nested it'])('imports an inner run %s', async (form) => {
  const passed = { order_index: 0, outputs: [{ output_name: 'output', dataset: { encoded_id: 'in' } }] };
  const inner = {
    encoded_id: 'b',
    workflow: 'inner',
    state: 'completed',
    steps: [passed, { order_index: 1, job: { encoded_id: 'j' } }],
  };
  const outer = { encoded_id: 'a', workflow: 'outer', state: 'completed', steps: [passed, { order_index: 2 }] };
  const link = { order_index: 2, subworkflow_invocation: { encoded_id: 'b' } };
  const store = buildArchive({
    'datasets_attrs.txt': ['in', 'out'].map((name) => ({ encoded_id: name, name })),
    'jobs_attrs.txt': [
      { encoded_id: 'j', tool_id: 'cat1', state: 'ok', output_dataset_mapping: { out_file1: ['out'] } },
    ],
    'invocation_attrs.txt': form.includes('Galaxy')
      ? [{ ...outer, subworkflow_invocations: [link] }, inner]
      : [{ ...outer, steps: [passed, { order_index: 2, subworkflow_invocation: inner }] }],
    'workflows/outer.ga': serializeGaWorkflow(readWorkflow(OUTER)),
  });
  const [first, second] = await importInvocations(store);
  expect(first.steps.at(-1)).toMatchObject({ workflow_step_label: 'inner', subworkflow_invocation_id: second.id });
  expect(second.inputs).toMatchObject({ 0: { id: first.inputs[0].id } });
  expect(await getJson(`/api/datasets/${first.outputs.result.id}`)).toMatchObject({ name: 'out' });
});

describe("a history's archive", () => {
  const dataset = (name: string, more = {}) => ({
    encoded_id: name,
    name,
    extension: 'txt',
    file_name: 'datasets/a.txt',
    ...more,
  });
  let history: string;

  beforeAll(async () => {
    const store = buildArchive({
      'history_attrs.txt': { name: 'from Galaxy' },
      'datasets/a.txt': 'a\n',
      'datasets_attrs.txt': [
        dataset('made'),
        dataset('failed', { state: 'error' }),
        dataset('failed early', { state: 'error', file_name: null }),
        dataset('novel', { extension: 'not_a_datatype' }),
      ],
      'jobs_attrs.txt': [
        { tool_id: 'cat1', state: 'ok', galaxy_version: '21.09', output_dataset_mapping: { out_file1: ['made'] } },
      ],
    });
    history = (await anna.post('/api/histories/from_store', store)).body.id;
  });

  it("keeps a job's Galaxy version through an import, an export and another import", async () => {
    const { store, texts } = await exportArchive(`histories/${history}`);
    expect(JSON.parse(texts['jobs_attrs.txt'] ?? '')).toMatchObject([{ galaxy_version: '21.09' }]);
    const again = (await anna.post('/api/histories/from_store', store)).body.id;
    const [job] = await getJson(`/api/jobs?history_id=${again}&tool_id=cat1`);
    expect(await getJson(`/api/jobs/${job.id}`)).toMatchObject({ galaxy_version: '21.09' });
  });

  it('has a file for each failed dataset, which Galaxy would otherwise import as discarded', async () => {
    const { texts } = await exportArchive(`histories/${history}`);
    const listed: { state: string; extension: string; file_name: string }[] = JSON.parse(
      texts['datasets_attrs.txt'] ?? '',
    );
    expect(listed.map(({ state, extension, file_name: file }) => [state, extension, texts[file]])).toEqual([
      ['ok', 'txt', 'a\n'],
      ['error', 'txt', 'a\n'],
      ['error', 'txt', ''],
      ['ok', 'data', 'a\n'],
    ]);
  });

  it("does not tell Galaxy the original of a copy without a file, because it would discard the original's file too", async () => {
    const contents = `/api/histories/${history}/contents`;
    const [{ id: original }] = await getJson(contents);
    const addCopy = async () => (await anna.post(contents, { source: 'hda', content: original })).body.id;
    const [shown, hidden] = [await addCopy(), await addCopy()];
    await anna.put(`${contents}/${hidden}`, { visible: false });
    const { texts, store } = await exportArchive(`histories/${history}`, { include_hidden: false });
    const field = 'copied_from_history_dataset_association_id_chain';
    expect(JSON.parse(texts['datasets_attrs.txt'] ?? '').at(-1)).toMatchObject({
      encoded_id: shown,
      [field]: [original],
    });
    expect(JSON.parse(texts['datasets_attrs.txt.provenance'] ?? '')).toMatchObject([
      { encoded_id: hidden, [field]: [] },
    ]);
    const again = (await anna.post('/api/histories/from_store', store)).body.id;
    const jobs = (await getJson(`/api/histories/${again}/contents?v=dev&order=hid-asc&keys=creating_job`)).map(
      (one: { creating_job: string }) => one.creating_job,
    );
    expect(jobs.at(-1)).toBe(jobs[0]);
  });
});

it('shows the UUIDs that 0.6.0 stored as version 4, and finds a workflow and its steps by both', async () => {
  const uuid = (version: number, last: number) => `7d444840-9dc0-${version}1d1-b245-5ffdce74fad${last}`;
  const [workflow, version] = [api.core.ids.next(), api.core.ids.next()];
  const steps = [
    { type: 'data_input', uuid: uuid(8, 1) },
    { tool_id: 'cat1', uuid: uuid(8, 2), input_connections: { input1: { id: 0, output_name: 'output' } } },
  ];
  const definition = gzipSync(JSON.stringify({ name: 'old', uuid: uuid(8, 0), steps })).toString('base64');
  await api.core.log.append(anna.account, (): DraftLogEntry[] => [
    { type: 'workflow.created', payload: { id: workflow, name: 'old', createdAt: 1 } },
    { type: 'workflow.definition', payload: { id: version, part: 0, epoch: 0, attempt: 0, definition } },
    {
      type: 'workflow.revised',
      payload: { id: version, workflow, createdAt: 1, steps: 2, parts: 1, uuids: [uuid(8, 0)] },
    },
  ]);
  const file = await getJson(`/api/workflows/${workflow}/download`);
  expect(file).toMatchObject({ uuid: uuid(4, 0), steps: { 0: { uuid: uuid(4, 1) }, 1: { uuid: uuid(4, 2) } } });
  const history = await createHistory();
  const input = { src: 'hda', id: (await anna.paste(history, 'a\n')).body.outputs[0].id };
  for (const [earlier, named] of [8, 4].entries()) {
    const body = {
      history_id: history,
      inputs: { [uuid(named, 1)]: input },
      parameters: { [uuid(named, 2)]: {} },
    };
    const invoked = await anna.post(`/api/workflows/${uuid(named, 0)}/invocations`, body);
    expect(invoked, invoked.text).toMatchObject({ status: 200, body: { workflow_id: workflow } });
    expect(await getJson(`/api/invocations?workflow_id=${uuid(named, 0)}`)).toHaveLength(earlier + 1);
  }
});

it("writes the connected instances of a missing tool's repeats, without which Galaxy drops those inputs", async () => {
  const step = {
    tool_id: 'missing',
    in: { 'more_1|other': 'text', 'more_0|other': 'text', 'extra|parts_0|file': 'text' },
  };
  const workflow = { class: 'GalaxyWorkflow', inputs: { text }, steps: { step } };
  const { id } = (await anna.post('/api/workflows', { workflow })).body;
  expect(JSON.parse((await getJson(`/api/workflows/${id}/download`)).steps[1].tool_state)).toEqual({
    more: [{ __index__: 0 }, { __index__: 1 }],
    extra: { parts: [{ __index__: 0 }] },
  });
});

it('shows the hidden input and output that Galaxy has left out of a run as missing', async () => {
  const link = (encoded_id: string) => ({ dataset: { encoded_id } });
  const run = {
    state: 'completed',
    workflow: 'flow',
    input_datasets: [{ order_index: 0, ...link('given') }],
    steps: [{ order_index: 1, job: { encoded_id: 'job' }, outputs: [{ output_name: 'out_file1', ...link('made') }] }],
  };
  const members = { 'datasets_attrs.txt': [], 'invocation_attrs.txt': [run], 'workflows/flow.gxwf.yml': INNER };
  const [{ inputs, outputs }] = await importInvocations(buildArchive(members));
  for (const { id } of [inputs[0], outputs.made]) {
    const missing = { state: 'discarded', misc_info: expect.stringContaining('Export the run again') };
    expect(await getJson(`/api/datasets/${id}`)).toMatchObject(missing);
  }
});
