/**
 * Tests the HTTP server's size, depth and connection limits: excessive requests are rejected with a reason, and
 * realistic ones are accepted.
 */
import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import type { FastifyInstance } from 'fastify';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { reads } from '../../../../node/api/http/route-rules.js';
import { assertJsonTextDepth, isWithinJsonLimits } from '../../../../protocol/runtime/json-bounds.js';
import { openAuthFixture } from '../../../fixtures/node/api/auth/auth-fixture.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

let url: string;
let key: string;

beforeAll(async () => {
  const api = await openTestApi();
  const ana = await api.user('ana');
  ({ url } = await api.server.start());
  key = ana.key;
});
afterAll(closeTestApis);

const lists = (depth: number) => '['.repeat(depth) + ']'.repeat(depth);
const DEEP = lists(50_000);
const fields = (count: number) => Array.from({ length: count }, (_, n) => `k${n}=1`).join('&');
const JSON_TYPE = 'application/json';
const FORM = 'application/x-www-form-urlencoded';
const PARTS = 'multipart/form-data; boundary=b';
const part = (head: string, value: string) =>
  `--b\r\nContent-Disposition: form-data; ${head}\r\n\r\n${value}\r\n--b--\r\n`;
const file = (content: string) => part('name="archive_file"; filename="w"', content);
const workflow = (state: string) => ({
  a_galaxy_workflow: 'true',
  'format-version': '0.1',
  name: 'w',
  steps: { 0: { id: 0, type: 'tool', tool_id: 'cat', tool_state: state, input_connections: {} } },
});
const withState = (state: string) => JSON.stringify({ workflow: workflow(state) });
const deepFile = JSON.stringify({ ...workflow('{}'), creator: '@' }).replace('"@"', DEEP);

async function post(path: string, type: string, body: string) {
  const headers = { 'x-api-key': key, 'content-type': type };
  const response = await fetch(url + path, { method: 'POST', headers, body });
  return { status: response.status, ...((await response.json()) as object) };
}

it.each([
  ['a body', '/api/histories', JSON_TYPE, DEEP],
  ['a form field', '/api/workflows', FORM, `workflow=${DEEP}`],
  ['a part that is JSON', '/api/workflows', PARTS, part(`name="workflow"\r\nContent-Type: ${JSON_TYPE}`, deepFile)],
  ['the targets of an upload', '/api/tools/fetch', JSON_TYPE, JSON.stringify({ targets: DEEP })],
  ['a workflow file', '/api/workflows', PARTS, file(deepFile)],
  ['YAML in brackets', '/api/workflows', PARTS, file(`class: GalaxyWorkflow\nsteps: ${DEEP}`)],
  ['YAML in blocks', '/api/workflows', PARTS, file(`class: GalaxyWorkflow\nsteps:\n${'- '.repeat(50_000)}a`)],
  ['self-referencing YAML', '/api/workflows', PARTS, file('class: GalaxyWorkflow\nsteps: &a [*a]')],
  ['the state of a step', '/api/workflows', JSON_TYPE, withState(`{"a":${DEEP}}`)],
  ['a double-encoded step state', '/api/workflows', JSON_TYPE, withState(JSON.stringify({ a: DEEP }))],
])('rejects excessive nesting in %s', async (_name, path, type, body) => {
  expect(await post(path, type, body)).toEqual({
    status: 400,
    err_msg: expect.stringMatching(/ is nested deeper than \d+ levels\. Reduce the nesting/),
    err_code: 400008,
  });
});

it('the depth check on JSON text agrees with the parsed value, whatever its strings contain', async () => {
  const string = fc.string({ unit: fc.constantFrom(...'[]{}"\\a') });
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 5 },
      string,
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(string, tie('value'), { maxKeys: 3 }),
    ),
  }));
  const agrees = fc.property(value, fc.integer({ min: 1, max: 4 }), (one, depthMax) => {
    const scan = () => assertJsonTextDepth(JSON.stringify(one), 'It', depthMax);
    if (isWithinJsonLimits(one, { depthMax })) scan();
    else expect(scan).toThrow('nested deeper');
  });
  await fc.assert(agrees, { seed: 53, numRuns: 500 });
});

it('a form may have 5000 fields', async () => {
  expect(await post('/api/histories', FORM, `${fields(4999)}&name=a+%C3%A4`)).toMatchObject({
    status: 200,
    name: 'a ä',
  });
  expect(await post('/api/histories', FORM, fields(5001))).toEqual({
    status: 413,
    err_msg: expect.stringContaining('too many fields (at most 5000)'),
    err_code: 413001,
  });
});

it.each([
  ['10,000 parameters', `GET /api/histories?${fields(10_000)} HTTP/1.1`, 414, 'fewer or shorter query parameters'],
  ['a URL of 1 MB', `GET /${'a'.repeat(1e6)} HTTP/1.1`, 414, 'URL of the request is longer than 16 KiB'],
  ['a header of 16 MB', `GET / HTTP/1.1\r\nX-Long: ${'a'.repeat(16e6)}`, 431, 'larger than 16 KiB'],
  ['data that is not HTTP', '\x16\x03\x01', 400, 'not https://'],
])('a client that reads only after sending everything gets the error for %s', async (_name, head, status, message) => {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').pause();
  await new Promise((sent, failed) => socket.on('error', failed).write(`${head}\r\nHost: x\r\n\r\n`, sent));
  const [responseHead, body = ''] = (await text(socket)).split('\r\n\r\n');
  expect(responseHead).toContain(`HTTP/1.1 ${status} `);
  expect(JSON.parse(body)).toEqual({ err_msg: expect.stringContaining(message), err_code: 400008 });
});

it('idle keep-alive connections do not block a new client', async () => {
  const fixture = await openAuthFixture({ server: { room: { connectionsMax: 1, perClientMax: 1 } } });
  try {
    const started = await fixture.server.start();
    const idle = connect(started.port, '127.0.0.1');
    idle.write('GET /api/version HTTP/1.1\r\nHost: x\r\n\r\n');
    await once(idle, 'data');
    const [response] = await Promise.all([fetch(`${started.url}/api/version`), once(idle, 'close')]);
    expect(response.status).toBe(200);
  } finally {
    await fixture.close();
  }
});

/** Starts a server with a route, `/hold`, that responds only after `release` is called. */
async function withHeldRoute(settings: Parameters<typeof openAuthFixture>[0] = {}) {
  const events = new EventEmitter();
  const hold = (app: FastifyInstance) => {
    app.get('/hold', reads(), () => {
      events.emit('held');
      return once(events, 'released');
    });
  };
  const fixture = await openAuthFixture({ ...settings, server: { ...settings.server, routes: [hold] } });
  onTestFinished(() => fixture.close());
  const address = await fixture.server.start();
  return {
    ...address,
    server: fixture.server,
    held: () => once(events, 'held'),
    release: () => events.emit('released'),
  };
}

it('one client behind a trusted proxy cannot use up all connections', async () => {
  const { url, held, release } = await withHeldRoute({
    options: { trustedProxies: ['127.0.0.1/32'] },
    server: { room: { connectionsMax: 8, perClientMax: 1 } },
  });
  const get = (path: string, client: string) => fetch(url + path, { headers: { 'x-forwarded-for': client } });
  const waiting: Promise<Response>[] = [];
  for (let n = 0; n < 5; n++) {
    waiting.push(get('/hold', '192.0.2.1'));
    await held();
  }
  expect(await (await get('/api/version', '192.0.2.1')).json()).toMatchObject({ err_code: 503001 });
  expect((await get('/api/version', '192.0.2.2')).status).toBe(200);
  release();
  await Promise.all(waiting);
  expect((await get('/api/version', '192.0.2.1')).status).toBe(200);
});

it('a stopping node rejects a request on an open connection with a Galaxy-format error', async () => {
  const { port, server, held, release } = await withHeldRoute();
  const socket = connect(port, '127.0.0.1');
  socket.write('GET /hold HTTP/1.1\r\nHost: x\r\n\r\n');
  await held();
  const stopped = server.stop();
  while (server.httpServer.listening) await setImmediate();
  socket.write('GET /api/version HTTP/1.1\r\nHost: x\r\n\r\n');
  await once(server.httpServer, 'request');
  release();
  expect(await text(socket)).toMatch(
    / 200 .* 503 .*retry-after: 5.*"err_msg":"This server is shutting down.*"err_code":503001/s,
  );
  await stopped;
});
