import { afterEach, expect, it, vi } from 'vitest';
import { closeTestApis, fakeTool, fakeToolbox, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

async function withInput() {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'runs' })).body.id as string;
  const input = (await ana.paste(history, 'in\n')).body.outputs[0].id as string;
  const run = (inputs: object, extra: object = {}) =>
    ana.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs, ...extra });
  return { ...api, ana, history, input, run };
}

it('returns tools as a panel, as a list, by search and individually', async () => {
  const { ana } = await withInput();
  const ids = (list: { id: string }[]) => list.map(({ id }) => id);
  const all = ['cat1', 'Show beginning1', 'shed/repos/x/tool/1.0'];
  const panel = (await ana.get('/api/tools')).body;
  expect(panel).toMatchObject([{ model_class: 'ToolSection', id: 'text', name: 'Text' }]);
  expect(ids(panel[0].elems)).toEqual(all);
  expect(ids((await ana.get('/api/tools?in_panel=False')).body)).toEqual(all);
  expect((await ana.get('/api/tools?q=beginning')).body).toEqual(['Show beginning1']);
  expect((await ana.get('/api/tool_panels')).body.default_panel_view).toBe('default');
  expect((await ana.get('/api/tool_panels/default')).body).toMatchObject({ text: { tools: all } });
  expect((await ana.get('/api/tool_panels/other')).status).toBe(404);
  expect((await ana.get('/api/tools/cat1?io_details=true')).body).toMatchObject({ id: 'cat1', inputs: [] });
  expect((await ana.get('/api/tools/nothing')).body).toMatchObject({ err_code: 404001 });
});

it('resolves tool ids that contain spaces and slashes', async () => {
  const { ana, history } = await withInput();
  expect((await ana.get('/api/tools/Show%20beginning1')).body.id).toBe('Show beginning1');
  for (const id of ['shed/repos/x/tool/1.0', encodeURIComponent('shed/repos/x/tool/1.0')]) {
    expect((await ana.get(`/api/tools/${id}`)).body.id).toBe('shed/repos/x/tool/1.0');
    const form = await ana.post(`/api/tools/${id}/build`, { history_id: history, inputs: {} });
    expect(form.body).toMatchObject({ id: 'shed/repos/x/tool/1.0', history_id: history });
    expect((await ana.get(`/api/tools/${id}/citations`)).body).toEqual([]);
  }
  expect((await ana.get('/api/tools/cat1/requirements')).body).toMatchObject([{ name: 'coreutils', version: '9.1' }]);
});

it('shows the source of a wrapper from the site’s own folders only to administrators', async () => {
  const repository = { shed: 'shed.example', owner: 'x', name: 'tool', revision: '1' };
  const tools = [fakeTool('own'), fakeTool('bundled', { bundled: true }), fakeTool('installed', { repository })];
  const api = await openTestApi({}, undefined, fakeToolbox(tools));
  const read = async (name: string, admin: boolean) => {
    const user = await api.user(name, { admin });
    const responses = await Promise.all(tools.map(({ id }) => user.get(`/api/tools/${id}/raw_tool_source`)));
    return responses.map(({ status, text }) => (status === 200 ? text : status));
  };
  expect(await read('ana', false)).toEqual([403, '<tool/>', '<tool/>']);
  expect(await read('root', true)).toEqual(['<tool/>', '<tool/>', '<tool/>']);
  for (const { id } of tools) expect((await api.anonymous.get(`/api/tools/${id}/raw_tool_source`)).status).toBe(403);
});

it('builds the tool form for the current history with the user’s values', async () => {
  const { ana, history, input } = await withInput();
  const form = await ana.get('/api/tools/cat1/build?version=latest&tool_version=latest');
  expect(form.body).toMatchObject({ id: 'cat1', history_id: history, choices: [input] });
  const chosen = { input1: { batch: false, values: [{ id: input, src: 'hda' }] } };
  const filled = await ana.post('/api/tools/cat1/build', { tool_id: 'cat1', inputs: chosen, history_id: null });
  expect(filled.body.state_inputs).toEqual(chosen);
});

it('a tool run returns its outputs and jobs, and the job endpoints return inputs, outputs and details', async () => {
  const { ana, input, run, jobs, history } = await withInput();
  const created = await run({ input1: { batch: false, values: [{ id: input, src: 'hda', map_over_type: null }] } });
  expect(created).toMatchObject({
    status: 200,
    body: {
      outputs: [{ output_name: 'out_file1', name: 'cat1 on data 1', hid: 2, state: 'new' }],
      jobs: [{ model_class: 'Job', tool_id: 'cat1', state: 'new' }],
      errors: [],
    },
  });
  const [output, job] = [created.body.outputs[0].id, created.body.jobs[0].id];
  const getJob = (part: string) => ana.get(`/api/jobs/${job}${part}`);
  expect((await getJob('/inputs')).body).toEqual([{ name: 'input1', dataset: { src: 'hda', id: input } }]);
  expect((await getJob('/outputs')).body).toEqual([{ name: 'out_file1', dataset: { src: 'hda', id: output } }]);
  await jobs.finish(ana.account, job, { out_file1: 'out\n' });
  expect((await getJob('')).body).toMatchObject({
    id: job,
    state: 'ok',
    exit_code: 0,
    history_id: history,
    inputs: { input1: { id: input, src: 'hda', uuid: expect.any(String) } },
    outputs: { out_file1: { id: output, src: 'hda' } },
    user_id: ana.account,
  });
  expect((await getJob('?full=True')).body).toMatchObject({
    stdout: 'said this',
    command_line: 'true',
    job_messages: [],
  });
  expect((await getJob('/metrics')).body).toContainEqual(
    expect.objectContaining({ name: 'runtime_seconds', raw_value: '1.5' }),
  );
  expect((await getJob('/destination_params')).body).toMatchObject({ Runner: 'local', Handler: 'this node' });
  expect((await getJob('/common_problems')).body).toEqual({ has_empty_inputs: false, has_duplicate_inputs: false });
  expect((await getJob('/parameters_display')).body.parameters).toMatchObject([
    { text: 'Concatenate', depth: 1, value: [{ id: input, hid: 1, name: 'Pasted Entry' }] },
  ]);
  expect((await getJob('/build_for_rerun')).body).toMatchObject({ id: 'cat1', job_id: job, history_id: history });
  const prov = await ana.get(`/api/histories/${history}/contents/${output}/provenance?follow=True`);
  expect(prov.body).toMatchObject({ job_id: job, tool_id: 'cat1', parameters: { input1: { tool_id: 'upload1' } } });
  expect((await ana.get(`/api/invocations?job_id=${job}`)).body).toEqual([]);
});

it('rejects invalid parameters by name and runs nothing', async () => {
  const { run, ana, history, user } = await withInput();
  const rejected = await run({ input1: { src: 'hda', id: '00000000000000ff' } });
  expect(rejected).toMatchObject({
    status: 400,
    body: {
      err_code: 400008,
      err_data: { input1: 'Please choose a dataset.' },
      err_msg: expect.stringContaining('input1'),
    },
  });
  expect((await run('nonsense' as unknown as object)).status).toBe(400);
  expect((await run({}, { tool_id: 'nothing' })).status).toBe(404);
  expect((await run({}, { history_id: 'x' })).body.err_code).toBe(400009);
  expect((await run({}, { tool_id: '' })).status).toBe(400);
  expect((await ana.post('/api/tools', [])).status).toBe(400);
  const bob = await user('bob');
  expect((await bob.post('/api/tools', { history_id: history, tool_id: 'cat1', inputs: {} })).status).toBe(403);
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toHaveLength(1);
});

it('jobs are listed by tool, history, state and day, newest first', async () => {
  const { ana, input, run, jobs, history } = await withInput();
  const first = (await run({ input1: { src: 'hda', id: input } })).body.jobs[0].id;
  const second = (await run({ input1: { src: 'hda', id: input } })).body.jobs[0].id;
  await jobs.finish(ana.account, first, { out_file1: 'x' });
  const listed = async (query: string) => (await ana.get(`/api/jobs?${query}`)).body.map((j: { id: string }) => j.id);
  expect(await listed('tool_id=cat1&order_by=create_time')).toEqual([second, first]);
  expect(await listed('tool_id=cat1')).toEqual([first, second]);
  expect(await listed('tool_id=cat1&state=ok')).toEqual([first]);
  expect(await listed('tool_id=cat1&state=ok&state=new&limit=1&offset=1')).toEqual([second]);
  expect(await listed(`history_id=${history}`)).toHaveLength(3);
  expect(await listed('date_range_min=2100-01-01')).toEqual([]);
  expect(await listed('date_range_max=2001-01-01')).toEqual([]);
  const all: { update_time: string }[] = (await ana.get(`/api/jobs?history_id=${history}`)).body;
  const [today] = all.map(({ update_time }) => update_time.slice(0, 10)).sort();
  expect(await listed(`date_range_min=${today}&date_range_max=2100-01-01`)).toHaveLength(3);
  expect((await ana.get('/api/jobs?date_range_min=yesterday')).status).toBe(400);
});

it('cancels a job only once, and passes on a request to resume it', async () => {
  const { ana, input, run, jobs } = await withInput();
  const created = (await run({ input1: { src: 'hda', id: input } })).body;
  const url = `/api/jobs/${created.jobs[0].id}`;
  expect((await ana.delete(url)).body).toBe(true);
  expect((await ana.get(url)).body.state).toBe('deleted');
  expect((await ana.delete(url)).body).toBe(false);
  expect(jobs.cancelled).toEqual([created.jobs[0].id]);
  expect((await ana.put(`${url}/resume`)).body).toMatchObject([{ name: 'out_file1' }]);
  expect(jobs.resumed).toEqual([created.jobs[0].id]);
});

it('administrators and readers of its outputs can view a job, but readers do not see the command line', async () => {
  const { ana, input, run, jobs, history, user } = await withInput();
  const created = (await run({ input1: { src: 'hda', id: input } })).body;
  const url = `/api/jobs/${created.jobs[0].id}`;
  const [bob, root] = [await user('bob'), await user('root', { admin: true })];
  await jobs.finish(ana.account, created.jobs[0].id, { out_file1: 'out\n' });
  expect((await root.get(`${url}?full=true`)).body).toMatchObject({ command_line: 'true', stdout: 'said this' });
  expect((await root.get(`${url}/destination_params`)).status).toBe(200);
  expect(await bob.get(url)).toMatchObject({ status: 403 });
  await ana.put(`/api/histories/${history}/publish`);
  expect((await bob.get(url)).body).toMatchObject({ state: 'ok', command_line: null, user_email: null });
  expect((await bob.get(`${url}/stdout`)).text).toBe('said this');
  for (const rejected of [await bob.delete(url), await bob.put(`${url}/resume`)]) {
    expect(rejected).toMatchObject({ status: 403, body: { err_code: 403003 } });
  }
  // The rerun form uses one of the reader's own histories.
  const form = (await bob.get(`${url}/build_for_rerun`)).body;
  expect(form).toMatchObject({ history_id: (await bob.get('/api/histories')).body[0].id });
  const secret = { action: 'make_private' };
  expect((await ana.put(`/api/datasets/${created.outputs[0].id}/permissions`, secret)).status).toBe(200);
  expect(await bob.get(url)).toMatchObject({ status: 403, body: { err_code: 403002 } });
  expect((await root.get(url)).status).toBe(200);
  const theirs = { history_id: history, tool_id: 'cat1', inputs: {} };
  expect(await bob.post('/api/tools', theirs)).toMatchObject({ status: 403, body: { err_code: 403003 } });
  expect(await bob.post('/api/tools', {})).toMatchObject({ status: 400, body: { err_code: 400008 } });
});

it('returns a job’s complete log or an error, never a truncated log', async () => {
  const { ana, input, run, core } = await withInput();
  const id = (await run({ input1: { src: 'hda', id: input } })).body.jobs[0].id;
  const { blob } = await core.blobs.put(
    (async function* () {
      yield Buffer.from('the beginning and the rest');
    })(),
  );
  const baseOutcome = { commandLine: '', stdout: 'the beginning', stderr: '', startedAt: 1, endedAt: 2, outputs: {} };
  const recordOutcome = (attempt: number, stdoutBlob: string) => {
    const payload = { ...baseOutcome, id, epoch: 0, attempt, state: 'ok', executor: 'x', exitCode: 0, stdoutBlob };
    return core.log.append(ana.account, () => [{ type: 'job.outcome', payload }]);
  };
  await recordOutcome(1, blob);
  const stdout = await ana.get(`/api/jobs/${id}/stdout`);
  expect(stdout.text).toBe('the beginning and the rest');
  expect(Number(stdout.headers['content-length'])).toBe(26);
  // This log blob is not available, as if its holders were unreachable.
  await recordOutcome(2, `bafkr4i${'a'.repeat(52)}`);
  expect((await ana.get(`/api/jobs/${id}/stdout`)).status).toBe(503);
});

it('an administrator can cancel another user’s job', async () => {
  const { input, run, jobs, user } = await withInput();
  const job = (await run({ input1: { src: 'hda', id: input } })).body.jobs[0].id;
  expect((await (await user('root', { admin: true })).delete(`/api/jobs/${job}`)).body).toBe(true);
  expect(jobs.cancelled).toEqual([job]);
});

it('a job with the same inputs is found, nested or flat', async () => {
  const { ana, input, run } = await withInput();
  const nested = { input1: { src: 'hda', id: input }, seed: { kind: 'set', value: 'asdf' }, queries: [{ n: 1 }] };
  const created = (await run(nested)).body.jobs[0].id;
  const find = async (inputs: object) =>
    (await ana.post('/api/jobs/search', { tool_id: 'cat1', inputs })).body.map((j: { id: string }) => j.id);
  expect(await find(nested)).toEqual([created]);
  expect(
    await find({ 'seed|value': 'asdf', 'queries_0|n': '1', input1: { values: [{ src: 'hda', id: input }] } }),
  ).toEqual([created]);
  expect(await find({ 'seed|value': 'other' })).toEqual([]);
  expect((await ana.post('/api/jobs/search', { tool_id: 'wc_gnu', inputs: {} })).body).toEqual([]);
});

it('a job whose outputs are all deleted is cancelled, and a finished one is left alone', async () => {
  const { ana, input, run, jobs } = await withInput();
  const created = (await run({ input1: { src: 'hda', id: input } })).body;
  await ana.delete(`/api/datasets/${input}`);
  expect(jobs.cancelled).toEqual([]);
  await ana.delete(`/api/datasets/${created.outputs[0].id}`);
  await vi.waitFor(() => expect(jobs.cancelled).toEqual([created.jobs[0].id]), HANG_MS);
});
