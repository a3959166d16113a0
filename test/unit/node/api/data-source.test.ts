/** Tests data source tools: the redirect to an external site, the callback, and the upload that results. */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { BUNDLED_TOOLS_FOLDER, createToolbox } from '../../../../node/toolbox/toolbox.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

const TOOL = 'ucsc_table_direct1';
const CALLBACK_PARAMS = {
  ...{ tool_id: TOOL, URL: 'https://tables.example/query', hgsid: '1_a', db: 'hg38', org: 'Human' },
  ...{ hgta_table: 'knownGene', hgta_regionType: 'range', position: 'chr22:1-9', hgta_outputType: 'bed' },
};

let api: TestApi;
let ana: TestUser;
let cookie: string;
/** A server on a private address, which must never receive a request. */
let privateServer: Server;
let requests = 0;

beforeAll(async () => {
  privateServer = createServer((_request, response) => {
    requests += 1;
    response.end();
  });
  await new Promise<void>((done) => privateServer.listen(0, '127.0.0.1', done));
  const datatypes = createDatatypes();
  const wrapper = `${BUNDLED_TOOLS_FOLDER}/get_data/${TOOL}.xml`;
  const toolbox = await createToolbox({ datatypes, log: silentLogger }, { folders: [wrapper], bundled: false });
  expect(toolbox.problems()).toEqual([]);
  api = await openTestApi({}, datatypes, toolbox);
  ana = await api.user('ana');
  cookie = `galaxysession=${api.core.accounts.sessions.issue(ana.account).token}`;
});
afterAll(async () => {
  await closeTestApis();
  await new Promise((done) => privateServer.close(done));
});

const browse = (url: string, headers: Record<string, string> = { cookie }) =>
  api.server.app.inject({ method: 'GET', url, headers: { accept: 'text/html', host: 'galaxy.example', ...headers } });

/** Opens the data source tool and returns the callback URL that it passes to the external site. */
async function openDataSource(): Promise<URL> {
  const { headers, statusCode } = await browse(`/tool_runner/data_source_redirect?tool_id=${TOOL}`);
  expect(statusCode).toBe(302);
  const site = new URL(String(headers.location));
  expect(site.origin + site.pathname).toBe('https://genome.ucsc.edu/cgi-bin/hgTables');
  expect(site.searchParams.get('sendToGalaxy')).toBe('1');
  return new URL(site.searchParams.get('GALAXY_URL') ?? '');
}

it('redirects to the external site and turns the callback into a URL upload', async () => {
  expect((await ana.get(`/api/tools/${TOOL}?link_details=true`)).body).toMatchObject({
    model_class: 'DataSourceTool',
    link: `/tool_runner/data_source_redirect?tool_id=${TOOL}`,
    target: '_top',
  });
  const back = await openDataSource();
  expect(back.origin + back.pathname).toBe('http://galaxy.example/tool_runner');
  // A cross-site form post does not include the session cookie.
  const sent = await api.server.app.inject({
    method: 'POST',
    url: back.pathname + back.search,
    headers: { 'content-type': 'application/x-www-form-urlencoded', origin: 'https://genome.ucsc.edu' },
    payload: new URLSearchParams(CALLBACK_PARAMS).toString(),
  });
  expect(sent.statusCode).toBe(303);
  const accepted = await browse(String(sent.headers.location));
  expect([accepted.statusCode, accepted.headers.location]).toEqual([303, '/']);
  const [item] = api.jobs.fetched.at(-1)?.items ?? [];
  expect(item).toMatchObject({
    name: 'UCSC Main on Human: knownGene (chr22:1-9)',
    extension: 'bed',
    genomeBuild: 'hg38',
    source: { kind: 'url', url: CALLBACK_PARAMS.URL },
  });
  const form = new URLSearchParams(item?.source.kind === 'url' ? item.source.form : '');
  expect(Object.fromEntries(form)).toMatchObject({ hgsid: '1_a', hgta_table: 'knownGene' });
  expect([...form.keys()]).not.toContain('galaxy_visit');
});

it('asks for confirmation if the user did not start from this node', async () => {
  const before = api.jobs.fetched.length;
  const query = new URLSearchParams({ ...CALLBACK_PARAMS, URL_method: 'get', hgta_outputType: 'primaryTable' });
  const confirmation = await browse(`/tool_runner?${query}`);
  expect(confirmation.statusCode).toBe(200);
  expect(confirmation.body).toContain('tables.example');
  expect(api.jobs.fetched).toHaveLength(before);
  const link = /<a href="([^"]+)"/.exec(confirmation.body)?.[1]?.replaceAll('&amp;', '&') ?? '';
  expect((await browse(link)).statusCode).toBe(303);
  expect(api.jobs.fetched.at(-1)?.items[0]).toMatchObject({ extension: 'auto', source: { url: CALLBACK_PARAMS.URL } });
  expect(api.jobs.fetched.at(-1)?.items[0]?.source).not.toHaveProperty('form');
});

it('requires sign-in, and rejects an invalid or private URL with a message', async () => {
  const query = new URLSearchParams(CALLBACK_PARAMS);
  expect((await browse(`/tool_runner?${query}`, {})).headers.location).toMatch(/^\/login\/start\?redirect=/);
  const before = api.jobs.fetched.length;
  const { search } = await openDataSource();
  for (const url of ['no address', `http://127.0.0.1:${(privateServer.address() as AddressInfo).port}/`]) {
    const response = await browse(`/tool_runner${search}&${new URLSearchParams({ URL: url })}`);
    expect([response.statusCode, response.json().err_msg]).toEqual([400, expect.stringContaining('cannot be fetched')]);
  }
  expect(requests).toBe(0);
  expect((await browse('/tool_runner/data_source_redirect?tool_id=cat1')).statusCode).toBe(404);
  expect(api.jobs.fetched).toHaveLength(before);
});

it('runs a data source for a script that passes the URL, and shows an absolute return address in the form', async () => {
  const history_id = (await ana.post('/api/histories', {})).body.id;
  const run = (inputs: object) => ana.post('/api/tools', { tool_id: TOOL, history_id, inputs });
  const { URL: url } = CALLBACK_PARAMS;
  expect((await run({ URL: url, URL_method: 'get', data_type: 'bed', db: 'mm10' })).body.outputs).toMatchObject([
    { history_id },
  ]);
  expect(api.jobs.fetched.at(-1)?.items).toMatchObject([{ extension: 'bed', genomeBuild: 'mm10', source: { url } }]);
  expect((await run({})).body.err_msg).toContain('URL is missing');
  expect((await ana.get(`/api/tools/${TOOL}/build`)).body.inputs[0].value).toMatch(/^http:.*\/tool_runner$/);
});
