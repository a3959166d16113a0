/** Chapter 7: the crashed node restarts and delivers its unreplicated data. */
import { createHash } from 'node:crypto';
import type { DemoChapter, DemoContext } from '../context.js';
import { assertDemoWorkflowResult } from '../long-workflow.js';
import { assertEqual, eventually } from '../waits.js';
import { DEMO_UNREPLICATED_DATASET_TEXT } from './crash.js';

export const crashedNodeRestartChapter: DemoChapter = {
  step: '7 recovery',
  title: 'The crashed node recovers',
  telling: (scene) =>
    `${scene.dead?.place.name} restarts and delivers the data that only it had. That data is merged with what the user has created since, and nothing may be duplicated.`,
  look: ({ network }) => [`${network.networkUrl}/peers  which nodes are up`],

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor, hashes } = scene;
    await scene.check(
      crashedNodeRestartChapter,
      'the crashed node restarts and delivers its unreplicated data',
      async () => {
        if (scene.dead === undefined) throw new Error('no node has crashed');
        const { id, place, late } = scene.dead;
        await network.startNode(id, place, ['--set', 'replication.paused=false']);
        await eventually('the late dataset arrives', 60_000, async () => {
          const items = await visitor.contents(scene.history);
          return items.some((item) => item.id === late && item.state === 'ok');
        });
        const { sha256 } = await visitor.download(late);
        assertEqual(
          sha256,
          createHash('sha256').update(DEMO_UNREPLICATED_DATASET_TEXT).digest('hex'),
          'the hash of the recovered dataset',
        );
        hashes.set(late, sha256);
      },
    );
    await scene.check(crashedNodeRestartChapter, 'nothing is duplicated and no two items share a number', async () => {
      await eventually('every history item has a unique number', 60_000, async () => {
        const items = await visitor.contents(scene.history);
        return new Set(items.map(({ hid }) => hid)).size === items.length;
      });
      const items = await visitor.contents(scene.history);
      assertEqual(new Set(items.map((item) => item.id)).size, items.length, 'ids');
      assertEqual(items.filter(({ name }) => name === 'late').length, 1, 'datasets named "late"');
      await assertDemoWorkflowResult(scene);
    });
  },
};
