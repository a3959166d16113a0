/**
 * Checks two properties of every route: a user cannot access another user's objects by id, and a malformed request
 * never causes a server error. Routes come from the endpoint list, so new ones are covered automatically.
 */

import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { BenchRandom } from '../bench/tools/seeded.js';
import {
  type AllRoutesFixture,
  type ApiFixtureUser,
  fillPathParameters,
  type RawApiRequest,
  type RawApiResponse,
  startAllRoutesFixture,
} from '../support/all-routes-fixture.js';
import type { Endpoint } from '../support/galaxy-endpoints.js';
import { createGalaxyRequestGenerator } from '../support/galaxy-requests.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';

const SEED = Number(process.env.GALAXY_TEST_SEED ?? 1);
const REQUESTS = Number(process.env.GALAXY_TEST_REQUESTS ?? 1000);
const CONCURRENCY = 8;
/** Number of fuzzed requests after which a fresh user is created, because the requests modify the user's objects. */
const REQUESTS_PER_USER = 1000;

const scratch = scratchFolder('routes-');
const forms = createGalaxyRequestGenerator();
const nameOf = ({ method, path }: Endpoint) => `${method} ${path}`;
let fixture: AllRoutesFixture;

beforeAll(async () => {
  fixture = await startAllRoutesFixture({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 22) });
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** Returns what is wrong with a response (server error, wrong error format, stack trace), or undefined. */
function findResponseFlaw(
  { status, headers, text, json }: RawApiResponse,
  { method, path }: Endpoint,
): string | undefined {
  if (status >= 500 && !(status === 503 && headers['retry-after'] !== undefined)) return 'server error';
  if (status < 400 || method === 'HEAD') return undefined;
  // Routes outside the API may respond with an HTML error page.
  if (!path.startsWith('/api/') && headers['content-type']?.startsWith('text/html')) return undefined;
  const { err_msg, err_code } = (json ?? {}) as { err_msg?: unknown; err_code?: unknown };
  const isShaped = typeof err_msg === 'string' && err_msg !== '' && typeof err_code === 'number';
  if (!isShaped) return 'not in Galaxy’s shape';
  return /node_modules|\.[jt]s:\d/.test(text) ? 'shows a stack' : undefined;
}

/** Returns the id of one of the user's objects that suits the field name, or undefined if it is not an id field. */
function idFor({ things, account }: ApiFixtureUser, field: string): string | undefined {
  if (/user_?id/.test(field)) return account;
  if (/history_?id/.test(field)) return things.get('histories');
  if (/job/.test(field)) return things.get('jobs');
  if (/collection|hdca/.test(field)) return things.get('dataset_collections');
  return /^(id|ids|content|.*_ids?)$/.test(field) ? things.get('datasets') : undefined;
}

/** Endpoints that may respond with 501 even to a malformed request, each with the feature that is not implemented. */
const NOT_IMPLEMENTED: Record<string, string> = {
  'GET /api/datasets/{dataset_id}': 'as another datatype',
  'GET /api/ftp_files': 'no folder is offered',
  'GET /api/remote_files': 'from a folder for FTP',
  'POST /api/dataset_collections': 'from libraries, and sample sheets',
  'POST /api/histories': 'from an archive',
  'POST /api/histories/{history_id}/contents': 'from libraries, and sample sheets',
  'POST /api/histories/{history_id}/contents/{type}s': 'from libraries, and sample sheets',
  'POST /api/tools/fetch': 'from places that are not offered',
  'POST /api/users/{user_id}/send_activation_email': 'there is no mail',
  'POST /user/change_password': 'the client uses /api/users/{id}/password',
  'POST /user/resend_verification': 'there is no mail',
  'POST /user/reset_password': 'there is no mail',
};
/** Endpoints that need not reject another user's ids, each with the reason. An obsolete entry fails the test. */
const ALLOWED: Record<string, string> = {};

it('another user’s ids give 403 or 404, leak nothing and change nothing', async () => {
  const [ada, bob] = [await fixture.newPerson('ada'), await fixture.newPerson('bob')];
  const random = new BenchRandom(SEED);
  // Skip workbooks, which contain their creation time and so differ between requests.
  const isOwn = ({ method, path }: Endpoint) => method === 'GET' && /^\/api\/(?!node\/)(?!.*workbook$)/.test(path);
  const readAll = async () => {
    const seen = new Map<string, string>();
    for (const endpoint of fixture.served.filter(isOwn)) {
      const filled = await fillPathParameters(ada, endpoint);
      if (filled) seen.set(filled.path, (await ada.ask({ method: 'GET', path: filled.path })).text);
    }
    return seen;
  };
  const before = await readAll();
  expect(before.size).toBeGreaterThan(80);

  const failures: string[] = [];
  const allowed = new Set<string>();
  let tried = 0;
  for (const endpoint of fixture.served) {
    const name = nameOf(endpoint);
    const filled = await fillPathParameters(ada, endpoint);
    if (!filled) continue;
    const given = forms.bodyOf(endpoint, random, (field) => idFor(ada, field) ?? 'text');
    const isReading = endpoint.method === 'GET' || endpoint.method === 'HEAD';
    for (const body of isReading ? [undefined] : [given ?? {}]) {
      const query = forms.queryOf(endpoint, 'needed').map((field) => `${field}=${idFor(ada, field) ?? 'text'}`);
      const path = `${filled.path}?${query.join('&')}`;
      const response = await bob.ask({ method: endpoint.method, path, body });
      const summary = `${name}: ${response.status} ${response.text.slice(0, 200)}`;
      if (/ of ada|ada@example/.test(response.text)) failures.push(`leaks data: ${summary}`);
      if (filled.ids.length === 0) continue;
      tried++;
      if ([403, 404].includes(response.status) && findResponseFlaw(response, endpoint) === undefined) continue;
      if (ALLOWED[name] !== undefined) allowed.add(name);
      else failures.push(summary);
    }
  }
  expect(failures).toEqual([]);
  expect(tried).toBeGreaterThan(90);
  expect(Object.keys(ALLOWED).filter((name) => !allowed.has(name))).toEqual([]);
  const after = await readAll();
  expect([...after].filter(([path, text]) => before.get(path) !== text).map(([path]) => path)).toEqual([]);
});

const NONSENSE = [
  '',
  ' ',
  '0',
  '-1',
  '1e400',
  '99999999999999999999999',
  'NaN',
  'null',
  'undefined',
  'true',
  '[]',
  '{}',
  '{"a":',
  '../x',
  '__proto__',
  'constructor',
  'toString',
  'a\u0000b',
  '\u202e\ufeff\u{1f9ec}',
  '\ud800',
  'é'.normalize('NFD'),
  '%',
  '%s%n',
  '\'"`;<b>',
  '\r\nx-a: b',
  '0123456789abcdef',
  '0123456789ABCDEF',
  'x'.repeat(3000),
] as const;
const VALUES: readonly unknown[] = [
  ...NONSENSE,
  null,
  true,
  0,
  -1,
  0.5,
  1e308,
  Number.MAX_SAFE_INTEGER + 2,
  [],
  {},
  [[]],
  [null],
  { id: null },
  { __proto__: null, length: -1 },
];
const QUERY = 'limit offset q qv order view keys since search deleted type types ids history_id v to_ext'.split(' ');
/** Field names for generating request bodies that Galaxy's types do not describe. */
const FIELDS = 'history_id tool_id inputs targets id ids name tags items datasets login password operation'.split(' ');
/** Endpoints that delete a user or change credentials. They are only called with invalid ids. */
const FATAL = /^(DELETE|POST|PUT) \/api\/users\/[^/]+(\/api_key.*|\/password.*)?$/;

/** URL-encodes text, replacing lone surrogates as a browser would. */
const encoded = (text: string) => encodeURIComponent(Buffer.from(text).toString());

function mutate(value: unknown, random: BenchRandom): unknown {
  if (typeof value !== 'object' || value === null || random.between(1, 4) === 1) return random.pick(VALUES);
  const names = Object.keys(value);
  if (names.length === 0) return random.pick(VALUES);
  const name = random.pick(names);
  const { [name]: one, ...rest } = value as Record<string, unknown>;
  const changed = random.between(1, 5) === 1 ? rest : { ...value, [name]: mutate(one, random) };
  return Array.isArray(value) ? Object.values(changed) : changed;
}

function buildNestedBody(levels: number, open: string, close: string): Buffer {
  return Buffer.from(open.repeat(levels) + close.repeat(levels));
}

async function buildMalformedRequest(
  endpoint: Endpoint,
  person: ApiFixtureUser,
  random: BenchRandom,
): Promise<RawApiRequest> {
  const { method } = endpoint;
  const filled = (await fillPathParameters(person, endpoint))?.path;
  const isFatal = FATAL.test(nameOf(endpoint).replace(/\{[^}]*\}|:[a-z]+/g, 'x'));
  const literal = endpoint.path.split('/').map((part) => (/[{:*]/.test(part) ? encoded(random.pick(NONSENSE)) : part));
  let path = filled === undefined || isFatal || random.between(1, 3) === 1 ? literal.join('/') : filled;
  if (random.between(1, 20) === 1) path += random.pick(['/%zz', '/%ff%fe', '//', '/..;/', '/%00']);
  const names = [...forms.queryOf(endpoint), ...QUERY];
  const query = Array.from(
    { length: random.between(0, 3) },
    () => `${encoded(random.pick(names))}=${random.between(1, 15) === 1 ? '%c3%28' : encoded(random.pick(NONSENSE))}`,
  );
  if (query.length > 0) path += `?${query.join('&')}`;
  const headers: Record<string, string> = {};
  if (random.between(1, 15) === 1) headers.accept = random.pick(['', '*/*;q=x', 'application/vnd.galaxy.x+json']);
  if (random.between(1, 15) === 1)
    headers.range = random.pick(['bytes=5-2', 'bytes=-', 'bytes=99999999999-', 'lines=1-2']);
  if (path.includes('resumable_upload') && random.between(1, 2) === 1) {
    headers['tus-resumable'] = random.pick(['1.0.0', '9', 'x']);
    headers['upload-length'] = random.pick(['-1', 'x', '1', '1e9']);
    headers['upload-offset'] = random.pick(['-1', 'x', '1']);
    headers['upload-metadata'] = random.pick(['filename', 'filename ====', ',,', 'a b,a b']);
  }
  if (method === 'GET' || method === 'HEAD') return { method, path, headers };
  const kind = random.between(0, 9);
  if (kind === 0) return { method, path, headers, body: random.pick(VALUES) };
  if (kind === 1) return { method, path, headers, body: Buffer.from(random.pick(NONSENSE)) };
  if (kind === 2) {
    return {
      method,
      path,
      headers,
      body: random.pick([buildNestedBody(20_000, '[', ']'), buildNestedBody(20_000, '{"a":', '}')]),
    };
  }
  if (kind === 3) {
    const type = random.pick([
      'text/plain',
      'application/xml',
      'multipart/form-data',
      'multipart/form-data; boundary=x',
      'application/x-www-form-urlencoded',
      'nonsense',
      'application/json; charset=utf-99',
    ]);
    return { method, path, headers: { ...headers, 'content-type': type }, body: Buffer.from('--x\r\na=b&a[b]=c&%=%') };
  }
  const textFor = (field: string) =>
    random.between(1, 8) === 1
      ? random.pick(NONSENSE)
      : (idFor(person, field) ?? (field === 'tool_id' ? 'cat1' : 'text'));
  const whole =
    forms.bodyOf(endpoint, random, textFor) ??
    Object.fromEntries(Array.from({ length: 3 }, () => random.pick(FIELDS)).map((name) => [name, textFor(name)]));
  return { method, path, headers, body: mutate(whole, random) };
}

it('malformed requests are rejected in Galaxy’s error format, and the node keeps running', async () => {
  const found = new Map<string, string>();
  const statusCounts = new Map<number, number>();
  for (let from = 0; from < REQUESTS; from += REQUESTS_PER_USER) {
    const person = await fixture.newPerson(`person-${from}`);
    for (let at = from; at < Math.min(REQUESTS, from + REQUESTS_PER_USER); at += CONCURRENCY) {
      const batch = Array.from({ length: CONCURRENCY }, async (_, index) => {
        const endpoint = fixture.served[(at + index) % fixture.served.length] as Endpoint;
        // Seed each request separately, so that it does not depend on the order of concurrent requests.
        const fuzzed = await buildMalformedRequest(endpoint, person, new BenchRandom(SEED * 1e6 + at + index));
        const response = await person.ask(fuzzed);
        statusCounts.set(response.status, (statusCounts.get(response.status) ?? 0) + 1);
        const flaw = findResponseFlaw(response, endpoint);
        const name = nameOf(endpoint);
        const isNotImplemented = response.status === 501 && NOT_IMPLEMENTED[name] !== undefined;
        if (flaw === undefined || isNotImplemented) return;
        const body = Buffer.isBuffer(fuzzed.body) ? fuzzed.body.toString() : JSON.stringify(fuzzed.body);
        const request = `${fuzzed.path.slice(0, 300)} ${JSON.stringify(fuzzed.headers)} ${body?.slice(0, 300)}`;
        found.set(`${name}: ${flaw}`, `${response.status} ${response.text.slice(0, 200)} to ${request}`);
      });
      await Promise.all(batch);
    }
  }
  expect([...found].sort()).toEqual([]);
  // Guard against a vacuous run: unauthenticated requests and requests for missing objects exercise little code.
  expect(statusCounts.get(401) ?? 0).toBeLessThan(REQUESTS / 20);
  expect(statusCounts.get(200) ?? 0).toBeGreaterThan(REQUESTS / 5);
  expect(fixture.program.errors.filter((line) => line.includes('request failed'))).toEqual([]);
  expect((await fetch(`${fixture.url}/api/version`)).status).toBe(200);
}, 1_800_000);
