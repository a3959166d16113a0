/** Details of Galaxy's API behaviour that scripts and the web client rely on and that are easy to get wrong. */
import { afterEach, expect, it, vi } from 'vitest';
import { closeTestApis, MASTER_KEY, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

async function withHistory(options?: Parameters<typeof openTestApi>[0]) {
  const api = await openTestApi(options);
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'work' })).body.id as string;
  const paste = async (text: string) => (await ana.paste(history, text)).body.outputs[0].id as string;
  const run = async (input: string) =>
    (
      await ana.post('/api/tools', {
        history_id: history,
        tool_id: 'cat1',
        inputs: { input1: { src: 'hda', id: input } },
      })
    ).body;
  return { ...api, ana, history, paste, run };
}

const ids = (list: { id: string }[]) => list.map(({ id }) => id);

it('does not delete a history dataset whose id is passed as a library dataset', async () => {
  const { ana, paste } = await withHistory();
  const id = await paste('text');
  const response = await ana.delete('/api/datasets', { datasets: [{ src: 'ldda', id }], purge: true });
  expect(response.body).toMatchObject({ success_count: 0, errors: [{ dataset: { src: 'ldda', id } }] });
  expect((await ana.get(`/api/datasets/${id}`)).body).toMatchObject({ deleted: false, purged: false });
});

it('cancels a job when all its outputs are removed by DELETE, a purge or a bulk operation', async () => {
  const { ana, history, paste, run, jobs, user } = await withHistory();
  const input = await paste('text');
  const deletions: ((job: { outputs: { id: string }[] }) => Promise<unknown>)[] = [
    ({ outputs }) => ana.delete(`/api/datasets/${outputs[0]?.id}`),
    ({ outputs }) => ana.put(`/api/datasets/${outputs[0]?.id}`, { purged: true }),
    ({ outputs }) => ana.delete(`/api/histories/${history}/contents/${outputs[0]?.id}?purge=true`),
    ({ outputs }) =>
      ana.put(`/api/histories/${history}/contents/bulk`, {
        operation: 'delete',
        items: [{ id: outputs[0]?.id, history_content_type: 'dataset' }],
      }),
    () => ana.delete(`/api/histories/${history}?purge=true`),
  ];
  for (const remove of deletions) {
    const created = await run(input);
    expect(jobs.cancelled).not.toContain(created.jobs[0].id);
    await remove(created);
    await vi.waitFor(() => expect(jobs.cancelled).toContain(created.jobs[0].id), HANG_MS);
  }

  const bob = await user('bob');
  const root = await user('root', { admin: true });
  jobs.endsUploads = false;
  const { id } = (await bob.post('/api/histories', {})).body;
  const waiting = (await bob.paste(id, 'text')).body.jobs[0].id;
  await root.delete(`/api/users/${bob.account}`);
  await vi.waitFor(() => expect(jobs.cancelled).toContain(waiting), HANG_MS);
});

it('setting `deleted` cancels a job whose outputs are then all deleted', async () => {
  const { ana, history, paste, run, jobs } = await withHistory();
  const input = await paste('text');
  const [first, second, gone] = [await run(input), await run(input), await run(input)];
  await ana.put(`/api/datasets/${first.outputs[0].id}`, { deleted: true });
  await ana.put(`/api/histories/${history}/contents/${second.outputs[0].id}`, { deleted: true });
  await ana.delete(`/api/datasets/${gone.outputs[0].id}`);
  const cancelled = [first, second, gone].map((created) => created.jobs[0].id);
  await vi.waitFor(() => expect(new Set(jobs.cancelled)).toEqual(new Set(cancelled)), HANG_MS);
});

it('does not cancel a job whose output is deleted with stop_job=false, and allows undeleting the output', async () => {
  const { ana, history, paste, run, jobs } = await withHistory();
  const input = await paste('text');
  const [kept, gone] = [await run(input), await run(input)];
  await ana.delete(`/api/histories/${history}/contents/${kept.outputs[0].id}?stop_job=false`);
  await ana.delete(`/api/datasets/${gone.outputs[0].id}`);
  await vi.waitFor(() => expect(jobs.cancelled).toEqual([gone.jobs[0].id]), HANG_MS);
  expect((await ana.put(`/api/datasets/${kept.outputs[0].id}`, { deleted: false })).body.state).toBe('new');
});

it('does not cancel a job until the copies of its output are deleted too', async () => {
  const { ana, history, paste, run, jobs } = await withHistory();
  const created = await run(await paste('text'));
  const copy = (
    await ana.post(`/api/histories/${history}/contents`, {
      source: 'hda',
      content: created.outputs[0].id,
      type: 'dataset',
    })
  ).body.id;
  await ana.delete(`/api/datasets/${created.outputs[0].id}`);
  await ana.delete(`/api/datasets/${copy}`);
  await vi.waitFor(() => expect(jobs.cancelled).toEqual([created.jobs[0].id]), HANG_MS);
  // The job was cancelled only once, by the second deletion.
  expect((await ana.get(`/api/jobs/${created.jobs[0].id}`)).body.state).toBe('deleted');
});

it('rejects changes to a purged or archived history and its contents', async () => {
  const { ana, history, paste } = await withHistory();
  const dataset = await paste('text');
  const url = `/api/histories/${history}`;
  const changes = (): Promise<{ status: number }>[] => [
    ana.put(url, { name: 'other' }),
    ana.post(`${url}/tags/x`),
    ana.put(`/api/datasets/${dataset}`, { name: 'other' }),
    ana.put(`${url}/contents/bulk`, { operation: 'hide', items: [{ id: dataset, history_content_type: 'dataset' }] }),
    ana.paste(history, 'more'),
    ana.post(`${url}/contents`, { type: 'dataset', source: 'hda', content: dataset }),
  ];
  expect((await ana.post(`${url}/archive`)).status).toBe(200);
  expect((await ana.post(`${url}/archive`)).status).toBe(409);
  for (const response of await Promise.all(changes())) expect(response.status).toBe(403);
  expect((await ana.put(`${url}/archive/restore`)).body.archived).toBe(false);
  expect((await ana.put(url, { name: 'again' })).status).toBe(200);
  await ana.delete(`${url}?purge=true`);
  for (const response of await Promise.all(changes())) expect(response.status).toBe(403);
  expect((await ana.get(url)).body.name).toBe('again');
});

it('lists a user’s own jobs, and all jobs for an administrator or the master key', async () => {
  const { ana, paste, run, user, anonymous } = await withHistory();
  const [bob, root] = [await user('bob'), await user('root', { admin: true })];
  const job = (await run(await paste('text'))).jobs[0].id;
  const all = (await ana.get('/api/jobs')).body;
  expect(ids(all)).toContain(job);
  expect((await bob.get('/api/jobs')).body).toEqual([]);
  const everything = await anonymous.get('/api/jobs', { 'x-api-key': MASTER_KEY });
  expect(ids(everything.body)).toEqual(ids(all));
  expect(ids((await root.get(`/api/jobs?user_id=${ana.account}`)).body)).toEqual(ids(all));
  expect((await root.get(`/api/jobs?user_id=${bob.account}`)).body).toEqual([]);
  const [row] = (await root.get('/api/jobs?view=admin_job_list&tool_id=cat1')).body;
  expect(row).toMatchObject({ id: job, user_email: 'ana@example.org', job_runner_name: 'local' });
  for (const query of ['view=admin_job_list', 'user_details=true', `user_id=${bob.account}`]) {
    expect(await ana.get(`/api/jobs?${query}`)).toMatchObject({ status: 403, body: { err_code: 403006 } });
  }
});

it('job search returns only matching jobs', async () => {
  const { ana, paste, run, user } = await withHistory();
  const root = await user('root', { admin: true });
  const job = (await run(await paste('text'))).jobs[0].id;
  const found = async (caller: TestUser, words: string) =>
    ids((await caller.get(`/api/jobs?search=${encodeURIComponent(words)}`)).body);
  expect(await found(ana, 'nothing like it')).toEqual([]);
  expect(await found(ana, 'CAT')).toEqual([job]);
  expect(await found(ana, "tool:'cat1'")).toEqual([job]);
  expect(await found(ana, "tool:'cat'")).toEqual([]);
  expect(await found(ana, 'ana@example.org')).toEqual([]);
  const details = await root.get('/api/jobs?user_details=true&search=user:ana%20tool:cat');
  expect(details.body).toMatchObject([{ id: job, user_email: 'ana@example.org' }]);
});

it('an API key in the query string takes precedence over one in the header', async () => {
  const { ana, user } = await withHistory();
  const bob = await user('bob');
  expect((await ana.get(`/api/users/current?key=${bob.key}`)).body).toMatchObject({ username: 'bob' });
  expect((await ana.get('/api/users/current?key=')).body).toMatchObject({ username: 'ana' });
  expect((await ana.get('/api/users/current?key=wrong')).status).toBe(401);
});

it('revokes the oldest API key when a user exceeds 50 keys', async () => {
  const { ana } = await withHistory();
  let newest = ana.key;
  for (let index = 0; index < 50; index += 1)
    newest = JSON.parse((await ana.post(`/api/users/${ana.account}/api_key`, { keep_existing: true })).text);
  expect((await ana.get(`/api/users/current?key=${newest}`)).body).toMatchObject({ username: 'ana' });
  expect((await ana.get('/api/users/current')).status).toBe(401);
});

it('a history whose only dataset was purged is in the state ok', async () => {
  const { ana, history, paste } = await withHistory();
  expect((await ana.get(`/api/histories/${history}`)).body.state).toBe('new');
  await ana.delete(`/api/datasets/${await paste('text')}?purge=true`);
  expect((await ana.get(`/api/histories/${history}`)).body.state).toBe('ok');
});

it('creates a new user’s first history on the first poll, and only once for concurrent polls', async () => {
  const { user } = await openTestApi();
  const ana = await user('ana');
  expect((await ana.get('/api/histories')).body).toEqual([]);
  const polls = await Promise.all([1, 2, 3].map(() => ana.get('/history/current_history_json')));
  expect(new Set(polls.map(({ body }) => body.id)).size).toBe(1);
  expect((await ana.get('/api/histories')).body).toMatchObject([{ name: 'Unnamed history' }]);
});

it('gives an unnamed collection a default name', async () => {
  const { ana, history, paste } = await withHistory();
  const element_identifiers = [{ name: 'a', src: 'hda', id: await paste('a') }];
  const created = await ana.post('/api/dataset_collections', {
    history_id: history,
    collection_type: 'list',
    element_identifiers,
  });
  expect(created).toMatchObject({ status: 200, body: { name: 'Unnamed collection', element_count: 1 } });
});

it('tag filters are case-insensitive', async () => {
  const { ana, history, paste } = await withHistory();
  const id = await paste('text');
  await ana.put(`/api/datasets/${id}`, { tags: ['name:Control'] });
  for (const query of ['q=tag&qv=name:control', 'q=tag-contains&qv=CONTROL', 'q=tag-eq&qv=NAME:Control']) {
    expect(ids((await ana.get(`/api/histories/${history}/contents?${query}`)).body)).toEqual([id]);
  }
});

it('accepts a very short public name but rejects an empty one', async () => {
  const { user } = await openTestApi();
  const me = await user('me');
  expect(await me.put(`/api/users/${me.account}`, { username: '' })).toMatchObject({ status: 400 });
  expect((await me.put(`/api/users/${me.account}`, { username: 'x' })).body).toMatchObject({ username: 'x' });
});

it('a history copy includes deleted datasets unless all_datasets is false', async () => {
  const { ana, history, paste } = await withHistory();
  await paste('kept');
  await ana.delete(`/api/datasets/${await paste('deleted')}`);
  const count = async (body: object) => {
    const { id } = (await ana.post('/api/histories', { history_id: history, ...body })).body;
    return (await ana.get(`/api/histories/${id}/contents`)).body.map(({ deleted }: { deleted: boolean }) => deleted);
  };
  expect(await count({})).toEqual([false, true]);
  expect(await count({ all_datasets: false })).toEqual([false]);
});

it('a job’s stdout and stderr fields are always strings', async () => {
  const { ana, paste, run } = await withHistory();
  const job = (await run(await paste('text'))).jobs[0].id;
  const { body } = await ana.get(`/api/jobs/${job}?full=true`);
  for (const field of ['stdout', 'stderr', 'tool_stdout', 'tool_stderr', 'job_stdout', 'job_stderr']) {
    expect(body).toMatchObject({ [field]: expect.any(String) });
  }
});

it('a bulk operation with an empty item list applies to all items that match the query', async () => {
  const { ana, history, paste } = await withHistory();
  const [hidden, shown] = [await paste('a'), await paste('b')];
  await ana.put(`/api/datasets/${hidden}`, { visible: false });
  const response = await ana.put(`/api/histories/${history}/contents/bulk?q=visible&qv=false`, {
    operation: 'unhide',
    items: [],
  });
  expect(response.body.success_count).toBe(1);
  expect(ids((await ana.get(`/api/histories/${history}/contents?visible=true`)).body)).toEqual([hidden, shown]);
});

it('a history’s sharing link redirects to the history, or returns 404 if it is not shared', async () => {
  const { ana, history, user } = await withHistory();
  const bob = await user('bob');
  expect(await bob.get('/u/ana/h/work')).toMatchObject({
    status: 404,
    text: expect.stringContaining('Shared history not found'),
  });
  const link = (await ana.put(`/api/histories/${history}/enable_link_access`)).body.username_and_slug;
  expect(await bob.get(`/${link}`)).toMatchObject({
    status: 302,
    headers: { location: `/published/history?id=${history}` },
  });
  expect((await bob.get(`/api/histories/${history}`)).body).toMatchObject({ username: 'ana' });
});

it('a failed dataset shows the tool’s error output', async () => {
  const { ana, paste, run, core } = await withHistory();
  const { jobs, outputs } = await run(await paste('text'));
  const stderr = 'reading …\ncannot open reference.fa: no such file\n';
  const outcome = {
    state: 'error',
    executor: 'here',
    exitCode: 1,
    commandLine: '',
    message: 'Exit code 1',
    stdout: '',
    stderr,
  };
  await core.log.append(ana.account, () => [
    {
      type: 'job.outcome',
      payload: { id: jobs[0].id, epoch: 0, attempt: 1, startedAt: 1, endedAt: 2, outputs: {}, metrics: {}, ...outcome },
    },
  ]);
  const { misc_info: info } = (await ana.get(`/api/datasets/${outputs[0].id}`)).body;
  expect(info).toContain('Exit code 1');
  expect(info).toContain('cannot open reference.fa: no such file');
});
