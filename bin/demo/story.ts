/**
 * This folder holds the demo, an end-to-end scenario with real processes on one machine: a coordinator, three nodes, a
 * user, a restart, a drain, a crash, a coordinator outage and rejected peers. This file runs the chapters in order.
 * Each depends on the previous one, so the rest are skipped after a failure.
 */
import { alone } from './chapters/alone.js';
import { bundles } from './chapters/bundles.js';
import { crash } from './chapters/crash.js';
import { drain } from './chapters/drain.js';
import { join } from './chapters/join.js';
import { lending } from './chapters/lending.js';
import { lies } from './chapters/lies.js';
import { recovery } from './chapters/recovery.js';
import { refused } from './chapters/refused.js';
import { restart } from './chapters/restart.js';
import { work } from './chapters/work.js';
import { workflow } from './chapters/workflow.js';
import type { Chapter, Scene } from './scene.js';

export const CHAPTERS: readonly Chapter[] = [
  join,
  work,
  restart,
  drain,
  crash,
  workflow,
  recovery,
  alone,
  refused,
  lies,
  lending,
  bundles,
];

export async function tell(scene: Scene, chapters: readonly Chapter[] = CHAPTERS): Promise<void> {
  for (const chapter of chapters) {
    if (scene.report.failed > 0) scene.report.notReached(chapter.step);
    else {
      await scene.narrator.announce(chapter, scene);
      await chapter.play(scene);
    }
  }
}
