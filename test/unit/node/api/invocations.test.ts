import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { WorkflowDefinition, WorkflowStep } from '../../../../node/workflows/definition.js';
import { buildWorkflowVersionDrafts } from '../../../../node/workflows/versions.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import {
  closeTestApis,
  MASTER_KEY,
  openTestApi,
  type TestApi,
  type TestUser,
} from '../../../fixtures/node/api/data-api.js';
import {
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';

let api: TestApi;
let anna: TestUser;
let history: string;
let dataset: string;

const INPUT_UUID = '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0001';
const LAST_STEP_UUID = '0c9e4ea8-7b0a-4d4e-9f1f-5f7f0a9f0002';

const cat = (from: number, output: string, more = {}) => buildToolStep('cat1', { input1: [from, output] }, more);
const chain = buildTestWorkflow(
  buildWorkflowStep('data_input', { label: 'lines' }),
  cat(0, 'output', { tool: { id: 'cat1', version: '1.0.0' } }),
  cat(1, 'out_file1', {
    uuid: LAST_STEP_UUID,
    tool: { id: 'cat1', version: '1.0.0' },
    outputs: [{ output: 'out_file1', label: 'twice', uuid: 'o-1' }],
  }),
);
const paused = buildTestWorkflow(
  buildWorkflowStep('data_input', { uuid: INPUT_UUID }),
  buildWorkflowStep('pause', { connections: buildStepConnections({ input: [0, 'output'] }) }),
  cat(1, 'output', { tool: { id: 'cat1', version: '1.0.0' } }),
);

beforeAll(async () => {
  api = await openTestApi();
  anna = await api.user('anna');
  history = (await anna.post('/api/histories', { name: 'where it runs' })).body.id;
  dataset = (await anna.paste(history, 'a\n')).body.outputs[0].id;
});

afterAll(closeTestApis);

async function saveWorkflow(user: TestUser, definition: WorkflowDefinition): Promise<string> {
  const id = api.core.ids.next();
  const version = { id: api.core.ids.next(), workflow: id, createdAt: 1 };
  await api.core.log.append(user.account, () => [
    { type: 'workflow.created', payload: { id, createdAt: 1, name: definition.name } },
    ...buildWorkflowVersionDrafts(version, definition),
  ]);
  return id;
}

async function waitForState(id: string, state: string): Promise<void> {
  await new Promise<void>((resolve) => {
    const check = async () => {
      if ((await anna.get(`/api/invocations/${id}`)).body.state !== state) return;
      stop();
      resolve();
    };
    const stop = api.core.log.onApplied(() => void check());
    void check();
  });
}

const src = 'hda';

it('runs a workflow, and shows its steps, jobs, inputs and outputs', async () => {
  const id = await saveWorkflow(anna, chain);
  const sent = { history_id: history, inputs: { lines: { src, id: dataset } }, inputs_by: 'name' };
  const { body, status } = await anna.post(`/api/workflows/${id}/invocations`, sent);
  expect([status, body]).toMatchObject([200, { state: 'new', workflow_id: id, history_id: history }]);
  await waitForState(body.id, 'scheduled');
  const shown = (await anna.get(`/api/invocations/${body.id}?step_details=true`)).body;
  expect(shown).toMatchObject({
    inputs: { 0: { id: dataset, src, label: 'lines' } },
    outputs: { twice: { src } },
    messages: [],
    steps: [
      { order_index: 0, outputs: { output: { id: dataset } }, job_id: null },
      { order_index: 1, state: 'scheduled', jobs: [{ tool_id: 'cat1' }] },
      { order_index: 2, workflow_step_uuid: LAST_STEP_UUID, outputs: { out_file1: { src } } },
    ],
  });
  const { steps } = shown;
  expect((await anna.get(`/api/invocations/${body.id}/jobs_summary`)).body).toMatchObject({ states: { new: 2 } });
  expect((await anna.get(`/api/invocations/${body.id}/step_jobs_summary`)).body).toHaveLength(2);
  expect((await anna.get(`/api/invocations/steps/${steps[1]?.id}`)).body).toMatchObject({ order_index: 1 });
  for (const query of [`workflow_id=${id}`, `job_id=${steps[2]?.job_id}`]) {
    expect((await anna.get(`/api/invocations?${query}`)).body).toMatchObject([{ id: body.id }]);
  }
  expect((await anna.get(`/api/workflows/${id}/invocations`)).body).toHaveLength(1);
  expect((await anna.get(`/api/workflows/${id}/counts`)).body).toEqual({ scheduled: 1 });
  expect((await anna.get('/api/invocations?include_terminal=false')).body).toEqual([]);
  expect((await anna.get(`/api/invocations/${body.id}/request`)).body).toMatchObject({
    inputs: { lines: { src, id: dataset } },
    inputs_by: 'name|step_index',
  });
  expect((await anna.get(`/api/invocations/${body.id}/biocompute`)).body).toMatchObject({
    object_id: expect.stringContaining(body.id),
    description_domain: { pipeline_steps: [{ step_number: 1, input_list: [{}] }, { step_number: 2 }] },
    execution_domain: { software_prerequisites: [{ name: 'cat1' }] },
    io_domain: { input_subdomain: [{}], output_subdomain: [{}] },
  });
  const report = (await anna.get(`/api/invocations/${body.id}/report`)).body;
  expect(report).toMatchObject({ workflows: { [id]: { name: 'test' } }, render_format: 'markdown' });
});

it('resolves labels to ids in the report, and renders the workflow image', async () => {
  const report = [
    'history_dataset_display(output="twice")',
    'job_parameters(step="second", param="input1")',
    'workflow_image()',
  ];
  const [lines, first, last] = chain.steps as [WorkflowStep, WorkflowStep, WorkflowStep];
  const reported = {
    ...buildTestWorkflow(lines, { ...first, label: 'second' }, { ...last, label: '<last>' }),
    report: report.map((call) => `\`\`\`galaxy\n${call}\n\`\`\``).join('\n'),
  };
  const id = await saveWorkflow(anna, reported);
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, { inputs: { 0: { src, id: dataset } } });
  await waitForState(body.id, 'scheduled');
  const shown = (await anna.get(`/api/invocations/${body.id}`)).body as unknown as {
    steps: { job_id: string }[];
    outputs: { twice: { id: string } };
  };
  const { markdown } = (await anna.get(`/api/invocations/${body.id}/report`)).body as unknown as { markdown: string };
  expect(markdown.split('\n').filter((line) => line.includes('('))).toEqual([
    `history_dataset_display(history_dataset_id=${shown.outputs.twice.id})`,
    `job_parameters(job_id=${shown.steps[1]?.job_id}, param="input1")`,
    `workflow_image(workflow_id=${id})`,
  ]);
  const picture = await anna.get(`/workflow/gen_image?id=${id}&embed=true`);
  expect(picture.status).toBe(200);
  const eve = await api.user('eve');
  expect((await eve.get(`/workflow/gen_image?id=${id}`)).status).toBe(403);
});

it("points a report's chart at the run's datasets, and replaces one whose label is unknown", async () => {
  const chart = (url: string) => `\`\`\`vega\n{"data": {"url": "${url}"}}\n\`\`\``;
  const report = ['output:twice', 'input:lines', 'output:absent', 'https://example.org/a.csv'].map(chart).join('\n\n');
  const id = await saveWorkflow(anna, { ...chain, report });
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, {
    history_id: history,
    inputs: { 0: { src, id: dataset } },
  });
  await waitForState(body.id, 'scheduled');
  const { outputs } = (await anna.get(`/api/invocations/${body.id}`)).body as unknown as {
    outputs: { twice: { id: string } };
  };
  const { markdown } = (await anna.get(`/api/invocations/${body.id}/report`)).body as unknown as { markdown: string };
  expect(markdown.split('\n\n')).toEqual([
    chart(`/api/datasets/${outputs.twice.id}/display`),
    chart(`/api/datasets/${dataset}/display`),
    expect.stringContaining('A chart is not shown'),
    chart('https://example.org/a.csv'),
  ]);
});

it('cancels an invocation and its jobs idempotently', async () => {
  const id = await saveWorkflow(anna, chain);
  const { body } = await anna.post(`/api/workflows/${id}/usage`, { inputs: { 0: { src, id: dataset } } });
  await waitForState(body.id, 'scheduled');
  expect(body).not.toMatchObject({ history_id: history });
  expect((await anna.delete(`/api/invocations/${body.id}`)).body).toMatchObject({ state: 'cancelled' });
  const again = await anna.delete(`/api/invocations/${body.id}`);
  expect([again.status, again.body]).toMatchObject([
    200,
    { state: 'cancelled', messages: [{ reason: 'user_request' }] },
  ]);
});

it('waits at a pause step until the owner continues', async () => {
  const id = await saveWorkflow(anna, paused);
  const sent = { history_id: history, ds_map: { [INPUT_UUID]: { src, id: dataset } } };
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, sent);
  await waitForState(body.id, 'ready');
  const path = `/api/workflows/${id}/invocations/${body.id}`;
  const { steps } = (await anna.get(path)).body;
  expect(steps.map(({ action }) => action)).toEqual([null, null]);
  expect((await anna.put(`${path}/steps/${steps[1]?.id}`, { action: true })).body).toMatchObject({ action: true });
  await waitForState(body.id, 'scheduled');
});

it('uses another version of a tool that is referenced by a short id', async () => {
  const old = cat(0, 'output', { tool: { id: 'cat1', version: '0.9' } });
  const id = await saveWorkflow(anna, buildTestWorkflow(buildWorkflowStep('data_input'), old));
  const sent = { history_id: history, inputs: { 0: { src, id: dataset } } };
  const { body, status } = await anna.post(`/api/workflows/${id}/invocations`, sent);
  expect([status, body]).toMatchObject([200, { state: 'new' }]);
});

it('a subworkflow invocation identifies its workflow', async () => {
  const uuid = '5f1f6d0e-8d3c-4a57-9a8e-0c5a4ce3b002';
  const connection = { input: '0', inner: 0, from: { step: 0, output: 'output' } };
  const subworkflow = { ...chain, name: 'within', uuid };
  const id = await saveWorkflow(
    anna,
    buildTestWorkflow(
      buildWorkflowStep('data_input'),
      buildWorkflowStep('subworkflow', { subworkflow, connections: [connection] }),
    ),
  );
  const sent = { history_id: history, inputs: { 0: { src, id: dataset } } };
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, sent);
  await waitForState(body.id, 'scheduled');
  const { steps } = (await anna.get(`/api/invocations/${body.id}`)).body;
  const inner = (await anna.get(`/api/invocations/${steps[1]?.subworkflow_invocation_id}`)).body;
  expect(inner).toMatchObject({ workflow_id: uuid });
  expect((await anna.get(`/api/workflows/${uuid}?instance=true`)).body).toMatchObject({ name: 'within' });
});

it('is completed once each job has ended or is paused, also those of a subworkflow', async () => {
  const connections = [{ input: '0', inner: 0, from: { step: 0, output: 'output' } }];
  const id = await saveWorkflow(
    anna,
    buildTestWorkflow(
      buildWorkflowStep('data_input'),
      buildWorkflowStep('subworkflow', { subworkflow: chain, connections }),
    ),
  );
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, { inputs: { 0: { src, id: dataset } } });
  await waitForState(body.id, 'scheduled');
  const path = `/api/invocations/${body.id}`;
  const inner = `/api/invocations/${(await anna.get(path)).body.steps[1]?.subworkflow_invocation_id}`;
  const [, first = '', second = ''] = (await anna.get(inner)).body.steps.map((step) => step.job_id);
  const observe = async () => [
    (await anna.get(path)).body.state,
    (await anna.get(inner)).body.state,
    (await anna.get(`/api/invocations?workflow_id=${id}`)).body[0].state,
    ...Object.keys((await anna.get(`/api/workflows/${id}/counts`)).body),
    (await anna.get(`${path}/completion`)).text === 'null' ? 'scheduled' : 'completed',
  ];
  await api.jobs.finish(anna.account, first, { out_file1: '' }, { message: 'failed' });
  expect(await observe()).toEqual(Array(5).fill('scheduled'));
  api.jobs.setLocal(anna.account, second, { state: 'paused', reason: 'its input failed' });
  expect(await observe()).toEqual(Array(5).fill('completed'));
  api.jobs.setLocal(anna.account, second, { state: 'running', reason: '' });
  expect(await observe()).toEqual(Array(5).fill('scheduled'));
  await api.jobs.finish(anna.account, second, { out_file1: 'a' });
  expect(await observe()).toEqual(Array(5).fill('completed'));
});

it('fetches an input that is given as a URL', async () => {
  const id = await saveWorkflow(anna, chain);
  const url = 'https://data.example.org/reads.txt?x=1';
  const sent = { history_id: history, inputs: { 0: { src: 'url', url, ext: 'txt' } } };
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, sent);
  expect(api.jobs.fetched.at(-1)?.items).toMatchObject([{ name: 'reads.txt', source: { kind: 'url', url } }]);
  await waitForState(body.id, 'scheduled');
});

it('rejects an invalid request with the reason and changes nothing', async () => {
  const id = await saveWorkflow(anna, chain);
  const input = { src, id: dataset };
  const before = (await anna.get('/api/histories')).body.length;
  const wrong: [sent: object, message: string][] = [
    [{}, 'is not optional'],
    [{ inputs: { 0: input }, inputs_by: 'colour' }, 'not a valid value for inputs_by'],
    [{ inputs: { 0: { src: 'hda' } } }, 'The dataset reference has no id'],
    [{ inputs: { 0: input }, history_id: history, new_history_name: 'x' }, 'specified more than once'],
    [{ inputs: { 0: input }, replacement_params: { a: 1 } }, 'must be a string'],
    [{ inputs: { 0: { batch: true, values: [input, input] } } }, 'batch'],
    [{ inputs: { 0: input }, scheduler: 'mine' }, 'unknown'],
    [
      { inputs: { 0: { src: 'hdca', id: dataset } } },
      `The input lines refers to the dataset ${dataset} as a collection`,
    ],
    [
      { inputs: { 0: input }, on_complete: [{ export_to_file_source: { target_uri: 'gxfiles://x' } }] },
      'are read-only',
    ],
    [{ inputs: { 0: input }, on_complete: [{ dance: {} }] }, 'contains the unknown action "dance"'],
  ];
  for (const [sent, message] of wrong) {
    const { status, body } = await anna.post(`/api/workflows/${id}/invocations`, sent);
    expect([status, body.err_msg]).toEqual([400, expect.stringContaining(message)]);
  }
  const nonexistent = { inputs: { 0: { src, id: 'f'.repeat(16) } } };
  const { status, body } = await anna.post(`/api/workflows/${id}/invocations`, nonexistent);
  expect([status, body.err_msg]).toEqual([404, expect.stringContaining('dataset for the input lines')]);
  const listed = await saveWorkflow(
    anna,
    buildTestWorkflow(buildWorkflowStep('data_collection_input', { label: 'all' })),
  );
  const single = await anna.post(`/api/workflows/${listed}/invocations`, { inputs: { 0: input } });
  expect(single.body.err_msg).toContain('The input all requires a collection, but a dataset was given');
  const missing = await saveWorkflow(anna, buildTestWorkflow(buildToolStep('nowhere', {})));
  expect((await anna.post(`/api/workflows/${missing}/invocations`, {})).body.err_msg).toContain('nowhere (version 1)');
  const step = { ...buildToolStep('nowhere', {}), tool: { id: 'nowhere', version: '' } };
  const unversioned = await saveWorkflow(anna, buildTestWorkflow(step));
  expect((await anna.post(`/api/workflows/${unversioned}/invocations`, {})).body.err_msg).toMatch(
    /nowhere(?! \(version)/,
  );
  expect((await anna.get('/api/histories')).body.length).toBe(before);
});

it('runs once for each value of a batch', async () => {
  const id = await saveWorkflow(anna, chain);
  const values = [dataset, dataset].map((one) => ({ src, id: one }));
  const sent = { batch: true, parameters: { 0: { input: { batch: true, values } } }, parameters_normalized: true };
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, { ...sent, history_id: history });
  expect(body).toHaveLength(2);
});

it('suggests an alternative for unsupported exports', async () => {
  const id = await saveWorkflow(anna, chain);
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, { inputs: { 0: { src, id: dataset } } });
  const path = `/api/invocations/${body.id}`;
  expect(await anna.get(`${path}/report.pdf`)).toMatchObject({
    status: 400,
    body: { err_msg: expect.stringContaining('print it to PDF from your browser') },
  });
  const target = { target_uri: 'gxfiles://somewhere/run.zip' };
  for (const url of [path, `/api/histories/${history}`]) {
    expect(await anna.post(`${url}/write_store`, target)).toMatchObject({
      status: 400,
      body: { err_msg: expect.stringContaining('Download the archive instead') },
    });
  }
});

it('hides invocations from other users', async () => {
  const bert = await api.user('bert');
  const id = await saveWorkflow(anna, chain);
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, { inputs: { 0: { src, id: dataset } } });
  for (const path of [
    '',
    '/biocompute',
    '/jobs_summary',
    '/report',
    '/report.pdf',
    '/request',
    '/metrics',
    '/methods',
    '/completion',
  ]) {
    expect((await bert.get(`/api/invocations/${body.id}${path}`)).status).toBe(404);
  }
  expect((await bert.delete(`/api/invocations/${body.id}`)).status).toBe(404);
  const { steps } = (await anna.get(`/api/invocations/${body.id}`)).body;
  expect((await bert.get(`/api/invocations/steps/${steps[0]?.id}`)).status).toBe(404);
  expect((await bert.get('/api/invocations')).body).toEqual([]);
  expect((await bert.get(`/api/invocations?user_id=${anna.account}`)).status).toBe(403);
  expect((await bert.post(`/api/workflows/${id}/invocations`, {})).status).toBe(403);
});

it('lists all invocations for an administrator or the master key, optionally filtered by user', async () => {
  const root = await api.user('root', { admin: true });
  const own = (await anna.get('/api/invocations')).body.length;
  expect(own).toBeGreaterThan(0);
  expect((await root.get('/api/invocations')).body).toHaveLength(own);
  expect((await api.anonymous.get('/api/invocations', { 'x-api-key': MASTER_KEY })).body).toHaveLength(own);
  expect((await root.get(`/api/invocations?user_id=${anna.account}`)).body).toHaveLength(own);
  expect((await root.get(`/api/invocations?user_id=${root.account}`)).body).toEqual([]);
});

it('listing invocations does not scan the workflow versions', async () => {
  expect((await anna.get('/api/invocations')).body.length).toBeGreaterThan(2);
  const list = vi.spyOn(MaterialisedAccountView.prototype, 'list');
  for (const query of ['', '?view=element']) {
    list.mockClear();
    await anna.get(`/api/invocations${query}`);
    expect(list.mock.calls.filter(([kind]) => kind === 'workflowVersion')).toEqual([]);
  }
  list.mockRestore();
});

it('an administrator opens, reviews and cancels the invocations of others', async () => {
  const ada = await api.user('ada', { admin: true });
  const id = await saveWorkflow(anna, paused);
  const { body } = await anna.post(`/api/workflows/${id}/invocations`, { inputs: { 0: { src, id: dataset } } });
  await waitForState(body.id, 'ready');
  const path = `/api/invocations/${body.id}`;
  const { steps } = (await ada.get(path)).body;
  expect(steps).toEqual((await anna.get(path)).body.steps);
  for (const part of ['/report', '/request', '/metrics', '/jobs_summary', '/step_jobs_summary', '/completion']) {
    expect((await ada.get(path + part)).status).toBe(200);
  }
  expect((await api.anonymous.get(path, { 'x-api-key': MASTER_KEY })).body).toMatchObject({ id: body.id });
  const pause = steps[1]?.id;
  expect((await ada.get(`/api/invocations/steps/${pause}`)).body).toMatchObject({ id: pause, action: null });
  // Placement rules can close a run to an administrator's request, and its steps then follow it.
  const closed = vi.spyOn(api.histories.items, 'invocationHolder').mockResolvedValue(undefined);
  expect((await ada.get(`/api/invocations/steps/${pause}`)).status).toBe(404);
  expect((await ada.put(`${path}/steps/${pause}`, { action: true })).status).toBe(404);
  closed.mockRestore();
  expect((await ada.put(`${path}/steps/${pause}`, { action: true })).body).toMatchObject({ action: true });
  expect((await ada.delete(path)).body).toMatchObject({ state: 'cancelled' });
  expect((await anna.get(path)).body).toMatchObject({ state: 'cancelled' });
  const nonexistent = 'f'.repeat(16);
  for (const gone of [nonexistent, `steps/${nonexistent}`])
    expect((await ada.get(`/api/invocations/${gone}`)).status).toBe(404);
});
