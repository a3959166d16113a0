import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { ABSENT_TOOL_UUID, type WorkflowDefinition } from '../../../../node/workflows/definition.js';
import { parseGaWorkflow, serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { getCrateToolKey } from '../../../../node/workflows/invocations/crate.js';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';
import { eventually } from '../../../support/stand-alone.js';
import { readZipTexts } from '../../../support/zip.js';

interface CrateEntity {
  '@id': string;
  '@type': string | string[];
  [property: string]: unknown;
}

let api: TestApi;
let anna: TestUser;
let invocation: string;

const tool = { id: 'cat1', version: '1.0.0' };
const innerWorkflow: WorkflowDefinition = {
  ...buildTestWorkflow(
    buildWorkflowStep('data_input', { label: 'text' }),
    buildToolStep(
      'cat1',
      { input1: [0, 'output'] },
      { tool, outputs: [{ output: 'out_file1', label: 'inner', uuid: '' }] },
    ),
  ),
  name: 'within',
};
const definition: WorkflowDefinition = {
  ...buildTestWorkflow(
    buildWorkflowStep('data_input', { label: 'some lines', annotation: 'what is copied' }),
    buildWorkflowStep('parameter_input', {
      label: 'how often',
      state: { parameter_type: 'integer', optional: true, default: 3 },
    }),
    buildWorkflowStep('subworkflow', {
      label: 'all of it',
      subworkflow: innerWorkflow,
      connections: [{ input: 'text', inner: 0, from: { step: 0, output: 'output' } }],
    }),
    buildToolStep(
      'cat1',
      { input1: [2, 'inner'] },
      { tool, outputs: [{ output: 'out_file1', label: 'twice', uuid: '' }] },
    ),
  ),
  name: 'copies / of lines',
  rest: {
    license: 'MIT',
    creator: [{ class: 'Person', name: 'A. Author', identifier: 'https://orcid.org/0000-0002-1825-0097' }],
  },
};

beforeAll(async () => {
  api = await openTestApi({
    'mail.server': 'smtp://localhost',
    'mail.from': 'galaxy@institute.example',
    'mail.reportsTo': 'help@institute.example',
  });
  anna = await api.user('anna');
  const history = (await anna.post('/api/histories', { name: 'where it runs' })).body.id;
  const dataset = (await anna.paste(history, 'a\n')).body.outputs[0].id;
  const saved = await anna.post('/api/workflows', { workflow: serializeGaWorkflow(definition) });
  const sent = { history_id: history, inputs: { 'some lines': { src: 'hda', id: dataset } }, inputs_by: 'name' };
  const { body } = await anna.post(`/api/workflows/${saved.body.id}/invocations`, sent);
  invocation = body.id;
  const jobs = async () => {
    const view = await api.core.log.view(anna.account);
    return [...view.list('job')].filter(({ tool, outcome }) => tool === 'cat1' && !outcome);
  };
  await new Promise<void>((resolve) => {
    const check = async () => {
      if ((await jobs()).length < 2) return;
      stop();
      resolve();
    };
    const stop = api.core.log.onApplied(() => void check());
    void check();
  });
  for (const { id } of await jobs()) await api.jobs.finish(anna.account, id, { out_file1: `made by ${id}\n` });
});

afterAll(closeTestApis);

async function download(format: string, more = {}, which = invocation) {
  const body = { model_store_format: format, include_hidden: true, ...more };
  const prepared = await anna.post(`/api/invocations/${which}/prepare_store_download`, body);
  const { storage_request_id: id } = prepared.body;
  const url = `/api/short_term_storage/${id}`;
  expect((await anna.get(`${url}/ready`)).text).toBe('true');
  const response = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': anna.key } });
  return { url, status: response.statusCode, headers: response.headers, bytes: response.rawPayload };
}

function graphOf(texts: Record<string, string>): Map<string, CrateEntity> {
  const { '@graph': graph } = JSON.parse(texts['ro-crate-metadata.json'] ?? '') as { '@graph': CrateEntity[] };
  expect(new Set(graph.map((entity) => entity['@id'])).size).toBe(graph.length);
  return new Map(graph.map((entity) => [entity['@id'], entity]));
}

/** Returns the ids of all JSON-LD references in a value. */
function references(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  if (Array.isArray(value)) return value.flatMap(references);
  if ('@id' in value && Object.keys(value).length === 1) return [String(value['@id'])];
  return Object.values(value).flatMap(references);
}

it('exports an invocation as an RO-Crate that describes the workflow, the run, each job and each file', async () => {
  const texts = await readZipTexts((await download('rocrate.zip')).bytes);
  const graph = graphOf(texts);
  const root = graph.get('./') as CrateEntity;
  const parts = references(root.hasPart);
  expect(parts.map(decodeURIComponent).sort()).toEqual(
    Object.keys(texts)
      .filter((path) => path !== 'ro-crate-metadata.json')
      .sort(),
  );
  for (const id of parts) {
    const text = texts[decodeURIComponent(id)] ?? '';
    expect(graph.get(id)?.contentSize, id).toBe(String(Buffer.byteLength(text)));
  }
  // Every referenced entity is defined in the crate, except for specifications on the web.
  const unresolved = [...graph.values()].flatMap(references).filter((id) => !graph.has(id));
  expect(unresolved.filter((id) => !id.startsWith('https://'))).toEqual([]);

  expect(root).toMatchObject({ license: { '@id': 'https://spdx.org/licenses/MIT' } });
  const main = graph.get(references(root.mainEntity)[0] ?? '') as CrateEntity;
  expect(main).toMatchObject({
    '@type': expect.arrayContaining(['File', 'ComputationalWorkflow']),
    name: definition.name,
    creator: { '@id': 'https://orcid.org/0000-0002-1825-0097' },
  });
  const file = JSON.parse(texts[decodeURIComponent(main['@id'])] ?? '');
  expect(parseGaWorkflow(file)).toMatchObject({ name: definition.name, steps: [{}, {}, { subworkflow: {} }, {}] });

  const actions = [...graph.values()].filter((entity) => entity['@type'] === 'CreateAction');
  const run = actions.find((entity) => references(entity.instrument)[0] === main['@id']) as CrateEntity;
  const named = (property: string) => references(run[property]).map((id) => graph.get(id)?.name);
  expect(run).toMatchObject({ actionStatus: 'http://schema.org/CompletedActionStatus', endTime: expect.any(String) });
  expect(named('object')).toEqual([expect.any(String), 'how often']);
  const [created] = references(run.result);
  expect(graph.get(created ?? '')).toMatchObject({ '@type': 'File', encodingFormat: 'text/plain' });
  expect(texts[decodeURIComponent(created ?? '')]).toMatch(/^made by /);
  // There is one action for the run, one for the subworkflow run and one for each of the two jobs.
  expect(actions).toHaveLength(4);
  expect(references(root.mentions)).toEqual([run['@id']]);
  expect(references(root.conformsTo)).toContain('https://w3id.org/ro/wfrun/provenance/0.5');
});

it('a run whose tool had no job is a Workflow Run Crate, but not a Provenance Run Crate', async () => {
  const history = (await anna.post('/api/histories', {})).body.id;
  const empty = { history_id: history, name: 'empty', collection_type: 'list', element_identifiers: [] };
  const collection = (await anna.post('/api/dataset_collections', empty)).body.id;
  const outputs = [{ output: 'output', label: 'unchanged', uuid: '' }];
  const paused = buildTestWorkflow(
    buildWorkflowStep('data_collection_input', { state: { collection_type: 'list' }, outputs }),
    buildWorkflowStep('pause', { connections: [{ input: 'input', from: { step: 0, output: 'output' } }] }),
    buildToolStep('cat1', { input1: [1, 'output'] }, { tool }),
  );
  const saved = await anna.post('/api/workflows', { workflow: serializeGaWorkflow(paused) });
  const sent = { history_id: history, inputs: { 0: { src: 'hdca', id: collection } } };
  const invoked = await anna.post(`/api/workflows/${saved.body.id}/invocations`, sent);
  expect(invoked.status, invoked.text).toBe(200);
  const { id } = invoked.body;
  await eventually('scheduling has begun', async () => (await anna.get(`/api/invocations/${id}`)).body.state !== 'new');
  const graph = graphOf(await readZipTexts((await download('rocrate.zip', {}, id)).bytes));
  const ofRoot = (property: string) => references(graph.get('./')?.[property]).map((one) => graph.get(one));
  expect(ofRoot('conformsTo').map((one) => one?.name)).toEqual([
    'Process Run Crate',
    'Workflow Run Crate',
    'Workflow RO-Crate',
  ]);
  expect(ofRoot('mentions').map((one) => one?.['@type'])).toEqual(['CreateAction', 'Collection']);
  expect([...graph.values()].find(({ name }) => name === 'unchanged')?.additionalType).toBe('Collection');
});

it('an RO-Crate without files still lists the run’s datasets', async () => {
  const texts = await readZipTexts((await download('rocrate.zip', { include_files: false })).bytes);
  expect(Object.keys(texts).filter((path) => path.startsWith('datasets/'))).toEqual([]);
  const run = [...graphOf(texts).values()].find(
    (entity) => entity.name === `Run of ${definition.name}` && entity.object,
  );
  expect(references(run?.result)).toEqual([expect.stringMatching(/^#dataset-/)]);
});

it('the tgz export is a history archive that another user can import', async () => {
  const archive = await download('tgz');
  const bert = await api.user('bert');
  const head = '--x\r\ncontent-disposition: form-data; name="archive_file"; filename="a.tgz"\r\n\r\n';
  const body = Buffer.concat([Buffer.from(head), archive.bytes, Buffer.from('\r\n--x--\r\n')]);
  await bert.request('POST', '/api/histories', body, { 'content-type': 'multipart/form-data; boundary=x' });
  const [created] = (await bert.get('/api/histories')).body;
  const items = (await bert.get(`/api/histories/${created?.id}/contents`)).body;
  expect(items.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok']);
});

it('exports an invocation as a BioCompute Object', async () => {
  const { bytes, headers } = await download('bco.json');
  expect(headers['content-disposition']).toContain('.bco.json');
  expect(JSON.parse(bytes.toString())).toMatchObject({ provenance_domain: { name: definition.name } });
});

it('denies the export to other users, and rejects unsupported formats', async () => {
  const { url } = await download('tgz');
  const carl = await api.user('carl');
  expect((await carl.get(url)).status).toBe(404);
  expect((await carl.get(`${url}/ready`)).status).toBe(404);
  const path = `/api/invocations/${invocation}/prepare_store_download`;
  expect((await carl.post(path, {})).status).toBe(404);
  expect((await anna.post(path, { model_store_format: 'bag.zip' })).status).toBe(400);
});

it('sends an invocation error report to mail.reportsTo, and only for the owner', async () => {
  const path = `/api/invocations/${invocation}/error`;
  const sent = await anna.post(path, { invocation_id: invocation, message: 'It looks wrong.' });
  expect(sent, sent.text).toMatchObject({ status: 204 });
  const email = api.letters.at(-1);
  expect(email).toMatchObject({ to: 'help@institute.example', subject: expect.stringContaining(definition.name) });
  expect(email?.text).toContain('It looks wrong.');
  const dora = await api.user('dora');
  expect((await dora.post(path, { message: 'x' })).status).toBe(404);
});

it('imports an invocation with its workflow, jobs and outputs without rerunning it', async () => {
  const { bytes } = await download('tgz');
  const emil = await api.user('emil');
  const history = (await emil.post('/api/histories', { name: 'where it comes to' })).body.id;
  const store = { store_content_uri: `base64://${bytes.toString('base64')}`, history_id: history };
  const created = await emil.post('/api/invocations/from_store', { ...store, step_details: true });
  expect(created, created.text).toMatchObject({
    status: 200,
    body: Array(2).fill({ state: 'completed', history_id: history }),
  });
  const { id } = created.body[0];
  type InvocationDetails = {
    steps: { outputs: object; jobs: { state: string }[] }[];
    outputs: { [name: string]: { id: string } };
  };
  const show = async (user: TestUser, which: string) =>
    (await user.get(`/api/invocations/${which}?step_details=true`)).body as unknown as InvocationDetails;
  const [theirs, own] = [await show(emil, id), await show(anna, invocation)];
  const shape = ({ steps, outputs }: InvocationDetails) => ({
    outputs: Object.keys(outputs),
    steps: steps.map((one) => [Object.keys(one.outputs), one.jobs.map(({ state }) => state)]),
  });
  expect(shape(theirs)).toEqual(shape(own));
  expect((await emil.get(`/api/datasets/${theirs.outputs.twice?.id}/display`)).text).toMatch(/^made by /);
  const states = (await emil.get(`/api/invocations/${id}/jobs_summary`)).body;
  expect(states).toMatchObject({ states: { ok: 2 } });
  const workflows = async () => (await emil.get('/api/workflows')).body;
  expect(await workflows()).toMatchObject([{ name: definition.name }]);
  // A second import reuses the workflow from the first.
  expect((await emil.post('/api/invocations/from_store', store)).status).toBe(200);
  expect(await workflows()).toHaveLength(1);

  expect((await anna.post('/api/invocations/from_store', store)).status).toBe(403);
  const without = await emil.post('/api/invocations/from_store', { history_id: history, store_dict: { datasets: [] } });
  expect(without).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('invocation') } });
});

it('tells embedded tools without a UUID from each other, and from an installed namesake', () => {
  const embedded = ['cat1', 'other'].map((id) => ({ id, version: '1.0.0', uuid: ABSENT_TOOL_UUID }));
  expect(new Set([tool, ...embedded].map(getCrateToolKey)).size).toBe(3);
});

it('yields to the event loop while exporting an invocation', async () => {
  const run = vi.spyOn(EventLoopYielder.prototype, 'run');
  onTestFinished(() => run.mockRestore());
  await download('tgz');
  expect(run).toHaveBeenCalled();
});

it('rejects the prepared download of a run once one of its results is purged', async () => {
  const { url, status } = await download('tar');
  expect(status).toBe(200);
  const { history_id: history, outputs } = JSON.parse((await anna.get(`/api/invocations/${invocation}`)).text);
  await anna.delete(`/api/histories/${history}/contents/${outputs.twice.id}?purge=true`);
  for (const path of [url, `${url}/ready`]) expect((await anna.get(path)).status).toBe(409);
  expect(String((await download('tar')).bytes)).toMatch(/NOT_INCLUDED.*it was purged/s);
});
