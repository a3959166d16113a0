/**
 * This folder holds the chapters of the demo. Chapter 1: a coordinator starts, and three institutions join by
 * invitation.
 */
import { COORDINATOR_ADDRESS, PLACES } from '../network.js';
import type { Chapter, Scene } from '../scene.js';

const SERVE_MS = 90_000;

export const join: Chapter = {
  step: '1 join',
  title: 'Three institutions join',
  telling: () =>
    `A coordinator starts (at ${COORDINATOR_ADDRESS}): a lightweight server that tracks the network's members and each user's home node. Then three Galaxy nodes start, each as a separate process with its own folder and address: ${Object.values(
      PLACES,
    )
      .map(({ name }) => name)
      .join(
        ', ',
      )}. The coordinator's operator gives each a single-use invitation, \`galaxy-invite:…\`, with which the node joins.`,

  async play(scene: Scene): Promise<void> {
    const { network } = scene;
    await scene.check(join, 'the coordinator starts', () => network.startCoordinator());
    await scene.check(join, 'three institutions join by invitation and are listed as serving', async () => {
      await Promise.all(Object.entries(PLACES).map(([id, place]) => network.startNode(id, place)));
      for (const id of Object.keys(PLACES)) await network.join(id);
      await scene.serving(Object.keys(PLACES).length, SERVE_MS);
    });
  },
};
