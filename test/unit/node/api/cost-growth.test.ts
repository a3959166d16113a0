/** Tests that a request's cost follows its own work, by counting the records that it reads and the forms that it builds. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { InstitutionRoleGroupQuotaLogs } from '../../../../node/accounts/institution/institutions.js';
import { RoleGroupQuotaTable } from '../../../../node/accounts/institution/rights-table.js';
import { appendDatasetCopies } from '../../../../node/data/libraries/dataset-copies.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../node/jobs/submit/tool-run.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import type { DatasetRecord } from '../../../../protocol/account/records.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { systemClock, yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { closeTestApis, type TestApiResponse, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { openToolApi } from './tool-api.js';

const TOOL = `<tool id="join" name="Join" version="1" profile="23.0"><command>true</command><inputs>
  <param name="first" type="data" format="txt"/>
  <param name="mode" type="select"><option value="a">A</option><option value="b">B</option></param>
  <repeat name="more" title="More"><param name="other" type="data" format="txt"/></repeat>
</inputs><outputs><data name="out" format="txt"/></outputs></tool>`;

let folder: string;
let api: Awaited<ReturnType<typeof openToolApi>>;
let admin: TestUser;
let ben: TestUser;
let root: string;
let history: string;
let dataset: string;
let names = 0;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-cost-'));
  writeFileSync(join(folder, 'join.xml'), TOOL);
  api = await openToolApi(folder);
  [admin, ben] = [await api.user('ada', { admin: true }), await api.user('ben')];
  root = (await admin.post('/api/libraries', { name: 'Reads' })).body.root_folder_id;
  history = (await admin.post('/api/histories', { name: 'Phages' })).body.id;
  dataset = (await admin.paste(history, 'a\n', { file_type: 'txt' })).body.outputs[0].id;
});
afterEach(() => void vi.restoreAllMocks());
afterAll(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true });
});

async function succeed(request: Promise<TestApiResponse>): Promise<TestApiResponse['body']> {
  const { status, text, body } = await request;
  expect(status, text.slice(0, 300)).toBe(200);
  return body;
}

/** Counts the records that a request reads, the roles that it resolves, and its passes over all roles, groups or quotas. */
async function countWork(request: () => Promise<TestApiResponse>) {
  const records = vi.spyOn(MaterialisedAccountView.prototype, 'get');
  const roles = vi.spyOn(InstitutionRoleGroupQuotaLogs.prototype, 'idDefining');
  const passes = vi.spyOn(RoleGroupQuotaTable.prototype, 'values');
  await succeed(request());
  const counts = {
    records: records.mock.calls.length,
    roles: roles.mock.calls.length,
    passes: passes.mock.calls.length,
  };
  vi.restoreAllMocks();
  return counts;
}

/** Returns the most calls that a request makes without letting other requests run. */
async function countMostCallsPerTurn(
  { mock }: { mock: { calls: unknown[] } },
  request: () => Promise<TestApiResponse>,
) {
  let [isDone, most] = [false, 0];
  const count = async () => {
    for (let before = mock.calls.length; !isDone; before = mock.calls.length) {
      await yieldToEventLoop();
      most = Math.max(most, mock.calls.length - before);
    }
  };
  const finish = () => {
    isDone = true;
  };
  await Promise.all([count(), succeed(request()).finally(finish)]);
  expect(most).toBeGreaterThan(0);
  return most;
}

const toFile = (steps: object[]) => ({
  a_galaxy_workflow: 'true',
  name: `Workflow ${++names}`,
  steps: { ...steps.map((step, id) => ({ id, ...step })) },
});
const chain = (length: number) =>
  toFile([
    { type: 'data_input', label: 'reads' },
    ...Array.from({ length }, (_, id) => ({
      type: 'tool',
      tool_id: 'join',
      input_connections: { first: { id, output_name: id === 0 ? 'output' : 'out' } },
    })),
  ]);
const save = async (workflow: object) => (await succeed(admin.post('/api/workflows', { workflow }))).id;

it.each<[string, (name: string) => [string, object]]>([
  ['role', (name) => ['/api/roles', { name, description: '', user_ids: [ben.account] }]],
  ['group', (name) => ['/api/groups', { name, user_ids: [ben.account], auto_create_role: true }]],
  ['quota', (name) => ['/api/quotas', { name, description: '', amount: '1 GB', default: 'registered' }]],
  ['library folder', (name) => [`/api/folders/${root}`, { name }]],
  ['library dataset', () => [`/api/folders/${root}/contents`, { from_hda_id: dataset }]],
  ['workflow', () => ['/api/workflows', { workflow: chain(1), publish: true }]],
  ['page', (title) => ['/api/pages', { title, content: 'Text', content_format: 'markdown' }]],
  ['visualisation', (title) => ['/api/visualizations', { title, slug: title, type: 'chart', config: {} }]],
])('creating a %s reads as much after many as after a few', async (_kind, describeRequest) => {
  const create = () => admin.post(...describeRequest(`item-${++names}`));
  for (let n = 0; n < 3; n++) await succeed(create());
  const early = await countWork(create);
  for (let n = 0; n < 10; n++) await succeed(create());
  expect(await countWork(create)).toEqual({ ...early, passes: 0 });
});

it('a page of a restricted library costs a member of many groups as much as a member of one', async () => {
  const cleo = await api.user('cleo');
  const join = () =>
    succeed(admin.post('/api/groups', { name: `lab-${++names}`, user_ids: [cleo.account], auto_create_role: true }));
  const [role] = await succeed(admin.get(`/api/groups/${(await join())[0].id}/roles`));
  const library = await succeed(admin.post('/api/libraries', { name: 'Restricted' }));
  const contents = `/api/folders/${library.root_folder_id}/contents`;
  await succeed(admin.post(contents, { from_hda_id: dataset }));
  await succeed(
    admin.post(`/api/libraries/${library.id}/permissions`, { action: 'set_permissions', access_ids: [role.id] }),
  );
  const countPage = async () => {
    expect((await succeed(cleo.get(contents))).folder_contents).toHaveLength(1);
    return countWork(() => cleo.get(contents));
  };
  const early = await countPage();
  for (let n = 0; n < 10; n++) await join();
  expect(await countPage()).toEqual(early);
  expect((await ben.get(contents)).status).toBe(404);
});

describe("a workflow's forms", () => {
  const download = (id: string, style: string) =>
    admin.get(`/api/workflows/${id}/download?style=${style}&history_id=${history}`);

  it('read the history once, and offer its datasets in every step', async () => {
    const [short, long] = [await save(chain(2)), await save(chain(30))];
    const { steps } = await succeed(download(long, 'run'));
    expect(steps).toHaveLength(31);
    for (const step of steps) expect(step.inputs[0].options).toMatchObject({ hda: [{ id: dataset }] });
    await succeed(download(short, 'run'));
    expect(await countWork(() => download(long, 'run'))).toEqual(await countWork(() => download(short, 'run')));
  });

  it.each(['run', 'editor', 'preview'])(
    'are built a few at a time for style=%s, also within a subworkflow',
    async (style) => {
      const flat = await save(chain(60));
      const nested = await save(toFile([{ type: 'subworkflow', subworkflow: chain(60) }]));
      const forms = vi.spyOn(api.toolbox, 'form');
      for (const id of [flat, nested]) {
        expect(await countMostCallsPerTurn(forms, () => download(id, style))).toBeLessThanOrEqual(25);
      }
      expect(forms.mock.calls.length).toBeGreaterThanOrEqual(120);
    },
  );

  it('are built a few at a time when all steps are refactored', async () => {
    const path = `/api/workflows/${await save(chain(60))}/refactor`;
    const refactor = () => admin.put(path, { actions: [{ action_type: 'fill_defaults' }], dry_run: true });
    expect(await countMostCallsPerTurn(vi.spyOn(api.toolbox, 'form'), refactor)).toBeLessThanOrEqual(25);
  });

  it("follow each subworkflow's input once, however many connections lead to it", async () => {
    const input = {
      type: 'parameter_input',
      label: 'mode',
      tool_state: { parameter_type: 'text', restrictOnConnections: true },
    };
    const source = { id: 0, output_name: 'output' };
    const tool = { type: 'tool', tool_id: 'join', input_connections: { mode: source } };
    let workflow = toFile([input, tool, tool]);
    for (let depth = 0; depth < 8; depth++) {
      const input_connections = { mode: [source, source].map((one) => ({ ...one, input_subworkflow_step_id: 0 })) };
      workflow = toFile([input, { type: 'subworkflow', subworkflow: workflow, input_connections }]);
    }
    const id = await save(workflow);
    const forms = vi.spyOn(api.toolbox, 'form');
    const { steps } = await succeed(download(id, 'run'));
    expect(steps[0].inputs[0].options.map(([, value]) => value)).toEqual(['a', 'b']);
    expect(forms.mock.calls.length).toBeLessThanOrEqual(6);
  });
});

it('a large copy into a library is written in parts, and not at all if its last dataset is not ready', async () => {
  const view = await api.core.log.view(admin.account);
  const record = view.get('dataset', dataset) as DatasetRecord;
  const folderId = (await succeed(admin.post(`/api/folders/${root}`, { name: 'Many' }))).id.slice(1);
  const deps = { ids: api.core.ids, clock: systemClock };
  const target = { log: api.core.log, account: admin.account, sharesJobs: true };
  const sources = Array.from({ length: 1000 }, () => ({ view, record }));
  const copy = (last: DatasetRecord) =>
    appendDatasetCopies(deps, target, folderId, [...sources, { view, record: last }], {});
  const appends = vi.spyOn(api.core.log, 'append');
  await expect(copy({ ...record, purged: true })).rejects.toMatchObject({ code: 'libraries/not-ready' });
  expect(view.itemIds(folderId, 'dataset')).toEqual([]);
  expect((await copy(record)).map(({ hid }) => hid)).toEqual(Array.from({ length: 1001 }, (_, index) => index + 1));
  expect(appends).toHaveBeenCalledTimes(2);
});

it('a batch of workflow runs lets other requests run while its steps are checked', async () => {
  const path = `/api/workflows/${await save(chain(60))}/invocations`;
  const input = { batch: true, values: Array(5).fill({ src: 'hda', id: dataset }) };
  const body = { history_id: history, batch: true, parameters_normalized: true, parameters: { 0: { input } } };
  const checks = vi.spyOn(api.toolbox, 'expand');
  expect(await countMostCallsPerTurn(checks, () => admin.post(path, body))).toBeLessThanOrEqual(200);
});

it('a long batch is expanded in parts, with a job for each value and the errors of every part', async () => {
  const tool = api.toolbox.tool('join') as Tool;
  const view = await api.core.log.view(admin.account);
  const context = createToolParameterDataLookup(view, history, {
    blobs: api.core.blobs,
    tables: { table: () => undefined },
  });
  const modes = Array.from({ length: 1003 }, (_, index) => (index % 3 === 0 ? 'a' : 'b'));
  const plan = (values: string[]) =>
    planToolRun(api.toolbox, tool, { first: { src: 'hda', id: dataset }, mode: { batch: true, values } }, context);
  const expansions = vi.spyOn(api.toolbox, 'expand');
  const planned = plan(modes);
  expect('submissions' in planned && planned.submissions.map(({ state }) => state.mode)).toEqual(modes);
  expect(expansions.mock.results.map(({ value }) => value.jobs.length)).toEqual([1000, 3]);
  expect(plan([...modes, 'c'])).toEqual({ errors: { mode: expect.any(String) } });
});

describe('a refusal', () => {
  it.each([
    ['.ga', 400, () => toFile(Array(3001).fill({ type: 'data_input' }))],
    ['Format 2', 413, () => ({ class: 'GalaxyWorkflow', inputs: {}, steps: Array(3001).fill({ tool_id: 'join' }) })],
  ])('of a %s workflow with 3,001 steps has the status %i and names the limit', async (_format, status, getFile) => {
    expect(await admin.post('/api/workflows', { workflow: getFile() })).toMatchObject({
      status,
      body: { err_msg: expect.stringContaining('(workflow.steps)') },
    });
  });

  it('of a batch of 10,001 jobs has the status 400 and names the limit', async () => {
    const inputs = { first: { batch: true, values: Array(10_001).fill({ src: 'hda', id: dataset }) } };
    expect(await admin.post('/api/tools', { history_id: history, tool_id: 'join', inputs })).toMatchObject({
      status: 400,
      body: { err_msg: expect.stringContaining('at most 10000 jobs (run.jobs)') },
    });
  });
});
