import { hash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { serializeJsonForScriptTag } from '../../../../node/web/client-page.js';
import { type AuthFixture, openAuthFixture } from '../../../fixtures/node/api/auth/auth-fixture.js';
import { createFakeWebClient } from '../../../fixtures/node/web/client-folder.js';

const ada = { email: 'ada@example.org', username: 'ada', password: 'correct horse' };
const NAME = '</title><script>alert("x")</script>\u2028';

let client: string;
let fixture: AuthFixture;

beforeAll(async () => {
  client = await createFakeWebClient(await mkdtemp(join(tmpdir(), 'galaxy-client-')));
  fixture = await openAuthFixture({ clientFolder: client, options: { name: NAME } });
});
afterAll(async () => {
  await fixture.close();
  await rm(client, { recursive: true, force: true });
});

const page = (url: string, headers: Record<string, string> = {}) =>
  fixture.inject({ method: 'GET', url, headers: { accept: 'text/html', ...headers } });

describe('the client’s page', () => {
  it('redirects signed-out users to the sign-in page with a return path', async () => {
    const root = await page('/');
    expect([root.statusCode, root.headers.location]).toEqual([302, '/login/start']);
    const deep = await page('/histories/list?a=1');
    expect(deep.headers.location).toBe('/login/start?redirect=%2Fhistories%2Flist%3Fa%3D1');
    expect((await page('/root/login')).headers.location).toBe('/login/start');
    for (const url of ['/login/start', '/register/start', '/login/start/?redirect=/x']) {
      expect((await page(url)).statusCode).toBe(200);
    }
  });

  it('is served for every route once the user has signed in', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    for (const url of ['/', '/?tool_id=cat1', '/histories/list', '/workflows/list', '/user']) {
      const response = await browser.get(url);
      expect([url, response.statusCode]).toEqual([url, 200]);
      expect(response.body).toContain('<script type="module" src="/static/dist/26.1.2/analysis.bundled.js">');
      expect(response.headers['cache-control']).toBe('no-store');
      expect(response.headers['content-security-policy']).toContain("frame-ancestors 'self'");
      expect(response.headers['content-security-policy']).toMatch(/script-src 'self' 'unsafe-eval' 'sha256-[^']+';/);
      expect(response.headers['x-content-type-options']).toBe('nosniff');
    }
    const context = await browser.get('/context');
    expect(context.headers['cache-control']).toBe('no-store');
    expect(context.json()).toMatchObject({ user: { username: 'ada' }, config: { brand: NAME } });
    expect((await browser.get('/')).body).toContain(`"session_csrf_token":"${context.json().session_csrf_token}"`);
  });

  it('lets other sites frame only a published page with embed=true, and only without a session', async () => {
    const browser = fixture.browser();
    await browser.signUp({ ...ada, email: 'eve@example.org', username: 'eve' });
    // The fixture has no published items, so a key takes the place of a visitor's access.
    const { id } = (await browser.get('/context')).json().user;
    const key = { 'x-api-key': (await browser.get(`/api/users/${id}/api_key`)).json() };
    const readFraming = ({ statusCode, headers }: Awaited<ReturnType<typeof page>>) => {
      const ancestors = /frame-ancestors ([^;]+)/.exec(String(headers['content-security-policy']))?.[1];
      return [statusCode, headers['x-frame-options'], ancestors];
    };
    const embedded = '/published/page?id=0123456789abcdef&embed=true';
    const restricted = [200, 'SAMEORIGIN', "'self'"];
    expect(readFraming(await page(embedded, key))).toEqual([200, undefined, undefined]);
    expect(readFraming(await browser.get(embedded))).toEqual(restricted);
    for (const url of ['/published/page?id=0123456789abcdef', '/user?embed=true', '/login/start?embed=true'])
      expect(readFraming(await page(url, key)), url).toEqual(restricted);
  });

  it('loads the node’s scripts as one immutable file, which it pins by its hash', async () => {
    const { body } = await page('/login/start');
    const tags = [...body.matchAll(/<script src="(\/static\/galaxy-node\/[^"]+)" integrity="sha256-([^"]+)"/g)];
    expect([tags.length, body.match(/src="\/static\/galaxy-node\//g)?.length]).toEqual([1, 1]);
    const [, path = '', digest] = tags[0] ?? [];
    const script = await page(path, { 'accept-encoding': 'gzip' });
    expect(script.headers['cache-control']).toContain('immutable');
    expect(hash('sha256', gunzipSync(script.rawPayload), 'base64')).toBe(digest);
    expect((await page(path.replace(/\w{4}\.js$/, '0000.js'))).statusCode).toBe(404);
  });

  it('is not compressed, because of its token, although JSON is', async () => {
    const asked = { 'accept-encoding': 'gzip, br' };
    for (const url of ['/login/start', '/context'])
      expect((await page(url, asked)).headers['content-encoding']).toBeUndefined();
    const [plain, packed] = [await page('/api/configuration'), await page('/api/configuration', asked)];
    expect(packed.headers).toMatchObject({ 'content-encoding': 'gzip', vary: 'accept-encoding' });
    expect(String(gunzipSync(packed.rawPayload))).toBe(plain.body);
  });

  it('is not served for a JSON request to an unknown path', async () => {
    const response = await page('/datasets/unknown', { accept: 'application/json, text/plain, */*' });
    expect([response.statusCode, response.json().err_code]).toEqual([404, 404001]);
  });

  it('escapes the node name in its title', async () => {
    const { body } = await page('/login/start');
    expect(body).not.toContain('<script>alert');
    expect(body).toContain('&lt;/title&gt;&lt;script&gt;');
  });

  it('embeds JSON in an escaped form that parses to the original value', () => {
    const value = { a: '</script><!--', b: 'x & y', c: '\u2028\u2029', d: '"\\' };
    const text = serializeJsonForScriptTag(value);
    expect(text).not.toMatch(/[<>&\u2028\u2029]/);
    expect(JSON.parse(text)).toEqual(value);
  });

  it('is separate from the welcome page, which the client shows in a frame', async () => {
    for (const url of ['/welcome', '/static/welcome.html']) {
      const { body, statusCode } = await page(url);
      expect(statusCode).toBe(200);
      expect(body).not.toContain('analysis.bundled.js');
      expect(body).toContain('href="/node"');
      expect(body).not.toContain('<script>');
    }
  });
});

describe('while the web client is not installed', () => {
  it('serves a self-refreshing notice, and the API works', async () => {
    const without = await openAuthFixture();
    const response = await without.inject({ method: 'GET', url: '/', headers: { accept: 'text/html' } });
    expect([response.statusCode, response.headers['retry-after']]).toEqual([503, '5']);
    expect(response.body).toContain('<meta http-equiv="refresh" content="5">');
    expect(response.body).toMatch(/web interface is not installed yet/);
    expect((await without.inject({ method: 'GET', url: '/static/dist/26.1.2/base.css' })).json().err_code).toBe(404001);
    expect((await without.inject({ method: 'GET', url: '/api/version' })).statusCode).toBe(200);
    await without.close();
  });
});

describe('the client’s files', () => {
  it('are immutable, and served only below their own version', async () => {
    const { headers } = await page('/static/dist/26.1.2/analysis.bundled.js');
    expect(headers['cache-control']).toBe('public, max-age=31536000, immutable');
    expect(headers['content-type']).toMatch(/javascript/);
    expect((await page('/static/dist/26.1.1/analysis.bundled.js')).statusCode).toBe(404);
  });

  it('include the style sheet at the address that imported welcome pages use', async () => {
    expect((await page('/static/dist/base.css')).headers.location).toBe('/static/dist/26.1.2/base.css');
  });

  it.each([
    '/static/dist/26.1.2/../secret.txt',
    '/static/dist/26.1.2/%2e%2e/secret.txt',
    '/static/dist/26.1.2/..%2fsecret.txt',
    '/static/dist/26.1.2/..%5csecret.txt',
    '/static/dist/26.1.2/x/%2e%2e/%2e%2e/secret.txt',
    '/static/dist/26.1.2//etc/passwd',
    '/static/dist/26.1.2/%00',
    '/static/dist/26.1.2/',
    '/static/dist/26.1.2/absent.js',
    '/static/absent.js',
  ])('do not include %s', async (url) => {
    const response = await page(url);
    expect(response.statusCode).toBeGreaterThanOrEqual(400);
    expect(response.body).not.toContain('outside of dist');
    expect(response.json()).toHaveProperty('err_code');
  });

  it('are served without checking the session', async () => {
    const browser = fixture.browser();
    browser.cookies.set('galaxysession', 'nonsense');
    expect((await browser.get('/static/dist/base.css')).cookies).toEqual([]);
    expect((await browser.get('/favicon.ico')).headers['content-type']).toBe('image/svg+xml');
    expect((await browser.get('/robots.txt')).body).toContain('Disallow: /api/');
  });
});

it.each([
  [{}, true],
  [{ allowRegistration: false }, false],
  [{ 'accounts.providerOnly': true }, false],
])('offers a visitor to register only if the form would accept her: %j', async (options, isOffered) => {
  const node = await openAuthFixture({ options });
  const { body } = await node.inject({ method: 'GET', url: '/welcome' });
  await node.close();
  expect(body).toContain('href="/login/start"');
  expect(body.includes('href="/register/start"')).toBe(isOffered);
});

it("shows an institution's own welcome page in a frame that runs no scripts", async () => {
  const folder = join(fixture.folder, 'welcome');
  expect((await page('/welcome')).body).not.toContain('<iframe');
  expect((await page('/static/welcome/index.html')).statusCode).toBe(404);
  await mkdir(folder);
  for (const name of ['index.html', 'a.js', '../outside.txt']) await writeFile(join(folder, name), 'Our lab');
  expect((await page('/welcome')).body).toContain('<iframe src="/static/welcome/index.html"');
  const { body, headers } = await page('/static/welcome/index.html');
  expect(body).toBe('Our lab');
  expect(headers['content-security-policy']).toMatch(
    /script-src 'none'.*form-action 'none'.*sandbox (?!.*allow-scripts)/,
  );
  for (const name of ['a.js', '..%2foutside.txt'])
    expect((await page(`/static/welcome/${name}`)).body).not.toBe('Our lab');
  await rm(folder, { recursive: true });
});
