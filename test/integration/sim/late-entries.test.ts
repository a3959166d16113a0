import { assert, describe, expect, it } from 'vitest';
import { PUSH_BURST } from '../../../protocol/log/push-allowance.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { RARE_LOG_TASKS } from '../../sim/task-faults.js';
import { listAccountLogHolders, runLocalOnlyCommand } from '../../support/placement-scene.js';

describe('entries stored in the repository', () => {
  it('reach a home that was down while their writer was drained, even after all machines restart', () =>
    runSimScenario({
      nodes: 3,
      async play(scene) {
        const { world } = scene;
        const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const anna = await scene.user('anna', former);
        const reconnect = scene.cutOff(former);
        anna.staysAt = former;
        await scene.upload(anna);
        await scene.rehome(anna, home);
        await world.pass(40_000);
        home.kill();
        former.kill();
        reconnect();
        await scene.restart(world.coordinator);
        await scene.restart(former);
        await scene.drain(former);
        await scene.restart(world.coordinator);
        await scene.restart(home);
      },
    }));

  it("reach the home when a copy of its folder wrote them under the home's own lease", () =>
    runSimScenario({
      nodes: 3,
      async play(scene) {
        const { world } = scene;
        const home = scene.node('Uppsala');
        const anna = await scene.user('anna', home);
        world.coordinator.kill();
        const copy = world.copyOf(home);
        await world.until(copy.start());
        await world.until(
          copy.ask(({ histories }) => histories.create(anna.account as string, { name: 'at the copy' })),
        );
        // The original registers first. The copy's entries arrive before it is detected as a duplicate.
        const reconnect = scene.cutOff(copy, world.machines);
        await scene.restart(world.coordinator);
        await world.pass(40_000);
        reconnect();
        copy.onEnd = () => copy.kill();
        await scene.until('the copy is refused', () => !copy.isRunning);
      },
    }));

  it('are merged by a home that crashes right after storing them', () =>
    runSimScenario({
      nodes: 3,
      async play(scene) {
        const { world } = scene;
        const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const anna = await scene.user('anna', former);
        const reconnect = scene.cutOff(former);
        anna.staysAt = former;
        // This change blocks the partitioned connection, so that the upload's entries are later sent in one batch.
        await world.until(anna.newHistory());
        await scene.upload(anna);
        await scene.rehome(anna, home);
        anna.staysAt = home;
        await scene.upload(anna);
        await world.pass(5000);
        home.parts.log.onApplied(({ entries }) => entries.some(({ type }) => type === 'job.outcome') && home.kill());
        former.kill();
        await world.pass(60_000);
        reconnect();
        await scene.restart(former);
        await scene.until('the home has died', () => !home.isRunning);
        await scene.restart(home);
      },
    }));
});

describe('entries that only the log partners of a lost node have', () => {
  it.each(['dead', 'revoked'])('reach a home that took over while the partners were down: the writer is %s', (fate) =>
    runSimScenario({
      nodes: 4,
      async play(scene) {
        const { world } = scene;
        const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const partners = [scene.node('Lyon'), scene.node('Delft')];
        const anna = await scene.user('anna', former);
        home.kill();
        world.coordinator.kill();
        anna.staysAt = former;
        await scene.dataset(anna);
        await scene.untilSafe(anna, former);
        scene.lose(former);
        for (const partner of partners) partner.kill();
        await scene.restart(world.coordinator);
        await scene.restart(home);
        await world.pass(5000);
        await scene.rehome(anna, home);
        if (fate === 'revoked') await scene.revoke(former);
        for (const partner of partners) await scene.restart(partner);
      },
    }),
  );

  it('reach a home that has other log partners', () =>
    runSimScenario({
      nodes: 7,
      async play(scene) {
        const { world } = scene;
        const listPartners = ({ key }: NodeMachine) => {
          const peers = world.coordinator.parts.registry.get(key.peerId)?.logPartners ?? [];
          return world.nodes.filter((node) => peers.includes(node.key.peerId));
        };
        await scene.until('all have log partners', () => world.nodes.every((node) => listPartners(node).length === 2));
        const areStrangers = (first: NodeMachine, second: NodeMachine) =>
          [first, ...listPartners(first)].every((node) => ![second, ...listPartners(second)].includes(node));
        const pairs = world.nodes.flatMap((first) => world.nodes.map((second) => [first, second] as const));
        const [former, home] = pairs.find(([first, second]) => areStrangers(first, second)) ?? [];
        assert(former && home, 'every two nodes share a log partner');
        const anna = await scene.user('anna', former);
        const partners = listPartners(former);
        const others = world.nodes.filter((node) => node !== former && !partners.includes(node));
        scene.cutOff(former, [...others, world.coordinator]);
        await scene.rehome(anna, home);
        await world.pass(60_000);
        anna.staysAt = former;
        await scene.dataset(anna);
        await scene.untilSafe(anna, former);
        scene.lose(former);
      },
    }));

  it('reach the home of a local-only account, and no node outside its institution', () =>
    runSimScenario({
      nodes: 4,
      setups: { Freiburg: { institution: 'Uppsala' }, Delft: { institution: 'Uppsala' } },
      async play(scene) {
        const { world } = scene;
        const [former, home, partner] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Delft')];
        const anna = await scene.user('anna', former);
        await runLocalOnlyCommand(scene, former, anna, true);
        anna.isLocalOnly = true;
        await world.pass(30_000);
        home.kill();
        await world.until(anna.newHistory());
        await world.pass(5000);
        scene.lose(former);
        partner.kill();
        await scene.restart(home);
        await world.pass(5000);
        await scene.rehome(anna, home);
        await scene.restart(partner);
        await world.pass(30_000);
        expect(await listAccountLogHolders(scene, anna)).toEqual(['Delft', 'Freiburg']);
      },
    }));
});

it('a restored node sends the repository the post-backup entries that it recovered from log partners', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      const backup = home.backUp();
      world.coordinator.kill();
      anna.staysAt = home;
      await scene.upload(anna);
      await scene.untilSafe(anna, home);
      scene.putBack(home, backup);
      home.rejoin();
      await scene.restart(world.coordinator);
      await scene.restart(home);
    },
  }));

it('a node recovers its later changes if a snapshot is taken and put back while the coordinator is down', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      for (const name of RARE_LOG_TASKS) home.tasks.failsUntilReported.add(name);
      for (let count = 0; count < 2 * PUSH_BURST; count++)
        await world.until(anna.newHistory()).then(() => world.pass(100));
      await world.pass(60_000);
      world.coordinator.kill();
      const backup = home.backUp();
      anna.staysAt = home;
      await scene.upload(anna);
      await scene.untilSafe(anna, home);
      scene.putBack(home, backup);
      await scene.restart(home);
      await scene.restart(world.coordinator);
      await world.pass(60_000);
      expect([...home.tasks.resumed]).toEqual(RARE_LOG_TASKS);
    },
  }));

it('a former home shows an upload as at risk until the new home has it', () =>
  runSimScenario({
    nodes: 4,
    async play(scene) {
      const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', former);
      former.runMs = 20_000;
      await scene.upload(anna);
      await scene.rehome(anna, home);
      const reconnect = scene.cutOff(former, [home, scene.world.coordinator]);
      await scene.until('the upload has ended', () => former.parts.jobs.uploadsLeft === 0);
      expect(former.parts.replication.status().atRisk.blobs).toBe(1);
      reconnect();
      await scene.until('nothing is at risk', () => former.isAllSafe);
    },
  }));
