/** Tests anonymous use of a node from a browser, which identifies itself only by cookies. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { NodeOptions } from '../../../../node/options.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../../protocol/runtime/event-loop-yielder.js';
import { closeTestApis, MASTER_KEY, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';
import { datasetCreated, toHexEntityId } from '../../../fixtures/protocol/log/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

type AnonymousClient = ReturnType<typeof browser>;

function browser(api: TestApi) {
  const visitor = api.browser();
  const cookie = () => visitor.cookies.get('galaxysession') ?? '';
  /** Returns the CSRF field that the sign-in and sign-up forms send. */
  const form = () => ({ session_csrf_token: api.core.accounts.sessions.open(cookie())?.csrf });
  return { ...visitor, cookie, form };
}

async function withAnonymousUser(options: Partial<NodeOptions> = {}) {
  const api = await openTestApi(options);
  const visitor = browser(api);
  const { body: history } = await visitor.get('/history/current_history_json');
  return { api, visitor, history };
}

const signUp = { email: 'mia@example.org', username: 'mia', password: 'long enough', confirm: 'long enough' };

describe('an anonymous user', () => {
  it('has one history, and can upload to it and run tools', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    expect(history).toMatchObject({ name: 'Unnamed history', username: null, user_id: null, empty: true });
    const dataset = (await visitor.paste(history.id, 'mine\n')).body.outputs[0];
    expect((await visitor.get(`/api/datasets/${dataset.id}/display`)).text).toBe('mine\n');
    const ran = await visitor.post('/api/tools', {
      history_id: history.id,
      tool_id: 'cat1',
      inputs: { input1: { src: 'hda', id: dataset.id } },
    });
    expect(ran).toMatchObject({ status: 200, body: { jobs: [{ tool_id: 'cat1' }] } });
    expect((await visitor.get('/api/histories')).body).toMatchObject([{ id: history.id }]);
    expect((await visitor.get('/api/jobs')).body).toHaveLength(2);
    expect((await visitor.get('/api/users/current')).body).toEqual({
      total_disk_usage: 5,
      nice_total_disk_usage: '5 bytes',
      quota_percent: null,
    });
    expect((await api.anonymous.get('/api/users', { 'x-api-key': MASTER_KEY })).body).toEqual([]);
  });

  it('can wait for a change of the history, which a caller without a session cannot', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    const path = `/history/wait_for_change?since=${history.update_time}&seconds=`;
    expect((await visitor.get(`${path}0`)).body).toMatchObject({ outcome: 'unchanged' });
    const waiting = visitor.get(`${path}50`);
    await visitor.paste(history.id, 'mine\n');
    expect((await waiting).body).toMatchObject({ outcome: 'changed' });
    expect((await api.anonymous.get(`${path}50`)).body).toEqual({ outcome: 'declined' });
  });

  it('gets a tool form when the first page requests it before the history exists', async () => {
    const visitor = browser(await openTestApi());
    await visitor.get('/?tool_id=cat1');
    const fromPage = { 'sec-fetch-site': 'same-origin' };
    const [form, history] = await Promise.all([
      visitor.get('/api/tools/cat1/build', fromPage),
      visitor.get('/history/current_history_json', fromPage),
    ]);
    expect(form).toMatchObject({ status: 200, body: { id: 'cat1', history_id: history.body.id } });
  });

  it('must sign in for features that require a registered account', async () => {
    const { visitor, history } = await withAnonymousUser();
    const rejected = { status: 403, body: { err_code: 403001 } };
    expect(await visitor.post('/api/histories', { name: 'Another' })).toMatchObject(rejected);
    expect(await visitor.put(`/api/histories/${history.id}/publish`)).toMatchObject(rejected);
    expect(await visitor.put(`/api/histories/${history.id}`, { importable: true })).toMatchObject(rejected);
    expect(await visitor.post('/api/users/current/api_key')).toMatchObject(rejected);
    expect(await visitor.post('/api/pages', { title: 'Mine' })).toMatchObject(rejected);
    expect(await visitor.get('/api/users')).toMatchObject(rejected);
    expect((await visitor.get('/api/whoami')).body).toBeNull();
  });

  it('can read only shared data, and has data that other users cannot read', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    const dataset = (await visitor.paste(history.id, 'mine\n')).body.outputs[0];
    const ana = await api.user('ana');
    const own = (await ana.post('/api/histories', { name: 'Of Ana' })).body;
    const anasDataset = (await ana.paste(own.id, 'of Ana\n')).body.outputs[0];
    const other = browser(api);
    await other.get('/history/current_history_json');
    for (const client of [ana, other, api.anonymous]) {
      expect((await client.get(`/api/histories/${history.id}`)).status).toBe(403);
      expect((await client.put(`/api/histories/${history.id}`, { name: 'taken' })).status).toBe(403);
    }
    expect((await other.get(`/api/datasets/${dataset.id}/display`)).status).toBe(403);
    expect((await visitor.get(`/api/histories/${own.id}`)).status).toBe(403);
    expect((await visitor.get(`/api/datasets/${anasDataset.id}/display`)).status).toBe(403);
    await visitor.get(`/${(await ana.put(`/api/histories/${own.id}/enable_link_access`)).body.username_and_slug}`);
    expect((await visitor.get(`/api/datasets/${anasDataset.id}/display`)).text).toBe('of Ana\n');
    const copy = (await visitor.post('/api/histories', { history_id: own.id })).body;
    expect(copy.name).toBe("Copy of 'Of Ana'");
    expect((await visitor.get('/api/histories')).body).toMatchObject([{ id: copy.id }]);
  });

  it('retains the history after signing up', async () => {
    const { visitor, history } = await withAnonymousUser();
    const dataset = (await visitor.paste(history.id, 'mine\n')).body.outputs[0];
    const before = visitor.cookie();
    expect((await visitor.post('/user/create', { ...signUp, ...visitor.form() })).body).toMatchObject({
      message: 'Success.',
    });
    expect((await visitor.get('/api/users/current')).body).toMatchObject({
      email: 'mia@example.org',
      total_disk_usage: 5,
    });
    expect((await visitor.get('/history/current_history_json')).body).toMatchObject({
      id: history.id,
      username: 'mia',
    });
    expect((await visitor.get(`/api/datasets/${dataset.id}/display`)).text).toBe('mine\n');
    // The old anonymous cookie must not give access to the registered account.
    expect((await visitor.get('/api/histories', { cookie: `galaxysession=${before}` })).body).toEqual([]);
  });

  it.each(['/history/current_history_json', '/api/notifications'])(
    'stays signed in when a poll of %s with the old cookie completes after the sign-up',
    async (path) => {
      const { visitor } = await withAnonymousUser();
      const cookie = `galaxysession=${visitor.cookie()}`;
      await visitor.post('/user/create', { ...signUp, ...visitor.form() });
      await visitor.get(path, { cookie, 'sec-fetch-site': 'same-origin', 'sec-fetch-dest': 'empty' });
      expect((await visitor.get('/api/users/current')).body).toMatchObject({ email: 'mia@example.org' });
    },
  );

  it('has the history moved to the existing account after signing in', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    const mia = await api.user('mia');
    const old = (await mia.post('/api/histories', { name: 'Old' })).body;
    const dataset = (await visitor.paste(history.id, 'mine\n')).body.outputs[0];
    await visitor.put(`/api/histories/${history.id}`, { name: 'As a visitor', tags: ['first'] });
    const form = { login: 'mia', password: 'long enough', ...visitor.form() };
    expect((await visitor.post('/user/login', form)).body).toMatchObject({ message: 'Success.' });
    const now = (await visitor.get('/history/current_history_json')).body;
    expect(now).toMatchObject({ name: 'As a visitor', tags: ['first'], username: 'mia', size: 5 });
    expect((await mia.get('/api/histories')).body.map(({ id }) => id).sort()).toEqual([old.id, now.id].sort());
    const [moved] = (await mia.get(`/api/histories/${now.id}/contents`)).body;
    expect((await mia.get(`/api/datasets/${moved?.id}/display`)).text).toBe('mine\n');
    expect((await mia.get(`/api/jobs?history_id=${now.id}`)).body).toMatchObject([{ tool_id: 'upload1', state: 'ok' }]);
    expect(await mia.get(`/api/datasets/${dataset.id}`)).toMatchObject({ status: 404 });
  });

  it('has an upload that was in progress at sign-in moved once it finishes', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    const mia = await api.user('mia');
    api.jobs.endsUploads = false;
    const upload = (await visitor.paste(history.id, 'late\n')).body;
    const account = api.core.accounts.sessions.open(visitor.cookie())?.account ?? '';
    const signedIn = visitor.post('/user/login', { login: 'mia', password: 'long enough', ...visitor.form() });
    await api.jobs.finish(account, upload.jobs[0].id, { output0: 'late\n' });
    await signedIn;
    await vi.waitFor(async () => {
      expect((await mia.get('/api/histories')).body).toMatchObject([{ name: 'Unnamed history' }]);
    }, HANG_MS);
  });
});

/** Runs `work` 31 days in the future. Both clocks advance, because a wall clock jump alone expires nothing. */
async function aMonthLater(work: () => Promise<void>): Promise<void> {
  const spies = (['now', 'monotonic'] as const).map((name) => {
    const later = systemClock[name]() + 31 * 24 * 3_600_000;
    return vi.spyOn(systemClock, name).mockReturnValue(later);
  });
  try {
    await work();
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

describe('expiry of anonymous accounts', () => {
  it('spares an account created just after a slow clock was corrected', async () => {
    const { api } = await withAnonymousUser();
    const { accounts, log } = api.core;
    const monotonic = systemClock.monotonic.bind(systemClock);
    let passedMs = 0;
    const spies = [
      vi.spyOn(systemClock, 'now').mockImplementation(() => Date.now() + 31 * 24 * 3_600_000 + passedMs),
      vi.spyOn(systemClock, 'monotonic').mockImplementation(() => monotonic() + passedMs),
    ];
    try {
      const late = browser(api);
      await late.paste((await late.get('/history/current_history_json')).body.id, 'new\n');
      for (passedMs of [0, 2 * 3_600_000]) await accounts.visitors.forgetOld();
      const view = await log.view(accounts.sessions.open(late.cookie())?.account ?? '');
      expect([...view.list('dataset')]).toMatchObject([{ purged: false }]);
    } finally {
      for (const spy of spies) spy.mockRestore();
    }
  });

  it('purges anonymous data, but not that of a user who signed up, even if the sign-up was interrupted', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    const { visitors } = api.core.accounts;
    await visitor.paste(history.id, 'hers\n');
    const gone = browser(api);
    const { id: left } = (await gone.get('/history/current_history_json')).body;
    await gone.paste(left, 'left\n');
    const accountOf = ({ cookie }: AnonymousClient) => api.core.accounts.sessions.open(cookie())?.account ?? '';
    const accounts = [accountOf(visitor), accountOf(gone)];
    vi.spyOn(visitors, 'signedUp').mockRejectedValueOnce(new Error('the disk is full'));
    await visitor.post('/user/create', { ...signUp, ...visitor.form() });
    await aMonthLater(() => visitors.forgetOld());
    const views = await Promise.all(accounts.map((account) => api.core.log.view(account)));
    expect(views.map((view) => [...view.list('dataset')].map(({ purged }) => purged))).toEqual([[false], [true]]);
  });

  it('purges a large history in batches, and invalidates the session in the first batch', async () => {
    const { api, visitor, history } = await withAnonymousUser();
    const { log, accounts } = api.core;
    const account = accounts.sessions.open(visitor.cookie())?.account ?? '';
    const ids = Array.from({ length: 3 * ITERATIONS_PER_EVENT_LOOP_YIELD }, (_, index) =>
      toHexEntityId(0x1000 + index),
    );
    await log.append(account, () => ids.map((id, index) => datasetCreated(id, index + 1, { history: history.id })));
    const batches: string[][] = [];
    log.onApplied(({ entries }) => batches.push(entries.map(({ type }) => type)));
    await aMonthLater(() => accounts.visitors.forgetOld());
    expect(batches[0]?.[0]).toBe('account.updated');
    expect(Math.max(...batches.map(({ length }) => length))).toBe(ITERATIONS_PER_EVENT_LOOP_YIELD + 1);
    expect([...(await log.view(account)).list('dataset')].filter(({ purged }) => purged)).toHaveLength(ids.length);
  });
});

describe('anonymous access', () => {
  it('follows requireLogin, whose default depends on whether the node has a public URL', async () => {
    const allowsAnonymous = async (options: Partial<NodeOptions>) => {
      const { api, history } = await withAnonymousUser(options);
      const { require_login } = (await api.anonymous.get('/api/configuration')).body;
      expect(require_login).toBe(history === null);
      return history !== null;
    };
    expect(await allowsAnonymous({})).toBe(true);
    expect(await allowsAnonymous({ requireLogin: true })).toBe(false);
    expect(await allowsAnonymous({ publicUrl: 'https://galaxy.example.org' })).toBe(false);
    expect(await allowsAnonymous({ publicUrl: 'https://galaxy.example.org', requireLogin: false })).toBe(true);
  });

  it('creates no account for a request that only loads a page', async () => {
    const api = await openTestApi();
    const visitor = browser(api);
    await visitor.get('/', { accept: 'text/html' });
    expect(visitor.cookie()).not.toBe('');
    const accounts: string[] = [];
    for await (const account of api.core.log.accounts()) accounts.push(account);
    expect(accounts).toEqual([]);
  });
});
