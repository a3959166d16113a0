/** Which pages of the web client open for a visitor without an account, on a node that others can reach. */
import { afterEach, expect, it } from 'vitest';
import { remoteAccountReadErrors } from '../../../../node/data/sharing/errors.js';
import {
  closeTestApis,
  openTestApi,
  PAGE_DECISION_HEADER,
  type TestUser,
} from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const NAVIGATION = { accept: 'text/html', 'sec-fetch-dest': 'document' };
const WORKFLOW = { class: 'GalaxyWorkflow', label: 'Copy', inputs: { i: 'data' }, steps: {} };

async function openScene(options: Parameters<typeof openTestApi>[0] = {}) {
  const api = await openTestApi({ publicUrl: 'https://galaxy.example.org', ...options });
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'Reads' })).body.id;
  const { outputs, jobs } = (await ana.paste(history, 'one\n')).body;
  const page = (await ana.post('/api/pages', { title: 'Notes', slug: 'notes', content: '<p>Text</p>' })).body.id;
  const workflow = (await ana.post('/api/workflows', { workflow: WORKFLOW })).body.id;
  const addresses = [
    `/published/history?id=${history}`,
    `/histories/view?id=${history}`,
    `/histories/${history}/export`,
    `/datasets/${outputs[0].id}/preview`,
    `/datasets/${outputs[0].id}/details/`,
    `/jobs/${jobs[0].id}/view`,
    `/published/page?id=${page}&embed=true`,
    `/published/workflow?id=${workflow}`,
  ];
  const share = async (action: string) => {
    for (const item of [`histories/${history}`, `pages/${page}`, `workflows/${workflow}`])
      expect((await ana.put(`/api/${item}/${action}`)).status).toBe(200);
  };
  return { ...api, ana, history, dataset: outputs[0].id, job: jobs[0].id, addresses, share };
}

async function decide(reader: TestUser, addresses: string[]): Promise<Record<string, string>> {
  const decisions: Record<string, string> = {};
  for (const address of addresses)
    decisions[address] = (await reader.get(address, { ...NAVIGATION, [PAGE_DECISION_HEADER]: '1' })).text;
  return decisions;
}

const allAre = (addresses: string[], decision: string) => Object.fromEntries(addresses.map((one) => [one, decision]));

it('opens the pages of items for as long as they are published', async () => {
  const { anonymous, addresses, share } = await openScene();
  expect(await decide(anonymous, addresses)).toEqual(allAre(addresses, 'sign-in'));
  await share('publish');
  expect(await decide(anonymous, addresses)).toEqual(allAre(addresses, 'read-only'));
  await share('unpublish');
  expect(await decide(anonymous, addresses)).toEqual(allAre(addresses, 'sign-in'));
});

it('keeps the sign-in page for work, for restricted datasets and for ids that name nothing', async () => {
  const { ana, anonymous, history, dataset, share } = await openScene();
  await share('publish');
  const work = [
    '/histories/list',
    '/tools/list',
    `/datasets/${dataset}/edit`,
    `/histories/sharing?id=${history}`,
    `/published/page?id=${history}`,
    '/published/history?id=0123456789abcdef',
    `/published/history?id=${history}&id=${history}`,
    '/published/history',
  ];
  expect(await decide(anonymous, work)).toEqual(allAre(work, 'sign-in'));
  await ana.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
  const restricted = [`/datasets/${dataset}/preview`];
  expect(await decide(anonymous, restricted)).toEqual(allAre(restricted, 'sign-in'));
});

it('opens an item that is shared by link only after the link, and gives its reader no history', async () => {
  const { ana, browser, history } = await openScene();
  const link = (await ana.put(`/api/histories/${history}/enable_link_access`)).body.username_and_slug;
  const reader = browser();
  const address = `/published/history?id=${history}`;
  expect(await decide(reader, [address])).toEqual({ [address]: 'sign-in' });
  expect((await reader.get(`/${link}`, NAVIGATION)).headers.location).toBe(address);
  expect(await decide(reader, [address])).toEqual({ [address]: 'read-only' });
  expect((await reader.get('/history/current_history_json')).text).toBe('null');
  expect((await reader.post('/api/histories', { history_id: history })).status).toBe(403);
  expect(reader.cookies.has('galaxysession')).toBe(false);
});

it("offers a history's archive to its readers only", async () => {
  const { browser, history, share } = await openScene();
  const reader = browser();
  expect((await reader.get(`/api/histories/${history}/exports`)).status).toBe(403);
  await share('publish');
  const [{ download_url }] = JSON.parse((await reader.get(`/api/histories/${history}/exports`)).text);
  expect((await reader.get(download_url)).headers['content-disposition']).toContain('Reads');
});

it.each([
  [{}, 200],
  [{ requireLogin: true }, 403],
  [{ 'sharing.visitors': false }, 403],
])("answers a visitor's page that asks for a published dataset's job, with %o, by %i", async (options, status) => {
  const { browser, job, share } = await openScene(options);
  const reader = browser();
  expect((await reader.get(`/api/jobs/${job}?full=true`)).status).toBe(403);
  await share('publish');
  expect((await reader.get(`/api/jobs/${job}?full=true`)).status).toBe(status);
  expect((await reader.get(`/api/invocations?job_id=${job}`)).status).toBe(status);
  expect((await reader.delete(`/api/jobs/${job}`)).status).toBe(403);
});

it.each([{ requireLogin: true }, { 'sharing.visitors': false }])('keeps the sign-in page with %o', async (options) => {
  const { browser, addresses, share } = await openScene(options);
  await share('publish');
  const all = [...addresses, '/histories/list_published'];
  expect(await decide(browser(), all)).toEqual(allAre(all, 'sign-in'));
  // Both lead back to the link, which a node other than this one can open after the sign-in.
  const { headers, text } = await browser().get('/u/ana/h/reads', NAVIGATION);
  expect(headers.location ?? text).toContain('/login/start?redirect=%2Fu%2Fana%2Fh%2Freads');
});

it('says that an item is unavailable, instead of asking for a sign-in, if its permissions cannot be confirmed', async () => {
  const { anonymous, histories, history } = await openScene();
  const fail = () => Promise.reject(remoteAccountReadErrors('unconfirmed'));
  Object.assign(histories, { readable: fail, byLink: fail });
  for (const address of [`/published/history?id=${history}`, '/u/ana/h/reads']) {
    const { status, text } = await anonymous.get(address, NAVIGATION);
    expect([status, text]).toEqual([503, expect.stringContaining('not available at the moment')]);
  }
});
