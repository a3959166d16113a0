import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import type { WorkflowDefinition } from '../../../../node/workflows/definition.js';
import { parseGaWorkflow, serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { step, toolStep, workflow } from '../../../fixtures/node/workflows/invocations/workflows.js';
import { textsInZip } from '../../../support/zip.js';

interface Thing {
  '@id': string;
  '@type': string | string[];
  [word: string]: unknown;
}

let api: TestApi;
let anna: TestUser;
let invocation: string;

const tool = { id: 'cat1', version: '1.0.0' };
const within: WorkflowDefinition = {
  ...workflow(
    step('data_input', { label: 'text' }),
    toolStep('cat1', { input1: [0, 'output'] }, { tool, outputs: [{ output: 'out_file1', label: 'inner', uuid: '' }] }),
  ),
  name: 'within',
};
const definition: WorkflowDefinition = {
  ...workflow(
    step('data_input', { label: 'some lines', annotation: 'what is copied' }),
    step('parameter_input', { label: 'how often', state: { parameter_type: 'integer', optional: true, default: 3 } }),
    step('subworkflow', {
      label: 'all of it',
      subworkflow: within,
      connections: [{ input: 'text', inner: 0, from: { step: 0, output: 'output' } }],
    }),
    toolStep('cat1', { input1: [2, 'inner'] }, { tool, outputs: [{ output: 'out_file1', label: 'twice', uuid: '' }] }),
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
  const kept = await anna.post('/api/workflows', { workflow: serializeGaWorkflow(definition) });
  const sent = { history_id: history, inputs: { 'some lines': { src: 'hda', id: dataset } }, inputs_by: 'name' };
  const { body } = await anna.post(`/api/workflows/${kept.body.id}/invocations`, sent);
  invocation = body.id;
  const jobs = async () => {
    const view = await api.core.log.view(anna.account);
    return [...view.list('job')].filter(({ tool, outcome }) => tool === 'cat1' && !outcome);
  };
  await new Promise<void>((resolve) => {
    const look = async () => {
      if ((await jobs()).length < 2) return;
      stop();
      resolve();
    };
    const stop = api.core.log.onApplied(() => void look());
    void look();
  });
  for (const { id } of await jobs()) await api.jobs.finish(anna.account, id, { out_file1: `made by ${id}\n` });
});

afterAll(closeTestApis);

async function download(format: string, more = {}) {
  const body = { model_store_format: format, include_hidden: true, ...more };
  const asked = await anna.post(`/api/invocations/${invocation}/prepare_store_download`, body);
  const { storage_request_id: id } = asked.body;
  const url = `/api/short_term_storage/${id}`;
  expect((await anna.get(`${url}/ready`)).text).toBe('true');
  const answer = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': anna.key } });
  return { url, status: answer.statusCode, headers: answer.headers, bytes: answer.rawPayload };
}

function graphOf(texts: Record<string, string>): Map<string, Thing> {
  const { '@graph': graph } = JSON.parse(texts['ro-crate-metadata.json'] ?? '') as { '@graph': Thing[] };
  expect(new Set(graph.map((thing) => thing['@id'])).size).toBe(graph.length);
  return new Map(graph.map((thing) => [thing['@id'], thing]));
}

/** What things point to. */
function references(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  if (Array.isArray(value)) return value.flatMap(references);
  if ('@id' in value && Object.keys(value).length === 1) return [String(value['@id'])];
  return Object.values(value).flatMap(references);
}

it('an invocation is a crate that tells of its workflow, its run, each job and each file', async () => {
  const texts = await textsInZip((await download('rocrate.zip')).bytes);
  const graph = graphOf(texts);
  const root = graph.get('./') as Thing;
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
  // Everything that is pointed to is said, but for specifications on the web.
  const open = [...graph.values()].flatMap(references).filter((id) => !graph.has(id));
  expect(open.filter((id) => !id.startsWith('https://'))).toEqual([]);

  expect(root).toMatchObject({ license: { '@id': 'https://spdx.org/licenses/MIT' } });
  const main = graph.get(references(root.mainEntity)[0] ?? '') as Thing;
  expect(main).toMatchObject({
    '@type': expect.arrayContaining(['File', 'ComputationalWorkflow']),
    name: definition.name,
    creator: { '@id': 'https://orcid.org/0000-0002-1825-0097' },
  });
  const file = JSON.parse(texts[decodeURIComponent(main['@id'])] ?? '');
  expect(parseGaWorkflow(file)).toMatchObject({ name: definition.name, steps: [{}, {}, { subworkflow: {} }, {}] });

  const actions = [...graph.values()].filter((thing) => thing['@type'] === 'CreateAction');
  const run = actions.find((thing) => references(thing.instrument)[0] === main['@id']) as Thing;
  const named = (word: string) => references(run[word]).map((id) => graph.get(id)?.name);
  expect(run).toMatchObject({ actionStatus: 'http://schema.org/CompletedActionStatus', endTime: expect.any(String) });
  expect(named('object')).toEqual([expect.any(String), 'how often']);
  const [made] = references(run.result);
  expect(graph.get(made ?? '')).toMatchObject({ '@type': 'File', encodingFormat: 'text/plain' });
  expect(texts[decodeURIComponent(made ?? '')]).toMatch(/^made by /);
  // The run, that of the workflow within, and two jobs.
  expect(actions).toHaveLength(4);
});

it('without its files it still names what was read and made', async () => {
  const texts = await textsInZip((await download('rocrate.zip', { include_files: false })).bytes);
  expect(Object.keys(texts).filter((path) => path.startsWith('datasets/'))).toEqual([]);
  const run = [...graphOf(texts).values()].find((thing) => thing.name === `Run of ${definition.name}` && thing.object);
  expect(references(run?.result)).toEqual([expect.stringMatching(/^#dataset-/)]);
});

it('its other archive is one of a history, and becomes one at another user', async () => {
  const archive = await download('tgz');
  const bert = await api.user('bert');
  const head = '--x\r\ncontent-disposition: form-data; name="archive_file"; filename="a.tgz"\r\n\r\n';
  const body = Buffer.concat([Buffer.from(head), archive.bytes, Buffer.from('\r\n--x--\r\n')]);
  await bert.request('POST', '/api/histories', body, { 'content-type': 'multipart/form-data; boundary=x' });
  const [made] = (await bert.get('/api/histories')).body;
  const items = (await bert.get(`/api/histories/${made?.id}/contents`)).body;
  expect(items.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok']);
});

it('it is told as a BioCompute Object', async () => {
  const { bytes, headers } = await download('bco.json');
  expect(headers['content-disposition']).toContain('.bco.json');
  expect(JSON.parse(bytes.toString())).toMatchObject({ provenance_domain: { name: definition.name } });
});

it('nobody else gets it, and other formats are refused', async () => {
  const { url } = await download('tgz');
  const carl = await api.user('carl');
  expect((await carl.get(url)).status).toBe(404);
  expect((await carl.get(`${url}/ready`)).status).toBe(404);
  const path = `/api/invocations/${invocation}/prepare_store_download`;
  expect((await carl.post(path, {})).status).toBe(404);
  expect((await anna.post(path, { model_store_format: 'bag.zip' })).status).toBe(400);
});

it('a report about it goes to who looks after the node, and only its owner makes one', async () => {
  const path = `/api/invocations/${invocation}/error`;
  const sent = await anna.post(path, { invocation_id: invocation, message: 'It looks wrong.' });
  expect(sent, sent.text).toMatchObject({ status: 204 });
  const letter = api.letters.at(-1);
  expect(letter).toMatchObject({ to: 'help@institute.example', subject: expect.stringContaining(definition.name) });
  expect(letter?.text).toContain('It looks wrong.');
  const dora = await api.user('dora');
  expect((await dora.post(path, { message: 'x' })).status).toBe(404);
});

it('imported it is an invocation again, with its workflow, jobs and outputs, and is not run again', async () => {
  const { bytes } = await download('tgz');
  const emil = await api.user('emil');
  const history = (await emil.post('/api/histories', { name: 'where it comes to' })).body.id;
  const store = { store_content_uri: `base64://${bytes.toString('base64')}`, history_id: history };
  const made = await emil.post('/api/invocations/from_store', { ...store, step_details: true });
  expect(made, made.text).toMatchObject({ status: 200, body: [{ state: 'scheduled', history_id: history }] });
  const { id } = made.body[0];
  type Shown = { steps: { outputs: object; jobs: { state: string }[] }[]; outputs: { [name: string]: { id: string } } };
  const show = async (user: TestUser, which: string) =>
    (await user.get(`/api/invocations/${which}?step_details=true`)).body as unknown as Shown;
  const [theirs, own] = [await show(emil, id), await show(anna, invocation)];
  const shape = ({ steps, outputs }: Shown) => ({
    outputs: Object.keys(outputs),
    steps: steps.map((one) => [Object.keys(one.outputs), one.jobs.map(({ state }) => state)]),
  });
  expect(shape(theirs)).toEqual(shape(own));
  expect((await emil.get(`/api/datasets/${theirs.outputs.twice?.id}/display`)).text).toMatch(/^made by /);
  const states = (await emil.get(`/api/invocations/${id}/jobs_summary`)).body;
  expect(states).toMatchObject({ states: { ok: 2 } });
  const workflows = async () => (await emil.get('/api/workflows')).body;
  expect(await workflows()).toMatchObject([{ name: definition.name }]);
  // A second time it finds its workflow.
  expect((await emil.post('/api/invocations/from_store', store)).status).toBe(200);
  expect(await workflows()).toHaveLength(1);

  expect((await anna.post('/api/invocations/from_store', store)).status).toBe(403);
  const without = await emil.post('/api/invocations/from_store', { history_id: history, store_dict: { datasets: [] } });
  expect(without).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('invocation') } });
});

it('an invocation is exported in slices', async () => {
  const run = vi.spyOn(EventLoopYielder.prototype, 'run');
  onTestFinished(() => run.mockRestore());
  await download('tgz');
  expect(run).toHaveBeenCalled();
});
