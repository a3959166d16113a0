import { hash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { hashApiKey } from '../../../node/accounts/auth/api-keys.js';
import { getInstitutionRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';
import { runLocalOnlyCommand } from '../../support/placement-scene.js';

/** Time for a change to reach all nodes: longer than any node uses its copy of a log without refreshing it. */
const PROPAGATION_MS = 11_000;

async function person(scene: SimScenarioDriver, name: string, node: NodeMachine, isAdmin = false) {
  const { world } = scene;
  const user = await scene.user(name, node);
  const id = user.account as string;
  const key = await world.until(node.ask(({ accounts }) => accounts.keys.create(id)));
  if (isAdmin) await world.until(node.ask(({ accounts }) => accounts.grantAdmin(id)));
  const client = (at?: NodeMachine) => {
    const send = (method: string, path: string, body?: object) =>
      world.until((scene.web as SimHttpServers).call(method, path, { key, body, at }));
    return {
      status: async (...request: Parameters<typeof send>) => (await send(...request)).status,
      async ok<T = { id: string }>(...request: Parameters<typeof send>): Promise<T> {
        const { status, body } = await send(...request);
        expect(status, `${name}: ${request[0]} ${request[1]}: ${JSON.stringify(body)}`).toBeLessThan(300);
        return body as T;
      },
    };
  };
  return { user, id, key, at: client, ...client() };
}
type Person = Awaited<ReturnType<typeof person>>;

/** Uppsala has an administrator, two users and a library for their role. Freiburg has an administrator too. */
async function setUp(scene: SimScenarioDriver) {
  const [uppsala, freiburg, lyon] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
  const admin = await person(scene, 'grace', uppsala, true);
  const [ada, ben] = [await person(scene, 'ada', uppsala), await person(scene, 'ben', uppsala)];
  const host = await person(scene, 'hanna', freiburg, true);
  const role = await admin.ok('POST', '/api/roles', { name: 'lab', description: 'lab', user_ids: [ada.id, ben.id] });
  const created = await admin.ok<{ id: string; root_folder_id: string }>('POST', '/api/libraries', { name: 'Cohort' });
  const [library, root] = [`/api/libraries/${created.id}`, created.root_folder_id];
  await admin.ok('POST', `${library}/permissions`, { 'access_ids[]': [role.id], 'add_ids[]': [role.id] });
  const add = async (who: Person, text: string, folder = root) =>
    (await who.ok('POST', `/api/folders/${folder}/contents`, { from_hda_id: await scene.dataset(who.user, text) })).id;
  const upload = (who: Person, text: string) => {
    const elements = [{ src: 'pasted', paste_content: text, ext: 'txt' }];
    const targets = [{ destination: { type: 'library_folder', library_folder_id: root }, elements }];
    return who.ok('POST', '/api/tools/fetch', { history_id: getFirstHistoryId(who.user), targets });
  };
  const textsFor = async (who: Person) => {
    await scene.world.pass(PROPAGATION_MS);
    expect(await who.ok('GET', '/api/libraries')).toMatchObject([{ id: created.id }]);
    const texts: string[] = [];
    for (const { id, type } of await who.ok<{ id: string; type: string }[]>('GET', `${library}/contents`)) {
      if (type === 'file') texts.push(await who.ok('GET', `/api/datasets/${id}/display?to_ext=data`));
    }
    return texts.sort().join('');
  };
  const command = (node: NodeMachine, name: string, args: Record<string, unknown>) =>
    scene.world.until(node.command(name, args));
  const first = await add(admin, 'a\n');
  await scene.world.pass(PROPAGATION_MS);
  return {
    scene,
    uppsala,
    freiburg,
    lyon,
    admin,
    ada,
    ben,
    host,
    library,
    root,
    first,
    add,
    upload,
    textsFor,
    command,
  };
}

function play(script: (fixture: Awaited<ReturnType<typeof setUp>>) => Promise<void>): Promise<void> {
  return runSimScenario({ nodes: 4, hasWeb: true, play: async (scene) => script(await setUp(scene)) });
}

describe('an administrator', () => {
  it('can administer only the node that granted the right, even while hosted on another', () =>
    play(async ({ scene, uppsala, freiburg, admin, ada }) => {
      await scene.rehome(admin.user, freiburg);
      await scene.rehome(ada.user, freiburg);
      await admin.at(uppsala).ok('POST', '/api/groups', { name: 'staff' });
      expect(await admin.at(uppsala).status('GET', '/api/histories')).toBe(200);
      expect(await admin.at(freiburg).status('GET', '/api/groups')).toBe(403);
      expect(await ada.at(uppsala).status('GET', '/api/groups')).toBe(403);

      scene.world.coordinator.kill();
      await scene.world.pass(30_000);
      expect(await admin.at(uppsala).ok('GET', '/api/users')).toHaveLength(3);
      expect(await admin.at(uppsala).ok('DELETE', `/api/users/${ada.id}`)).toMatchObject({ deleted: true });
      await admin.at(uppsala).ok('POST', `/api/users/deleted/${ada.id}/undelete`);
      const reconnect = scene.cutOff(uppsala);
      await scene.world.pass(30_000);
      expect(await admin.at(uppsala).status('GET', '/api/groups')).toBe(503);
      reconnect();
      await scene.restart(scene.world.coordinator);
      await scene.world.pass(60_000);

      await admin.at(uppsala).ok('GET', '/api/groups');
      await admin.ok('DELETE', `/api/users/${admin.id}/api_key`);
      expect(await admin.at(uppsala).status('GET', '/api/groups')).toBe(401);
    }));

  it('cannot use a key whose revocation has reached only the directory', () =>
    play(async ({ scene, uppsala, freiburg, admin }) => {
      await scene.rehome(admin.user, freiburg);
      await admin.at(uppsala).ok('GET', '/api/groups');
      const revocation = { account: admin.id, hash: hashApiKey(admin.key), revoked: true };
      await scene.world.until(freiburg.ask(() => freiburg.services.core.neighbours.directory.putKey(revocation)));
      expect(await admin.at(uppsala).status('GET', '/api/groups')).toBe(401);
    }));

  it('can sign in and out at the administered node while hosted on another', () =>
    play(async ({ scene, uppsala, freiburg, admin, command }) => {
      await scene.rehome(admin.user, freiburg);
      const credentials = { login: 'grace', password: 'a new password' };
      await command(uppsala, 'user-passwd', credentials);
      const visit = '0'.repeat(32);
      const cookies = new Map([['galaxyvisit', visit]]);
      const browser = (scene.web as SimHttpServers).browser(uppsala, cookies);
      const send = (...request: Parameters<typeof browser>) => scene.world.until(browser(...request));
      const session_csrf_token = hash('sha256', `galaxy visit ${visit}`).slice(0, 32);
      const { text } = await send('POST', '/user/login', {
        body: { ...credentials, session_csrf_token, redirect: '/admin' },
      });
      expect(JSON.parse(text)).toMatchObject({ redirect: '/admin' });
      expect(JSON.parse((await send('GET', '/admin/users_list')).text)).toMatchObject({ rows_total: 3 });
      expect(await send('GET', '/api/histories', { referer: 'http://localhost/admin/users' })).toMatchObject({
        status: 200,
      });
      expect(await send('GET', '/api/histories')).toMatchObject({ status: 410 });

      const session = cookies.get('galaxysession') as string;
      expect(await send('GET', '/user/logout')).toMatchObject({ status: 200 });
      cookies.set('galaxysession', session);
      expect(await send('GET', '/admin/users_list')).toMatchObject({ status: 403 });
    }));

  it("can manage the institution's users on any home node, but no other users", () =>
    play(async ({ scene, uppsala, freiburg, lyon, admin, ada, host, command }) => {
      await scene.rehome(ada.user, freiburg);
      const onAda = (name: string, args = {}) => command(uppsala, name, { login: 'ada', ...args });
      expect(await command(uppsala, 'user-list', { search: null, all: false })).toMatchObject({ total: 3 });
      expect(await onAda('user-show')).toMatchObject({ roles: ['lab'] });
      expect(await onAda('user-quota', { amount: '1GB' })).toMatchObject({ quotaBytes: expect.any(Number) });
      expect(await onAda('user-disable', { disabled: true })).toMatchObject({ state: 'disabled' });
      expect(await ada.status('GET', '/api/histories')).toBe(401);
      await onAda('user-disable', { disabled: false });
      await onAda('user-passwd', { password: 'a new password' });
      const attempt = { login: 'ada', password: 'a new password', from: 'test' };
      await scene.world.until(freiburg.ask(({ accounts }) => accounts.signIn(attempt)));
      expect(await onAda('user-link')).toHaveProperty('url');
      await admin.ok('POST', `/api/users/${ada.id}/api_key?keep_existing=true`);
      await admin.ok('POST', `/api/users/${ada.id}/api_key?keep_existing=true`);
      const [newest] = (await admin.ok('GET', `/api/users/${ada.id}/api_keys`)) as unknown as { id: string }[];
      expect(await admin.status('DELETE', `/api/users/${ada.id}/api_keys/${newest?.id}`)).toBe(204);
      expect(await onAda('user-passwd', { password: 'a new password' })).toEqual({ changed: true, validKeys: 2 });

      expect(await host.status('GET', `/api/users/${ada.id}/api_key`)).toBe(403);
      expect(await host.status('PUT', `/api/users/${ada.id}/password/inputs`, { password: 'another one' })).toBe(403);
      const fromLyon = lyon.ask(({ accounts }) => accounts.remote.send(ada.id, { type: 'disable', disabled: true }));
      await expect(scene.world.until(fromLyon)).rejects.toMatchObject({ code: 'accounts/other-institution' });

      await scene.world.pass(PROPAGATION_MS);
      freiburg.kill();
      await scene.world.pass(60_000);
      expect(await onAda('user-revoke')).toMatchObject({ keys: 2 });
      await scene.restart(freiburg);
    }));

  it("sees a quota's users on any home node, while a host cannot set their quota", () =>
    play(async ({ scene, freiburg, admin, ada, ben, command }) => {
      const in_users = [ada.id, ben.id];
      const quota = await admin.ok('POST', '/api/quotas', { name: 'lab', description: '', amount: '1GB', in_users });
      await scene.rehome(ada.user, freiburg);
      const users = in_users.map((id) => ({ user: { id } }));
      expect(await admin.ok('GET', `/api/quotas/${quota.id}`)).toMatchObject({ users });
      await expect(command(freiburg, 'user-quota', { login: 'ada', amount: '5GB' })).rejects.toThrow(
        'another institution',
      );
    }));

  it('acts for an own user with run_as in the body, and for nobody at another home', () =>
    play(async ({ scene, freiburg, admin, ada, ben, host }) => {
      await scene.rehome(ada.user, freiburg);
      expect(await admin.ok('POST', '/api/histories', { run_as: ben.id })).toMatchObject({ user_id: ben.id });
      expect(await admin.status('POST', '/api/groups', { name: 'lab', run_as: ben.id })).toBe(403);
      expect(await host.status('POST', '/api/histories', { run_as: ada.id })).toBe(403);
      const byQuery = await admin.status('POST', `/api/histories?run_as=${ada.id}`, {});
      expect(byQuery).not.toBe(200);
      expect(await admin.status('POST', '/api/histories', { run_as: ada.id })).toBe(byQuery);
    }));

  it('cannot act for a local-only user through the coordinator with run_as in the body', () =>
    play(async ({ scene, uppsala, admin, ben }) => {
      await runLocalOnlyCommand(scene, uppsala, ben.user, true);
      await scene.world.pass(PROPAGATION_MS);
      expect(await admin.status('POST', '/api/histories', { run_as: ben.id })).toBe(403);
      await admin.at(uppsala).ok('POST', '/api/histories', { run_as: ben.id });
      await runLocalOnlyCommand(scene, uppsala, ben.user, false);
    }));

  it("cannot change a hosted user's external identities through run_as", () =>
    play(async ({ scene, freiburg, admin, ada, ben, host }) => {
      await scene.rehome(ada.user, freiburg);
      for (const [method, path] of [
        ['POST', '/authnz/campus/login'],
        ['DELETE', '/authnz/campus/disconnect'],
      ] as const) {
        expect(await host.status(method, `${path}?run_as=${ada.id}`)).toBe(403);
        // For a user of the administrator's own institution, the request gets as far as the unknown provider.
        expect(await admin.status(method, `${path}?run_as=${ben.id}`)).toBe(404);
      }
    }));
});

describe("a host's administrator", () => {
  const rejection = { code: 'accounts/other-institution' };

  it("cannot impersonate a hosted user, change the account or read its data until the user's institution has left", () =>
    play(async ({ scene, uppsala, freiburg, ada, host, library, command }) => {
      const dataset = await scene.dataset(ada.user);
      await scene.rehome(ada.user, freiburg);
      const user = `/api/users/${ada.id}`;
      for (const [path, body] of [
        [user, { username: 'ada' }],
        [`${user}/theme/blue`, {}],
        [`${user}/favorites/tools`, { object_id: 'cat1' }],
        [`${user}/permissions/inputs`, {}],
        [`${user}/custom_builds/mine`, { name: 'mine', 'len|type': 'text', 'len|value': 'chr1 10' }],
        [`/api/datasets/${dataset}/permissions`, { action: 'remove_restrictions' }],
      ] as const) {
        expect(await host.status('PUT', path, body), path).toBe(403);
        await ada.ok('PUT', path, body);
      }
      for (const name of ['user-delete', 'user-passwd', 'user-link', 'user-verify', 'user-revoke']) {
        const args = { login: 'ada', yes: true, password: 'a new password', identities: true };
        await expect(command(freiburg, name, args), name).rejects.toMatchObject(rejection);
      }
      await ada.ok('GET', library);
      expect(await host.status('GET', `${library}?run_as=${ada.id}`)).toBe(403);

      const { accounts } = freiburg.parts;
      const run = <T>(work: () => Promise<T>) => scene.world.until(freiburg.ask(work));
      const { session } = await run(() => accounts.openSession(host.id));
      await expect(run(() => freiburg.services.domain.impersonations.begin(session, ada.id))).rejects.toMatchObject(
        rejection,
      );
      // Version 0.2.0 issued impersonation sessions for hosted users.
      const actor = { account: host.id, session: session.id, issuedAt: session.issuedAt, impersonation: dataset };
      const { token } = await run(() => accounts.openSession(ada.id, actor));
      expect(await run(() => accounts.sessionOf(token))).toBeUndefined();

      await scene.drain(uppsala);
      await scene.world.pass(60_000);
      await host.ok('GET', `${library}?run_as=${ada.id}`);
      expect(await run(() => accounts.sessionOf(token))).toBeDefined();
    }));

  it('can disable and re-enable a hosted user, but cannot purge the account or re-enable one that others disabled', () =>
    play(async ({ scene, freiburg, admin, ada, host, command }) => {
      await scene.rehome(ada.user, freiburg);
      const [user, undelete] = [`/api/users/${ada.id}`, `/api/users/deleted/${ada.id}/undelete`];
      await host.ok('DELETE', user);
      expect(await ada.status('GET', '/api/histories')).toBe(401);
      expect(await host.status('DELETE', `${user}?purge=true`)).toBe(403);
      await host.ok('POST', undelete);
      await ada.ok('GET', '/api/histories');

      for (const disablers of [[admin], [ada], [admin, host], [host, admin]]) {
        for (const who of disablers) await who.ok('DELETE', user);
        expect(await host.status('POST', undelete)).toBe(403);
        await expect(command(freiburg, 'user-disable', { login: 'ada', disabled: false })).rejects.toMatchObject(
          rejection,
        );
        await admin.ok('POST', undelete);
      }
    }));
});

describe('a library', () => {
  it('rejects additions at a host once the permission is withdrawn, and keeps the earlier ones', () =>
    play(async ({ scene, freiburg, admin, ada, ben, library, root, add, textsFor }) => {
      await scene.rehome(ada.user, freiburg);
      await add(ada, 'b\n');
      await admin.ok('POST', `${library}/permissions`, { 'add_ids[]': [ben.id] });
      expect(await textsFor(ben)).toBe('a\nb\n');
      expect(await ada.status('POST', `/api/folders/${root}`, { name: 'late' })).toBe(403);
    }));

  it.each(['drained', 'crashed'])("is listed, read and added to after the institution's last node has %s", (how) =>
    play(async ({ scene, uppsala, freiburg, lyon, admin, ada, ben, root, add, upload, textsFor }) => {
      const outsider = await person(scene, 'otto', lyon);
      await scene.rehome(ada.user, freiburg);
      await scene.rehome(ben.user, lyon);
      if (how === 'drained') await scene.drain(uppsala);
      else uppsala.kill();
      await scene.world.pass(60_000);
      const folder = await ben.ok('POST', `/api/folders/${root}`, { name: 'inner' });
      const added = await add(ben, 'b\n', folder.id);
      await upload(ben, 'c\n');
      await scene.world.pass(PROPAGATION_MS);
      await add(ada, 'd\n', folder.id);
      for (const who of [ada, ben, admin]) expect(await textsFor(who)).toBe('a\nb\nc\nd\n');
      expect(await outsider.ok('GET', '/api/libraries')).toEqual([]);
      expect(await outsider.status('GET', `/api/datasets/${added}`)).toBe(403);
      expect(await ben.status('DELETE', `/api/libraries/datasets/${added}`)).toBe(403);
      await admin.ok('DELETE', `/api/libraries/datasets/${added}`);
      expect(await textsFor(ada)).toBe('a\nc\nd\n');
      if (how === 'crashed') await scene.restart(uppsala);
    }),
  );

  it("is copied to the institution's log, and changed by its administrators but not by a host's", () =>
    play(async ({ scene, uppsala, freiburg, lyon, admin, ada, ben, host, library, first, add, textsFor }) => {
      const recordIn = async (log: string, id: string) =>
        (await scene.world.until(uppsala.ask((parts) => parts.log.view(log)))).get('dataset', id);
      expect(await recordIn(getInstitutionRoleGroupQuotaLogId('Uppsala'), first)).toMatchObject({ purged: false });
      await scene.rehome(admin.user, freiburg);
      await scene.rehome(ben.user, lyon);
      expect(await host.status('PATCH', library, { name: 'Ours' })).toBe(403);
      await admin.at(uppsala).ok('PATCH', library, { name: 'Second' });
      await admin.at(freiburg).ok('PATCH', library, { name: 'Third' });
      await add(ada, 'b\n');
      await add(ben, 'c\n');
      expect(await textsFor(ada)).toBe('a\nb\nc\n');
      expect(await ben.ok('GET', library)).toMatchObject({ name: 'Third' });

      const original = [...ben.user.memory.uploads.keys()].at(-1);
      await ben.ok('PUT', `/api/datasets/${original}/permissions`, { action: 'make_private' });
      await admin.at(uppsala).ok('DELETE', `${library}/contents/${first}?purge=true`);
      expect(await textsFor(ada)).toBe('b\n');
      await scene.world.pass(6 * 60_000);
      await admin.at(uppsala).ok('POST', `${library}/permissions`, { 'access_ids[]': [ada.id] });
      for (const log of [admin.id, getInstitutionRoleGroupQuotaLogId('Uppsala')])
        expect(await recordIn(log, first)).toMatchObject({ purged: true });
      const { id } = await admin.at(uppsala).ok('POST', '/api/libraries', { name: 'Open' });
      await scene.world.pass(PROPAGATION_MS);
      expect(await ben.ok('GET', '/api/libraries')).toMatchObject([{ id }]);
    }));

  it("keeps items added during its creator's erasure, and items added by an erased user", () =>
    play(async ({ scene, uppsala, freiburg, admin, ada, ben, root, add, upload, textsFor, command }) => {
      await scene.rehome(admin.user, freiburg);
      await scene.rehome(ben.user, freiburg);
      const from_hda_id = await scene.dataset(ben.user, 'b\n');
      scene.forget(admin.user);
      let isErased = false;
      const erasing = uppsala.command('user-erase', { login: 'grace', yes: true, librariesTo: 'ada' }).finally(() => {
        isErased = true;
      });
      let expected = 'a\n';
      for (; !isErased; await scene.world.pass(20)) {
        await ben.ok('POST', `/api/folders/${root}/contents`, { from_hda_id });
        expected += 'b\n';
      }
      await erasing;
      expect(await textsFor(ben)).toBe(expected);

      await add(ben, 'c\n');
      await upload(ben, 'd\n');
      scene.forget(ben.user);
      await command(uppsala, 'user-erase', { login: 'ben', yes: true, wait: true });
      await scene.world.pass(120_000);
      expect(await textsFor(ada)).toBe(`${expected}c\nd\n`);
    }));
});
