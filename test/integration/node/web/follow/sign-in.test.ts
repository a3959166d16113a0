import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { UserDirectoryAccount } from '../../../../../node/accounts/directory.js';
import { getVerifiedOwnUrl } from '../../../../../node/api/http/hand-off.js';
import { verifyReturnUrlToken } from '../../../../../protocol/trust/return-url.js';
import { hashSignInTicketNonce } from '../../../../../protocol/trust/ticket.js';
import {
  ACCEPT_JSON_HEADERS,
  FAKE_HAND_OFF_TOKEN,
  FAKE_NETWORK_URL,
  type MemberApiFixture,
  openMemberApi,
  SAMPLE_USER,
} from '../../../../fixtures/node/web/follow/member-api.js';
import { type InProcessBrowser, TEST_BROWSER_ORIGIN } from '../../../../support/browser.js';

let fixture: MemberApiFixture;

beforeEach(async () => {
  fixture = await openMemberApi();
});
afterEach(() => fixture.close());

const STATE = 'a'.repeat(64);
/**
 * Asserts that a URL goes to the network's sign-in page with a valid return token for this node, and returns its `to`
 * parameter.
 */
const getRedirectTarget = (address: unknown) => {
  const url = new URL(String(address));
  const back = verifyReturnUrlToken(url.searchParams.get('back') ?? '', fixture.clock.now());
  expect(back).toEqual({ url: TEST_BROWSER_ORIGIN, node: fixture.node.peerId });
  expect([url.origin + url.pathname, url.searchParams.has('token')]).toEqual([
    `${FAKE_NETWORK_URL}/network/signed-in`,
    false,
  ]);
  return url.searchParams.get('to');
};
const whoami = async (browser: InProcessBrowser) =>
  (await browser.send({ method: 'GET', url: '/api/whoami', headers: ACCEPT_JSON_HEADERS })).json()?.username;

async function signIn(browser: InProcessBrowser, redirect: string | null = null, password = SAMPLE_USER.password) {
  const payload = { login: 'ada', password, redirect, session_csrf_token: await browser.csrf() };
  return browser.send({ method: 'POST', url: '/user/login', payload, headers: ACCEPT_JSON_HEADERS });
}

describe('sign-up in a network', () => {
  it('returns a redirect through the network’s address, and repeats it on the next page load for the web client', async () => {
    const browser = fixture.browser();
    const response = await browser.signUp(SAMPLE_USER);
    expect(getRedirectTarget(response.json().redirect)).toBe('/');
    expect(response.cookies.find(({ name }) => name === 'galaxyhandoff')).toMatchObject({
      httpOnly: true,
      maxAge: 60,
      path: '/galaxy-node/hand-off',
      sameSite: 'Lax',
    });
    expect(await whoami(browser)).toBe('ada');
    const page = await browser.get('/?a=1&b=2');
    expect([page.statusCode, getRedirectTarget(page.headers.location)]).toEqual([303, '/?a=1&b=2']);
    expect(page.headers['referrer-policy']).toBe('no-referrer');
    expect((await browser.get('/')).statusCode).toBe(200);
  });

  it('does not redirect again once the user has returned with a ticket', async () => {
    const browser = fixture.browser();
    const account = await fixture.signUp(browser);
    await browser.get('/galaxy-node/enter?to=/');
    const hash = hashSignInTicketNonce(browser.cookies.get('galaxynonce') as string);
    await browser.get(`/galaxy-node/enter?to=/&ticket=${fixture.ticket(account, { nonceHash: hash })}`);
    expect((await browser.get('/')).statusCode).toBe(200);
  });

  it('does not return to the sign-in page, and ignores a malformed hand-off token', async () => {
    const browser = fixture.browser();
    await fixture.signUp(browser);
    expect(getRedirectTarget((await browser.get('/login/start?redirect=/x')).headers.location)).toBe('/');
    browser.cookies.set('galaxyhandoff', 'x&to=https://evil.example');
    const back = await browser.get(`/galaxy-node/hand-off?state=${STATE}&to=/`);
    expect(back.headers.location).toBe(`${FAKE_NETWORK_URL}/network/go?to=%2F`);
  });

  it('is rejected while the directory is unreachable', async () => {
    fixture.directory.away = true;
    const response = await fixture.browser().signUp(SAMPLE_USER);
    expect([response.statusCode, response.json().err_code]).toEqual([503, 503001]);
  });
});

describe('sign-in in a network', () => {
  let account: string;
  beforeEach(async () => {
    account = await fixture.signUp(fixture.browser());
  });

  it('is verified by the directory, takes effect on this node immediately and redirects through the network', async () => {
    const browser = fixture.browser();
    expect(getRedirectTarget((await signIn(browser)).json().redirect)).toBe('/');
    expect(browser.cookies.has('galaxyhandoffdue')).toBe(false);
    expect(await whoami(browser)).toBe('ada');
    expect(fixture.directory.asked).toContain('signIn');
    const wrong = await signIn(fixture.browser(), null, 'wrong password');
    expect([wrong.statusCode, wrong.json().err_msg]).toEqual([401, 'No such user or invalid password.']);
  });

  it('preserves the redirect target although the client URL-encodes it again', async () => {
    const plain = (await signIn(fixture.browser(), '/histories/view?id=0123456789abcdef')).json().redirect as string;
    expect(encodeURI(plain)).toBe(plain);
    expect(new URL(plain).searchParams.get('to')).toBe('/histories/view?id=0123456789abcdef');
    const browser = fixture.browser();
    const target = '/tool?a=1&b=%20';
    expect((await signIn(browser, target)).json().redirect).toBe(target);
    expect(getRedirectTarget((await browser.get(target)).headers.location)).toBe(target);
    expect(getRedirectTarget((await signIn(fixture.browser(), 'https://evil.example/')).json().redirect)).toBe('/');
  });

  it('gives only a redirect, and no session, for an account whose home is another node', async () => {
    const record = fixture.directory.accounts.get(account) as UserDirectoryAccount;
    fixture.directory.accounts.set(account, { ...record, home: fixture.coordinator.peerId, epoch: 2 });
    await fixture.leases.lose(account, 2, fixture.coordinator.peerId);
    const browser = fixture.browser();
    expect(getRedirectTarget((await signIn(browser)).json().redirect)).toBe('/');
    expect(browser.cookies.has('galaxysession')).toBe(false);
    const other = fixture.browser();
    await signIn(other, '/tool?a=1&b=2');
    expect(getRedirectTarget((await other.get('/tool?a=1&b=2')).headers.location)).toBe('/tool?a=1&b=2');
  });

  it('falls back to the account log at the home node while the directory is unreachable', async () => {
    fixture.directory.away = true;
    const browser = fixture.browser();
    expect((await signIn(browser)).json()).toEqual({ message: 'Success.', redirect: null });
    expect(await whoami(browser)).toBe('ada');
    expect(
      (await browser.send({ method: 'GET', url: `/api/users/${account}`, headers: ACCEPT_JSON_HEADERS })).statusCode,
    ).toBe(200);
    expect((await signIn(fixture.browser(), null, 'wrong password')).statusCode).toBe(401);
    await fixture.leases.lose(account, 2, fixture.coordinator.peerId);
    expect((await signIn(fixture.browser())).statusCode).toBe(503);
  });

  it('accepts a valid API key and rejects a revoked one while the directory is unreachable', async () => {
    const key = await fixture.accounts.keys.create(account);
    const call = () => fixture.inject({ method: 'GET', url: '/api/whoami', headers: { 'x-api-key': key } });
    fixture.directory.away = true;
    expect((await call()).json().username).toBe('ada');
    fixture.directory.away = false;
    await fixture.accounts.keys.revokeAll(account);
    fixture.directory.away = true;
    expect((await call()).statusCode).toBe(401);
  });

  it('still rate-limits failed attempts on this node', async () => {
    const browser = fixture.browser();
    for (let time = 0; time < 10; time++) await signIn(browser, null, 'wrong password');
    expect((await signIn(browser)).statusCode).toBe(429);
  });
});

describe('the sign-in hand-off to the network', () => {
  beforeEach(() => fixture.signUp(fixture.browser()));

  const requestHandOff = (browser: InProcessBrowser, more = '') =>
    browser.get(`/galaxy-node/hand-off?node=${fixture.node.peerId}&state=${STATE}&to=/histories/list${more}`);

  it('passes the token and the network’s state on once, for the browser that signed in', async () => {
    const browser = fixture.browser();
    await signIn(browser);
    const response = await requestHandOff(browser);
    const to = new URL(String(response.headers.location));
    expect([response.statusCode, to.origin + to.pathname]).toEqual([303, `${FAKE_NETWORK_URL}/network/signed-in`]);
    expect(Object.fromEntries(to.searchParams)).toEqual({
      token: FAKE_HAND_OFF_TOKEN,
      state: STATE,
      to: '/histories/list',
    });
    expect([response.headers['referrer-policy'], response.headers['cache-control']]).toEqual([
      'no-referrer',
      'no-store',
    ]);
    expect((await requestHandOff(browser)).headers.location).toBe(
      `${FAKE_NETWORK_URL}/network/go?to=%2Fhistories%2Flist`,
    );
  });

  it('gives no token to another browser', async () => {
    await signIn(fixture.browser());
    const response = await requestHandOff(fixture.browser());
    expect(response.headers.location).toBe(`${FAKE_NETWORK_URL}/network/go?to=%2Fhistories%2Flist`);
    expect(response.cookies).toEqual([]);
  });

  it('gives no token if the request names another node or has no state', async () => {
    const browser = fixture.browser();
    await signIn(browser);
    const other = await browser.get(`/galaxy-node/hand-off?node=${fixture.coordinator.peerId}&state=${STATE}&to=/`);
    expect(other.headers.location).toBe(`${FAKE_NETWORK_URL}/network/go?to=%2F`);
    expect((await browser.get('/galaxy-node/hand-off?to=/')).statusCode).toBe(400);
    expect(browser.cookies.get('galaxyhandoff')).toBe(FAKE_HAND_OFF_TOKEN);
  });

  it('is skipped if the Host header is not one of this node’s addresses', async () => {
    const browser = fixture.browser();
    const session_csrf_token = await browser.csrf();
    const response = await browser.send({
      method: 'POST',
      url: '/user/login',
      payload: { login: 'ada', password: SAMPLE_USER.password, redirect: '/tool', session_csrf_token },
      headers: { ...ACCEPT_JSON_HEADERS, host: 'evil.example', origin: 'http://evil.example' },
    });
    expect(response.json()).toEqual({ message: 'Success.', redirect: '/tool' });
    expect(browser.cookies.has('galaxyhandoff')).toBe(false);
    expect(await whoami(browser)).toBe('ada');
  });
});

describe('getVerifiedOwnUrl', () => {
  const getOwnUrl = (host: string, socket: object = {}, forwarded?: string) =>
    getVerifiedOwnUrl(
      { headers: { host, ...(forwarded ? { 'x-forwarded-host': forwarded } : {}) }, raw: { socket } } as never,
      FAKE_NETWORK_URL,
      'https://uppsala.example/',
    );

  it('accepts the node’s public URL, the network’s address and the listening address', () => {
    expect(getOwnUrl('uppsala.example')).toBe('https://uppsala.example');
    expect(getOwnUrl('Uppsala.example:443')).toBe('https://uppsala.example');
    expect(getOwnUrl('10.0.0.1:8080', {}, 'uppsala.example')).toBe('https://uppsala.example');
    expect(getOwnUrl('net.example')).toBe(FAKE_NETWORK_URL);
    expect(getOwnUrl('127.0.0.1:8080', { localAddress: '127.0.0.1', localPort: 8080 })).toBe('http://127.0.0.1:8080');
    expect(getOwnUrl('localhost:8080', { localAddress: '::ffff:127.0.0.1', localPort: 8080 })).toBe(
      'http://localhost:8080',
    );
    expect(getOwnUrl('[::1]:8080', { localAddress: '::1', localPort: 8080 })).toBe('http://[::1]:8080');
  });

  it('rejects any other host', () => {
    expect(getOwnUrl('evil.example', { localAddress: '127.0.0.1', localPort: 8080 })).toBeUndefined();
    expect(getOwnUrl('localhost:8081', { localAddress: '127.0.0.1', localPort: 8080 })).toBeUndefined();
    expect(getOwnUrl('localhost:8080', { localAddress: '192.0.2.1', localPort: 8080 })).toBeUndefined();
    expect(getOwnUrl('uppsala.example.evil.example')).toBeUndefined();
  });
});

describe('sign-out in a network', () => {
  it('ends the session on this node and redirects to the network’s sign-out page', async () => {
    const browser = fixture.browser();
    await fixture.signUp(browser);
    const response = await browser.send({ method: 'GET', url: '/user/logout', headers: ACCEPT_JSON_HEADERS });
    expect(response.json()).toEqual({
      message: 'Success.',
      redirect_uri: `${FAKE_NETWORK_URL}/network/signed-out?to=/`,
    });
    expect([...browser.cookies.keys()]).toEqual(['galaxyvisit']);
  });
});

describe('an account whose name was already in use in the network when its node joined', () => {
  it('stays local: sign-in, session and API key work without a hand-off', async () => {
    const passwordHash = '$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHRzb21lc2FsdA$AAAA';
    const id = 'abcdefabcdef0123';
    await fixture.local.claim({ account: id, email: 'local@example.org', username: 'local', passwordHash });
    const browser = fixture.browser();
    const payload = { login: 'local', password: 'wrong password', session_csrf_token: await browser.csrf() };
    expect(
      (await browser.send({ method: 'POST', url: '/user/login', payload, headers: ACCEPT_JSON_HEADERS })).statusCode,
    ).toBe(401);
    await fixture.accounts.changePassword(id, { password: 'of her own', confirm: 'of her own' });
    const right = { ...payload, password: 'of her own' };
    const response = await browser.send({
      method: 'POST',
      url: '/user/login',
      payload: right,
      headers: ACCEPT_JSON_HEADERS,
    });
    expect(response.json()).toEqual({ message: 'Success.', redirect: null });
    expect(await whoami(browser)).toBe('local');
    const key = await fixture.accounts.keys.create(id);
    const byKey = await fixture.inject({ method: 'GET', url: '/api/whoami', headers: { 'x-api-key': key } });
    expect(byKey.json().username).toBe('local');
    fixture.directory.away = true;
    const again = await browser.send({
      method: 'POST',
      url: '/user/login',
      payload: right,
      headers: ACCEPT_JSON_HEADERS,
    });
    expect(again.statusCode).toBe(200);
  });
});
