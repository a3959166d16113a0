/** A node serves the built manual, also before its web client is installed. */
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type AuthFixture, openAuthFixture } from '../../../fixtures/node/api/auth/auth-fixture.js';

const MANUAL = '/galaxy-node/help';

let fixture: AuthFixture;

beforeAll(async () => {
  fixture = await openAuthFixture();
});
afterAll(() => fixture.close());

const page = (url: string, headers: Record<string, string> = {}) =>
  fixture.inject({ method: 'GET', url, headers: { accept: 'text/html', ...headers } });

it.each(['', '/', '/users/guide.html', '/users/guide.md', '/design/decisions/'])(
  'is served compressed at "%s", although the node requires a sign-in',
  async (path) => {
    const { statusCode, headers, rawPayload } = await page(MANUAL + path, { 'accept-encoding': 'gzip' });
    expect(statusCode).toBe(200);
    expect(String(gunzipSync(rawPayload))).toContain('<nav id="manualContents"');
    expect(headers).toMatchObject({ 'cache-control': 'public, max-age=300' });
    expect(headers['content-security-policy']).toContain("script-src 'self';");
    expect(headers['set-cookie']).toBeUndefined();
  },
);

it.each([
  ['/upgrade/0.6.0.html', '0.6.0'],
  ['/upgrade/0.6.0.md', '0.6.0'],
  ['/project/CHANGELOG.html', 'Changelog'],
  ['/project/SECURITY.html', 'Security'],
])('has the page %s', async (path, title) => {
  expect(/<title>(.*)<\/title>/.exec((await page(MANUAL + path)).body)?.[1]).toContain(title);
});

it('lets browsers keep a file only under its own hash', async () => {
  const [script = ''] = /[^"]+manual\.js[^"]+/.exec((await page(MANUAL)).body) ?? [];
  expect((await page(script)).headers['cache-control']).toContain('immutable');
  expect((await page(script.replace(/v=.*/, 'v=0'))).headers['cache-control']).toBe('public, max-age=300');
});

it.each([
  ['/screenshots/dashboard.png', 'image/png'],
  ['/diagrams/drain.svg', 'image/svg+xml'],
  ['/nginx/node.conf', 'text/plain; charset=utf-8'],
])('sends %s as %s', async (path, type) => {
  expect((await page(MANUAL + path)).headers['content-type']).toBe(type);
});

it.each(['/nothing.html', '/users', '/users/guide.html/more', '/..%2f..%2fpackage.json', `/${'a'.repeat(300)}.html`])(
  'answers %s with its contents and the status 404',
  async (path) => {
    const { statusCode, body } = await page(MANUAL + path);
    expect([statusCode, body]).toEqual([404, expect.stringMatching(/not in the manual.*users\/guide\.html/s)]);
  },
);
