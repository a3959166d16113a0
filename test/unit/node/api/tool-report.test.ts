/** The history panel shows what a successful tool wrote to stderr, as Galaxy does. */
import { afterEach, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const FROM_PAGE = { 'sec-fetch-site': 'same-origin' };

async function runTool(stderr: string) {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const history = (await ana.post('/api/histories', {})).body.id as string;
  const outputs = [{ name: 'out', label: 'reads', extension: 'txt', hidden: false }];
  const submission = { history, tool: 'cat1', toolVersion: '1', state: {}, inputs: {}, outputs };
  const job = (await api.jobs.submit(ana.account, [submission]))[0]?.job as string;
  api.jobs.stderr = stderr;
  await api.jobs.finish(ana.account, job, { out: 'x' }, undefined, { out: { info: 'cut-off 35\n' } });
  const contents = `/api/histories/${history}/contents`;
  const id = (await ana.get(contents)).body[0].id as string;
  const getShownInfo = async (path = `/api/datasets/${id}`) =>
    [(await browser.get(path, FROM_PAGE)).body].flat()[0]?.misc_info;
  return { ana, contents, id, getShownInfo };
}

it('adds stderr to the info for the web client, and not for scripts', async () => {
  const { ana, contents, id, getShownInfo } = await runTool('discarded 3 reads\n');
  for (const path of [`/api/datasets/${id}`, `${contents}/${id}`, `${contents}?v=dev&details=${id}`]) {
    expect(await getShownInfo(path)).toBe('cut-off 35\ndiscarded 3 reads');
    expect([(await ana.get(path)).body].flat()[0]?.misc_info).toBe('cut-off 35\n');
  }
});

it('shortens a long report, and omits it from a copy and from an info that the user wrote', async () => {
  const { ana, contents, id, getShownInfo } = await runTool('x'.repeat(300));
  expect(await getShownInfo()).toBe(`cut-off 35\n${'x'.repeat(255)}`);
  const copy = (await ana.post(contents, { source: 'hda', content: id, type: 'dataset' })).body.id;
  expect(await getShownInfo(`/api/datasets/${copy}`)).toBe('cut-off 35\n');
  await ana.put(`${contents}/${id}`, { info: 'mine' });
  expect(await getShownInfo()).toBe('mine');
});

it("resolves a report's labels for its copy too, and hides a private input from its readers", async () => {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const createHistory = async () => (await ana.post('/api/histories', {})).body.id as string;
  const history = await createHistory();
  const reads = (await ana.paste(await createHistory(), 'ACGT\n')).body.outputs[0].id;
  const outputs = [{ name: 'out', label: 'report', extension: 'txt', hidden: false }];
  const inputs = { reads: [{ kind: 'dataset' as const, id: reads }] };
  const submission = { history, tool: 'cat1', toolVersion: '1', state: {}, inputs, outputs };
  const job = (await api.jobs.submit(ana.account, [submission]))[0]?.job as string;
  await api.jobs.finish(ana.account, job, { out: '```galaxy\nhistory_dataset_display(input=reads)\n```\n' });
  const contents = `/api/histories/${history}/contents`;
  const { id } = (await ana.get(contents)).body[0];
  const copy = (await ana.post(contents, { source: 'hda', content: id, type: 'dataset' })).body.id;
  await ana.put(`/api/histories/${history}/publish`);
  for (const report of [id, copy].map((one) => `/api/datasets/${one}/report`)) {
    expect((await ana.get(report)).text).toContain(`history_dataset_id=${reads}`);
    const { status, text } = await api.anonymous.get(report);
    expect([status, text.includes(reads)]).toEqual([200, false]);
  }

  // The job in a colleague's copy lacks the private input, which is no fault of the report.
  const bob = await api.user('bob');
  const imported = (await bob.post('/api/histories', { history_id: history })).body.id;
  const [theirs] = (await bob.get(`/api/histories/${imported}/contents`)).body;
  expect((await bob.get(`/api/datasets/${theirs.id}/report`)).status).toBe(200);

  const faulty = (await api.jobs.submit(ana.account, [submission]))[0]?.job as string;
  await api.jobs.finish(ana.account, faulty, { out: '```galaxy\nhistory_dataset_display(input=other)\n```\n' });
  const rejected = await ana.get(`/api/datasets/${(await ana.get(contents)).body.at(-1)?.id}/report`);
  expect([rejected.status, rejected.body.err_msg]).toEqual([400, expect.stringContaining('"other"')]);
});
