/**
 * This folder holds the demo, an end-to-end scenario with real processes on one machine: a coordinator, three nodes, a
 * user, a restart, a drain, a crash, a coordinator outage, rejected peers and volunteers. This file runs the chapters
 * in order. Each depends on the previous one, so the rest are skipped after a failure.
 */

import { toolAndDataBundlesDemoChapter } from './chapters/bundles.js';
import { coordinatorOutageChapter } from './chapters/coordinator-outage.js';
import { corruptBlobFromPeerDemoChapter } from './chapters/corrupt-data.js';
import { crashChapter } from './chapters/crash.js';
import { nodeDrainDemoChapter } from './chapters/drain.js';
import { joinChapter } from './chapters/join.js';
import { jobSlotLendingDemoChapter } from './chapters/lending.js';
import { crashedNodeRestartChapter } from './chapters/recovery.js';
import { rejectedPeersChapter } from './chapters/refused.js';
import { restartChapter } from './chapters/restart.js';
import { volunteersDemoChapter } from './chapters/volunteers.js';
import { uploadAndRunToolsDemoChapter } from './chapters/work.js';
import { workflowChapter } from './chapters/workflow.js';
import type { DemoChapter, DemoContext } from './context.js';

export const DEMO_CHAPTERS: readonly DemoChapter[] = [
  joinChapter,
  uploadAndRunToolsDemoChapter,
  restartChapter,
  nodeDrainDemoChapter,
  crashChapter,
  workflowChapter,
  crashedNodeRestartChapter,
  coordinatorOutageChapter,
  rejectedPeersChapter,
  corruptBlobFromPeerDemoChapter,
  jobSlotLendingDemoChapter,
  toolAndDataBundlesDemoChapter,
  volunteersDemoChapter,
];

export async function runDemoChapters(
  scene: DemoContext,
  chapters: readonly DemoChapter[] = DEMO_CHAPTERS,
): Promise<void> {
  for (const chapter of chapters) {
    if (scene.report.failed > 0) scene.report.notReached(chapter.step);
    else {
      await scene.narrator.announce(chapter, scene);
      await chapter.play(scene);
    }
  }
}
