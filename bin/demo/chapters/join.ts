/**
 * This folder holds the chapters of the demo. Chapter 1: a coordinator starts, and three institutions join by
 * invitation.
 */

import type { DemoChapter, DemoContext } from '../context.js';
import { DEMO_COORDINATOR_ADDRESS, DEMO_INSTITUTIONS } from '../network.js';

const SERVE_MS = 90_000;

export const joinChapter: DemoChapter = {
  step: '1 join',
  title: 'Three institutions join',
  telling: () =>
    `A coordinator starts (at ${DEMO_COORDINATOR_ADDRESS}): a lightweight server that tracks the network's members and each user's home node. Then three Galaxy nodes start, each as a separate process with its own folder and address: ${Object.values(
      DEMO_INSTITUTIONS,
    )
      .map(({ name }) => name)
      .join(
        ', ',
      )}. The coordinator's operator gives each a single-use invitation, \`galaxy-invite:…\`, with which the node joins.`,

  async play(scene: DemoContext): Promise<void> {
    const { network } = scene;
    await scene.check(joinChapter, 'the coordinator starts', () => network.startCoordinator());
    await scene.check(joinChapter, 'three institutions join by invitation and are listed as serving', async () => {
      await Promise.all(Object.entries(DEMO_INSTITUTIONS).map(([id, place]) => network.startNode(id, place)));
      for (const id of Object.keys(DEMO_INSTITUTIONS)) await network.join(id);
      await scene.serving(Object.keys(DEMO_INSTITUTIONS).length, SERVE_MS);
    });
  },
};
