import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { hashApiKey } from '../../../../../node/accounts/auth/api-keys.js';
import { type AuthFixture, MASTER_KEY, openAuthFixture } from '../../../../fixtures/node/api/auth/auth-fixture.js';

const ada = { email: 'ada@example.org', username: 'ada', password: 'correct horse' };
const bob = { email: 'bob@example.org', username: 'bob', password: 'battery staple' };

let fixture: AuthFixture;
let adaId: string;
let bobId: string;

const asMaster = { 'x-api-key': MASTER_KEY };
const get = (url: string, headers: Record<string, string> = {}) => fixture.inject({ method: 'GET', url, headers });
const post = (url: string, headers: Record<string, string>, payload?: object) =>
  fixture.inject({ method: 'POST', url, headers, ...(payload ? { payload } : {}) });
const basic = (login: string, password: string) => ({
  authorization: `Basic ${Buffer.from(`${login}:${password}`).toString('base64')}`,
});

beforeEach(async () => {
  fixture = await openAuthFixture();
  adaId = (await post('/api/users', asMaster, ada)).json().id;
  bobId = (await post('/api/users', asMaster, bob)).json().id;
});
afterEach(() => fixture.close());

describe('an API key', () => {
  it('starts with the account id, works in the header and the query string, and can be displayed again', async () => {
    const key: string = (await post(`/api/users/${adaId}/api_key`, asMaster)).json();
    expect(key).toMatch(/^[0-9a-f]{48}$/);
    expect(key.slice(0, 16)).toBe(adaId);
    expect((await get('/api/whoami', { 'x-api-key': key })).json().username).toBe('ada');
    expect((await get(`/api/whoami?key=${key}`)).json().username).toBe('ada');
    expect((await get('/api/users/current/api_key', { 'x-api-key': key })).json()).toBe(key);
    const inputs = (await get(`/api/users/${adaId}/api_key/inputs`, { 'x-api-key': key })).json();
    expect(inputs).toMatchObject({ message: 'The API key is unchanged.', inputs: [{ value: key }] });
    const detailed = (await get(`/api/users/${adaId}/api_key/detailed`, { 'x-api-key': key })).json();
    expect(detailed.key).toBe(key);
    expect(detailed.create_time).toMatch(/^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{6}$/);
  });

  it('is stored only as a hash and an encrypted copy', async () => {
    const key = await fixture.accounts.keys.create(adaId);
    const records = [...(await fixture.accounts.viewOf(adaId)).list('key')];
    expect(records).toHaveLength(1);
    expect(JSON.stringify(records)).not.toContain(key.slice(16));
  });

  it('is revoked when the directory reports it, as are sessions from before a password change', async () => {
    const [gone, good] = [await fixture.accounts.keys.create(adaId), await fixture.accounts.keys.create(adaId)];
    for (const key of [gone, good]) expect((await get('/api/whoami', { 'x-api-key': key })).statusCode).toBe(200);
    const sessionsNotBefore = fixture.clock.now() + 1;
    const asked: string[][] = [];
    const ask = async (hashes: string[]) => {
      asked.push(hashes);
      return { revoked: [hashApiKey(gone), 'f'.repeat(64)], sessionsNotBefore };
    };
    const { token } = fixture.accounts.sessions.issue(adaId);
    expect(await fixture.accounts.sessionOf(token)).toBeDefined();
    await fixture.accounts.takeBack(adaId, ask);
    await fixture.accounts.takeBack(adaId, ask);
    expect(asked.map((hashes) => hashes.sort())).toEqual([
      [hashApiKey(gone), hashApiKey(good)].sort(),
      [hashApiKey(good)],
    ]);
    expect(await fixture.accounts.keys.accountOf(gone)).toBeUndefined();
    expect((await fixture.accounts.keys.accountOf(good))?.account).toBe(adaId);
    expect(await fixture.accounts.sessionOf(token)).toBeUndefined();
    expect((await fixture.accounts.record(adaId)).sessionsNotBefore).toBe(sessionsNotBefore);
  });

  it('is rejected after revocation, even if it was recently used', async () => {
    const key = await fixture.accounts.keys.create(adaId);
    const headers = { 'x-api-key': key };
    expect((await get('/api/whoami', headers)).statusCode).toBe(200);
    expect((await fixture.inject({ method: 'DELETE', url: `/api/users/${adaId}/api_key`, headers })).statusCode).toBe(
      204,
    );
    const rejected = await get('/api/whoami', headers);
    expect(rejected.statusCode).toBe(401);
    expect(rejected.json().err_code).toBe(401001);
    expect((await get(`/api/users/${adaId}/api_key/inputs`, asMaster)).json().inputs[0].value).toBe('Not available.');
  });

  it.each(['x', 'f'.repeat(48), 'a'.repeat(500), "' OR 1=1"])('%s is rejected', async (key) => {
    const response = await get('/api/version', { 'x-api-key': key });
    expect(response.statusCode).toBe(401);
    expect(response.json().err_code).toBe(401001);
  });

  it('of a deleted account is rejected until the account is undeleted', async () => {
    const headers = { 'x-api-key': await fixture.accounts.keys.create(adaId) };
    const gone = await fixture.inject({ method: 'DELETE', url: `/api/users/${adaId}`, headers: asMaster });
    expect(gone.json()).toMatchObject({ email: ada.email, deleted: true });
    expect((await get('/api/whoami', headers)).statusCode).toBe(401);
    expect((await get('/api/authenticate/baseauth', basic('ada', ada.password))).json().err_msg).toMatch(/deleted/);
    expect((await post(`/api/users/deleted/${adaId}/undelete`, asMaster)).json().deleted).toBe(false);
    expect((await get('/api/whoami', headers)).json().username).toBe('ada');
  });

  it('is exempt from the origin check', async () => {
    const headers = { 'x-api-key': await fixture.accounts.keys.create(adaId), origin: 'https://notebook.example' };
    expect((await post('/api/users/current/api_key', headers)).statusCode).toBe(200);
  });
});

describe('HTTP Basic', () => {
  it('returns the same API key from authenticate/baseauth each time', async () => {
    const first = (await get('/api/authenticate/baseauth', basic('ada@example.org', ada.password))).json();
    expect(first.api_key).toMatch(/^[0-9a-f]{48}$/);
    expect((await get('/api/authenticate/baseauth', basic('ada', ada.password))).json()).toEqual(first);
    // BioBlend omits the "Basic " prefix.
    const bare = { authorization: basic('ada', ada.password).authorization.replace('Basic ', '') };
    expect((await get('/api/authenticate/baseauth', bare)).json()).toEqual(first);
  });

  it('is ignored by other endpoints', async () => {
    expect((await get('/api/whoami', basic('ada', ada.password))).json()).toBeNull();
  });

  it.each([
    {},
    basic('ada', 'wrong'),
    basic('nobody', 'wrong'),
    { authorization: 'Basic %%%' },
    { authorization: 'Bearer x' },
  ])('rejects %o', async (headers) => {
    const response = await get('/api/authenticate/baseauth', headers as Record<string, string>);
    expect(response.statusCode).toBe(401);
    expect(response.json().err_code).toBe(401001);
  });
});

describe('the master key', () => {
  it('acts as an administrator without an account, and as any user with run_as', async () => {
    expect((await get('/api/whoami', asMaster)).json()).toBeNull();
    expect((await get('/api/users', asMaster)).json()).toHaveLength(2);
    expect((await get('/api/whoami', { ...asMaster, 'run-as': adaId })).json().username).toBe('ada');
    expect((await get(`/api/whoami?run_as=${bobId}`, asMaster)).json().username).toBe('bob');
    expect((await get('/api/whoami', { ...asMaster, 'run-as': '0123456789abcdef' })).statusCode).toBe(400);
    expect((await get('/api/whoami', { ...asMaster, 'run-as': 'ada' })).json().err_code).toBe(400009);
  });

  it('is rejected when none is configured', async () => {
    const without = await openAuthFixture({ options: { masterApiKey: null } });
    expect((await without.inject({ method: 'GET', url: '/api/users', headers: asMaster })).statusCode).toBe(401);
    await without.close();
  });

  it('is never logged, nor is any other key or password', async () => {
    const key = await fixture.accounts.keys.create(adaId);
    await get(`/api/whoami?key=${key}`);
    await get(`/api/nonsense?a=1&key=${MASTER_KEY}`);
    await get('/api/authenticate/baseauth', basic('ada', ada.password));
    const text = fixture.logged.join('\n');
    expect(text).toContain('/api/whoami?key=[redacted]');
    for (const secret of [key, MASTER_KEY, ada.password]) expect(text).not.toContain(secret);
  });
});

describe('authorisation', () => {
  it('an ordinary user can view and change only their own account', async () => {
    const headers = { 'x-api-key': await fixture.accounts.keys.create(adaId) };
    expect((await get('/api/users', headers)).json().map((user: { id: string }) => user.id)).toEqual([adaId]);
    expect((await get('/api/users?f_any=bob', headers)).json()).toEqual([]);
    for (const path of ['', '/api_key', '/usage', '/information/inputs', '/password/inputs']) {
      const response = await get(`/api/users/${bobId}${path}`, headers);
      expect([path, response.statusCode, response.json().err_code]).toEqual([path, 403, 403002]);
    }
    const create = await post('/api/users', headers, { ...ada, email: 'x@example.org', username: 'xxx' });
    expect([create.statusCode, create.json().err_code]).toEqual([403, 403006]);
    const runAs = await get('/api/whoami', { ...headers, 'run-as': bobId });
    expect([runAs.statusCode, runAs.json().err_code]).toEqual([403, 400001]);
  });

  it('an unauthenticated request gets Galaxy’s authentication-required error', async () => {
    const response = await get('/api/users');
    expect([response.statusCode, response.json().err_code]).toEqual([403, 403001]);
    expect((await get('/api/users/current')).json()).toEqual({
      total_disk_usage: 0,
      nice_total_disk_usage: '0 bytes',
      quota_percent: null,
    });
  });

  it('admin rights are local to the node and can be revoked', async () => {
    const headers = { 'x-api-key': await fixture.accounts.keys.create(adaId) };
    await fixture.accounts.grantAdmin(adaId);
    expect((await get('/api/users/current', headers)).json().is_admin).toBe(true);
    expect((await get('/api/users?f_email=BOB', headers)).json()).toHaveLength(1);
    await fixture.accounts.revokeAdmin(adaId);
    expect((await get('/api/users/current', headers)).json().is_admin).toBe(false);
  });

  it("an administrator's sharing form is offered a typed address that this node does not list", async () => {
    await fixture.accounts.grantAdmin(adaId);
    const page = { cookie: `galaxysession=${(await fixture.accounts.openSession(adaId)).token}`, referer: '/' };
    const search = async (text: string, headers: Record<string, string>) =>
      (await get(`/api/users?f_email=${text}`, headers)).json().map(({ email }: { email: string }) => email);
    expect(await search('cy+lab@example.net', page)).toEqual(['cy+lab@example.net']);
    expect(await search('BOB@example.org', page)).toEqual([bob.email]);
    expect(await search('cy@exa', page)).toEqual([]);
    expect(await search('cy@example.net', asMaster)).toEqual([]);
  });

  it('an administrator may set a password without knowing the old one', async () => {
    const url = `/api/users/${bobId}/password/inputs`;
    const response = await fixture.inject({
      method: 'PUT',
      url,
      headers: asMaster,
      payload: { password: 'new secret' },
    });
    expect(response.statusCode).toBe(200);
    expect((await get('/api/authenticate/baseauth', basic('bob', 'new secret'))).statusCode).toBe(200);
  });
});

describe('user preferences', () => {
  let headers: Record<string, string>;
  beforeEach(async () => {
    headers = { 'x-api-key': await fixture.accounts.keys.create(adaId) };
  });
  const put = (url: string, payload?: object) =>
    fixture.inject({ method: 'PUT', url, headers, ...(payload ? { payload } : {}) });

  it('stores favourites as a JSON string, as Galaxy does', async () => {
    await put(`/api/users/${adaId}/favorites/tools`, { object_id: 'cat1' });
    await put(`/api/users/${adaId}/favorites/tools`, { object_id: 'cat1' });
    const added = await put(`/api/users/${adaId}/favorites/tools`, { object_id: 'shed/repos/a/b/c/1.0' });
    expect(added.json()).toMatchObject({ tools: ['cat1', 'shed/repos/a/b/c/1.0'] });
    const url = `/api/users/${adaId}/favorites/tools/shed/repos/a/b/c/1.0`;
    expect((await fixture.inject({ method: 'DELETE', url, headers })).json()).toMatchObject({ tools: ['cat1'] });
    const { preferences } = (await get(`/api/users/${adaId}`, headers)).json();
    expect(JSON.parse(preferences.favorites)).toEqual({ tools: ['cat1'] });
  });

  it('stores all favourites that are added concurrently', async () => {
    const tools = ['a', 'b', 'c', 'd', 'e'];
    await Promise.all(tools.map((object_id) => put('/api/users/current/favorites/tools', { object_id })));
    expect((await get('/api/users/current/favorites', headers)).json().tools.sort()).toEqual(tools);
  });

  it('are not stored for an unknown id, whose entries a network would never accept from this node', async () => {
    const user = '/api/users/0558e796b1800080';
    for (const [method, path, payload] of [
      ['PUT', '/theme/dark', undefined],
      ['PUT', '/favorites/tools', { object_id: 'cat1' }],
      ['DELETE', '/favorites/tools/cat1', undefined],
      ['PUT', '/password/inputs', { password: 'new secret' }],
      ['DELETE', '', undefined],
    ] as const) {
      const response = await fixture.inject({
        method,
        url: user + path,
        headers: asMaster,
        ...(payload && { payload }),
      });
      expect.soft(response.statusCode, `${method} ${path}`).toBe(404);
    }
  });

  it('updates the theme, public name and e-mail address', async () => {
    expect((await put(`/api/users/${adaId}/theme/dark`)).json()).toBe('dark');
    expect((await put(`/api/users/${adaId}/theme/%3Cscript%3E`)).statusCode).toBe(400);
    const saved = await put(`/api/users/${adaId}/information/inputs`, { email: 'new@example.org', username: 'newada' });
    expect(saved.statusCode).toBe(200);
    expect((await get(`/api/users/${adaId}`, headers)).json()).toMatchObject({
      email: 'new@example.org',
      username: 'newada',
      preferences: { theme: 'dark' },
    });
    expect((await get('/api/authenticate/baseauth', basic('newada', ada.password))).statusCode).toBe(200);
    expect((await get('/api/authenticate/baseauth', basic('ada', ada.password))).statusCode).toBe(401);
    const taken = await put(`/api/users/${adaId}/information/inputs`, { username: 'bob' });
    expect(taken.json().err_msg).toBe('Public name is taken; please choose another.');
  });
});

describe('the keys of a user', () => {
  const works = async (key: string) => (await get('/api/whoami', { 'x-api-key': key })).statusCode === 200;
  const createKeys = async (body: object = { keep_existing: true }): Promise<[string, string]> => {
    const older = await fixture.accounts.keys.create(adaId);
    return [older, (await post('/api/users/current/api_key', { 'x-api-key': older }, body)).json()];
  };

  it('are listed without their values, and revoked one by one, but not by another user', async () => {
    const [older, newer] = await createKeys();
    const [asAda, asBob] = [{ 'x-api-key': newer }, { 'x-api-key': await fixture.accounts.keys.create(bobId) }];
    const listed = await get('/api/users/current/api_keys', asAda);
    expect(listed.json()).toMatchObject([
      { ends_with: newer.slice(-6), current: true },
      { ends_with: older.slice(-6), current: false },
    ]);
    expect(listed.body).not.toContain(older.slice(16, -6));
    const revoke = async (user: string, headers: Record<string, string>) => {
      const url = `/api/users/${user}/api_keys/${listed.json()[1].id}`;
      return (await fixture.inject({ method: 'DELETE', url, headers })).statusCode;
    };
    expect((await get(`/api/users/${adaId}/api_keys`, asBob)).statusCode).toBe(403);
    expect([await revoke(adaId, asBob), await revoke(bobId, asBob), await works(older)]).toEqual([403, 404, true]);
    expect([await revoke(adaId, asAda), await revoke(adaId, asAda)]).toEqual([204, 204]);
    expect([await works(older), await works(newer)]).toEqual([false, true]);
    expect((await get('/api/users/current/api_keys', asAda)).json()).toHaveLength(1);
  });

  it('are revoked on a page, with its token only', async () => {
    const [older, newer] = await createKeys();
    const browser = fixture.browser();
    expect((await browser.get('/user/api_keys')).headers.location).toMatch(/^\/login\/start/);
    browser.cookies.set('galaxysession', (await fixture.accounts.openSession(adaId)).token);
    const { body } = await browser.get('/user/api_keys');
    const [, key] = new RegExp(`${older.slice(-6)}.*?name="key" value="(\\w+)"`).exec(body) ?? [];
    const submit = (session_csrf_token?: string) =>
      browser.send({ method: 'POST', url: '/user/api_keys', payload: { key, session_csrf_token } });
    expect([(await submit('wrong')).statusCode, await works(older)]).toEqual([403, true]);
    expect((await submit(/name="session_csrf_token" value="(\w+)"/.exec(body)?.[1])).statusCode).toBe(303);
    expect([await works(older), await works(newer)]).toEqual([false, true]);
  });

  it.each([
    [{}, false],
    [{ keep_existing: false }, false],
    [{ keep_existing: true }, true],
  ])('outlive a new key only if the request asks for it: %j', async (body, areKept) => {
    const [older, newer] = await createKeys(body);
    expect([await works(older), await works(newer)]).toEqual([areKept, true]);
  });

  it('read `keep_existing` from the query too, and outlive a request with an invalid one', async () => {
    const headers = { 'x-api-key': await fixture.accounts.keys.create(adaId) };
    const create = async (value: string) =>
      (await post(`/api/users/current/api_key?keep_existing=${value}`, headers)).statusCode;
    expect([await create('perhaps'), await create('true')]).toEqual([400, 200]);
    expect(await works(headers['x-api-key'])).toBe(true);
  });

  it.each(['/admin/reset_user_password?id=ID', '/api/users/ID/password/inputs'])(
    'outlive a reset at %s, unless the administrator revokes them',
    async (path) => {
      const [older, newer] = await createKeys();
      for (const revoke_api_keys of [undefined, true]) {
        const payload = { password: 'another one', confirm: 'another one', revoke_api_keys };
        const url = path.replace('ID', adaId);
        expect((await fixture.inject({ method: 'PUT', url, headers: asMaster, payload })).statusCode).toBe(200);
        expect([await works(older), await works(newer)]).toEqual([!revoke_api_keys, !revoke_api_keys]);
      }
    },
  );
});
