/** The way from a browser to an interactive tool, over real sockets. A server of the test stands for the container. */
import { once } from 'node:events';
import { existsSync, mkdirSync } from 'node:fs';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { runStateFolder, saveRun } from '../../../../../node/jobs/handler/run-state.js';
import type { EntryPointAddress } from '../../../../../node/jobs/interactive/addresses.js';
import { interactiveStopFilePath } from '../../../../../node/jobs/interactive/interactive-run.js';
import {
  INTERACTIVE_CONNECTIONS_MAX,
  InteractiveTools,
  type InteractiveToolsDeps,
} from '../../../../../node/jobs/interactive/interactive-tools.js';
import { filterHeadersForBrowser, rewritePathForTool } from '../../../../../node/jobs/interactive/proxy-headers.js';
import type { Tool } from '../../../../../node/toolbox/tool.js';
import type { AccountView, JobRecord } from '../../../../../protocol/account/records.js';
import { type Door, MASTER_KEY, openDoor } from '../../../../fixtures/node/api/auth/door.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { scratchFolder } from '../../../../support/processes.js';
import { JOB, POINT, specOf } from './spec.js';

const PREFIX = `/interactivetool/ep/${JOB}/0`;
const WEB_SOCKET = { connection: 'Upgrade', upgrade: 'websocket', 'sec-websocket-key': 'abc' };
const scratch = scratchFolder();
const folder = join(scratch.path, 'run');
const clock = new ManualClock();
const record = { id: JOB, tool: 't', cancelled: false, attempts: {} } as JobRecord;
const entry = { id: '', job: JOB, index: 0, record, point: POINT };
const cancelled: string[] = [];
let isRunning = true;
let door: Door;
let url: string;
let owner: string;
let ada: { cookie: string };
let bob: { cookie: string };
let bobAsAda: { cookie: string };

const tool = createServer(async (asked, answer) => {
  if (asked.url === '/broken') return void asked.socket.end('no HTTP\r\n\r\n');
  answer.setHeader('set-cookie', [
    'galaxysession=x',
    '=galaxysession=x',
    'own=1; Path=/; Domain=example.org; HttpOnly',
  ]);
  answer.setHeader('clear-site-data', '"cookies"').setHeader('x-galaxy-moved', '1').setHeader('location', '/next');
  answer.end(JSON.stringify({ url: asked.url, headers: asked.headers, body: await text(asked) }));
}).on('upgrade', ({ headers }, socket) => {
  const accept = `Sec-WebSocket-Accept: ${headers['sec-websocket-key']}`;
  socket.write(
    `HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n${accept}\r\nX-Got: ${headers.cookie}\r\n\r\n`,
  );
  socket.on('error', () => {}).pipe(socket);
});

/** The job is in the log of nobody, and shown to its owner as if it were in hers. */
class Tools extends InteractiveTools {
  override at(view: AccountView, address: EntryPointAddress) {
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
    running: () => [{ account: owner, job: JOB }],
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
const tools = new Tools(deps);

async function signUp(username: string) {
  const { account } = await door.accounts.signUp({
    email: `${username}@example.org`,
    username,
    password: 'a long password',
  });
  return door.accounts.sessions.issue(account);
}

/** `socket`: when it became a WebSocket. */
function ask(path: string, headers: OutgoingHttpHeaders, body?: string) {
  return new Promise<{ answer: IncomingMessage; socket?: Socket }>((resolve, reject) => {
    request(`${url}${path}`, { method: body === undefined ? 'GET' : 'POST', headers, agent: false })
      .on('response', (answer) => resolve({ answer }))
      .on('upgrade', (answer, socket) => resolve({ answer, socket }))
      .on('error', reject)
      .end(body);
  });
}
const statusOf = async (...asked: Parameters<typeof ask>) => (await ask(...asked)).answer.resume().statusCode;

beforeAll(async () => {
  for (const path of [folder, runStateFolder(folder)]) mkdirSync(path);
  saveRun({ spec: specOf(folder), machineBoot: '', givenAt: 0 });
  await once(tool.listen(0, '127.0.0.1'), 'listening');
  await tools.start();
  const options = { allowUserImpersonation: true, masterApiKey: MASTER_KEY };
  door = await openDoor({ interactive: tools, options });
  ({ url } = await door.server.start());
  const [hers, his] = [await signUp('ada'), await signUp('bob')];
  [ada, bob] = [{ cookie: `galaxysession=${hers.token}` }, { cookie: `galaxysession=${his.token}` }];
  owner = hers.session.account;
  const { account, id: session, issuedAt } = his.session;
  await door.accounts.grantAdmin(account);
  const { token } = door.accounts.sessions.issue(owner, undefined, { account, session, issuedAt, impersonation: JOB });
  bobAsAda = { cookie: `galaxysession=${token}` };
});
afterAll(async () => {
  await tools.stop();
  await door.close();
  tool.close();
  scratch.remove();
});

it('the tool gets path and body as they are, and nothing that signs its user in', async () => {
  const key = JSON.parse(await text((await ask(`/api/users/${owner}/api_key`, ada, '')).answer));
  const headers = {
    ...{ cookie: `${ada.cookie}; own=1`, 'x-api-key': key, authorization: 'Basic YTpi', 'x-root': '/other' },
    ...{ referer: `${url}/?key=${key}`, 'content-type': 'application/json' },
  };
  const seen = await text((await ask(`${PREFIX}/a%20b?x=%2f&k%65y=${key}`, headers, '{no json')).answer);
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
    toolbox: { tool: () => ({ entryPoints: [{ ...POINT, url: '$page' }] }) as Tool },
    jobs: { ...deps.jobs, runFolder: () => runFolder },
  });
  await early.start();
  onTestFinished(() => early.stop());
  const [listed = entry] = early.of(record);
  runFolder = folder;
  await expect(early.target(listed)).rejects.toMatchObject({ code: 'interactive/not-ready' });
  expect(await early.target(early.of(record)[0] ?? listed)).toBe(`${PREFIX}/lab/`);
});

it('what the tool answers holds below its own path alone', async () => {
  const { headers } = (await ask(`${PREFIX}/`, ada)).answer.resume();
  expect(headers['set-cookie']).toEqual([`own=1; HttpOnly; Path=${PREFIX}/`]);
  expect(headers).toMatchObject({ location: `${PREFIX}/next`, 'cache-control': 'private' });
  expect([headers['clear-site-data'], headers['x-galaxy-moved']]).toEqual([undefined, undefined]);
  expect((await ask(`${PREFIX}?a`, ada)).answer.resume().headers.location).toBe(`${PREFIX}/?a`);
});

it('a tool that knows its path is asked with it, and its redirects stay', () => {
  const way = { prefix: PREFIX, point: { keepsPath: true }, origin: 'http://galaxy.example' };
  expect(rewritePathForTool('/lab', way)).toBe(`${PREFIX}/lab`);
  const said = { location: '/next', 'set-cookie': [`a=1; path=${PREFIX}/lab`] };
  expect(filterHeadersForBrowser(said, way)).toMatchObject({
    location: '/next',
    'set-cookie': [`a=1; Path=${PREFIX}/lab`],
  });
});

it.each([{}, WEB_SOCKET])('nobody but its owner gets in: %o', async (more) => {
  expect(await statusOf(`${PREFIX}/`, more)).toBe(403);
  expect(await statusOf(`${PREFIX}/`, { ...more, ...bob })).toBe(404);
  for (const asHer of [bobAsAda, { 'x-api-key': MASTER_KEY, 'run-as': owner }]) {
    const { answer } = await ask(`${PREFIX}/`, { ...more, ...asHer });
    expect(answer.statusCode).toBe(403);
    expect(await text(answer)).toContain("its owner's own session");
  }
  expect(await statusOf(`/interactivetool/ep/${JOB}/1/`, { ...more, ...ada })).toBe(404);
});

it('a page of another site can neither post nor open a WebSocket with her session', async () => {
  const foreign = { ...ada, origin: 'http://other.example' };
  expect(await statusOf(`${PREFIX}/`, foreign, 'x')).toBe(403);
  expect(await statusOf(`${PREFIX}/`, { ...foreign, ...WEB_SOCKET })).toBe(403);
});

it('an offer of another protocol elsewhere is passed over, and its body is read', async () => {
  const headers = { ...ada, connection: 'Upgrade', upgrade: 'h2c', 'content-type': 'text/plain' };
  expect(await statusOf('/api/version', headers)).toBe(200);
  expect(JSON.parse(await text((await ask(`${PREFIX}/`, headers, 'body')).answer)).body).toBe('body');
});

it('a tool that speaks no HTTP is told of in one line', async () => {
  const { answer } = await ask(`${PREFIX}/broken`, ada);
  expect([answer.statusCode, await text(answer)]).toEqual([503, expect.stringContaining('gave no answer in HTTP')]);
});

it('a WebSocket carries bytes both ways, and is closed when the run has ended', async () => {
  const { answer, socket } = await ask(`${PREFIX}/ws`, { ...ada, ...WEB_SOCKET, origin: url });
  expect(answer.headers).toMatchObject({ 'sec-websocket-accept': 'abc', 'x-got': 'undefined' });
  if (socket === undefined) throw new Error('it is no WebSocket');
  const frame = Buffer.from([0x82, 0x02, 0x00, 0xff]);
  socket.write(frame);
  expect(await once(socket, 'data')).toEqual([frame]);
  isRunning = false;
  clock.advance(5000);
  await once(socket.resume(), 'close');
  isRunning = true;
});

it('a tool has a bound on its connections', async () => {
  const sockets = await Promise.all(Array.from({ length: INTERACTIVE_CONNECTIONS_MAX }, () => tools.connect(entry)));
  expect(await statusOf(`${PREFIX}/`, ada)).toBe(429);
  for (const socket of sockets) socket.destroy();
});

it('an account stays where its tool runs, and one that runs at another node is not cancelled from here', async () => {
  expect([tools.runsFor(owner), tools.runsFor('another')]).toEqual([true, false]);
  isRunning = false;
  const begun = { ...record, attempts: { 1: { executor: 'other', startedAt: 1 } } };
  await expect(tools.finish(owner, { ...entry, record: begun })).rejects.toMatchObject({
    code: 'interactive/elsewhere',
  });
  expect([tools.runsFor(owner), cancelled]).toEqual([false, []]);
});

it('stopping cancels a job that has not begun, and lets one that runs finish', async () => {
  isRunning = false;
  await tools.finish(owner, entry);
  expect([cancelled, existsSync(interactiveStopFilePath(folder))]).toEqual([[JOB], false]);
  isRunning = true;
  await tools.finish(owner, entry);
  expect([cancelled, existsSync(interactiveStopFilePath(folder))]).toEqual([[JOB], true]);
  expect(await statusOf(`${PREFIX}/`, ada)).toBe(404);
});
