/** Sign-in by an OpenID Connect provider: who is new, who has an account, who has linked the two. */
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { Directory } from '../../../../node/accounts/directory.js';
import { closeTestApis, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';
import { Browser, ORIGIN } from '../../../support/browser.js';
import { CLIENT, type OpenIdProviderServer, openIdProvider } from '../../../support/openid-provider.js';

let provider: OpenIdProviderServer;
let api: TestApi;
const secretFile = join(tmpdir(), `galaxy-openid-secret-${process.pid}`);

beforeAll(async () => {
  provider = await openIdProvider();
  await writeFile(secretFile, CLIENT.secret);
  const institute = { id: 'institute', label: 'Institute', issuer: provider.issuer, clientId: CLIENT.id, secretFile };
  api = await openTestApi({ 'openid.providers': [{ ...institute, scopes: 'openid email profile' }] });
});
beforeEach(() => {
  provider.twist = {};
});
afterAll(async () => {
  await closeTestApis();
  await provider.close();
  await rm(secretFile);
});

function browser(session?: string, node = api) {
  const own = new Browser((sent) => node.server.app.inject(sent));
  if (session !== undefined) own.cookies.set('galaxysession', session);
  const send = (method: 'GET' | 'POST' | 'DELETE', url: string) => own.send({ method, url });
  /** To the provider, and the address with which it sends her back. */
  const atProvider = async () => {
    const { redirect_uri } = (await send('POST', '/authnz/institute/login')).json();
    const back = await fetch(redirect_uri, { redirect: 'manual' });
    const { pathname, search } = new URL(back.headers.get('location') ?? '');
    return `${pathname}${search}`;
  };
  const signIn = async () => send('GET', await atProvider());
  const who = async () => (await send('GET', '/api/whoami')).json()?.username ?? null;
  return { send, atProvider, signIn, who };
}
const sessionOf = (account: string) => api.core.accounts.sessions.issue(account).token;

it('gives who is new an account when she wants one, and opens it from then on', async () => {
  provider.user = { sub: 'n-1', email: 'nora@example.org', preferred_username: 'Nora B.' };
  const nora = browser();
  const asked = new URL((await nora.signIn()).headers.location ?? '', 'http://here');
  expect([asked.pathname, asked.searchParams.get('confirm')]).toEqual(['/login/start', 'true']);
  expect(await nora.who()).toBe(null);
  const create = `/authnz/institute/create_user?token=${asked.searchParams.get('provider_token')}`;
  // Who was sent the address has not been at the provider with this browser.
  expect((await browser().send('POST', create)).statusCode).toBe(401);
  expect((await nora.send('POST', create)).json()).toEqual({ redirect_uri: '/' });
  expect(await nora.who()).toBe('nora-b.');
  const again = browser();
  expect((await again.signIn()).headers.location).toBe('/');
  expect(await again.who()).toBe('nora-b.');
});

it('takes a visitor as one who has not signed in, and what she made along', async () => {
  provider.user = { sub: 'o-1', email: 'olga@example.org', preferred_username: 'olga' };
  const ownHistory = async (visitor: ReturnType<typeof browser>) =>
    (await visitor.send('GET', '/history/current_history_json')).json().id;
  const olga = browser();
  const made = await ownHistory(olga);
  const asked = new URL((await olga.signIn()).headers.location ?? '', 'http://here');
  await olga.send('POST', `/authnz/institute/create_user?token=${asked.searchParams.get('provider_token')}`);
  expect([await olga.who(), await ownHistory(olga)]).toEqual(['olga', made]);
  const again = browser();
  await ownHistory(again);
  expect((await again.signIn()).headers.location).toBe('/');
  expect(await again.who()).toBe('olga');
});

it('opens an account of before only after its owner has linked the two, and not after she has taken that back', async () => {
  const { account } = await api.user('ben');
  provider.user = { sub: 'b-1', email: 'ben@example.org' };
  const stranger = browser();
  expect((await stranger.signIn()).headers.location).toContain('connect_external_email=ben%40example.org');
  expect(await stranger.who()).toBe(null);

  const ben = browser(sessionOf(account));
  for (const round of [1, 2]) {
    expect((await ben.signIn()).headers.location, `round ${round}`).toContain('/user/external_ids');
    expect((await ben.send('GET', '/authnz')).json()).toMatchObject([
      { provider_label: 'Institute', email: 'ben@example.org' },
    ]);
    const elsewhere = browser();
    await elsewhere.signIn();
    expect(await elsewhere.who()).toBe('ben');
    expect((await ben.send('DELETE', '/authnz/institute/disconnect/')).statusCode).toBe(200);
    const later = browser();
    await later.signIn();
    expect(await later.who()).toBe(null);
  }
});

it('does not link an identity that opens another account', async () => {
  const [dora, emil] = [await api.user('dora'), await api.user('emil')];
  provider.user = { sub: 'd-1', email: 'dora@institute.example' };
  await browser(sessionOf(dora.account)).signIn();
  const refused = await browser(sessionOf(emil.account)).signIn();
  expect([refused.statusCode, refused.body]).toEqual([403, expect.stringContaining('opens another account')]);
});

it('opens a new account for somebody whose old one was purged', async () => {
  const { account } = await api.user('pia');
  provider.user = { sub: 'p-1', email: 'pia@institute.example', preferred_username: 'pia' };
  await browser(sessionOf(account)).signIn();
  await api.core.accounts.setDeleted(account, true);
  expect((await browser().signIn()).statusCode).toBe(403);
  await api.core.accounts.purge(account);
  const pia = browser();
  const asked = new URL((await pia.signIn()).headers.location ?? '', 'http://here').searchParams;
  await pia.send('POST', `/authnz/institute/create_user?token=${asked.get('provider_token')}`);
  const again = browser();
  await again.signIn();
  expect(await again.who()).toBe('pia-2');
});

it.each([
  ['another nonce', { nonce: 'of somebody else' }],
  ['another client', { aud: 'another' }],
  ['a time long past', { exp: 1000 }],
])('refuses a word of the provider with %s', async (_what, twist) => {
  provider.user = { sub: 'x-1', email: 'nora@example.org' };
  provider.twist = twist;
  expect((await browser().signIn()).statusCode).toBe(403);
});

it('refuses who comes back in another browser', async () => {
  provider.user = { sub: 'n-1', email: 'nora@example.org' };
  const back = await browser().atProvider();
  const other = browser();
  expect((await other.send('GET', back)).statusCode).toBe(403);
  expect(await other.who()).toBe(null);
});

it('passed on by another node, it is checked again', async () => {
  provider.user = { sub: 'n-1', email: 'nora@example.org' };
  const begun = await api.openId.begin('institute', 'http://127.0.0.1/authnz/institute/callback');
  const back = await fetch(begun.url, { redirect: 'manual' });
  const query = (back.headers.get('location') ?? '').split('?')[1] ?? '';
  const { issuer, idToken, subject } = await api.openId.finish(begun.flow, query);
  const account = (await api.core.accounts.byLogin('nora@example.org'))?.account ?? '';
  const word = { issuer, idToken, nonce: begun.flow.nonce };
  expect(subject).toBe('n-1');
  expect(await api.entrance.enter(account, word)).toMatchObject({ account, here: true });
  await expect(api.entrance.enter(account, { ...word, nonce: 'another' })).rejects.toMatchObject({
    code: 'openid/refused',
  });
  const other = (await api.user('otto')).account;
  await expect(api.entrance.enter(other, word)).rejects.toMatchObject({ code: 'openid/refused' });
});

it("keeps the browser at its node while the network's name is dead", async () => {
  let isDown = false;
  const options = { 'openid.providers': api.core.options['openid.providers'], publicUrl: ORIGIN };
  const member = await openTestApi(options, undefined, undefined, [], {
    networkUrl: () => 'https://network.example',
    isNetworkUrlDown: async () => isDown,
    signer: api.core.key,
  });
  vi.spyOn(member.core.localDirectory as Directory, 'handOff').mockResolvedValue('token');
  const { account } = await member.user('ida');
  provider.user = { sub: 'i-1', email: 'ida@example.org' };
  await browser(member.core.accounts.sessions.issue(account).token, member).signIn();
  expect((await browser(undefined, member).signIn()).headers.location).toContain('https://network.example/');
  isDown = true;
  const ida = browser(undefined, member);
  expect([(await ida.signIn()).headers.location, await ida.who()]).toEqual(['/', 'ida']);
});
