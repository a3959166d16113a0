/**
 * What holds for every route of a node, whatever it does: nobody reaches another's things by their ids, and a malformed
 * request is the caller's fault. The routes come from the list of endpoints, so a new one is tried without a line here.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Seeded } from '../bench/tools/seeded.js';
import { type Answered, type ApiWorld, type Asked, fill, openApiWorld, type Person } from '../support/api-world.js';
import type { Endpoint } from '../support/galaxy-endpoints.js';
import { readRequestForms } from '../support/galaxy-requests.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';

const SEED = Number(process.env.GALAXY_TEST_SEED ?? 1);
const REQUESTS = Number(process.env.GALAXY_TEST_REQUESTS ?? 1000);
const AT_ONCE = 8;
/** A person of the malformed requests changes her own things, too: after so many requests another takes her place. */
const REQUESTS_OF_A_PERSON = 1000;

const scratch = scratchFolder('routes-');
const forms = readRequestForms();
const nameOf = ({ method, path }: Endpoint) => `${method} ${path}`;
let world: ApiWorld;

beforeAll(async () => {
  world = await openApiWorld({ folder: join(scratch.path, 'node'), listen: '127.0.3.22' });
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** What is wrong with how a refusal looks, if anything. */
function flawOf({ status, headers, text, json }: Answered, { method, path }: Endpoint): string | undefined {
  if (status >= 500 && !(status === 503 && headers['retry-after'] !== undefined)) return 'a fault of the node';
  if (status < 400 || method === 'HEAD') return undefined;
  // Outside the API are the pages that people open.
  if (!path.startsWith('/api/') && headers['content-type']?.startsWith('text/html')) return undefined;
  const { err_msg, err_code } = (json ?? {}) as { err_msg?: unknown; err_code?: unknown };
  const isShaped = typeof err_msg === 'string' && err_msg !== '' && typeof err_code === 'number';
  if (!isShaped) return 'not in Galaxy’s shape';
  return /node_modules|\.[jt]s:\d/.test(text) ? 'shows a stack' : undefined;
}

/** An id of hers for a field that is to hold one. */
function idFor({ things, account }: Person, field: string): string | undefined {
  if (/user_?id/.test(field)) return account;
  if (/history_?id/.test(field)) return things.get('histories');
  if (/job/.test(field)) return things.get('jobs');
  if (/collection|hdca/.test(field)) return things.get('dataset_collections');
  return /^(id|ids|content|.*_ids?)$/.test(field) ? things.get('datasets') : undefined;
}

/** What is not built is said with 501, to a request that makes sense as much as to one that does not. */
const UNBUILT: Record<string, string> = {
  'GET /api/datasets/{dataset_id}': 'as another datatype',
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
/** Answers to another user's ids that are no refusal, each with its reason. Only what is needed may stand here. */
const ALLOWED: Record<string, string> = {};

it('another user’s ids give 403 or 404, tell nothing and change nothing', async () => {
  const [ada, bob] = [await world.newPerson('ada'), await world.newPerson('bob')];
  const chance = new Seeded(SEED);
  // A spreadsheet says when it was written.
  const isOwn = ({ method, path }: Endpoint) => method === 'GET' && /^\/api\/(?!node\/)(?!.*workbook$)/.test(path);
  const look = async () => {
    const seen = new Map<string, string>();
    for (const endpoint of world.served.filter(isOwn)) {
      const filled = await fill(ada, endpoint);
      if (filled) seen.set(filled.path, (await ada.ask({ method: 'GET', path: filled.path })).text);
    }
    return seen;
  };
  const before = await look();
  expect(before.size).toBeGreaterThan(80);

  const wrong: string[] = [];
  const allowed = new Set<string>();
  let tried = 0;
  for (const endpoint of world.served) {
    const name = nameOf(endpoint);
    const filled = await fill(ada, endpoint);
    if (!filled) continue;
    const given = forms.bodyOf(endpoint, chance, (field) => idFor(ada, field) ?? 'text');
    const isReading = endpoint.method === 'GET' || endpoint.method === 'HEAD';
    for (const body of isReading ? [undefined] : [given ?? {}]) {
      const query = forms.queryOf(endpoint, 'needed').map((field) => `${field}=${idFor(ada, field) ?? 'text'}`);
      const path = `${filled.path}?${query.join('&')}`;
      const answer = await bob.ask({ method: endpoint.method, path, body });
      const said = `${name}: ${answer.status} ${answer.text.slice(0, 200)}`;
      if (/ of ada|ada@example/.test(answer.text)) wrong.push(`tells of her: ${said}`);
      if (filled.ids.length === 0) continue;
      tried++;
      if ([403, 404].includes(answer.status) && flawOf(answer, endpoint) === undefined) continue;
      if (ALLOWED[name] !== undefined) allowed.add(name);
      else wrong.push(said);
    }
  }
  expect(wrong).toEqual([]);
  expect(tried).toBeGreaterThan(90);
  expect(Object.keys(ALLOWED).filter((name) => !allowed.has(name))).toEqual([]);
  const after = await look();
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
/** Bodies of calls that Galaxy's types leave out. */
const FIELDS = 'history_id tool_id inputs targets id ids name tags items datasets login password operation'.split(' ');
/** These end a person, or her key: they are only tried with what is no id. */
const FATAL = /^(DELETE|POST|PUT) \/api\/users\/[^/]+(\/api_key.*|\/password.*)?$/;

/** Broken UTF-16 cannot stand in an address; what a browser would send for it can. */
const encoded = (text: string) => encodeURIComponent(Buffer.from(text).toString());

function spoiled(value: unknown, chance: Seeded): unknown {
  if (typeof value !== 'object' || value === null || chance.between(1, 4) === 1) return chance.pick(VALUES);
  const names = Object.keys(value);
  if (names.length === 0) return chance.pick(VALUES);
  const name = chance.pick(names);
  const { [name]: one, ...rest } = value as Record<string, unknown>;
  const changed = chance.between(1, 5) === 1 ? rest : { ...value, [name]: spoiled(one, chance) };
  return Array.isArray(value) ? Object.values(changed) : changed;
}

function deep(levels: number, open: string, close: string): Buffer {
  return Buffer.from(open.repeat(levels) + close.repeat(levels));
}

async function malformed(endpoint: Endpoint, person: Person, chance: Seeded): Promise<Asked> {
  const { method } = endpoint;
  const filled = (await fill(person, endpoint))?.path;
  const isFatal = FATAL.test(nameOf(endpoint).replace(/\{[^}]*\}|:[a-z]+/g, 'x'));
  const literal = endpoint.path.split('/').map((part) => (/[{:*]/.test(part) ? encoded(chance.pick(NONSENSE)) : part));
  let path = filled === undefined || isFatal || chance.between(1, 3) === 1 ? literal.join('/') : filled;
  if (chance.between(1, 20) === 1) path += chance.pick(['/%zz', '/%ff%fe', '//', '/..;/', '/%00']);
  const names = [...forms.queryOf(endpoint), ...QUERY];
  const query = Array.from(
    { length: chance.between(0, 3) },
    () => `${encoded(chance.pick(names))}=${chance.between(1, 15) === 1 ? '%c3%28' : encoded(chance.pick(NONSENSE))}`,
  );
  if (query.length > 0) path += `?${query.join('&')}`;
  const headers: Record<string, string> = {};
  if (chance.between(1, 15) === 1) headers.accept = chance.pick(['', '*/*;q=x', 'application/vnd.galaxy.x+json']);
  if (chance.between(1, 15) === 1)
    headers.range = chance.pick(['bytes=5-2', 'bytes=-', 'bytes=99999999999-', 'lines=1-2']);
  if (path.includes('resumable_upload') && chance.between(1, 2) === 1) {
    headers['tus-resumable'] = chance.pick(['1.0.0', '9', 'x']);
    headers['upload-length'] = chance.pick(['-1', 'x', '1', '1e9']);
    headers['upload-offset'] = chance.pick(['-1', 'x', '1']);
    headers['upload-metadata'] = chance.pick(['filename', 'filename ====', ',,', 'a b,a b']);
  }
  if (method === 'GET' || method === 'HEAD') return { method, path, headers };
  const kind = chance.between(0, 9);
  if (kind === 0) return { method, path, headers, body: chance.pick(VALUES) };
  if (kind === 1) return { method, path, headers, body: Buffer.from(chance.pick(NONSENSE)) };
  if (kind === 2) {
    return { method, path, headers, body: chance.pick([deep(20_000, '[', ']'), deep(20_000, '{"a":', '}')]) };
  }
  if (kind === 3) {
    const type = chance.pick([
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
    chance.between(1, 8) === 1
      ? chance.pick(NONSENSE)
      : (idFor(person, field) ?? (field === 'tool_id' ? 'cat1' : 'text'));
  const whole =
    forms.bodyOf(endpoint, chance, textFor) ??
    Object.fromEntries(Array.from({ length: 3 }, () => chance.pick(FIELDS)).map((name) => [name, textFor(name)]));
  return { method, path, headers, body: spoiled(whole, chance) };
}

it('a malformed request is refused in Galaxy’s shape, and the node goes on', async () => {
  const found = new Map<string, string>();
  const answered = new Map<number, number>();
  for (let from = 0; from < REQUESTS; from += REQUESTS_OF_A_PERSON) {
    const person = await world.newPerson(`person-${from}`);
    for (let at = from; at < Math.min(REQUESTS, from + REQUESTS_OF_A_PERSON); at += AT_ONCE) {
      const batch = Array.from({ length: AT_ONCE }, async (_, index) => {
        const endpoint = world.served[(at + index) % world.served.length] as Endpoint;
        // Each has a chance of its own, so that it is the same whatever else goes on.
        const asked = await malformed(endpoint, person, new Seeded(SEED * 1e6 + at + index));
        const answer = await person.ask(asked);
        answered.set(answer.status, (answered.get(answer.status) ?? 0) + 1);
        const flaw = flawOf(answer, endpoint);
        const name = nameOf(endpoint);
        const isUnbuilt = answer.status === 501 && UNBUILT[name] !== undefined;
        if (flaw === undefined || isUnbuilt) return;
        const body = Buffer.isBuffer(asked.body) ? asked.body.toString() : JSON.stringify(asked.body);
        const request = `${asked.path.slice(0, 300)} ${JSON.stringify(asked.headers)} ${body?.slice(0, 300)}`;
        found.set(`${name}: ${flaw}`, `${answer.status} ${answer.text.slice(0, 200)} to ${request}`);
      });
      await Promise.all(batch);
    }
  }
  expect([...found].sort()).toEqual([]);
  // Who is taken for nobody, or asks for nothing that is there, tries little.
  expect(answered.get(401) ?? 0).toBeLessThan(REQUESTS / 20);
  expect(answered.get(200) ?? 0).toBeGreaterThan(REQUESTS / 5);
  expect(world.program.errors.filter((line) => line.includes('request failed'))).toEqual([]);
  expect((await fetch(`${world.url}/api/version`)).status).toBe(200);
}, 1_800_000);
