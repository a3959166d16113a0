/** Runs `bench -- server` against a real node, behind a proxy that adds a path prefix and injects faults. */

import { once } from 'node:events';
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  request,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { benchServer, type ServerBenchOptions } from '../../bench/bench-server.js';
import { PROCESS_HANG_MS } from '../../support/deadlines.js';
import { scratchFolder } from '../../support/processes.js';
import { type StandaloneTestNode, signUpTestUser, startStandaloneTestNode } from '../../support/stand-alone.js';

const scratch = scratchFolder();
const servers: Server[] = [];
let node: StandaloneTestNode;
let user: Awaited<ReturnType<typeof signUpTestUser>>;
let key: string;

beforeAll(async () => {
  node = await startStandaloneTestNode({ folder: scratch.path, listen: getLoopbackAddress(1, 95) });
  user = await signUpTestUser(node.url, 'ada');
  const { id } = await user.visitor.whoAmI();
  key = await user.visitor.api(`/api/users/${id}/api_key`, { method: 'POST', headers: { origin: node.url } });
}, PROCESS_HANG_MS);

afterEach(async () => {
  for (const server of servers.splice(0)) server.close().closeAllConnections();
  expect(await user.visitor.api('/api/histories')).toMatchObject([{ id: user.history }]);
  expect(await user.visitor.api('/api/workflows')).toEqual([]);
});

afterAll(async () => {
  await node.program.stop();
  scratch.remove();
});

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** `intercept` returns a truthy value for a request that it keeps from the node. */
async function bench(
  options: Partial<ServerBenchOptions>,
  intercept?: (path: string, response: ServerResponse) => unknown,
) {
  const proxy = await serve((incoming: IncomingMessage, response) => {
    const { method, headers, url = '' } = incoming;
    const path = url.slice('/galaxy'.length);
    if (intercept?.(path, response)) return;
    const forwarded = request(node.url + path, { method, headers: { ...headers, host: new URL(node.url).host } });
    forwarded.on('response', (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)));
    incoming.pipe(forwarded).on('error', () => response.destroy());
  });
  const sizes = { runs: 1, jobs: 2, steps: 2, mb: 1, items: 3, timeoutMs: PROCESS_HANG_MS };
  const { signal } = new AbortController();
  return benchServer({ url: `${proxy}/galaxy/`, key, signal, say() {}, ...sizes, ...options });
}

it('times every case, and purges its histories', async () => {
  const { rows, faults } = await bench({});
  expect(faults).toEqual([]);
  expect(rows.map(({ metric }) => metric).join(' ')).toBe(
    'one_job mapped_jobs workflow upload_fastq upload_fastq_gz download history_page history_poll',
  );
  const deleted = await user.visitor.api<{ purged: boolean }[]>('/api/histories?deleted=true');
  expect(new Set(deleted.map(({ purged }) => purged))).toEqual(new Set([true]));
});

it.each(['/api/histories', '/invocations'])('cleans up after an interrupt during a request to %s', async (end) => {
  const interrupt = new AbortController();
  const running = bench(
    { only: ['workflow'], signal: interrupt.signal },
    (path) => path.endsWith(end) && interrupt.abort(new Error('interrupted')),
  );
  await expect(running).rejects.toThrow('interrupted');
});

it('sends no key to another origin, and reports no time for a wrong result', async () => {
  const keys: unknown[] = [];
  const location = await serve(({ headers }, response) => {
    keys.push(headers['x-api-key']);
    response.end('other content');
  });
  const redirect = (part: string) =>
    bench({ only: ['map'] }, (path, response) => path.includes(part) && response.writeHead(307, { location }).end());
  expect(await redirect('/display')).toMatchObject({ rows: [], faults: [expect.stringContaining('result is wrong')] });
  await expect(redirect('/version')).rejects.toThrow(`redirects to ${location}`);
  expect(keys).toEqual([undefined]);
});

it('explains a wrong key, a missing tool, another site and a silent server', async () => {
  await expect(bench({ key: 'f'.repeat(32) })).rejects.toThrow('does not accept the API key');
  const rejection = JSON.stringify({ err_msg: `No tool for ${key}` });
  await expect(
    bench({}, (path, response) => path.endsWith('cat1') && response.writeHead(404).end(rejection)),
  ).rejects.toThrow(/--only upload page.*No tool for \[key]/);
  await expect(bench({}, (_, response) => response.end('<html>'))).rejects.toThrow("is not Galaxy's");
  await expect(bench({ timeoutMs: 20 }, () => true)).rejects.toThrow('raise --timeout');
});
