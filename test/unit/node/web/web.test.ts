import { hash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { renderClientPage, serializeJsonForScriptTag } from '../../../../node/web/pages.js';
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
      expect(response.body).toContain('<script src="/static/dist/analysis.bundled.js?v=25.1.2">');
      expect(response.body).toContain('"username":"ada"');
      expect(response.headers['cache-control']).toBe('no-store');
      expect(response.headers['content-security-policy']).toContain("frame-ancestors 'self'");
      expect(response.headers['content-security-policy']).toMatch(
        /script-src 'self' 'unsafe-eval'( 'sha256-[^']+'){2};/,
      );
      expect(response.headers['x-content-type-options']).toBe('nosniff');
    }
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
    expect((await page('/login/start', asked)).headers['content-encoding']).toBeUndefined();
    const [plain, packed] = [await page('/api/configuration'), await page('/api/configuration', asked)];
    expect(packed.headers).toMatchObject({ 'content-encoding': 'gzip', vary: 'accept-encoding' });
    expect(String(gunzipSync(packed.rawPayload))).toBe(plain.body);
  });

  it('is not served for a JSON request to an unknown path', async () => {
    const response = await page('/datasets/unknown', { accept: 'application/json, text/plain, */*' });
    expect([response.statusCode, response.json().err_code]).toEqual([404, 404001]);
  });

  it('escapes the node name and configuration in its title and inline script', async () => {
    const { body } = await page('/login/start');
    expect(body).not.toContain('<script>alert');
    expect(body).toContain('&lt;/title&gt;&lt;script&gt;');
    const script = /<script>config\.set\((.*)\);<\/script>/.exec(body)?.[1] as string;
    expect(script).not.toContain('\u2028');
    expect(JSON.parse(script).options.config.brand).toBe(NAME);
  });

  it('loads additional scripts before Galaxy’s', () => {
    const html = renderClientPage({ title: 'x', options: {}, scripts: ['/static/node/follow.js'] });
    expect(html.indexOf('follow.js')).toBeGreaterThan(0);
    expect(html.indexOf('follow.js')).toBeLessThan(html.indexOf('libs.bundled.js'));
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
    expect((await without.inject({ method: 'GET', url: '/static/dist/base.css' })).json().err_code).toBe(404001);
    expect((await without.inject({ method: 'GET', url: '/api/version' })).statusCode).toBe(200);
    await without.close();
  });
});

describe('the client’s files', () => {
  it('are cached as immutable if the URL has a hash or version, and otherwise revalidated by ETag', async () => {
    const picture = await page('/static/dist/00950d3d0eabc9b79c13.png');
    expect(picture.headers['cache-control']).toBe('public, max-age=31536000, immutable');
    expect((await page('/static/dist/base.css?v=25.1.2')).headers['cache-control']).toMatch(/immutable/);
    expect((await page('/static/dist/base.css?v=99')).headers['cache-control']).toBe('public, no-cache');
    const chunk = await page('/static/dist/1079.bundled.js');
    expect(chunk.headers['cache-control']).toBe('public, no-cache');
    expect(chunk.headers['content-type']).toMatch(/javascript/);
    const again = await page('/static/dist/1079.bundled.js', { 'if-none-match': chunk.headers.etag as string });
    expect([again.statusCode, again.body]).toEqual([304, '']);
  });

  it.each([
    '/static/dist/../secret.txt',
    '/static/dist/%2e%2e/secret.txt',
    '/static/dist/..%2fsecret.txt',
    '/static/dist/..%5csecret.txt',
    '/static/dist/x/%2e%2e/%2e%2e/secret.txt',
    '/static/dist//etc/passwd',
    '/static/dist/%00',
    '/static/dist/',
    '/static/dist/absent.js',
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
