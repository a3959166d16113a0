import { describe, expect, it } from 'vitest';
import { getPreferredHome } from '../../../coordinator/directory/directory.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import { initSimDataFolder } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';

describe('an account that moves', () => {
  it('recovers a job outcome lost with its home from the executor, even after the new home has timed the job out', () =>
    runSimScenario({
      nodes: 3,
      async play(scene) {
        const { world } = scene;
        const [executor, lost, next] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
        const anna = await scene.user('anna', executor);
        executor.runMs = 10_000;
        await scene.upload(anna);
        await world.pass(1000);
        await scene.rehome(anna, lost);
        await world.until(lost.command('option', { name: 'replication.paused', value: true }));
        await world.pass(15_000);
        expect(await scene.endedJobs(anna, lost)).toBe(1);
        scene.lose(lost);
        executor.kill();
        await scene.rehome(anna, next);
        expect(await scene.endedJobs(anna, next)).toBe(0);
        await world.pass(11 * 60_000);
        expect(await scene.endedJobs(anna, next)).toBe(1);
        await scene.restart(executor);
      },
    }));

  it('keeps its unused uploads and accepts new ones when it returns to a former home', () =>
    runSimScenario({
      nodes: 2,
      async play(scene) {
        const [first, second] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const anna = await scene.user('anna', first);
        for (const next of [second, first, second]) {
          await scene.send(anna);
          await scene.rehome(anna, next);
          await scene.world.pass(2000);
        }
      },
    }));

  it('is handed over promptly in a drain although replication is paused', () =>
    runSimScenario({
      nodes: 2,
      async play(scene) {
        const { world } = scene;
        const home = scene.node('Uppsala');
        const anna = await scene.user('anna', home);
        await world.until(home.command('option', { name: 'replication.paused', value: true }));
        await world.until(anna.newHistory());
        const began = world.time.now;
        await scene.drain(home);
        expect(world.time.now - began).toBeLessThan(30_000);
      },
    }));

  it('keeps the preferred node that an operator chose, even after the coordinator is rebuilt from its key', () =>
    runSimScenario({
      nodes: 2,
      async play(scene) {
        const { world } = scene;
        const { coordinator } = world;
        const [origin, chosen] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const [anna, bob] = [await scene.user('anna', origin), await scene.user('bob', origin)];
        await scene.rehome(anna, chosen);
        // Bob has already failed over to the node when the operator chooses it for him.
        origin.kill();
        await world.pass(5000);
        await world.until(bob.comeBack());
        await scene.rehome(bob, chosen);
        await scene.restart(origin);
        await world.pass(10_000);
        coordinator.burn();
        initSimDataFolder(coordinator.folder, 'coordinator', coordinator.key, new SimRandom('anew'), { fromKey: true });
        await scene.restart(coordinator);
        await world.pass(60_000);
        for (const { name } of [anna, bob]) {
          const account = await world.until(coordinator.parts.directory.find(name));
          expect(account && getPreferredHome(account), name).toBe(chosen.key.peerId);
        }
      },
    }));
});

it('a drain completes although the node holds the lease of an interrupted sign-up that the coordinator has lost', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const { coordinator } = world;
      const node = scene.node('Uppsala');
      await world.pass(2000);
      const request = { email: 'anna@example.org', username: 'anna', password: 'correct horse' };
      node.ask(({ accounts }) => accounts.signUp(request)).catch(() => {});
      await scene.until('the name is claimed', () => coordinator.parts.directory.homes(node.key.peerId) > 0);
      await scene.restart(node);
      await world.pass(10_000);
      coordinator.burn();
      coordinator.makeFromKey();
      await scene.restart(coordinator);
      await world.pass(30_000);
      await scene.drain(node);
    },
  }));
