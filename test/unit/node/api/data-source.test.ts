/** Data that is chosen at another site: the way there, the way back, and what becomes of what the site says. */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { BUNDLED_TOOLS_FOLDER, createToolbox } from '../../../../node/toolbox/toolbox.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

const TOOL = 'ucsc_table_direct1';
const SAID = {
  ...{ tool_id: TOOL, URL: 'https://tables.example/query', hgsid: '1_a', db: 'hg38', org: 'Human' },
  ...{ hgta_table: 'knownGene', hgta_regionType: 'range', position: 'chr22:1-9', hgta_outputType: 'bed' },
};

let api: TestApi;
let ana: TestUser;
let cookie: string;
/** Nobody may ask it. */
let inner: Server;
let requests = 0;

beforeAll(async () => {
  inner = createServer((_request, response) => {
    requests += 1;
    response.end();
  });
  await new Promise<void>((done) => inner.listen(0, '127.0.0.1', done));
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
  await new Promise((done) => inner.close(done));
});

const browse = (url: string, headers: Record<string, string> = { cookie }) =>
  api.server.app.inject({ method: 'GET', url, headers: { accept: 'text/html', host: 'galaxy.example', ...headers } });

/** Where the site is told to send her back to. */
async function leave(): Promise<URL> {
  const { headers, statusCode } = await browse(`/tool_runner/data_source_redirect?tool_id=${TOOL}`);
  expect(statusCode).toBe(302);
  const site = new URL(String(headers.location));
  expect(site.origin + site.pathname).toBe('https://genome.ucsc.edu/cgi-bin/hgTables');
  expect(site.searchParams.get('sendToGalaxy')).toBe('1');
  return new URL(site.searchParams.get('GALAXY_URL') ?? '');
}

it('sends her to the site, and takes what she comes back with as an upload by URL', async () => {
  expect((await ana.get(`/api/tools/${TOOL}?link_details=true`)).body).toMatchObject({
    model_class: 'DataSourceTool',
    link: `/tool_runner/data_source_redirect?tool_id=${TOOL}`,
    target: '_top',
  });
  const back = await leave();
  expect(back.origin + back.pathname).toBe('http://galaxy.example/tool_runner');
  // The form of another site comes without her session.
  const sent = await api.server.app.inject({
    method: 'POST',
    url: back.pathname + back.search,
    headers: { 'content-type': 'application/x-www-form-urlencoded', origin: 'https://genome.ucsc.edu' },
    payload: new URLSearchParams(SAID).toString(),
  });
  expect(sent.statusCode).toBe(303);
  const taken = await browse(String(sent.headers.location));
  expect([taken.statusCode, taken.headers.location]).toEqual([303, '/']);
  const [item] = api.jobs.fetched.at(-1)?.items ?? [];
  expect(item).toMatchObject({
    name: 'UCSC Main on Human: knownGene (chr22:1-9)',
    extension: 'bed',
    genomeBuild: 'hg38',
    source: { kind: 'url', url: SAID.URL },
  });
  const form = new URLSearchParams(item?.source.kind === 'url' ? item.source.form : '');
  expect(Object.fromEntries(form)).toMatchObject({ hgsid: '1_a', hgta_table: 'knownGene' });
  expect([...form.keys()]).not.toContain('galaxy_visit');
});

it('asks her first when she did not leave from here, and takes it when she says so', async () => {
  const before = api.jobs.fetched.length;
  const query = new URLSearchParams({ ...SAID, URL_method: 'get', hgta_outputType: 'primaryTable' });
  const asked = await browse(`/tool_runner?${query}`);
  expect(asked.statusCode).toBe(200);
  expect(asked.body).toContain('tables.example');
  expect(api.jobs.fetched).toHaveLength(before);
  const link = /<a href="([^"]+)"/.exec(asked.body)?.[1]?.replaceAll('&amp;', '&') ?? '';
  expect((await browse(link)).statusCode).toBe(303);
  expect(api.jobs.fetched.at(-1)?.items[0]).toMatchObject({ extension: 'auto', source: { url: SAID.URL } });
  expect(api.jobs.fetched.at(-1)?.items[0]?.source).not.toHaveProperty('form');
});

it('a visitor signs in first; what is no address, or a private one, is refused in words', async () => {
  const query = new URLSearchParams(SAID);
  expect((await browse(`/tool_runner?${query}`, {})).headers.location).toMatch(/^\/login\/start\?redirect=/);
  const before = api.jobs.fetched.length;
  const { search } = await leave();
  for (const url of ['no address', `http://127.0.0.1:${(inner.address() as AddressInfo).port}/`]) {
    const answer = await browse(`/tool_runner${search}&${new URLSearchParams({ URL: url })}`);
    expect([answer.statusCode, answer.json().err_msg]).toEqual([400, expect.stringContaining('cannot be fetched')]);
  }
  expect(requests).toBe(0);
  expect((await browse('/tool_runner/data_source_redirect?tool_id=cat1')).statusCode).toBe(404);
  expect(api.jobs.fetched).toHaveLength(before);
});
