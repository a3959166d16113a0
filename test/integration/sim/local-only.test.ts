import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  getFirstHistoryId,
  runSimScenario,
  type SimScenario,
  type SimScenarioDriver,
} from '../../sim/mutations/scenario.js';
import {
  createSimApiClient,
  listAccountLogHolders,
  listFileHolders,
  REPOSITORY_HOLDER_NAME,
  runLocalOnlyCommand,
  storeFile,
} from '../../support/placement-scene.js';

/** The nodes of the institution Uppsala. */
const INSIDE = ['Delft', 'Uppsala'];
const play = (script: SimScenario['play'], more: Partial<SimScenario> = {}) =>
  runSimScenario({ nodes: 4, setups: { Delft: { institution: 'Uppsala' } }, play: script, ...more });

async function localUser(scene: SimScenarioDriver) {
  const home = scene.node('Uppsala');
  const anna = await scene.user('anna', home);
  await runLocalOnlyCommand(scene, home, anna, true);
  const file = await storeFile(scene, anna, 'genome of a patient\n');
  await scene.world.pass(10_000);
  return { home, anna, file };
}

describe('a local-only account', () => {
  it('is replicated only within its institution, counts those copies as safe, and fails over there', () =>
    play(
      async (scene) => {
        const { home, anna, file } = await localUser(scene);
        expect([await listAccountLogHolders(scene, anna), listFileHolders(scene, file)]).toEqual([INSIDE, INSIDE]);
        expect(home.isAllSafe).toBe(true);
        const sibling = scene.node('Delft');
        expect(await scene.world.until(sibling.services.domain.judges.isNeeded(file.blob))).toBe(true);
        const request = await createSimApiClient(scene, anna);
        const { body } = await request('POST', '/api/histories', home, { name: 'last' });
        home.kill();
        await scene.world.pass(15_000);
        expect((await scene.result(anna, file.dataset)).text).toBe('genome of a patient\n');
        expect((await request('GET', `/api/histories/${(body as { id: string }).id}`, sibling)).status).toBe(200);
        expect(await listAccountLogHolders(scene, anna)).toEqual(['Delft']);
        await scene.restart(home);
        await runLocalOnlyCommand(scene, sibling, anna, false);
      },
      {
        hasWeb: true,
        setups: { Uppsala: { options: { 'replication.copies': 1 } }, Delft: { institution: 'Uppsala' } },
      },
    ));

  it('is not shown as safe while its copies are all in one shared folder', async () => {
    const share = mkdtempSync(join(tmpdir(), 'galaxy-share-'));
    onTestFinished(() => rmSync(share, { recursive: true }));
    const options = { 'replication.copies': 1, 'storage.sharedFolder': share };
    await play(
      async (scene) => {
        const { home, anna, file } = await localUser(scene);
        const { replication } = home.parts;
        expect(listFileHolders(scene, file)).toEqual(INSIDE);
        expect(replication.shownStatus()).toMatchObject({
          safe: { blobs: 0 },
          atRisk: { blobs: 0 },
          localOnly: { blobs: 1 },
        });
        const view = await scene.world.until(home.parts.log.view(anna.account as string));
        const dataset = view.get('dataset', file.dataset);
        expect(dataset && (await scene.world.until(replication.durability(view, dataset))).state).toBe('at-risk');
        await runLocalOnlyCommand(scene, home, anna, false);
      },
      { setups: { Uppsala: { options }, Delft: { institution: 'Uppsala', options } } },
    );
  });

  it('is counted apart from the data at risk while its institution has too few nodes, unless one of them is down', () =>
    play(async (scene) => {
      const { home, anna, file } = await localUser(scene);
      anna.isLocalOnly = true;
      const shown = () => home.parts.replication.shownStatus();
      expect(shown()).toMatchObject({
        atRisk: { blobs: 0, bytes: 0, oldestAgeMs: 0 },
        logAtRisk: 0,
        localOnly: { blobs: 1, bytes: 'genome of a patient\n'.length, accounts: 1, nodes: 2 },
      });
      expect(scene.world.coordinator.running.peers().peers).toContainEqual(
        expect.objectContaining({ peerId: home.key.peerId, atRiskBytes: 0, localOnlyBytes: 20 }),
      );
      const sibling = scene.node('Delft');
      sibling.kill();
      await scene.world.pass(30_000);
      expect([shown().atRisk.blobs, shown().logAtRisk, shown().localOnly]).toEqual([1, 1, undefined]);
      await scene.restart(sibling);
      await runLocalOnlyCommand(scene, home, anna, false);
      anna.isLocalOnly = false;
      await scene.world.pass(10_000);
      await scene.untilSafe(anna, home);
      expect([listFileHolders(scene, file).length > 2, shown().localOnly]).toEqual([true, undefined]);
    }));

  it('recovers from a holder that was down while its home was restored from a backup', () =>
    play(async (scene) => {
      const { home, anna } = await localUser(scene);
      anna.isLocalOnly = true;
      const sibling = scene.node('Delft');
      const backup = home.backUp();
      const later = await storeFile(scene, anna, 'genome of another patient\n');
      await scene.world.pass(10_000);
      sibling.kill();
      scene.putBack(home, backup);
      home.rejoin();
      await scene.restart(home);
      await scene.untilAt(anna, home);
      await scene.restart(sibling);
      await scene.world.pass(30_000);
      expect((await scene.result(anna, later.dataset)).text).toBe('genome of another patient\n');
    }));

  it("has its outside copies fetched and erased, except other users' files, and can become a normal account again", () =>
    play(async (scene) => {
      const { world } = scene;
      const [home, host, absent] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
      const [anna, bob] = [await scene.user('anna', home), await scene.user('bob', host)];
      await scene.rehome(anna, host);
      const file = await storeFile(scene, anna, 'stored at the host\n');
      const common = await storeFile(scene, anna, 'common\n');
      await storeFile(scene, bob, 'common\n');
      await expect(runLocalOnlyCommand(scene, host, anna, true)).rejects.toMatchObject({
        code: 'placement/not-own-user',
      });
      await world.until(world.coordinator.running.rehome({ login: 'anna' }, home.key.peerId));
      await scene.untilAt(anna, home);
      await world.until(absent.stop());
      await runLocalOnlyCommand(scene, home, anna, true);
      await world.pass(30_000);
      expect((await runLocalOnlyCommand(scene, home, anna)).outside).toMatchObject([
        { name: 'the main repository', state: 'erased', sharedFiles: 1 },
        { name: 'Freiburg', state: 'erased', sharedFiles: 1 },
        { name: 'Lyon', state: 'unreachable' },
      ]);
      await scene.restart(home);
      await scene.restart(absent);
      await world.pass(30_000);
      expect([await listAccountLogHolders(scene, anna), listFileHolders(scene, file)]).toEqual([INSIDE, INSIDE]);
      expect(listFileHolders(scene, common)).toContain(REPOSITORY_HOLDER_NAME);

      await runLocalOnlyCommand(scene, home, anna, false);
      await world.pass(10_000);
      await scene.untilSafe(anna, home);
      expect(listFileHolders(scene, file)).toContain(REPOSITORY_HOLDER_NAME);
      await scene.rehome(anna, host);
    }));

  it('can be switched on and off while its home is elsewhere, but only by its institution', () =>
    play(
      async (scene) => {
        const { world } = scene;
        const [own, sibling, host] = [scene.node('Uppsala'), scene.node('Delft'), scene.node('Freiburg')];
        const [anna, admin] = [await scene.user('anna', own), await scene.user('bob', sibling)];
        await world.until(sibling.parts.accounts.grantAdmin(admin.account ?? ''));
        const [asAnna, admins] = [await createSimApiClient(scene, anna), await createSimApiClient(scene, admin)];
        await scene.rehome(anna, host);
        const file = await storeFile(scene, anna, 'stored at the host\n');
        const stranger = scene.node('Lyon').parts.accounts.remote;
        await expect(world.until(stranger.recall(anna.account ?? ''))).rejects.toMatchObject({
          code: 'placement/not-own-user',
        });
        world.coordinator.kill();
        await world.pass(5000);
        await expect(runLocalOnlyCommand(scene, own, anna, true)).rejects.toMatchObject({ code: 'directory/away' });
        await scene.restart(world.coordinator);
        await world.pass(30_000);
        const path = `/api/users/${anna.account}/placement`;
        expect((await admins('GET', path, sibling)).body).toMatchObject({ localOnly: false });

        expect(await runLocalOnlyCommand(scene, own, anna, true)).toMatchObject({ localOnly: true });
        expect(scene.homeOf(anna)?.name).toBe('Uppsala');
        await world.pass(60_000);
        expect([await listAccountLogHolders(scene, anna), listFileHolders(scene, file)]).toEqual([INSIDE, INSIDE]);

        expect((await admins('PUT', path, sibling, { localOnly: false })).body).toMatchObject({ localOnly: false });
        expect(JSON.stringify((await asAnna('GET', '/api/notifications', own)).body)).toContain('no longer local-only');
        await world.pass(10_000);
        expect(listFileHolders(scene, file)).toContain(REPOSITORY_HOLDER_NAME);
      },
      { hasWeb: true },
    ));

  it('does not leak through an administrator whose account is not local-only', () =>
    play(
      async (scene) => {
        const { home, anna, file } = await localUser(scene);
        const admin = await scene.user('bob', home);
        await scene.world.until(home.parts.accounts.grantAdmin(admin.account ?? ''));
        const request = await createSimApiClient(scene, admin);
        const history = getFirstHistoryId(anna);
        const copy = { source: 'hda', content: file.dataset };
        const attempts = async () =>
          [
            await request('POST', '/api/histories', home, { history_id: history }),
            await request('POST', `/api/histories/${getFirstHistoryId(admin)}/contents`, home, copy),
            await request('GET', `/api/histories/${history}/contents`, home),
            await request('GET', `/api/datasets/${file.dataset}`, home),
          ].map(({ status }) => status);
        expect(await attempts()).toEqual([403, 403, 403, 403]);
        const [job] = (await scene.world.until(home.parts.log.view(anna.account ?? ''))).list('job');
        expect((await request('GET', `/api/jobs/${job?.id}`, home)).status).toBe(200);
        expect((await request('GET', `/api/jobs/${job?.id}`)).status).toBe(403);
        for (const path of ['/api/jobs', `/api/jobs?user_id=${anna.account}`, '/api/histories?all=true']) {
          const [direct, proxied] = [await request('GET', path, home), await request('GET', path)];
          expect(JSON.stringify(direct.body), path).toContain(history);
          expect([proxied.status, JSON.stringify(proxied.body).includes(history)], path).toEqual([200, false]);
        }
        const user = `/api/users/${anna.account}`;
        for (const part of [
          'api_key',
          'api_key/detailed',
          'api_keys',
          'custom_builds',
          'favorites',
          'permissions/inputs',
        ]) {
          const path = `${user}/${part}`;
          const [direct, proxied] = [await request('GET', path, home), await request('GET', path)];
          expect([direct.status, proxied.status], part).toEqual([200, 403]);
        }
        expect((await request('POST', `${user}/api_key`)).status).toBe(403);
        const reset = `/admin/reset_user_password?id=${anna.account}`;
        expect([(await request('GET', reset, home)).status, (await request('GET', reset)).status]).toEqual([200, 403]);
        await request('PUT', `${user}/theme/lightblue`, home);
        const [direct, proxied] = [await request('GET', user, home), await request('GET', user)];
        expect(direct.body).toMatchObject({ preferences: { theme: 'lightblue' } });
        expect(proxied.body).toEqual({ ...(direct.body as object), preferences: {}, tags_used: [] });
        await runLocalOnlyCommand(scene, home, admin, true);
        expect(await attempts()).toEqual([200, 200, 200, 200]);
        await scene.world.pass(10_000);
        expect(listFileHolders(scene, file)).toEqual(['Uppsala']);
        for (const user of [anna, admin]) await runLocalOnlyCommand(scene, home, user, false);
      },
      { nodes: 3, setups: {}, hasWeb: true },
    ));

  it('has copies erased again after a draining holder without its log passes them on', () =>
    play(
      async (scene) => {
        const { world } = scene;
        const home = scene.node('Uppsala');
        const anna = await scene.user('anna', home);
        const files: { blob: string }[] = [];
        for (let number = 0; number < 12; number++) files.push(await storeFile(scene, anna, `file ${number}\n`));
        const holders = () => [...new Set(files.flatMap((file) => listFileHolders(scene, file)))];
        const withLog = await listAccountLogHolders(scene, anna);
        const leaver = scene.node(holders().find((name) => !withLog.includes(name)) ?? 'a holder without the log');
        await world.until(leaver.stop());
        await runLocalOnlyCommand(scene, home, anna, true);
        await world.pass(30_000);
        expect(holders()).toEqual(['Uppsala']);
        await world.until(home.stop());
        await scene.restart(leaver);
        await world.pass(10_000);
        await scene.drain(leaver);
        expect(holders()).toContain(REPOSITORY_HOLDER_NAME);
        await scene.restart(home);
        await world.pass(30_000);
        expect(holders()).toEqual(['Uppsala']);
        const { outside } = await runLocalOnlyCommand(scene, home, anna);
        expect(outside?.filter(({ state }) => state !== 'erased')).toMatchObject([{ state: 'left' }]);
        await runLocalOnlyCommand(scene, home, anna, false);
      },
      { setups: {} },
    ));

  it('lets its home drain only when another node of the institution has the data', () =>
    play(async (scene) => {
      const { world } = scene;
      const { home, anna, file } = await localUser(scene);
      const sibling = scene.node('Delft');
      await world.until(sibling.stop());
      const later = await storeFile(scene, anna, 'stored while the sibling is off\n');
      await world.pass(20_000);
      const plan = await world.until(home.ask(async ({ neighbours }) => neighbours.now.leaving?.plan(undefined)));
      expect(plan).toMatchObject({ possible: false, reasons: [expect.stringContaining('local-only')] });
      await scene.drain(home, async () => {
        await world.pass(120_000);
        expect(world.coordinator.parts.registry.get(home.key.peerId)?.record.state).toBe('draining');
        await scene.restart(sibling);
      });
      expect([
        await listAccountLogHolders(scene, anna),
        listFileHolders(scene, file),
        listFileHolders(scene, later),
      ]).toEqual([['Delft'], ['Delft'], ['Delft']]);
      await runLocalOnlyCommand(scene, sibling, anna, false);
    }));

  it('gets a copy again that its other node has lost, and the dry run agrees with the drain', () =>
    play(async (scene) => {
      const { world } = scene;
      const { home, anna, file } = await localUser(scene);
      const sibling = scene.node('Delft');
      const plan = await world.until(home.ask(async ({ neighbours }) => neighbours.now.leaving?.plan(undefined)));
      expect(plan).toMatchObject({ possible: true, unique: { blobs: 0 }, lacking: { blobs: 0 } });
      expect(await world.until(sibling.parts.blobs.remove(file.blob, async () => true))).toBe(true);
      await scene.drain(home);
      expect(listFileHolders(scene, file)).toEqual(['Delft']);
      await runLocalOnlyCommand(scene, sibling, anna, false);
    }));

  it('blocks the drain receipt of a node that has the only reachable copy', () =>
    play(async (scene) => {
      const { world } = scene;
      const { home, anna, file } = await localUser(scene);
      const sibling = scene.node('Delft');
      await world.until(home.stop());
      await scene.drain(sibling, async () => {
        await world.pass(120_000);
        expect(world.coordinator.parts.registry.get(sibling.key.peerId)?.record.state).toBe('draining');
        await scene.restart(home);
      });
      expect([await listAccountLogHolders(scene, anna), listFileHolders(scene, file)]).toEqual([
        ['Uppsala'],
        ['Uppsala'],
      ]);
      await runLocalOnlyCommand(scene, home, anna, false);
    }));

  it('has its shared items listed only for those who may open them', () =>
    play(
      async (scene) => {
        const { home, anna } = await localUser(scene);
        const bob = await scene.user('bob', home);
        const [asAnna, asBob] = [await createSimApiClient(scene, anna), await createSimApiClient(scene, bob)];
        const id = getFirstHistoryId(anna);
        await asAnna('PUT', `/api/histories/${id}/publish`, home, {});
        const share = () => asAnna('PUT', `/api/histories/${id}/share_with_users`, home, { user_ids: [bob.account] });
        expect((await share()).body).toMatchObject({
          users_shared_with: [],
          errors: [expect.stringContaining('local-only')],
        });
        const lists = async () => [
          (await asBob('GET', '/api/histories/published', home)).body,
          (await asBob('GET', '/api/histories/shared_with_me', home)).body,
        ];
        expect(await lists()).toEqual([[], []]);
        await runLocalOnlyCommand(scene, home, bob, true);
        await share();
        expect(await lists()).toMatchObject([[{ id }], [{ id }]]);
        await runLocalOnlyCommand(scene, home, bob, false);
        expect(await lists()).toEqual([[], []]);
        await runLocalOnlyCommand(scene, home, anna, false);
      },
      { nodes: 3, setups: {}, hasWeb: true },
    ));

  it('has its jobs offloaded only within its institution, even if the allow-lists omit that institution', () => {
    const lists = { 'replication.maySendTo': ['Lyon'], 'replication.mayHoldFrom': ['Lyon'] };
    const tools = [{ id: 'caller' }];
    const setups = {
      Uppsala: { tools, options: { ...lists, 'jobs.offload': true, 'jobs.slots': 1 } },
      Lyon: { tools, options: { 'jobs.lend': true } },
      Delft: { tools, institution: 'Uppsala', options: { ...lists, 'jobs.lend': true } },
    };
    return play(
      async (scene) => {
        const { home, anna, file } = await localUser(scene);
        const jobs = [];
        for (let count = 0; count < 30; count += 1) jobs.push(await scene.run(anna, 'caller', file.dataset));
        for (const { output } of jobs) expect((await scene.result(anna, output)).state).toBe('ok');
        const view = await scene.world.until(home.parts.log.view(anna.account ?? ''));
        const lenders = [...view.list('job')].flatMap(({ attempts }) => attempts[1]?.lender ?? []);
        expect(new Set(lenders)).toEqual(new Set(['Uppsala']));
        expect([await listAccountLogHolders(scene, anna), listFileHolders(scene, file)]).toEqual([INSIDE, INSIDE]);
        await runLocalOnlyCommand(scene, home, anna, false);
      },
      { setups },
    );
  });

  it('is explained to its user, and is not proxied or shared', () =>
    play(
      async (scene) => {
        const { world } = scene;
        const { home, anna, file } = await localUser(scene);
        const bob = await scene.user('bob', home);
        const [asAnna, asBob] = [await createSimApiClient(scene, anna), await createSimApiClient(scene, bob)];
        const explanation = /stay at Uppsala.*No other node has a copy/;
        expect((await asAnna('GET', '/api/node/placement', home)).body).toMatchObject({
          localOnly: true,
          explanation: expect.stringMatching(explanation),
        });
        expect(JSON.stringify((await asAnna('GET', '/api/notifications', home)).body)).toMatch(explanation);
        expect(await asAnna('GET', '/api/histories')).toMatchObject({
          status: 403,
          body: { err_msg: expect.stringContaining('local-only') },
        });
        await asAnna('PUT', `/api/histories/${getFirstHistoryId(anna)}/publish`, home, {});
        expect((await asBob('GET', `/api/datasets/${file.dataset}`)).status).toBe(403);
        expect((await asBob('POST', '/api/histories', home, { history_id: getFirstHistoryId(anna) })).status).toBe(403);

        // Another user's file is replicated as usual, although the local-only account has the same content.
        await storeFile(scene, bob, 'genome of a patient\n');
        expect(listFileHolders(scene, file)).toContain(REPOSITORY_HOLDER_NAME);

        const path = `/api/users/${anna.account}/placement`;
        expect((await asAnna('PUT', path, home, { localOnly: false })).status).toBe(403);
        await world.until(home.parts.accounts.grantAdmin(bob.account ?? ''));
        expect((await asBob('PUT', path, home, { localOnly: 'no' })).status).toBe(400);
        expect((await asBob('PUT', path, home, { localOnly: false })).body).toMatchObject({ localOnly: false });
      },
      { nodes: 3, setups: {}, hasWeb: true },
    ));
});
