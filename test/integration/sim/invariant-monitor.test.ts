/** Tests that each per-step invariant check detects a deliberate violation. */
import { rmSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import { PlacementRuleChecker } from '../../sim/activities/placement.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';
import { SimResearcher } from '../../sim/researcher.js';
import type { SimHttpServers } from '../../sim/web.js';

/** Partitions Anna's node, uploads a file that no other node gets, and then injects a fault. */
function afterUnreplicatedUpload(
  injectFault: (scene: SimScenarioDriver, home: NodeMachine, blob: string) => void,
): Promise<void> {
  return runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      scene.cutOff(home);
      anna.staysAt = home;
      // Exceed the small-blob limit, or the key-value store would hold a second copy of the content.
      await scene.upload(anna, `${'x'.repeat(SMALL_BLOB_BYTES_MAX)}\n`);
      await world.pass(1000);
      await world.until(anna.look());
      const [upload] = anna.memory.uploads.values();
      injectFault(scene, home, computeTextBlobId(upload?.text ?? ''));
      world.trace.step('the fault was injected');
      await world.pass(1);
      throw new Error('the monitor reported no violation');
    },
  });
}

const CASES: [promise: string, what: string, happen: Parameters<typeof afterUnreplicatedUpload>[0]][] = [
  ['nothing acknowledged is lost', 'the only disk with an entry is lost', (scene, home) => scene.lose(home)],
  [
    'no last good copy is deleted',
    'the only file is removed',
    (_scene, home) => rmSync(`${home.folder}/blobs`, { recursive: true }),
  ],
  [
    'no last good copy is deleted',
    'the only file is corrupted',
    ({ world }, home, blob) => world.watch.damage(home, blob, new SimRandom('a bit')),
  ],
  [
    'a drained node holds no last copy',
    'the only holder gets a drain receipt',
    ({ world }, home) => world.watch.drained(home),
  ],
  [
    'nothing called safe is lost with a machine',
    'the only holder reports the upload as safe',
    ({ world }, home, blob) => world.watch.calledSafe(home, 'the upload', blob, []),
  ],
  [
    'limits hold',
    'timers pile up',
    (_scene, home) => {
      for (let count = 0; count < 1000; count++) home.parts.clock.after(60_000, () => {});
    },
  ],
];

describe('the invariant monitor', () => {
  it.each(CASES)('reports a violation of "%s" when %s', async (promise, _what, injectFault) => {
    await expect(afterUnreplicatedUpload(injectFault)).rejects.toMatchObject({ promise });
  });
});

it('an imported job output may be wherever its owner or its importer is allowed, and nowhere else', () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    // Uppsala's data must avoid Lyon, but Freiburg needs every holder for its copies.
    setups: {
      Uppsala: { tools: [{ id: 'caller' }], options: { 'replication.maySendTo': ['Freiburg'] } },
      Freiburg: { options: { 'replication.copies': 3 } },
    },
    async play(scene) {
      const { world } = scene;
      const [anna, ben] = ['anna', 'ben'].map(
        (name) => new SimResearcher(name, world, scene.web as SimHttpServers, new SimRandom(name)),
      ) as [SimResearcher, SimResearcher];
      const findMisplaced = (keptFromLyon: string[]) => {
        const allows = (from: string, to: string) => to !== 'Lyon' || !keptFromLyon.includes(from);
        new PlacementRuleChecker(world, [anna, ben], { hasRules: true, allows }).check();
        const { broken } = world.watch;
        world.watch.broken = undefined;
        return broken?.what;
      };
      const lyon = scene.node('Lyon');
      await world.pass(5000);
      await world.until(anna.getReady(scene.node('Uppsala')));
      await world.until(ben.getReady(scene.node('Freiburg')));
      const { output } = await scene.run(anna, 'caller', await scene.dataset(anna, 'reads\n'));
      const blob = computeTextBlobId((await scene.result(anna, output)).text);
      anna.ownBlobs.add(blob);
      await world.pass(2000);
      expect(lyon.hasBlob(blob)).toBe(false);

      await scene.importHistory(anna, ben);
      await world.pass(5000);
      expect(lyon.hasBlob(blob)).toBe(true);
      expect(findMisplaced(['Uppsala'])).toBeUndefined();
      expect(findMisplaced(['Uppsala', 'Freiburg'])).toBe(`Lyon has ${blob} of anna of Uppsala`);

      // Carl is unknown to the search, so his upload stands for a leak of a file that Ben has not imported.
      await scene.dataset(anna, 'private\n');
      anna.ownBlobs.add(computeTextBlobId('private\n'));
      await scene.dataset(await scene.user('carl', lyon), 'private\n');
      expect(findMisplaced(['Uppsala'])).toBe(`Lyon has ${computeTextBlobId('private\n')} of anna of Uppsala`);
    },
  }));
