/** On a node that other machines can reach, no right follows an address that anybody can claim. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { getCsrfToken } from '../../../../node/api/http/cross-site.js';
import { createShareableItemDeps } from '../../../../node/app/data-services.js';
import { createUnprovedUserCommands } from '../../../../node/commands/unproved-users.js';
import { createInvitationCommands } from '../../../../node/commands/users.js';
import { isInAudience } from '../../../../node/data/sharing/role-checks.js';
import type { NodeOptions } from '../../../../node/options.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const REACHABLE = { publicUrl: 'http://galaxy.example.org' };
const OPEN = { ...REACHABLE, allowRegistration: true };

/** Gives a browser what the registration page would, which this server does not have. */
function takeCsrfToken(cookies: Map<string, string>): string {
  const reply = { setCookie: (name: string, value: string) => cookies.set(name, value) };
  const request = { cookies: Object.fromEntries(cookies), headers: {} };
  return getCsrfToken(request as never, reply as never, systemRandom, null);
}

async function register(
  api: TestApi,
  name: string,
  { link = '', email = `${name}@example.org`, browser = api.browser() } = {},
) {
  if (link) await browser.get(link.replace(/^http:\/\/[^/]+/, ''));
  const isOffered = (await browser.get('/api/configuration')).text.includes('"allow_local_account_creation":true');
  const form = { email, username: name, password: 'long enough', session_csrf_token: takeCsrfToken(browser.cookies) };
  const { status, text } = await browser.post('/user/create', form);
  const account = (await api.core.accounts.byLogin(name))?.account ?? '';
  return { ...browser, account, isOffered, status, text };
}

async function invite(api: TestApi, email: string): Promise<string> {
  const commands = createInvitationCommands(api.core.accounts, (path) => path);
  return (await commands['user-invite']({ emails: [email] })).invitations[0]?.url ?? '';
}

async function createHistory(owner: TestUser) {
  const { id } = (await owner.post('/api/histories', { name: 'Cohort' })).body;
  await owner.paste(id, 'patient 17\n');
  const share = async (...user_ids: string[]) =>
    JSON.parse((await owner.put(`/api/histories/${id}/share_with_users`, { user_ids })).text);
  return { share, isOpenTo: async (reader: TestUser) => (await reader.get(`/api/histories/${id}`)).status === 200 };
}

describe('registration', () => {
  it.each<[string, Partial<NodeOptions>, boolean]>([
    ['a laptop', {}, true],
    ['a reachable node', REACHABLE, false],
    ['a reachable node that sends mail', { ...REACHABLE, 'mail.server': 'smtp://mail.example.org' }, true],
    ['a node that its administrator has opened', OPEN, true],
  ])('at %s admits a stranger, or does not', async (_, options, admits) => {
    const { isOffered, account } = await register(await openTestApi(options), 'eve');
    expect([isOffered, account !== '']).toEqual([admits, admits]);
  });

  it('closes once a request has come through a proxy', async () => {
    const api = await openTestApi();
    await api.core.reachability.noteRequest({ 'x-forwarded-for': '192.0.2.1' });
    expect(api.core.accounts.visitors.mayCome).toBe(false);
    expect((await register(api, 'eve')).text).toContain('only invited people');
  });

  it.each([null, false])(
    'admits an invited address, and proves it, if allowRegistration is %s',
    async (allowRegistration) => {
      const api = await openTestApi({ ...REACHABLE, allowRegistration });
      const link = await invite(api, 'bea@example.org');
      expect((await register(api, 'eve', { link })).text).toContain('Your invitation is for bea@example.org');
      expect((await register(api, 'eve', { link: `${link}x`, email: 'bea@example.org' })).status).toBe(403);
      const bea = await register(api, 'bea', { link });
      expect(bea).toMatchObject({ isOffered: true, status: 200 });
      const { share, isOpenTo } = await createHistory(await api.user('ada'));
      expect((await share('bea@example.org')).errors).toEqual([]);
      expect(await isOpenTo(bea)).toBe(true);
    },
  );

  it('accepts an invitation once, also after its address has become free again', async () => {
    const api = await openTestApi(REACHABLE);
    const link = await invite(api, 'bea@example.org');
    const early = api.browser();
    await early.get(link);
    const bea = await register(api, 'bea', { link });
    await api.core.accounts.rename(bea.account, { email: 'other@example.org' }, 'user');
    expect((await api.browser().get(link)).text).toContain('has been used');
    const second = await register(api, 'eve', { email: 'bea@example.org', browser: early });
    expect(second).toMatchObject({ account: '', text: expect.stringContaining('has been used') });
  });

  it('ignores an invalid invitation where none is needed', async () => {
    const api = await openTestApi(OPEN);
    const browser = api.browser();
    browser.cookies.set('galaxyinvitation', 'expired');
    expect((await register(api, 'eve', { browser })).status).toBe(200);
  });

  it("rejects another node's invitation", async () => {
    const link = await invite(await openTestApi(REACHABLE), 'bea@example.org');
    expect((await register(await openTestApi(REACHABLE), 'bea', { link })).status).toBe(403);
  });

  it('admits the bearer of a running course’s link, and proves no address', async () => {
    const api = await openTestApi(REACHABLE);
    const admin = await api.user('root', { admin: true });
    const course = JSON.parse((await admin.post('/api/courses', { name: 'RNA-seq', end: '2999-01-01' })).text);
    expect((await register(api, 'bea', { link: course.join_url })).status).toBe(200);
    expect((await (await createHistory(admin)).share('bea@example.org')).errors).toHaveLength(1);
    const named = await admin.put(`/api/courses/${course.id}`, { trainers: ['bea@example.org'] });
    expect(named.text).toContain('has not proved');
  });
});

describe('an account without proof', () => {
  it('gets a share by its public name, which does not reveal its address, and by address once that is verified', async () => {
    const api = await openTestApi(OPEN);
    const eve = await register(api, 'eve');
    const { share, isOpenTo } = await createHistory(await api.user('ada'));
    expect((await share('eve@example.org')).errors).toEqual([expect.stringMatching(/not proved.*public name/)]);
    expect(await isOpenTo(eve)).toBe(false);
    expect((await share('eve')).users_shared_with).toEqual([{ id: 'eve', email: 'eve' }]);
    expect(await isOpenTo(eve)).toBe(true);
    await share();
    await api.core.accounts.admission.setVerified(eve.account);
    expect((await share('eve@example.org')).errors).toEqual([]);
  });

  it('includes a user who has changed a proved address', async () => {
    const api = await openTestApi(REACHABLE);
    const eve = await api.user('eve');
    await eve.put(`/api/users/${eve.account}/information/inputs`, { email: 'head@example.org' });
    const { share } = await createHistory(await api.user('ada'));
    expect((await share('head@example.org')).errors).toEqual([expect.stringContaining('not proved')]);
    await expect(api.core.accounts.grantAdmin(eve.account)).rejects.toMatchObject({
      code: 'accounts/unverified-admin',
    });
  });

  it('is marked where an administrator chooses users by address', async () => {
    const api = await openTestApi(OPEN);
    await register(api, 'eve');
    const admin = await api.user('root', { admin: true });
    const { text } = await admin.get('/admin/create_group');
    expect(text).toContain('"eve@example.org (address not proved)"');
    expect(text).toContain('"root@example.org"');
    const { rows } = JSON.parse((await admin.get('/admin/users_list?sort_by=email')).text);
    expect(rows).toMatchObject([{ status: 'unproved' }, { status: 'ok' }]);
  });

  it("is not one of the institution's users", async () => {
    const api = await openTestApi(OPEN);
    const policy = {
      ...createShareableItemDeps(api.core).community,
      rolesOf: () => new Set(['server']),
      isInstitutionRole: () => true,
    };
    const counts = async ({ account }: TestUser) =>
      isInAudience({ view: await api.core.log.view(account) }, 'owner', { audience: 'server' }, policy);
    expect([await counts(await register(api, 'eve')), await counts(await api.user('ada'))]).toEqual([false, true]);
  });

  it('has only the file sources of its groups', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'sources-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const source = (id: string) => ({ id, label: id, doc: '', uriRoot: `gxfiles://${id}`, folder });
    const sources = [source('all'), { ...source('lab'), groups: ['lab'] }] as NodeOptions['uploads.fileSources'];
    const api = await openTestApi({ ...OPEN, 'uploads.fileSources': sources });
    const [eve, admin] = [await register(api, 'eve'), await api.user('root', { admin: true })];
    await admin.post('/api/groups', { name: 'lab', user_ids: [eve.account] });
    expect((await eve.get('/api/remote_files/plugins')).body.map(({ id }) => id)).toEqual(['lab']);
    expect((await eve.get('/api/remote_files?target=gxfiles://all')).text).toContain('address is proved');
  });
});

it('an account from before the node was reachable keeps its access, and is listed', async () => {
  const api = await openTestApi({ allowRegistration: true });
  const [old, ada] = [await register(api, 'old'), await api.user('ada')];
  await api.core.reachability.noteRequest({ via: 'proxy' });
  const eve = await register(api, 'eve');
  const gone = await register(api, 'gone');
  expect((await gone.delete(`/api/users/${gone.account}`)).status).toBe(200);
  expect((await (await createHistory(ada)).share('old@example.org')).errors).toEqual([]);
  expect((await createUnprovedUserCommands(api.core)['user-unproved']()).users).toEqual([
    { id: old.account, email: 'old@example.org', keepsAccess: true },
    { id: eve.account, email: 'eve@example.org', keepsAccess: false },
  ]);
});
