/** Working here without having signed up, as a browser does it: with cookies alone. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { NodeOptions } from '../../../../node/options.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { STEPS_PER_YIELD } from '../../../../protocol/runtime/event-loop-yielder.js';
import { closeTestApis, MASTER_KEY, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';
import { datasetCreated, hex } from '../../../fixtures/protocol/log/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

type Guest = ReturnType<typeof browser>;

function browser(api: TestApi) {
  const visitor = api.browser();
  const cookie = () => visitor.cookies.get('galaxysession') ?? '';
  /** What a form of sign-in sends beside its own fields. */
  const form = () => ({ session_csrf_token: api.core.accounts.sessions.open(cookie())?.csrf });
  return { ...visitor, cookie, form };
}

async function withVisitor(options: Partial<NodeOptions> = {}) {
  const api = await openTestApi(options);
  const visitor = browser(api);
  const { body: history } = await visitor.get('/history/current_history_json');
  return { api, visitor, history };
}

const signUp = { email: 'mia@example.org', username: 'mia', password: 'long enough', confirm: 'long enough' };

describe('a visitor', () => {
  it('has one history of her own, uploads into it and runs tools', async () => {
    const { api, visitor, history } = await withVisitor();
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

  it("gets a tool's form when her first page asks for it before her history", async () => {
    const visitor = browser(await openTestApi());
    await visitor.get('/?tool_id=cat1');
    const fromPage = { 'sec-fetch-site': 'same-origin' };
    const [form, history] = await Promise.all([
      visitor.get('/api/tools/cat1/build', fromPage),
      visitor.get('/history/current_history_json', fromPage),
    ]);
    expect(form).toMatchObject({ status: 200, body: { id: 'cat1', history_id: history.body.id } });
  });

  it('is asked to sign in for what needs a name', async () => {
    const { visitor, history } = await withVisitor();
    const refused = { status: 403, body: { err_code: 403001 } };
    expect(await visitor.post('/api/histories', { name: 'Another' })).toMatchObject(refused);
    expect(await visitor.put(`/api/histories/${history.id}/publish`)).toMatchObject(refused);
    expect(await visitor.put(`/api/histories/${history.id}`, { importable: true })).toMatchObject(refused);
    expect(await visitor.post('/api/users/current/api_key')).toMatchObject(refused);
    expect(await visitor.post('/api/pages', { title: 'Mine' })).toMatchObject(refused);
    expect(await visitor.get('/api/users')).toMatchObject(refused);
    expect((await visitor.get('/api/whoami')).body).toBeNull();
  });

  it('sees of others what is for everybody, and others see nothing of hers', async () => {
    const { api, visitor, history } = await withVisitor();
    const dataset = (await visitor.paste(history.id, 'mine\n')).body.outputs[0];
    const ana = await api.user('ana');
    const own = (await ana.post('/api/histories', { name: 'Of Ana' })).body;
    const hers = (await ana.paste(own.id, 'of Ana\n')).body.outputs[0];
    const other = browser(api);
    await other.get('/history/current_history_json');
    for (const somebody of [ana, other, api.anonymous]) {
      expect((await somebody.get(`/api/histories/${history.id}`)).status).toBe(403);
      expect((await somebody.put(`/api/histories/${history.id}`, { name: 'taken' })).status).toBe(403);
    }
    expect((await other.get(`/api/datasets/${dataset.id}/display`)).status).toBe(403);
    expect((await visitor.get(`/api/histories/${own.id}`)).status).toBe(403);
    expect((await visitor.get(`/api/datasets/${hers.id}/display`)).status).toBe(403);
    await ana.put(`/api/histories/${own.id}/enable_link_access`);
    await visitor.get('/u/ana/h/of-ana');
    expect((await visitor.get(`/api/datasets/${hers.id}/display`)).text).toBe('of Ana\n');
    const copy = (await visitor.post('/api/histories', { history_id: own.id })).body;
    expect(copy.name).toBe("Copy of 'Of Ana'");
    expect((await visitor.get('/api/histories')).body).toMatchObject([{ id: copy.id }]);
  });

  it('keeps what she made when she signs up', async () => {
    const { visitor, history } = await withVisitor();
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
    // The cookie of the visitor is no way into the account.
    expect((await visitor.get('/api/histories', { cookie: `galaxysession=${before}` })).body).toEqual([]);
  });

  it.each(['/history/current_history_json', '/api/notifications'])(
    'stays signed in when a poll of %s with the old cookie is answered after the sign-up',
    async (path) => {
      const { visitor } = await withVisitor();
      const cookie = `galaxysession=${visitor.cookie()}`;
      await visitor.post('/user/create', { ...signUp, ...visitor.form() });
      await visitor.get(path, { cookie, 'sec-fetch-site': 'same-origin', 'sec-fetch-dest': 'empty' });
      expect((await visitor.get('/api/users/current')).body).toMatchObject({ email: 'mia@example.org' });
    },
  );

  it('finds what she made in the account that she signs in to', async () => {
    const { api, visitor, history } = await withVisitor();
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

  it('finds an upload that was under way when she signed in as soon as it has ended', async () => {
    const { api, visitor, history } = await withVisitor();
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

/** Both clocks advance, because a step of the wall clock alone expires nothing. */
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

describe('after a month', () => {
  it('a visitor who comes just after a slow clock was corrected keeps her data', async () => {
    const { api } = await withVisitor();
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

  it('what a visitor made is gone, and not what somebody has who signed up, whatever a crash left of her visit', async () => {
    const { api, visitor, history } = await withVisitor();
    const { visitors } = api.core.accounts;
    await visitor.paste(history.id, 'hers\n');
    const gone = browser(api);
    const { id: left } = (await gone.get('/history/current_history_json')).body;
    await gone.paste(left, 'left\n');
    const accountOf = ({ cookie }: Guest) => api.core.accounts.sessions.open(cookie())?.account ?? '';
    const accounts = [accountOf(visitor), accountOf(gone)];
    vi.spyOn(visitors, 'signedUp').mockRejectedValueOnce(new Error('the disk is full'));
    await visitor.post('/user/create', { ...signUp, ...visitor.form() });
    await aMonthLater(() => visitors.forgetOld());
    const views = await Promise.all(accounts.map((account) => api.core.log.view(account)));
    expect(views.map((view) => [...view.list('dataset')].map(({ purged }) => purged))).toEqual([[false], [true]]);
  });

  it('a large history of a visitor is purged in slices, and her cookie ends with the first', async () => {
    const { api, visitor, history } = await withVisitor();
    const { log, accounts } = api.core;
    const account = accounts.sessions.open(visitor.cookie())?.account ?? '';
    const ids = Array.from({ length: 3 * STEPS_PER_YIELD }, (_, index) => hex(0x1000 + index));
    await log.append(account, () => ids.map((id, index) => datasetCreated(id, index + 1, { history: history.id })));
    const batches: string[][] = [];
    log.onApplied(({ entries }) => batches.push(entries.map(({ type }) => type)));
    await aMonthLater(() => accounts.visitors.forgetOld());
    expect(batches[0]?.[0]).toBe('account.updated');
    expect(Math.max(...batches.map(({ length }) => length))).toBe(STEPS_PER_YIELD + 1);
    expect([...(await log.view(account)).list('dataset')].filter(({ purged }) => purged)).toHaveLength(ids.length);
  });
});

describe('whether there are visitors', () => {
  it('is a matter of the option, and by default of who can reach the node', async () => {
    const asked = async (options: Partial<NodeOptions>) => {
      const { api, history } = await withVisitor(options);
      const { require_login } = (await api.anonymous.get('/api/configuration')).body;
      expect(require_login).toBe(history === null);
      return history !== null;
    };
    expect(await asked({})).toBe(true);
    expect(await asked({ requireLogin: true })).toBe(false);
    expect(await asked({ publicUrl: 'https://galaxy.example.org' })).toBe(false);
    expect(await asked({ publicUrl: 'https://galaxy.example.org', requireLogin: false })).toBe(true);
  });

  it('leaves no trace of who only looked', async () => {
    const api = await openTestApi();
    const visitor = browser(api);
    await visitor.get('/', { accept: 'text/html' });
    expect(visitor.cookie()).not.toBe('');
    const accounts: string[] = [];
    for await (const account of api.core.log.accounts()) accounts.push(account);
    expect(accounts).toEqual([]);
  });
});
