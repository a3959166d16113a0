/** Tests OpenID Connect sign-in for new users, existing accounts and linked identities. */
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { UserDirectory } from '../../../../node/accounts/directory.js';
import { closeTestApis, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';
import { InProcessBrowser, TEST_BROWSER_ORIGIN } from '../../../support/browser.js';
import {
  OPENID_TEST_CLIENT,
  type OpenIdProviderServer,
  startOpenIdProvider,
} from '../../../support/openid-provider.js';

let provider: OpenIdProviderServer;
let api: TestApi;
const secretFile = join(tmpdir(), `galaxy-openid-secret-${process.pid}`);

beforeAll(async () => {
  provider = await startOpenIdProvider();
  await writeFile(secretFile, OPENID_TEST_CLIENT.secret);
  const institute = {
    id: 'institute',
    label: 'Institute',
    issuer: provider.issuer,
    clientId: OPENID_TEST_CLIENT.id,
    secretFile,
  };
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
  const own = new InProcessBrowser((sent) => node.server.app.inject(sent));
  if (session !== undefined) own.cookies.set('galaxysession', session);
  const send = (method: 'GET' | 'POST' | 'DELETE', url: string) => own.send({ method, url });
  /** Visits the provider and returns the callback URL that the provider redirects to. */
  const atProvider = async () => {
    const { redirect_uri } = (await send('POST', '/authnz/institute/login')).json();
    const back = await fetch(redirect_uri, { redirect: 'manual' });
    const { pathname, search } = new URL(back.headers.get('location') ?? '');
    return `${pathname}${search}`;
  };
  const signIn = async () => send('GET', await atProvider());
  const who = async () => (await send('GET', '/api/whoami')).json()?.username ?? null;
  /** Answers the page that offers an account, with the form that Galaxy's client sends. */
  const answer = (offer: URLSearchParams, action = 'create_user') =>
    own.send({
      method: 'POST',
      url: `/authnz/institute/${action}`,
      headers: { 'content-type': 'application/x-www-form-urlencoded;charset=utf-8' },
      payload: `confirmation_id=${offer.get('confirmation_id')}&session_csrf_token=0`,
    });
  return { send, atProvider, signIn, who, answer };
}
const sessionOf = (account: string) => api.core.accounts.sessions.issue(account).token;

it('creates an account for a new identity after confirmation, and signs in to it afterwards', async () => {
  provider.user = { sub: 'n-1', email: 'nora@example.org', preferred_username: 'Nora B.' };
  const nora = browser();
  const confirmation = new URL((await nora.signIn()).headers.location ?? '', 'http://here');
  expect([confirmation.pathname, confirmation.searchParams.get('confirm')]).toEqual(['/login/start', 'true']);
  expect(await nora.who()).toBe(null);
  // Another browser that obtains the URL has not authenticated with the provider.
  expect((await browser().answer(confirmation.searchParams)).statusCode).toBe(401);
  expect((await nora.answer(confirmation.searchParams)).json()).toEqual({ redirect_uri: '/' });
  expect(await nora.who()).toBe('nora-b.');
  const again = browser();
  expect((await again.signIn()).headers.location).toBe('/');
  expect(await again.who()).toBe('nora-b.');
});

it('creates no account once the offer has been declined', async () => {
  provider.user = { sub: 'q-1', email: 'quinn@example.org', preferred_username: 'quinn' };
  const quinn = browser();
  const offer = new URL((await quinn.signIn()).headers.location ?? '', 'http://here').searchParams;
  expect((await quinn.answer(offer, 'cancel_user_creation')).json()).toEqual({});
  expect([(await quinn.answer(offer)).statusCode, await quinn.who()]).toEqual([401, null]);
});

it('treats an anonymous user as signed out, and carries the history over to the new account', async () => {
  provider.user = { sub: 'o-1', email: 'olga@example.org', preferred_username: 'olga' };
  const ownHistory = async (client: ReturnType<typeof browser>) =>
    (await client.send('GET', '/history/current_history_json')).json().id;
  const olga = browser();
  const historyId = await ownHistory(olga);
  const confirmation = new URL((await olga.signIn()).headers.location ?? '', 'http://here');
  await olga.answer(confirmation.searchParams);
  expect([await olga.who(), await ownHistory(olga)]).toEqual(['olga', historyId]);
  const again = browser();
  await ownHistory(again);
  expect((await again.signIn()).headers.location).toBe('/');
  expect(await again.who()).toBe('olga');
});

it('signs in to an existing account only while its owner has the identity linked', async () => {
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
    const otherBrowser = browser();
    await otherBrowser.signIn();
    expect(await otherBrowser.who()).toBe('ben');
    expect((await ben.send('DELETE', '/authnz/institute/disconnect/')).statusCode).toBe(200);
    const later = browser();
    await later.signIn();
    expect(await later.who()).toBe(null);
  }
});

it('does not link an identity that is connected to another account', async () => {
  const [dora, emil] = [await api.user('dora'), await api.user('emil')];
  provider.user = { sub: 'd-1', email: 'dora@institute.example' };
  await browser(sessionOf(dora.account)).signIn();
  const rejected = await browser(sessionOf(emil.account)).signIn();
  expect([rejected.statusCode, rejected.body]).toEqual([
    403,
    expect.stringContaining('already connected to another account'),
  ]);
});

it('creates a new account for an identity whose previous account was purged', async () => {
  const { account } = await api.user('pia');
  provider.user = { sub: 'p-1', email: 'pia@institute.example', preferred_username: 'pia' };
  await browser(sessionOf(account)).signIn();
  await api.core.accounts.setDeleted(account, true);
  expect((await browser().signIn()).statusCode).toBe(403);
  await api.core.accounts.purge(account);
  const pia = browser();
  const confirmation = new URL((await pia.signIn()).headers.location ?? '', 'http://here').searchParams;
  await pia.answer(confirmation);
  const again = browser();
  await again.signIn();
  expect(await again.who()).toBe('pia-2');
});

it.each([
  ['another nonce', { nonce: 'of somebody else' }],
  ['another client', { aud: 'another' }],
  ['an expiry time in the past', { exp: 1000 }],
])('rejects an ID token with %s', async (_what, claims) => {
  provider.user = { sub: 'x-1', email: 'nora@example.org' };
  provider.twist = claims;
  expect((await browser().signIn()).statusCode).toBe(403);
});

it('rejects a callback in another browser', async () => {
  provider.user = { sub: 'n-1', email: 'nora@example.org' };
  const back = await browser().atProvider();
  const other = browser();
  expect((await other.send('GET', back)).statusCode).toBe(403);
  expect(await other.who()).toBe(null);
});

it('verifies an ID token again when another node forwards it', async () => {
  provider.user = { sub: 'n-1', email: 'nora@example.org' };
  const begun = await api.openId.begin('institute', 'http://127.0.0.1/authnz/institute/callback');
  const back = await fetch(begun.url, { redirect: 'manual' });
  const query = (back.headers.get('location') ?? '').split('?')[1] ?? '';
  const { issuer, idToken, subject } = await api.openId.finish(begun.flow, query);
  const account = (await api.core.accounts.byLogin('nora@example.org'))?.account ?? '';
  const proof = { issuer, idToken, nonce: begun.flow.nonce };
  expect(subject).toBe('n-1');
  expect(await api.entrance.enter(account, proof)).toMatchObject({ account, here: true });
  await expect(api.entrance.enter(account, { ...proof, nonce: 'another' })).rejects.toMatchObject({
    code: 'openid/refused',
  });
  const other = (await api.user('otto')).account;
  await expect(api.entrance.enter(other, proof)).rejects.toMatchObject({ code: 'openid/refused' });
});

it('does not redirect through the network while the network’s address is down', async () => {
  let isDown = false;
  const options = { 'openid.providers': api.core.options['openid.providers'], publicUrl: TEST_BROWSER_ORIGIN };
  const member = await openTestApi(options, undefined, undefined, [], {
    networkUrl: () => 'https://network.example',
    isNetworkUrlDown: async () => isDown,
    signer: api.core.key,
  });
  vi.spyOn(member.core.localDirectory as UserDirectory, 'handOff').mockResolvedValue('token');
  const { account } = await member.user('ida');
  provider.user = { sub: 'i-1', email: 'ida@example.org' };
  await browser(member.core.accounts.sessions.issue(account).token, member).signIn();
  expect((await browser(undefined, member).signIn()).headers.location).toContain('https://network.example/');
  isDown = true;
  const ida = browser(undefined, member);
  expect([(await ida.signIn()).headers.location, await ida.who()]).toEqual(['/', 'ida']);
});
