/**
 * Scripted simulations of a coordinator that changes address or has a standby. docs/operate/standby.md specifies the
 * behaviour.
 */

import { describe, expect, it, vi } from 'vitest';
import type { z } from 'zod';
import { echoReleases } from '../../../bin/demo/stated-release.js';
import { COORDINATOR_STORE_NAMESPACES } from '../../../coordinator/namespaces.js';
import { NODE_DATABASE_NAMESPACES } from '../../../node/namespaces.js';
import { checkBlobDeletionCall } from '../../../protocol/calls/deletion.js';
import { nodeDrainCalls } from '../../../protocol/calls/handover.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { allowAllPeersGate } from '../../../protocol/trust/gater.js';
import type { RpcMethodDefinition } from '../../../protocol/wire/rpc.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
import { CoordinatorMachine } from '../../sim/coordinator-machine.js';
import { SimProcess } from '../../sim/machine.js';
import { SimHost } from '../../sim/network.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';
import { checkStandbyCopy } from '../../sim/standby/acknowledgements.js';
import type { SimulatedEtcd } from '../../sim/standby/etcd.js';
import { simulateTakeovers } from '../../sim/standby/takeovers.js';
import type { SimCluster } from '../../sim/world.js';
import { runLocalOnlyCommand, storeFile } from '../../support/placement-scene.js';
import { type StandbyFixture, withStandbyFixture } from '../../support/standby-fixture.js';

/** Returns a function that calls the coordinator with a node's identity. */
async function callerAs(world: SimCluster, { name, key }: NodeMachine, coordinator: CoordinatorMachine) {
  const { clock, signal } = new SimProcess(world.time, { offsetMs: 0 });
  const createHost = world.network.hosts(name, signal, () => true);
  const host = await createHost(
    { key, clock, gate: allowAllPeersGate, check: undefined, log: silentLogger },
    { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: false },
  );
  const { peerId } = coordinator.key;
  await echoReleases(host);
  await host.start();
  await world.until(host.connect(peerId, coordinator.running.addresses().network, signal));
  return <Req extends z.ZodType, Res extends z.ZodType>(def: RpcMethodDefinition<Req, Res>, request: z.input<Req>) =>
    world.until(callPeer(host, peerId, def, request));
}

const statusOf = (machine: CoordinatorMachine) => machine.running.status().standby;
const serving = (machine: CoordinatorMachine) => machine.running.status().serving;

describe('a coordinator at a new address', () => {
  async function startCopy({ world, first }: StandbyFixture): Promise<CoordinatorMachine> {
    const copy = new CoordinatorMachine('moved', '10.0.9.1', first.key, world, new SimRandom('moved'));
    copy.restore(first.backUp());
    await world.until(copy.start());
    return copy;
  }

  it(
    'is found by the members that it dials, which pass its address to a member that it cannot dial',
    withStandbyFixture(async (stage) => {
      const {
        world,
        scene,
        first,
        done,
        nodes: [uppsala, , lyon],
      } = stage;
      await scene.user('ada', uppsala);
      first.kill();
      const { connect } = SimHost.prototype;
      vi.spyOn(SimHost.prototype, 'connect').mockImplementation(function (this: SimHost, peer, ...rest) {
        const isBlocked = this.machine === 'moved' && peer === lyon.key.peerId;
        return isBlocked ? Promise.reject(new Error('a firewall')) : connect.call(this, peer, ...rest);
      });
      world.coordinator = await startCopy(stage);
      world.coordinators.push(world.coordinator);
      await world.pass(20_000);
      expect(serving(world.coordinator)).toBe(3);
      scene.cutOff(lyon, world.nodes);
      await scene.restart(lyon);
      await world.pass(5000);
      await world.until(done.signUp('ben', lyon));
    }),
  );

  it(
    'attracts no members if it is a copy and the original is still running',
    withStandbyFixture(async (stage) => {
      const copy = await startCopy(stage);
      await stage.world.pass(40_000);
      expect([serving(stage.first), serving(copy)]).toEqual([3, 0]);
      expect(stage.world.network.at('/ip4/10.0.9.1/tcp/4070')?.connectedPeers()).toEqual([]);
      copy.kill();
    }),
  );
});

describe('a standby', () => {
  it(
    'takes over with a 150 ms round trip, and then handles sign-ups, joins and drains',
    withStandbyFixture(async ({ world, scene, pair, done, first, nodes: [uppsala, freiburg] }) => {
      vi.spyOn(world.network, 'delay').mockReturnValue(75);
      const ada = await scene.user('ada', uppsala);
      await storeFile(scene, ada, 'before the standby\n');
      const second = await pair.enrol();
      await storeFile(scene, ada, 'beside the standby\n');
      await pair.untilFollowing();
      checkStandbyCopy(world, second);
      pair.lose(first);
      expect(await world.until(pair.promote())).toEqual({ promoted: true, term: 2 });
      await world.pass(20_000);
      await world.until(done.signUp('ben', freiburg));
      await world.until(world.join(world.addNode()));
      await scene.drain(uppsala);
      expect(second.parts.registry.rows().map(({ nodeNumber, receipt }) => [nodeNumber, receipt])).toEqual([
        [1, '2'],
        [2, null],
        [3, null],
        [10, null],
      ]);
    }),
  );

  it(
    'knows the approved and withdrawn entrances after a takeover',
    withStandbyFixture(async ({ world, pair, first }) => {
      const set = (name: string, isApproved: boolean) =>
        world.until(first.command((coordinator) => coordinator.setEntrance(name, isApproved)));
      await set('Uppsala', true);
      const second = await pair.enrol();
      await set('Freiburg', true);
      await set('Uppsala', false);
      pair.lose(first);
      await world.until(pair.promote());
      expect(second.running.entrances()).toMatchObject([{ name: 'Freiburg' }]);
      await world.pass(20_000);
    }),
  );

  it(
    'recovers the changes acknowledged while it was down, even if the home is lost too',
    withStandbyFixture(
      async ({ world, scene, pair, done, first, nodes: [uppsala] }) => {
        const second = await pair.enrol();
        const ada = await world.until(done.signUp('ada', uppsala));
        second.cutPower();
        await world.until(done.signUp('ben', uppsala));
        await world.until(done.changePassword(ada));
        await world.until(done.revokeKey(ada));
        await world.until(done.revokeNode(scene.node('Delft')));
        await scene.drain(scene.node('Porto'));
        const deposits = Object.values(uppsala.rowsOf(NODE_DATABASE_NAMESPACES.deposits));
        expect(deposits).toHaveLength(6);
        expect(deposits.map((text) => Buffer.from(text, 'base64url')).join()).not.toContain('example.org');
        pair.lose(first);
        scene.lose(uppsala);
        await scene.restart(second);
        await world.until(pair.promote());
        await world.until(done.check());
        expect(second.parts.registry.find('Porto').record.state).toBe('drained');
      },
      { nodes: 5 },
    ),
  );

  it(
    'recovers the data that only the former coordinator had when that machine returns',
    withStandbyFixture(async ({ world, scene, pair, done, first, nodes: [uppsala] }) => {
      const ada = await scene.user('ada', uppsala);
      const second = await pair.enrol();
      second.kill();
      scene.cutOff(uppsala, world.nodes);
      const { blob } = await storeFile(scene, ada, 'only at the repository\n');
      scene.lose(uppsala);
      const heal = scene.cutOff(first);
      await expect(world.until(done.revokeNode(uppsala))).rejects.toMatchObject({ code: 'standby/no-second-machine' });
      first.cutPower();
      for (const node of world.nodes) await scene.restart(node);
      heal();
      await scene.restart(second);
      await world.until(pair.promote());
      await world.pass(20_000);
      const state = () => [second.hasBlob(blob), second.parts.registry.get(uppsala.key.peerId)?.record.state];
      expect(state()).toEqual([false, 'serving']);
      await scene.restart(first);
      expect(statusOf(first)?.role).toBe('standby');
      await pair.untilFollowing();
      expect(state()).toEqual([true, 'revoked']);
    }),
  );

  it(
    'has no authority if promoted on the minority side of a partition, and merges afterwards',
    withStandbyFixture(async ({ world, scene, pair, done, first, nodes: [uppsala, freiburg, lyon] }) => {
      const second = await pair.enrol();
      const ada = await world.until(done.signUp('ada', lyon));
      const heals = [second, lyon].map((one) => scene.cutOff(one, [first, uppsala, freiburg]));
      await world.until(pair.promote());
      await world.pass(20_000);
      expect([serving(first), serving(second)]).toEqual([2, 1]);
      await expect(world.until(done.signUp('ben', lyon))).rejects.toMatchObject({ code: 'directory/away' });
      await expect(world.until(second.running.invite({ name: 'Delft' }))).rejects.toMatchObject({
        code: 'standby/no-authority',
      });
      await expect(world.until(second.running.removeStandby())).rejects.toMatchObject({ code: 'standby/no-authority' });
      await expect(world.until(lyon.command('user-erase', { login: 'ada', yes: true }))).rejects.toThrow('1 of 3');
      const call = await callerAs(world, lyon, second);
      await expect(call(nodeDrainCalls.receipt, { root: '0'.repeat(64) })).rejects.toMatchObject({
        code: 'standby/no-authority',
      });
      expect(
        (await call(checkBlobDeletionCall, { graceMs: 0, blobs: [{ blob: 'unused', keptAt: 0 }] })).late,
      ).toContain('the coordinator');
      await world.until(done.changePassword(ada));
      await world.until(done.signUp('ben', uppsala));
      for (const heal of heals) heal();
      await pair.untilFollowing();
      expect(statusOf(first)).toMatchObject({ role: 'standby', term: 2 });
      expect(await world.until(pair.promote(first))).toEqual({ promoted: true, term: 9 });
      await pair.untilFollowing();
    }),
  );

  it(
    'keeps its higher term against the former coordinator, even after all members restart',
    withStandbyFixture(async ({ world, scene, pair, first }) => {
      const second = await pair.enrol();
      first.kill();
      await world.until(pair.promote());
      second.kill();
      const heal = scene.cutOff(first);
      for (const machine of [...world.nodes, first]) await scene.restart(machine);
      expect(statusOf(first)?.role).toBe('active');
      heal();
      await world.pass(30_000);
      expect(statusOf(first)?.role).toBe('standby');
      await scene.restart(second);
      await pair.untilFollowing();
    }),
  );

  it(
    'applies placement rules, local-only accounts and erasures, including those that it missed',
    withStandbyFixture(
      async ({ world, scene, pair, first, nodes: [uppsala, freiburg, lyon] }) => {
        const second = await pair.enrol('Basel');
        const [ada, ben, eva] = [
          await scene.user('ada', uppsala),
          await scene.user('ben', freiburg),
          await scene.user('eva', lyon),
        ];
        const files: string[] = [];
        for (const user of [ada, ben, eva]) files.push((await storeFile(scene, user, `of ${user.name}\n`)).blob);
        const held = () =>
          [ada, ben, eva].map(({ account = '' }, index) => [
            second.hasRowsBelow(ACCOUNT_LOG_DB_NAMESPACES.entry, account),
            second.hasBlob(files[index] ?? ''),
          ]);
        await pair.untilFollowing();
        expect(held()).toEqual([
          [false, false],
          [true, true],
          [true, true],
        ]);
        expect(statusOf(first)?.withheldBy).toEqual(['Uppsala']);
        const isWarned = async (node: NodeMachine) =>
          JSON.stringify(await world.until(node.command('overview'))).includes('a machine at Basel');
        expect([await isWarned(uppsala), await isWarned(freiburg)]).toEqual([true, false]);
        second.kill();
        await runLocalOnlyCommand(scene, freiburg, ben, true);
        scene.forget(ben);
        scene.forget(eva);
        const erase = async () =>
          JSON.stringify(await world.until(lyon.command('user-erase', { login: eva.account, yes: true })));
        await erase();
        await world.pass(60_000);
        expect(await erase()).toContain('"the standby at Basel","state":"pending"');
        expect(JSON.stringify(await runLocalOnlyCommand(scene, freiburg, ben))).toContain('standby has not erased');
        await scene.restart(second);
        await world.pass(120_000);
        expect(held().flat()).not.toContain(true);
        expect(Object.keys(second.rowsOf(COORDINATOR_STORE_NAMESPACES.emails))).toEqual([ada.email, ben.email]);
        expect(await erase()).toContain('"the standby at Basel","state":"erased"');
        expect(JSON.stringify(await runLocalOnlyCommand(scene, freiburg, ben))).not.toContain('pending');
      },
      { setups: { Uppsala: { options: { 'replication.maySendTo': ['Freiburg'] } } } },
    ),
  );

  it(
    'cannot be promoted without a copy, from a used enrolment file or after its removal',
    withStandbyFixture(async ({ world, scene, pair, first }) => {
      const { roster } = await world.until(first.running.addStandby('Basel'));
      await expect(world.until(first.running.addStandby('Graz'))).rejects.toMatchObject({ code: 'standby/exists' });
      const [second, twin] = [pair.machineFor(roster), pair.machineFor(roster)];
      world.coordinators.push(second, twin);
      const expectRejection = (machine: CoordinatorMachine, code: string) =>
        expect(world.until(pair.promote(machine))).rejects.toMatchObject({ code });
      const heal = scene.cutOff(second);
      await scene.restart(second);
      await expectRejection(second, 'standby/no-copy');
      heal();
      await pair.untilFollowing();
      await scene.restart(twin);
      await expectRejection(twin, 'standby/not-enrolled');
      twin.kill();
      await world.until(first.running.removeStandby());
      await world.pass(2000);
      await expectRejection(second, 'standby/not-enrolled');
      expect(statusOf(first)).toBeNull();
    }),
  );

  it(
    'and its coordinator can both be replaced from the key',
    withStandbyFixture(async ({ world, scene, pair, done, first, nodes: [uppsala] }) => {
      const second = await pair.enrol();
      await world.until(pair.promote());
      await pair.untilFollowing();
      await world.until(done.signUp('ada', uppsala));
      pair.lose(second);
      first.burn();
      first.makeFromKey();
      await scene.restart(first);
      await world.pass(90_000);
      expect(serving(first)).toBe(3);
      await pair.enrol();
    }),
  );
});

describe('with etcd', () => {
  it(
    'an outage of etcd causes no takeover and stops no sign-up, and the lease replaces a majority',
    withStandbyFixture(
      async ({ world, pair, done, first, nodes: [uppsala, freiburg, lyon] }) => {
        await pair.enrol();
        const etcd = pair.etcd as SimulatedEtcd;
        etcd.isUp = false;
        await world.pass(30_000);
        expect(statusOf(first)?.etcd).toEqual({ holdsLease: false, problem: expect.stringContaining('no answer') });
        await world.until(done.signUp('ada', uppsala));
        etcd.isUp = true;
        await world.pass(10_000);
        for (const node of [freiburg, lyon]) node.kill();
        await world.pass(10_000);
        await world.until(done.signUp('ben', uppsala));
        expect(statusOf(first)).toMatchObject({ role: 'active', term: 1 });
        etcd.isUp = false;
        await world.pass(10_000);
        await expect(world.until(done.signUp('eva', uppsala))).rejects.toMatchObject({ code: 'directory/away' });
      },
      { etcd: true },
    ),
  );

  it(
    'a sign-up succeeds 20 s after the active machine stops responding, with a 150 ms round trip',
    withStandbyFixture(
      async ({ world, scene, pair, done, first, nodes: [uppsala] }) => {
        vi.spyOn(world.network, 'delay').mockReturnValue(75);
        await pair.enrol();
        await world.pass(10_000);
        const heal = scene.cutOff(first, world.machines);
        world.network.cut(first.name, 'etcd');
        await world.pass(20_000);
        await world.until(done.signUp('ada', uppsala));
        heal();
        await pair.untilFollowing();
      },
      { etcd: true },
    ),
  );

  it(
    'the lease alone does not allow a sign-up, because the other machine may have the majority',
    withStandbyFixture(
      async ({ world, scene, pair, done, first, nodes: [uppsala, freiburg, lyon] }) => {
        const second = await pair.enrol();
        const heals = [first, uppsala].map((one) => scene.cutOff(one, [second, freiburg, lyon]));
        world.network.cut(second.name, 'etcd');
        await world.until(pair.promote());
        await world.pass(20_000);
        expect(statusOf(first)?.etcd?.holdsLease).toBe(true);
        await expect(world.until(done.signUp('ada', uppsala))).rejects.toMatchObject({ code: 'directory/away' });
        await world.until(done.signUp('ada', lyon));
        for (const heal of heals) heal();
        await world.pass(60_000);
      },
      { etcd: true },
    ),
  );
});

it.each([1, 2])('keeps all invariants under partitions and mistaken promotions, with seed %i', async (seed) => {
  expect((await simulateTakeovers({ seed, minutes: 1, nodes: 3 })).broken).toBeUndefined();
});
