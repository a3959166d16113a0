import { describe, expect, it, vi } from 'vitest';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { signToken } from '../../../protocol/trust/signed.js';
import {
  getFirstHistoryId,
  runSimScenario,
  type SimScenario,
  type SimScenarioDriver,
} from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';
import { createSimApiClient, runLocalOnlyCommand, storeFile } from '../../support/placement-scene.js';

async function setUp(scene: SimScenarioDriver) {
  const { world } = scene;
  const [uppsala, freiburg, lyon] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
  const anna = await scene.user('anna', uppsala);
  const request = await createSimApiClient(scene, anna);
  const approve = async (node: NodeMachine, isApproved = true) => {
    await world.until(world.coordinator.command((coordinator) => coordinator.setEntrance(node.name, isApproved)));
    await world.pass(1000);
  };
  const statusAt = async (node: NodeMachine) => (await request('GET', '/api/histories', node)).status;
  return { scene, world, web: scene.web as SimHttpServers, uppsala, freiburg, lyon, anna, request, approve, statusAt };
}

function play(script: (fixture: Awaited<ReturnType<typeof setUp>>) => Promise<void>, more: Partial<SimScenario> = {}) {
  return runSimScenario({ nodes: 4, hasWeb: true, play: async (scene) => script(await setUp(scene)), ...more });
}

function routesOf(node: NodeMachine) {
  const routes = node.services.core.neighbours.now.detour?.routes;
  if (routes === undefined) throw new Error(`${node.name} has not joined`);
  return routes;
}

describe('an entrance', () => {
  it('proxies only while approved, whereas any node proxies for its own users', () =>
    play(async ({ scene, world, uppsala, freiburg, lyon, anna, approve, statusAt }) => {
      expect(await statusAt(freiburg)).toBe(410);
      await approve(freiburg);
      expect([await statusAt(freiburg), await statusAt(lyon)]).toEqual([200, 410]);
      world.coordinator.kill();
      expect(await statusAt(freiburg)).toBe(200);
      await scene.restart(freiburg);
      expect(routesOf(freiburg).isEntrance).toBe(true);
      await scene.restart(world.coordinator);
      await world.pass(60_000);
      expect(world.coordinator.running.entrances()).toMatchObject([{ name: 'Freiburg' }]);
      await approve(freiburg, false);
      await scene.rehome(anna, lyon);
      expect([await statusAt(freiburg), await statusAt(uppsala)]).toEqual([410, 200]);
      // A drained node stays up long enough to respond to the script with 410.
      await scene.drain(uppsala, async () => {
        let status = 200;
        while (status === 200) {
          await world.pass(2000);
          status = await statusAt(uppsala);
        }
        expect(status).toBe(410);
      });
    }));

  it('names the current home, not a cached one, once it no longer proxies', () =>
    play(async ({ scene, world, freiburg, lyon, anna, approve, statusAt }) => {
      const routes = routesOf(freiburg);
      // Simulated nodes have no public URLs, so their peer ids stand for them.
      Object.assign(routes, { urlOf: (peer: string) => peer });
      await approve(freiburg);
      expect(await statusAt(freiburg)).toBe(200);
      await scene.rehome(anna, lyon);
      await approve(freiburg, false);
      const whom = { account: anna.account as string };
      const route = routes.choose({ whom, client: '192.0.2.1', isAlwaysProxied: true, prefersRelay: false });
      expect(await world.until(route)).toEqual({ to: 'here', homeUrl: lyon.key.peerId });
    }));

  it('cannot forge an identity, and the home and the coordinator reject requests from an unapproved node', () =>
    play(async ({ world, web, uppsala, freiburg, lyon, anna, approve, statusAt }) => {
      await approve(freiburg);
      const key = `${anna.account}${'0'.repeat(32)}`;
      expect(await world.until(web.call('GET', '/api/histories', { key, at: freiburg }))).toMatchObject({
        status: 401,
      });
      const issuedAt = freiburg.services.core.runtime.clock.now();
      const session = { account: anna.account, id: '0'.repeat(16), csrf: '0'.repeat(32), byStandIn: true };
      const token = signToken(freiburg.key, 'session', { ...session, issuedAt, expiresAt: issuedAt + 60_000 });
      expect(freiburg.parts.accounts.sessions.open(token)).toBeDefined();
      expect(uppsala.parts.accounts.sessions.open(token)).toBeUndefined();
      for (const peer of [uppsala.key.peerId, routesOf(lyon).coordinator]) {
        vi.spyOn(routesOf(lyon), 'choose').mockResolvedValue({ to: 'peer', peer });
        expect(await statusAt(lyon)).toBe(503);
      }
    }));

  it('applies each write exactly once while the account moves to and from it', () =>
    play(async ({ scene, world, web, uppsala, freiburg, lyon, anna, request, approve }) => {
      await approve(freiburg);
      const key = await world.until(anna.ask('makes a key', ({ accounts }, account) => accounts.keys.create(account)));
      const sent: string[] = [];
      const failed: unknown[] = [];
      let isMoving = true;
      const writers = [freiburg, freiburg, uppsala, uppsala].map(async (at) => {
        while (isMoving) {
          const name = `write ${sent.length}`;
          sent.push(name);
          const response = await web.call('POST', '/api/histories', { key, at, body: { name } });
          if (response.status !== 200) failed.push(response);
        }
      });
      for (const node of [freiburg, lyon, uppsala, lyon, freiburg, uppsala]) await scene.rehome(anna, node);
      isMoving = false;
      await world.until(Promise.all(writers));
      expect(failed).toEqual([]);
      const histories = (await request('GET', '/api/histories?limit=10000', freiburg)).body as { name: string }[];
      expect(histories.flatMap(({ name }) => (name.startsWith('write') ? [name] : [])).sort()).toEqual(sent.sort());
    }));

  it('forwards a write whose account moved after authentication', () =>
    play(async ({ scene, world, web, uppsala, lyon, anna, request }) => {
      const key = await world.until(anna.ask('makes a key', ({ accounts }, account) => accounts.keys.create(account)));
      const move = createDeferred();
      const paused = vi.spyOn(uppsala.parts.accounts, 'refreshRights').mockImplementationOnce(() => move.ended);
      const response = web.call('POST', '/api/histories', { key, at: uppsala, body: { name: 'Ångström' } });
      await scene.until('the request is authenticated', () => paused.mock.calls.length > 0);
      await scene.rehome(anna, lyon);
      await world.pass(2000);
      move.end();
      expect(await world.until(response)).toMatchObject({ status: 200 });
      const histories = (await request('GET', '/api/histories', lyon)).body as { name: string }[];
      expect(histories.filter(({ name }) => name === 'Ångström')).toHaveLength(1);
    }));

  it('keeps serving while partitioned from the home or the coordinator, and after the home crashes', () =>
    play(async ({ scene, world, uppsala, freiburg, anna, approve, statusAt }) => {
      await approve(freiburg);
      for (const other of [uppsala, world.coordinator]) {
        const reconnect = scene.cutOff(freiburg, [other]);
        await world.pass(60_000);
        expect(await statusAt(freiburg)).toBe(200);
        reconnect();
        await world.pass(60_000);
      }
      await scene.untilSafe(anna, uppsala);
      uppsala.kill();
      await world.pass(15_000);
      expect(await statusAt(freiburg)).toBe(200);
      await scene.restart(uppsala);
    }));

  it.each([
    ['maySendTo', { Uppsala: { options: { 'replication.maySendTo': ['Lyon', 'Porto'] } } }],
    ['mayHoldFrom', { Freiburg: { options: { 'replication.mayHoldFrom': ['Lyon', 'Porto'] } } }],
  ])('obeys %s, also for shared data and without the coordinator', (rule, setups) =>
    play(
      async ({ scene, world, uppsala, freiburg, lyon, anna, request, approve, statusAt }) => {
        await approve(freiburg);
        await approve(lyon);
        const rejection = { status: 403, body: { err_msg: expect.stringContaining(rule) } };
        expect(await request('GET', '/api/histories', freiburg)).toMatchObject(rejection);
        expect(await statusAt(lyon)).toBe(200);

        const { dataset } = await storeFile(scene, anna, 'reads\n');
        await request('PUT', `/api/histories/${getFirstHistoryId(anna)}/publish`);
        const bob = await createSimApiClient(scene, await scene.user('bob', lyon));
        await world.pass(5000);
        expect((await bob('GET', `/api/datasets/${dataset}`, lyon)).status).toBe(200);
        expect((await bob('GET', `/api/datasets/${dataset}`, freiburg)).status).toBe(403);

        // The home and the coordinator check too, in case the entrance has not received the rule.
        for (const peer of [uppsala.key.peerId, routesOf(freiburg).coordinator]) {
          vi.spyOn(routesOf(freiburg), 'choose').mockResolvedValueOnce({ to: 'peer', peer });
          expect(await request('GET', '/api/histories', freiburg)).toMatchObject(rejection);
        }
        world.coordinator.kill();
        await world.pass(30_000);
        expect(await request('GET', '/api/histories', freiburg)).toMatchObject(rejection);
        await scene.restart(world.coordinator);
      },
      { setups },
    ),
  );

  it('rejects a local-only account, which only its own institution proxies, and never through the coordinator', () =>
    play(
      async ({ scene, world, uppsala, freiburg, lyon: sibling, anna, request, approve, statusAt }) => {
        await approve(freiburg);
        await runLocalOnlyCommand(scene, uppsala, anna, true);
        await world.pass(5000);
        expect(await request('GET', '/api/histories', freiburg)).toMatchObject({
          status: 403,
          body: { err_msg: expect.stringContaining('local-only') },
        });
        expect(await statusAt(sibling)).toBe(200);
        const reconnect = scene.cutOff(sibling, [uppsala]);
        await world.pass(60_000);
        expect(await statusAt(sibling)).toBe(503);
        reconnect();
        await world.pass(60_000);
        await runLocalOnlyCommand(scene, uppsala, anna, false);
      },
      { setups: { Lyon: { institution: 'Uppsala' } } },
    ));
});
