/** Heartbeats among complete nodes while the coordinator is down. */
import { expect, it } from 'vitest';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { getHeartbeatIntervalMs } from '../../../protocol/membership/heartbeats.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';

const AGE_MS_MAX = 3 * getHeartbeatIntervalMs(4);

async function listPeers({ world }: SimScenarioDriver, node: NodeMachine) {
  const { peers } = (await world.until(node.command('status'))) as NodeStatusReport;
  return peers.filter(({ kind }) => kind === 'node');
}

it('heartbeats stay recent between nodes whose clocks differ, and are not stored', () =>
  runSimScenario({
    nodes: 4,
    async play(scene) {
      const { world } = scene;
      await world.pass(60_000);
      world.coordinator.kill();
      scene.node('Uppsala').calendar.offsetMs = 3_600_000;
      scene.node('Freiburg').calendar.offsetMs = 7_200_000;
      await world.pass(60_000);
      const commits: (readonly { ns: string }[])[] = [];
      const { onCommit } = scene.node('Lyon');
      scene.node('Lyon').onCommit = (ops) => commits.push(ops) && onCommit(ops);
      for (let sample = 0; sample < 12; sample++) {
        await world.pass(5000);
        for (const node of world.nodes) {
          const ages = (await listPeers(scene, node)).flatMap(({ heartbeat }) => heartbeat?.ageMs ?? []);
          expect(ages).toHaveLength(3);
          expect(Math.max(...ages)).toBeLessThan(AGE_MS_MAX);
        }
      }
      // An idle node only renews the limit of its ids.
      expect(commits.flat().filter(({ ns }) => ns !== 'ids')).toEqual([]);
      for (const node of world.nodes) node.calendar.offsetMs = 0;
      await scene.restart(world.coordinator);
    },
  }));

it("a dead node's heartbeat grows old, also at a node that restarts later, until the node returns", () =>
  runSimScenario({
    nodes: 4,
    async play(scene) {
      const { world } = scene;
      const [dead, observer] = [scene.node('Uppsala'), scene.node('Lyon')];
      const getEntry = async () => (await listPeers(scene, observer)).find(({ name }) => name === dead.name);
      await world.pass(AGE_MS_MAX);
      world.coordinator.kill();
      dead.kill();
      await world.pass(120_000);
      await scene.restart(observer);
      await world.pass(AGE_MS_MAX);
      expect((await getEntry())?.liveness).toBe('dead');
      expect((await getEntry())?.heartbeat?.ageMs).toBeGreaterThan(120_000 + AGE_MS_MAX);
      await scene.restart(dead);
      await world.pass(AGE_MS_MAX);
      expect((await getEntry())?.liveness).toBe('alive');
      expect((await getEntry())?.heartbeat?.ageMs).toBeLessThan(AGE_MS_MAX);
      await scene.restart(world.coordinator);
    },
  }));

it.each([
  ['Freiburg', 'Lyon'],
  ['Lyon', 'Freiburg'],
])('while %s has no free slot, %s becomes the temporary home', (busyName, idleName) =>
  runSimScenario({
    nodes: 3,
    setups: { [busyName]: { options: { 'jobs.slots': 1 } } },
    async play(scene) {
      const { world } = scene;
      const [home, busy] = [scene.node('Uppsala'), scene.node(busyName)];
      const anna = await scene.user('anna', home);
      const bert = await scene.user('bert', busy);
      for (const user of [anna, bert]) await scene.dataset(user);
      busy.runMs = 3 * AGE_MS_MAX;
      await world.until(bert.runTool(getFirstHistoryId(bert)));
      await world.pass(5000);
      world.coordinator.kill();
      await world.pass(AGE_MS_MAX);
      const seen = (await listPeers(scene, home)).find(({ name }) => name === busyName);
      expect(seen?.heartbeat).toMatchObject({ slots: 1, freeSlots: 0, running: 1 });
      home.kill();
      await scene.upload(anna);
      const serving = world.nodes.filter((node) => node.isHomeOf(anna.account as string));
      expect(serving.map(({ name }) => name)).toEqual([idleName]);
      await scene.restart(home);
      await scene.restart(world.coordinator);
      await world.pass(3 * AGE_MS_MAX);
    },
  }),
);
