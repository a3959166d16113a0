/** Tests that each per-step invariant check detects a deliberate violation. */
import { rmSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';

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
