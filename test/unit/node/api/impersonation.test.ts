/**
 * Tests user impersonation: it must be enabled, is shown in a banner, is recorded in the user's account log and ends
 * with the administrator's session or rights.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { InProcessBrowser } from '../../../support/browser.js';

let api: TestApi;
let admin: TestUser;
let ben: TestUser;

beforeAll(async () => {
  api = await openTestApi({ allowUserImpersonation: true });
  admin = await api.user('ada', { admin: true });
  ben = await api.user('ben');
});
afterAll(closeTestApis);

/** Creates a simulated browser that is signed in to the account. */
function browser(account: string, { server, core } = api) {
  const own = new InProcessBrowser((sent) => server.app.inject(sent));
  own.cookies.set('galaxysession', core.accounts.sessions.issue(account).token);
  const load = (url: string, headers = {}) => own.send({ url, headers });
  const who = async () => (await load('/api/whoami')).json()?.username ?? null;
  return { load, who };
}
const impersonate = (user: TestUser) => `/admin/impersonate?id=${user.account}`;

it('impersonation starts and stops by page request, shows a banner and is recorded in the user’s account log', async () => {
  const { load, who } = browser(admin.account);
  expect((await load(impersonate(ben))).headers.location).toBe('/');
  expect(await who()).toBe('ben');
  const config = (await load('/api/configuration')).json();
  expect([config.is_admin_user, config.message_box_visible]).toEqual([false, true]);
  expect(config.message_box_content).toContain('ben@example.org');
  expect((await load('/admin/own_account')).headers.location).toBe('/admin/users');
  expect(await who()).toBe('ada');
  expect((await load('/api/configuration')).json().message_box_visible).toBe(false);
  const [noted] = [...(await api.core.log.view(ben.account)).list('impersonation')];
  expect(noted).toMatchObject({ by: admin.account, byEmail: 'ada@example.org', endedAt: expect.any(Number) });
});

it('impersonation ends when the administrator signs out or loses admin rights', async () => {
  const signedOut = browser(admin.account);
  await signedOut.load(impersonate(ben));
  await api.core.accounts.signOutEverywhere(admin.account);
  expect(await signedOut.who()).toBe(null);

  const other = await api.user('dora', { admin: true });
  const resigned = browser(other.account);
  await resigned.load(impersonate(ben));
  expect(await resigned.who()).toBe('ben');
  await api.core.accounts.revokeAdmin(other.account);
  expect(await resigned.who()).toBe(null);
});

it('impersonation is denied to ordinary users, to cross-site requests and when it is disabled', async () => {
  expect((await browser(ben.account).load(impersonate(admin))).statusCode).toBe(403);
  const eve = await api.user('eve', { admin: true });
  const lured = browser(eve.account);
  for (const url of [impersonate(ben), impersonate(ben).replace('/i', '/%69')]) {
    expect((await lured.load(url, { 'sec-fetch-site': 'cross-site' })).statusCode, url).toBe(403);
  }
  expect(await lured.who()).toBe('eve');
  const strict = await openTestApi();
  const chief = await strict.user('chief', { admin: true });
  const user = await strict.user('user');
  expect((await browser(chief.account, strict).load(impersonate(user))).statusCode).toBe(403);
});
