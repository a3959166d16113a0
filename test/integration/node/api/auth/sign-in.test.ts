import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { accountHomeErrors } from '../../../../../node/network/homes/home-errors.js';
import { type AuthFixture, openAuthFixture } from '../../../../fixtures/node/api/auth/auth-fixture.js';
import { createFakeWebClient } from '../../../../fixtures/node/web/client-folder.js';

const ada = { email: 'Ada@example.org', username: 'ada', password: 'correct horse' };

let fixture: AuthFixture;
let client: string;

beforeEach(async () => {
  client = await createFakeWebClient(await mkdtemp(join(tmpdir(), 'galaxy-client-')));
  fixture = await openAuthFixture({ clientFolder: client });
});
afterEach(async () => {
  await fixture.close();
  await rm(client, { recursive: true, force: true });
});

describe('sign-up', () => {
  it('returns the response that the client expects, signs the user in and creates no history', async () => {
    const browser = fixture.browser();
    const response = await browser.signUp(ada);
    expect(response.statusCode).toBe(200);
    expect(response.json()).toEqual({ message: 'Success.', redirect: null });
    const current = (await browser.get('/api/users/current')).json();
    expect(current).toMatchObject({ email: ada.email, username: 'ada', is_admin: false, quota: 'unlimited' });
    const view = await fixture.accounts.viewOf(current.id);
    expect([...view.list('history')]).toEqual([]);
  });

  it('sets an HttpOnly, SameSite session cookie', async () => {
    const response = await fixture.browser().signUp(ada);
    const cookie = response.cookies.find(({ name }) => name === 'galaxysession');
    expect(cookie).toMatchObject({ httpOnly: true, sameSite: 'Lax', path: '/', maxAge: 12 * 3600 });
    expect(cookie?.secure).toBeUndefined();
  });

  it('marks the cookie Secure for an HTTPS request', async () => {
    const browser = fixture.browser();
    const session_csrf_token = await browser.csrf();
    const payload = { ...ada, confirm: ada.password, session_csrf_token };
    const headers = { 'x-forwarded-proto': 'https' };
    const response = await browser.send({ method: 'POST', url: '/user/create', payload, headers });
    expect(response.cookies.find(({ name }) => name === 'galaxysession')?.secure).toBe(true);
  });

  it.each([
    [{ ...ada, email: 'nobody' }, 'The format of the email address is not correct.'],
    [{ ...ada, username: ' ' }, 'Public name cannot be empty.'],
    [{ ...ada, username: 'Ada L' }, "Public name must contain only lower-case letters, numbers, '.', '_' and '-'."],
    [{ ...ada, password: '12345' }, 'Use a password of at least 6 characters.'],
  ])('rejects %o with Galaxy’s message', async (person, sentence) => {
    const response = await fixture.browser().signUp(person);
    expect(response.statusCode).toBe(400);
    expect(response.json()).toEqual({ err_msg: sentence, err_code: 400008 });
  });

  it('rejects an e-mail address or public name that is in use, ignoring case', async () => {
    await fixture.browser().signUp(ada);
    const email = await fixture.browser().signUp({ ...ada, email: 'ADA@example.org', username: 'ada2' });
    expect(email.json().err_msg).toBe("User with email 'ADA@example.org' already exists.");
    const name = await fixture.browser().signUp({ ...ada, email: 'ada2@example.org' });
    expect(name.json().err_msg).toBe('Public name is taken; please choose another.');
  });

  it('accepts only one of several concurrent sign-ups with the same name', async () => {
    const attempts = [1, 2, 3, 4].map((n) => fixture.browser().signUp({ ...ada, email: `ada${n}@example.org` }));
    const statuses = (await Promise.all(attempts)).map(({ statusCode }) => statusCode).sort();
    expect(statuses).toEqual([200, 400, 400, 400]);
  });

  it('can be disabled', async () => {
    const closed = await openAuthFixture({ clientFolder: client, options: { allowRegistration: false } });
    const response = await closed.browser().signUp(ada);
    expect(response.statusCode).toBe(403);
    expect(response.json().err_msg).toMatch(/registration is disabled/);
    await closed.close();
  });
});

describe('sign-in', () => {
  beforeEach(async () => {
    await fixture.browser().signUp(ada);
  });

  it.each(['ada', 'ADA@example.org', 'ada@EXAMPLE.org'])('works with %s', async (login) => {
    const browser = fixture.browser();
    expect((await browser.signIn(login, ada.password)).json()).toEqual({ message: 'Success.', redirect: null });
    expect((await browser.get('/api/users/current')).json().username).toBe('ada');
  });

  it('returns the same error for an unknown user and a wrong password', async () => {
    const wrong = await fixture.browser().signIn('ada', 'wrong password');
    const unknown = await fixture.browser().signIn('nobody', 'wrong password');
    expect(wrong.statusCode).toBe(401);
    expect(wrong.json()).toEqual({ err_msg: 'No such user or invalid password.', err_code: 401001 });
    expect(unknown.json()).toEqual(wrong.json());
  });

  it('rejects attempts after ten failures from one address until the rate limit window expires', async () => {
    const browser = fixture.browser();
    for (let n = 0; n < 10; n++) expect((await browser.signIn('ada', 'wrong password')).statusCode).toBe(401);
    const rejected = await browser.signIn('ada', ada.password);
    expect(rejected.statusCode).toBe(429);
    expect(rejected.headers['retry-after']).toBeDefined();
    fixture.clock.advance(5 * 60_000 + 1);
    expect((await browser.signIn('ada', ada.password)).statusCode).toBe(200);
  });

  it('redirects only to paths on this server', async () => {
    const browser = fixture.browser();
    const signIn = async (redirect: string) => {
      const payload = { login: 'ada', password: ada.password, redirect, session_csrf_token: await browser.csrf() };
      return (await browser.send({ method: 'POST', url: '/user/login', payload })).json().redirect;
    };
    expect(await signIn('/?tool_id=cat1')).toBe('/?tool_id=cat1');
    for (const evil of ['//evil.example', '/\\evil.example', 'https://evil.example', '/\t/evil.example']) {
      expect(await signIn(evil)).toBeNull();
    }
  });

  it('completes an account that was claimed in the directory but has no log entries yet', async () => {
    const { accounts } = fixture;
    const hashed = (await accounts.byLogin('ada'))?.passwordHash as string;
    const claim = { account: 'f'.repeat(16), email: 'b@example.org', username: 'bob', passwordHash: hashed };
    await fixture.directory.claim(claim);
    const browser = fixture.browser();
    expect((await browser.signIn('bob', ada.password)).statusCode).toBe(200);
    expect((await browser.get('/api/users/current')).json().username).toBe('bob');
  });
});

describe('a session', () => {
  it('is invalidated by sign-out, including copies of its cookie', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const thief = fixture.browser();
    for (const [name, value] of browser.cookies) thief.cookies.set(name, value);
    expect((await thief.get('/api/whoami')).json()?.username).toBe('ada');
    expect((await browser.get('/user/logout')).json()).toEqual({ message: 'Success.' });
    expect(browser.cookies.has('galaxysession')).toBe(false);
    expect((await thief.get('/api/whoami')).json()).toBeNull();
  });

  it('cannot be signed out by a cross-site link', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const response = await browser.send({
      method: 'GET',
      url: '/user/logout',
      headers: { 'sec-fetch-site': 'cross-site' },
    });
    expect(response.statusCode).toBe(403);
    const bare = await browser.send({ method: 'GET', url: '/user/logout', headers: { 'sec-fetch-site': '' } });
    expect(bare.statusCode).toBe(403);
    expect((await browser.get('/api/whoami')).json()?.username).toBe('ada');
  });

  it('is renewed automatically while in use, and expires 12 hours after the last request', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const first = browser.cookies.get('galaxysession');
    fixture.clock.advance(2 * 3_600_000);
    await browser.get('/api/users/current');
    expect(browser.cookies.get('galaxysession')).toBe(first);
    fixture.clock.advance(2 * 3_600_000);
    await browser.get('/api/users/current');
    expect(browser.cookies.get('galaxysession')).not.toBe(first);
    fixture.clock.advance(11 * 3_600_000);
    expect((await browser.get('/api/whoami')).json()?.username).toBe('ada');
    fixture.clock.advance(12 * 3_600_000 + 1);
    expect((await browser.get('/api/whoami')).json()).toBeNull();
  });

  it('is rejected if another node signed it or its token was altered', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const other = await openAuthFixture({ clientFolder: client });
    const stranger = other.browser();
    await stranger.signUp(ada);
    const foreign = fixture.browser();
    foreign.cookies.set('galaxysession', stranger.cookies.get('galaxysession') as string);
    expect((await foreign.get('/api/whoami')).json()).toBeNull();
    await other.close();
    const token = browser.cookies.get('galaxysession') as string;
    const middle = Math.floor(token.length / 2);
    const changed = token.slice(0, middle) + (token[middle] === 'A' ? 'B' : 'A') + token.slice(middle + 1);
    foreign.cookies.set('galaxysession', changed);
    expect((await foreign.get('/api/whoami')).json()).toBeNull();
  });
});

describe('cross-site requests', () => {
  it.each([{ origin: 'https://evil.example' }, { origin: 'null' }])('are rejected with %o', async (headers) => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const id = (await browser.get('/api/users/current')).json().id;
    const response = await browser.send({ method: 'POST', url: `/api/users/${id}/api_key`, headers });
    expect(response.statusCode).toBe(403);
    expect(response.json().err_code).toBe(403002);
    expect(await fixture.accounts.keys.newest(id)).toBeUndefined();
  });

  it('are rejected by Sec-Fetch-Site alone, including Galaxy’s state-changing GET requests', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const headers = { 'sec-fetch-site': 'cross-site' };
    const url = '/history/create_new_current';
    expect((await browser.send({ method: 'GET', url, headers })).statusCode).toBe(403);
  });

  it('cannot sign a victim in as another user, because the CSRF token is bound to the browser', async () => {
    await fixture.browser().signUp(ada);
    const victim = fixture.browser();
    await victim.csrf();
    const attacker = fixture.browser();
    const payload = { login: 'ada', password: ada.password, session_csrf_token: await attacker.csrf() };
    const response = await victim.send({ method: 'POST', url: '/user/login', payload });
    expect(response.statusCode).toBe(403);
    expect(victim.cookies.has('galaxysession')).toBe(false);
  });

  it('are allowed from the network’s own origin', async () => {
    const networked = await openAuthFixture({
      clientFolder: client,
      server: { origins: () => ['https://net.example'] },
    });
    const browser = networked.browser();
    await browser.signUp(ada);
    const headers = { origin: 'https://net.example' };
    const response = await browser.send({ method: 'POST', url: '/api/users/current/api_key', headers });
    expect(response.statusCode).toBe(200);
    await networked.close();
  });
});

describe('changing the password', () => {
  const change = (payload: object) => ({ method: 'PUT' as const, url: '/api/users/current/password/inputs', payload });

  it('invalidates all other sessions and the old password, but not the current session', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const other = fixture.browser();
    await other.signIn('ada', ada.password);
    fixture.clock.advance(1000);
    const response = await browser.send(change({ current: ada.password, password: 'a new one', confirm: 'a new one' }));
    expect(response.json()).toEqual({ message: 'Password has been changed.' });
    expect((await other.get('/api/whoami')).json()).toBeNull();
    expect((await browser.get('/api/whoami')).json()?.username).toBe('ada');
    expect((await fixture.browser().signIn('ada', ada.password)).statusCode).toBe(401);
    expect((await fixture.browser().signIn('ada', 'a new one')).statusCode).toBe(200);
  });

  it('requires the current password and a matching confirmation', async () => {
    const browser = fixture.browser();
    await browser.signUp(ada);
    const wrong = await browser.send(change({ current: 'wrong', password: 'a new one', confirm: 'a new one' }));
    expect(wrong.json()).toEqual({ err_msg: 'Invalid current password.', err_code: 400008 });
    const missing = await browser.send(change({ password: 'a new one', confirm: 'a new one' }));
    expect(missing.statusCode).toBe(400);
    const unlike = await browser.send(change({ current: ada.password, password: 'a new one', confirm: 'another' }));
    expect(unlike.json().err_msg).toBe("Passwords don't match.");
  });
});

describe('in a network', () => {
  const network = 'https://net.example';

  it('a moved account gets 410 for API requests and a redirect for pages, and its cookie stays valid', async () => {
    let moved = false;
    const whenHere = async () => {
      if (moved) throw accountHomeErrors('moved');
    };
    const networked = await openAuthFixture({ clientFolder: client, server: { whenHere, networkUrl: () => network } });
    const browser = networked.browser();
    await browser.signUp(ada);
    const key = await networked.accounts.keys.create((await browser.get('/api/users/current')).json().id);
    moved = true;
    const headers = { 'x-api-key': key };
    const program = await networked.inject({ method: 'GET', url: '/api/whoami', headers });
    expect([program.statusCode, program.json().err_code]).toEqual([410, 410001]);
    const poll = await browser.send({
      method: 'GET',
      url: '/api/users/current',
      headers: { accept: 'application/json' },
    });
    expect(poll.statusCode).toBe(410);
    const page = await browser.get('/datasets/list?a=1');
    expect(page.statusCode).toBe(307);
    expect(page.headers.location).toBe(`${network}/network/go?to=${encodeURIComponent('/datasets/list?a=1')}`);
    expect((await browser.get('/login/start')).headers.location).toContain('/network/go?to=');
    moved = false;
    expect((await browser.get('/api/whoami')).json()?.username).toBe('ada');
    await networked.close();
  });
});
