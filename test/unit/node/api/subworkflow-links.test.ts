/** Subworkflows that a file gives by an address, and the inputs that an import rejects. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

const INNER = { class: 'GalaxyWorkflow', label: 'inner', inputs: { text: 'data' }, steps: {} };
const nest = (run: unknown) => ({ ...INNER, label: 'outer', steps: { one: { run, in: { text: 'text' } } } });
const TRS = '/ga4gh/trs/v2/tools/7/versions/2';

let ada: TestUser;
let site: string;
const server = createServer(({ url }, response) => {
  const files: Record<string, object> = {
    '/inner': INNER,
    '/inner?id=5': INNER,
    '/fixed': { ...INNER, steps: { cat: { tool_id: 'cat1', state: { input1: { src: 'hda', id: 'a'.repeat(16) } } } } },
    '/loop': nest(`${site}/loop`),
    [`${TRS}/GALAXY/descriptor`]: { content: JSON.stringify(INNER) },
  };
  response.writeHead(files[url ?? ''] ? 200 : 404).end(JSON.stringify(files[url ?? '']));
});

beforeAll(async () => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  site = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const registries = [{ id: 'lab', label: 'Lab', api: site, link: site }];
  ada = await (await openTestApi({ 'uploads.privateHosts': ['127.0.0.1'], 'workflows.registries': registries })).user(
    'ada',
  );
});
afterAll(async () => {
  server.close();
  await closeTestApis();
});

const create = (workflow: unknown) => ada.post('/api/workflows', { workflow });
const download = async (workflow: unknown, query = '') =>
  parse((await ada.get(`/api/workflows/${(await create(workflow)).body.id}/download?${query}`)).text);
const KEEP = 'preserve_external_subworkflow_links=true';

it.each([
  ['url', () => `${site}/inner`],
  ['url', () => `base64://${Buffer.from(JSON.stringify(INNER)).toString('base64')}`],
  ['trs_url', () => `${site}${TRS}`],
])('embeds the workflow at a %s, and gives the link back on request', async (content_source, getUrl) => {
  const url = getUrl();
  expect((await download(nest(url), `style=format2&${KEEP}`)).steps.one.run).toBe(url);
  const linked = await download(nest(url), KEEP);
  expect(linked.steps[1]).toMatchObject({ content_source, content_id: url });
  expect(linked.steps[1]).not.toHaveProperty('subworkflow');
  const whole = await download(linked);
  expect(whole.steps[1]).toMatchObject({
    subworkflow: { name: 'inner', source_metadata: { url } },
    input_connections: { text: { input_subworkflow_step_id: 0 } },
  });
  expect(whole.steps[1]).not.toHaveProperty('content_source');
  // An embedded copy may have been changed, so the link no longer stands for it.
  expect((await download(whole, KEEP)).steps[1]).toHaveProperty('subworkflow');
});

it('fetches a version from a registry by its id', async () => {
  const steps = { 0: { type: 'subworkflow', trs_server: 'lab', trs_tool_id: '7', trs_version_id: '2' } };
  expect((await download({ name: 'outer', steps })).steps[0]).toMatchObject({ subworkflow: { name: 'inner' } });
});

it('rejects a link that is circular or broken, and an input that no value could satisfy', async () => {
  const withInput = (text: object) => ({ ...INNER, inputs: { text } });
  for (const [workflow, reason] of [
    [nest(`${site}/loop`), 'contains itself'],
    [nest(`${site}/absent`), 'The link of step 2'],
    [nest(withInput({ type: 'collection', collection_type: 'listx' })), 'unknown collection type "listx"'],
    [withInput({ type: 'int', min: 5, max: 1 }), 'above its maximum 1'],
  ] as const) {
    expect(await create(workflow)).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining(reason) } });
  }
});

it('keeps the copy if the link cannot be given back whole', async () => {
  expect((await download(nest(`${site}/inner?id=5`), KEEP)).steps[1]).toHaveProperty('subworkflow');
});

it('an update takes no link to a workflow with fixed ids, which would count as the user’s own', async () => {
  const { id } = (await create(INNER)).body;
  const update = (path: string) =>
    ada.put(`/api/workflows/${id}`, { workflow: nest(site + path), allow_missing_tools: true });
  expect((await update('/inner')).status).toBe(200);
  expect(await update('/fixed')).toMatchObject({
    status: 400,
    body: { err_msg: expect.stringContaining('Import that workflow first') },
  });
});
