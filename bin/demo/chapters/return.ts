/**
 * Epilogue of the guided tour: the drained institution rejoins as a new member, so that three nodes are serving again.
 */
import { PLACES } from '../network.js';
import type { Chapter, Scene } from '../scene.js';

const SERVE_MS = 90_000;

export const comeBack: Chapter = {
  step: '13 return',
  title: 'Uppsala comes back',
  telling: () =>
    'That concludes the tour. To give you a full network to explore, Uppsala rejoins as a new node, with an empty folder, a new key and a new invitation. The drained node has left permanently.',

  async play(scene: Scene): Promise<void> {
    await scene.check(comeBack, 'Uppsala joins again, and three nodes serve', async () => {
      await scene.network.startNode('uppsala', PLACES.uppsala);
      await scene.network.join('uppsala');
      await scene.serving(Object.keys(PLACES).length, SERVE_MS);
    });
    await scene.check(comeBack, "all of the user's data is safe", () => scene.untilSafe(scene.home()[0]));
  },
};
