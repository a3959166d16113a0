/** A node whose knowledge is old: it was off for months, was revoked, or has missed a new member. */
import { expect, it } from 'vitest';
import { hashApiKey } from '../../../node/accounts/auth/api-keys.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';
import { createSimApiClient, runLocalOnlyCommand } from '../../support/placement-scene.js';

const DAY_MS = 86_400_000;
const SETTLE_MS = 20_000;

/** Gives Uppsala a user with a published history, and a local-only user. */
async function setUp(scene: SimScenarioDriver) {
  const { world } = scene;
  const home = scene.node('Uppsala');
  const [ada, lena] = [await scene.user('ada', home), await scene.user('lena', home)];
  await runLocalOnlyCommand(scene, home, lena, true);
  const [asAda, asLena] = [await createSimApiClient(scene, ada), await createSimApiClient(scene, lena)];
  const history = `/api/histories/${getFirstHistoryId(ada)}`;
  await asAda('PUT', `${history}/publish`, home, {});
  await world.pass(10_000);
  const getStatuses = async () => ({
    visitor: (await world.until((scene.web as SimHttpServers).browser(home)('GET', history))).status,
    owner: (await asAda('GET', '/api/histories', home)).status,
    localOnly: (await asLena('GET', '/api/histories', home)).status,
  });
  return { home, lena, getStatuses };
}

async function getStatus({ world }: SimScenarioDriver, node: NodeMachine) {
  return (await world.until(node.command('status'))) as NodeStatusReport;
}

it('a node that returns after 150 days serves only local-only users until it has joined again', () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const { coordinator } = world;
      const { home, lena, getStatuses } = await setUp(scene);
      const others = [coordinator, scene.node('Freiburg')];
      home.kill();
      // The others renew their credentials half way.
      for (const days of [80, 150]) {
        for (const machine of others) machine.kill();
        for (const machine of [home, ...others]) machine.calendar.offsetMs = days * DAY_MS;
        for (const machine of others) await scene.restart(machine);
        await world.pass(SETTLE_MS);
      }
      await scene.restart(home);
      await world.pass(SETTLE_MS);
      expect(await getStatuses()).toEqual({ visitor: 410, owner: 410, localOnly: 200 });
      expect(await getStatus(scene, home)).toMatchObject({ node: { state: 'expired' } });
      expect((await getStatus(scene, home)).network?.problem).toMatch(/expired.*galaxy-node join/s);

      const { line } = await world.until(coordinator.running.invite({ name: home.institution, at: '60,18' }));
      await world.until(home.command('join', { line }));
      await world.pass(SETTLE_MS);
      expect(await getStatuses()).toMatchObject({ visitor: 200, localOnly: 200 });
      await runLocalOnlyCommand(scene, home, lena, false);
    },
  }));

it('a node closes when it is revoked, but not because its own clock alone says that it has expired', () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    async play(scene) {
      const { home, lena, getStatuses } = await setUp(scene);
      const reconnect = scene.cutOff(home);
      await scene.world.pass(8000);
      home.calendar.offsetMs = 365 * DAY_MS;
      expect(await getStatuses()).toEqual({ visitor: 200, owner: 200, localOnly: 200 });
      home.calendar.offsetMs = 0;
      await scene.revoke(home);
      reconnect();
      await scene.world.pass(60_000);
      expect(await getStatuses()).toEqual({ visitor: 410, owner: 410, localOnly: 200 });
      scene.forget(lena);
      scene.lose(home);
    },
  }));

it('a home that starts cut off is in doubt although it knows no other member', () =>
  runSimScenario({
    nodes: 1,
    hasWeb: true,
    async play(scene) {
      const { home, lena, getStatuses } = await setUp(scene);
      const reconnect = scene.cutOff(home);
      await scene.restart(home);
      await scene.world.pass(SETTLE_MS);
      expect(await getStatuses()).toEqual({ visitor: 503, owner: 200, localOnly: 200 });
      reconnect();
      await scene.world.pass(SETTLE_MS);
      expect((await getStatuses()).visitor).toBe(200);
      await runLocalOnlyCommand(scene, home, lena, false);
    },
  }));

it("a home revokes a user's keys without the coordinator, and tells it at the next attempt", () =>
  runSimScenario({
    nodes: 1,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const account = (await scene.user('ada', home)).account as string;
      const { accounts, neighbours } = home.parts;
      const key = await world.until(accounts.keys.create(account));
      const reconnect = scene.cutOff(home);
      await world.pass(SETTLE_MS);
      await expect(world.until(accounts.revokeAccess(account))).rejects.toMatchObject({ code: 'directory/away' });
      expect(await world.until(accounts.keys.accountOf(key))).toBeUndefined();
      reconnect();
      await world.pass(SETTLE_MS);
      await world.until(accounts.revokeAccess(account));
      expect(await world.until(neighbours.directory.byKeyHash(hashApiKey(key)))).toBe('revoked');
    },
  }));
