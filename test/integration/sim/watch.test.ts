/** Each check that is made after every step fails when the world is wrong in its way. */
import { rmSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import { Chance } from '../../sim/chance.js';
import { blobOf } from '../../sim/executor.js';
import { playScript, type Scene } from '../../sim/mutations/scene.js';
import type { NodeMachine } from '../../sim/node-machine.js';

/** Anna's node is cut off, and has an upload of hers that nobody else has. */
function afterLonelyUpload(happen: (scene: Scene, home: NodeMachine, blob: string) => void): Promise<void> {
  return playScript({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      scene.cutOff(home);
      anna.staysAt = home;
      // The store would have the bytes of a smaller one.
      await scene.upload(anna, `${'x'.repeat(SMALL_BLOB_BYTES_MAX)}\n`);
      await world.pass(1000);
      await world.until(anna.look());
      const [upload] = anna.memory.uploads.values();
      happen(scene, home, blobOf(upload?.text ?? ''));
      world.trace.step('it has happened');
      await world.pass(1);
      throw new Error('the watch has not noticed');
    },
  });
}

const CASES: [promise: string, what: string, happen: Parameters<typeof afterLonelyUpload>[0]][] = [
  ['nothing acknowledged is lost', 'the only disk with an entry burns', (scene, home) => scene.lose(home)],
  [
    'no last good copy is deleted',
    'the only file is removed',
    (_scene, home) => rmSync(`${home.folder}/blobs`, { recursive: true }),
  ],
  [
    'no last good copy is deleted',
    'the only file is wrong',
    ({ world }, home, blob) => world.watch.damage(home, blob, new Chance('a bit')),
  ],
  ['a drained node holds nothing sole', 'it gets a receipt', ({ world }, home) => world.watch.drained(home)],
  [
    'nothing called safe is lost with a machine',
    'it calls the upload safe',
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

describe('the watch', () => {
  it.each(CASES)('says "%s" is broken when %s', async (promise, _what, happen) => {
    await expect(afterLonelyUpload(happen)).rejects.toMatchObject({ promise });
  });
});
