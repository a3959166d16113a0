/**
 * Tests the proxy between a browser and an interactive tool over real sockets. A test server replaces the container.
 */
import { once } from 'node:events';
import { existsSync, mkdirSync } from 'node:fs';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { InteractiveToolEntryPointRef } from '../../../../../node/jobs/interactive/addresses.js';
import { getInteractiveToolStopFilePath } from '../../../../../node/jobs/interactive/interactive-run.js';
import {
  INTERACTIVE_TOOL_CONNECTIONS_MAX,
  InteractiveTools,
  type InteractiveToolsDeps,
} from '../../../../../node/jobs/interactive/interactive-tools.js';
import {
  filterHeadersForBrowser,
  rewriteInteractiveToolUrlPath,
} from '../../../../../node/jobs/interactive/proxy-headers.js';
import { getJobRunStateFolder, persistJobRunState } from '../../../../../node/jobs/run-folder/run-state.js';
import type { Tool } from '../../../../../node/toolbox/tool.js';
import type { AccountView, JobRecord } from '../../../../../protocol/account/records.js';
import { type AuthFixture, MASTER_KEY, openAuthFixture } from '../../../../fixtures/node/api/auth/auth-fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { scratchFolder } from '../../../../support/processes.js';
import { buildInteractiveRunSpec, INTERACTIVE_JOB_ID, TEST_ENTRY_POINT } from './spec.js';

const PREFIX = `/interactivetool/ep/${INTERACTIVE_JOB_ID}/0`;
const WEB_SOCKET = { connection: 'Upgrade', upgrade: 'websocket', 'sec-websocket-key': 'abc' };
const scratch = scratchFolder();
const folder = join(scratch.path, 'run');
const clock = new ManualClock();
const record = { id: INTERACTIVE_JOB_ID, tool: 't', cancelled: false, attempts: {} } as JobRecord;
const entry = { id: '', job: INTERACTIVE_JOB_ID, index: 0, record, point: TEST_ENTRY_POINT };
const cancelled: string[] = [];
let isRunning = true;
let api: AuthFixture;
let url: string;
let owner: string;
let ada: { cookie: string };
let bob: { cookie: string };
let bobAsAda: { cookie: string };

const tool = createServer(async (incoming, response) => {
  if (incoming.url === '/broken') return void incoming.socket.end('no HTTP\r\n\r\n');
  response.setHeader('set-cookie', [
    'galaxysession=x',
    '=galaxysession=x',
    'own=1; Path=/; Domain=example.org; HttpOnly',
  ]);
  response.setHeader('clear-site-data', '"cookies"').setHeader('x-galaxy-moved', '1').setHeader('location', '/next');
  response.end(JSON.stringify({ url: incoming.url, headers: incoming.headers, body: await text(incoming) }));
}).on('upgrade', ({ headers }, socket) => {
  const accept = `Sec-WebSocket-Accept: ${headers['sec-websocket-key']}`;
  socket.write(
    `HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n${accept}\r\nX-Got: ${headers.cookie}\r\n\r\n`,
  );
  socket.on('error', () => {}).pipe(socket);
});

/** Presents the test job as belonging to its owner, although the job is not in any account log. */
class TestInteractiveTools extends InteractiveTools {
  override at(view: AccountView, address: InteractiveToolEntryPointRef) {
    return super.at(view.account === owner ? ({ get: () => record } as unknown as AccountView) : view, address);
  }
}
const deps: InteractiveToolsDeps = {
  clock,
  toolbox: { tool: () => undefined },
  jobs: {
    runFolder: () => (isRunning ? folder : undefined),
    cancel: async (_, job) => void cancelled.push(job),
    local: () => ({ state: 'waiting' }),
    running: () => [{ account: owner, job: INTERACTIVE_JOB_ID }],
  },
  connector: () => ({
    async connect() {
      const socket = connect((tool.address() as AddressInfo).port, '127.0.0.1');
      await once(socket, 'connect');
      return socket;
    },
    close() {},
  }),
};
const tools = new TestInteractiveTools(deps);

async function signUp(username: string) {
  const { account } = await api.accounts.signUp({
    email: `${username}@example.org`,
    username,
    password: 'a long password',
  });
  return api.accounts.sessions.issue(account);
}

/** Sends a request to the node. The result has a `socket` if the connection was upgraded to a WebSocket. */
function send(path: string, headers: OutgoingHttpHeaders, body?: string) {
  return new Promise<{ response: IncomingMessage; socket?: Socket }>((resolve, reject) => {
    request(`${url}${path}`, { method: body === undefined ? 'GET' : 'POST', headers, agent: false })
      .on('response', (response) => resolve({ response }))
      .on('upgrade', (response, socket) => resolve({ response, socket }))
      .on('error', reject)
      .end(body);
  });
}
const getStatus = async (...incoming: Parameters<typeof send>) =>
  (await send(...incoming)).response.resume().statusCode;

beforeAll(async () => {
  for (const path of [folder, getJobRunStateFolder(folder)]) mkdirSync(path);
  persistJobRunState({ spec: buildInteractiveRunSpec(folder), machineBoot: '', givenAt: 0 });
  await once(tool.listen(0, '127.0.0.1'), 'listening');
  await tools.start();
  const options = { allowUserImpersonation: true, masterApiKey: MASTER_KEY };
  api = await openAuthFixture({ interactive: tools, options });
  ({ url } = await api.server.start());
  const [adaLogin, bobLogin] = [await signUp('ada'), await signUp('bob')];
  [ada, bob] = [{ cookie: `galaxysession=${adaLogin.token}` }, { cookie: `galaxysession=${bobLogin.token}` }];
  owner = adaLogin.session.account;
  const { account, id: session, issuedAt } = bobLogin.session;
  await api.accounts.grantAdmin(account);
  const { token } = api.accounts.sessions.issue(owner, undefined, {
    account,
    session,
    issuedAt,
    impersonation: INTERACTIVE_JOB_ID,
  });
  bobAsAda = { cookie: `galaxysession=${token}` };
});
afterAll(async () => {
  await tools.stop();
  await api.close();
  tool.close();
  scratch.remove();
});

it("forwards the path and body unchanged, and strips the user's credentials", async () => {
  const key = JSON.parse(await text((await send(`/api/users/${owner}/api_key`, ada, '')).response));
  const headers = {
    ...{ cookie: `${ada.cookie}; own=1`, 'x-api-key': key, authorization: 'Basic YTpi', 'x-root': '/other' },
    ...{ referer: `${url}/?key=${key}`, 'content-type': 'application/json' },
  };
  const seen = await text((await send(`${PREFIX}/a%20b?x=%2f&k%65y=${key}`, headers, '{no json')).response);
  expect(JSON.parse(seen)).toMatchObject({
    ...{ url: '/a%20b?x=%2f', body: '{no json' },
    headers: { cookie: 'own=1', 'x-root': PREFIX, host: new URL(url).host },
  });
  for (const secret of [key, 'galaxysession', 'YTpi']) expect(seen).not.toContain(secret);
});

it('an entry point that was listed a moment before its run began is not active, because its address is a template', async () => {
  let runFolder: string | undefined;
  const early = new InteractiveTools({
    ...deps,
    toolbox: { tool: () => ({ entryPoints: [{ ...TEST_ENTRY_POINT, url: '$page' }] }) as Tool },
    jobs: { ...deps.jobs, runFolder: () => runFolder },
  });
  await early.start();
  onTestFinished(() => early.stop());
  const [listed = entry] = early.of(record);
  runFolder = folder;
  await expect(early.target(listed)).rejects.toMatchObject({ code: 'interactive/not-ready' });
  expect(await early.target(early.of(record)[0] ?? listed)).toBe(`${PREFIX}/lab/`);
});

it("scopes the tool's cookies and redirects to its own path", async () => {
  const { headers } = (await send(`${PREFIX}/`, ada)).response.resume();
  expect(headers['set-cookie']).toEqual([`own=1; HttpOnly; Path=${PREFIX}/`]);
  expect(headers).toMatchObject({ location: `${PREFIX}/next`, 'cache-control': 'private' });
  expect([headers['clear-site-data'], headers['x-galaxy-moved']]).toEqual([undefined, undefined]);
  expect((await send(`${PREFIX}?a`, ada)).response.resume().headers.location).toBe(`${PREFIX}/?a`);
});

it('forwards the full path to a tool that requires it, and does not rewrite its redirects', () => {
  const route = { prefix: PREFIX, point: { keepsPath: true }, origin: 'http://galaxy.example' };
  expect(rewriteInteractiveToolUrlPath('/lab', route)).toBe(`${PREFIX}/lab`);
  const toolHeaders = { location: '/next', 'set-cookie': [`a=1; path=${PREFIX}/lab`] };
  expect(filterHeadersForBrowser(toolHeaders, route)).toMatchObject({
    location: '/next',
    'set-cookie': [`a=1; Path=${PREFIX}/lab`],
  });
});

it.each([{}, WEB_SOCKET])('admits only the owner: %o', async (extraHeaders) => {
  expect(await getStatus(`${PREFIX}/`, extraHeaders)).toBe(403);
  expect(await getStatus(`${PREFIX}/`, { ...extraHeaders, ...bob })).toBe(404);
  for (const impersonation of [bobAsAda, { 'x-api-key': MASTER_KEY, 'run-as': owner }]) {
    const { response } = await send(`${PREFIX}/`, { ...extraHeaders, ...impersonation });
    expect(response.statusCode).toBe(403);
    expect(await text(response)).toContain("its owner's own session");
  }
  expect(await getStatus(`/interactivetool/ep/${INTERACTIVE_JOB_ID}/1/`, { ...extraHeaders, ...ada })).toBe(404);
});

it("rejects cross-site POST and WebSocket requests that carry the user's session", async () => {
  const foreign = { ...ada, origin: 'http://other.example' };
  expect(await getStatus(`${PREFIX}/`, foreign, 'x')).toBe(403);
  expect(await getStatus(`${PREFIX}/`, { ...foreign, ...WEB_SOCKET })).toBe(403);
});

it('ignores an upgrade to another protocol, and still reads the body', async () => {
  const headers = { ...ada, connection: 'Upgrade', upgrade: 'h2c', 'content-type': 'text/plain' };
  expect(await getStatus('/api/version', headers)).toBe(200);
  expect(JSON.parse(await text((await send(`${PREFIX}/`, headers, 'body')).response)).body).toBe('body');
});

it('responds with 503 and a short reason if the tool does not speak HTTP', async () => {
  const { response } = await send(`${PREFIX}/broken`, ada);
  expect([response.statusCode, await text(response)]).toEqual([503, expect.stringContaining('sent no HTTP response')]);
});

it('a WebSocket carries bytes both ways, and is closed when the run has ended', async () => {
  const { response, socket } = await send(`${PREFIX}/ws`, { ...ada, ...WEB_SOCKET, origin: url });
  expect(response.headers).toMatchObject({ 'sec-websocket-accept': 'abc', 'x-got': 'undefined' });
  if (socket === undefined) throw new Error('the connection was not upgraded');
  const frame = Buffer.from([0x82, 0x02, 0x00, 0xff]);
  socket.write(frame);
  expect(await once(socket, 'data')).toEqual([frame]);
  isRunning = false;
  clock.advance(5000);
  await once(socket.resume(), 'close');
  isRunning = true;
});

it('limits the number of connections to a tool', async () => {
  const sockets = await Promise.all(
    Array.from({ length: INTERACTIVE_TOOL_CONNECTIONS_MAX }, () => tools.connect(entry)),
  );
  expect(await getStatus(`${PREFIX}/`, ada)).toBe(429);
  for (const socket of sockets) socket.destroy();
});

it('reports which accounts have a running tool, and cannot stop a tool on another node', async () => {
  expect([tools.runsFor(owner), tools.runsFor('another')]).toEqual([true, false]);
  isRunning = false;
  const begun = { ...record, attempts: { 1: { executor: 'other', startedAt: 1 } } };
  await expect(tools.finish(owner, { ...entry, record: begun })).rejects.toMatchObject({
    code: 'interactive/elsewhere',
  });
  expect([tools.runsFor(owner), cancelled]).toEqual([false, []]);
});

it('stopping cancels a job that has not started, and lets a running job finish', async () => {
  isRunning = false;
  await tools.finish(owner, entry);
  expect([cancelled, existsSync(getInteractiveToolStopFilePath(folder))]).toEqual([[INTERACTIVE_JOB_ID], false]);
  isRunning = true;
  await tools.finish(owner, entry);
  expect([cancelled, existsSync(getInteractiveToolStopFilePath(folder))]).toEqual([[INTERACTIVE_JOB_ID], true]);
  expect(await getStatus(`${PREFIX}/`, ada)).toBe(404);
});
