/** `storage reclaim` on simulated members. The random runs add absences, moves and restores (incidents/reclaim.ts). */
import { expect, it } from 'vitest';
import type { ReclaimResult } from '../../../node/commands/reclaim.js';
import type { NodeDeletionStatus } from '../../../node/status/deletion-status.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../../protocol/deletion/decision.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimCluster } from '../../sim/world.js';

const [PURGED, KEPT] = ['purged reads\n', 'reads in use\n'];
const BLOB = computeTextBlobId(PURGED);

function reclaim(world: SimCluster, node: NodeMachine, dryRun = false) {
  return world.until(node.command('storage-reclaim', { dryRun })) as Promise<ReclaimResult>;
}

/** Ends before the members' first sweep, so that they report only if they are asked to. */
async function passHour(world: SimCluster, absent?: NodeMachine): Promise<void> {
  for (const machine of world.machines) machine.kill();
  await world.pass(DATASET_COPY_AFTER_PURGE_MS_MAX + 60_000);
  const returning = [world.coordinator, ...world.nodes].filter((machine) => machine !== absent);
  await world.until(Promise.all(returning.map((machine) => machine.start())));
  await world.pass(10_000);
}

it('frees only the copy of the node that runs it, once every member has reported, and names each wait', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      const dataset = await scene.dataset(anna, PURGED);
      await scene.dataset(anna, KEPT);
      await scene.untilSafe(anna, home);
      await world.until(anna.purge(dataset));
      await world.pass(3000);
      const holder = world.nodes.find((node) => node !== home && node.hasBlob(BLOB)) as NodeMachine;
      const third = world.nodes.find((node) => node !== home && node !== holder) as NodeMachine;
      const amount = { objects: 1, bytes: PURGED.length };
      for (const node of [home, holder]) {
        const { deletion } = (await world.until(node.command('status'))) as { deletion: NodeDeletionStatus };
        expect(deletion).toMatchObject({ waiting: amount, count: { causes: [{ cause: 'reports', ...amount }] } });
        const { freed, waiting, endedAt } = await reclaim(world, node);
        expect(freed.objects).toBe(0);
        expect(waiting[0]?.until).toBeGreaterThan(endedAt);
      }

      await passHour(world, third);
      expect((await reclaim(world, holder)).waiting).toMatchObject([{ cause: 'reports', members: [third.name] }]);
      world.coordinator.kill();
      const alone = await reclaim(world, home);
      expect(alone).toMatchObject({ waiting: [{ cause: 'no-coordinator' }], problem: expect.any(String) });

      await passHour(world);
      expect(await reclaim(world, holder)).toMatchObject({ freed: amount, waiting: [], problem: null });
      expect(await reclaim(world, home, true)).toMatchObject({ freed: amount, waiting: [] });
      expect([holder, home, world.coordinator].map((machine) => machine.hasBlob(BLOB))).toEqual([false, true, true]);
      expect(await reclaim(world, home)).toMatchObject({ freed: amount });
      expect(home.hasBlob(BLOB)).toBe(false);
      await scene.dataset(anna, PURGED);
      await scene.untilSafe(anna, home);
      expect(holder.hasBlob(BLOB)).toBe(true);
    },
  }));

it('frees the files of a local-only account, whose purge the repository never sees, after the same hour', () =>
  runSimScenario({
    nodes: 3,
    setups: { Lyon: { institution: 'Uppsala' } },
    async play(scene) {
      const { world } = scene;
      const [home, sibling] = [scene.node('Uppsala'), scene.node('Lyon')];
      const anna = await scene.user('anna', home);
      await world.until(home.command('user-local-only', { login: 'anna', localOnly: true }));
      anna.isLocalOnly = true;
      await world.pass(5000);
      const dataset = await scene.dataset(anna, PURGED);
      await scene.dataset(anna, KEPT);
      await scene.until('the sibling has the file', () => sibling.hasBlob(BLOB));
      await passHour(world);
      await world.until(anna.purge(dataset));
      await world.pass(70_000);
      expect((await reclaim(world, home)).waiting).toMatchObject([{ cause: 'reports' }]);
      await passHour(world);
      for (const node of [home, sibling]) {
        expect(await reclaim(world, node)).toMatchObject({ freed: { objects: 1 }, waiting: [] });
        expect([node.hasBlob(BLOB), node.hasBlob(computeTextBlobId(KEPT))]).toEqual([false, true]);
      }
    },
  }));
