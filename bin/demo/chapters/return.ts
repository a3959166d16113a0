/**
 * Epilogue of the guided tour: the drained institution rejoins as a new member, so that three nodes are serving again.
 */

import type { DemoChapter, DemoContext } from '../context.js';
import { DEMO_INSTITUTIONS } from '../network.js';

const SERVE_MS = 90_000;

export const nodeRejoinDemoChapter: DemoChapter = {
  step: '14 return',
  title: 'Uppsala comes back',
  telling: () =>
    'That concludes the tour. To give you a full network to explore, Uppsala rejoins as a new node, with an empty folder, a new key and a new invitation. The drained node has left permanently.',

  async play(scene: DemoContext): Promise<void> {
    await scene.check(nodeRejoinDemoChapter, 'Uppsala joins again, and three nodes serve', async () => {
      await scene.network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
      await scene.network.join('uppsala');
      await scene.serving(Object.keys(DEMO_INSTITUTIONS).length, SERVE_MS);
    });
    await scene.check(nodeRejoinDemoChapter, "all of the user's data is safe", () => scene.untilSafe(scene.home()[0]));
  },
};
