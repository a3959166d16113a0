/** Chapter 6: the workflow that began two nodes ago ends where she is now, while the second of them is dead. */
import { checkEnds, endedJobs, JOBS, JOBS_BEFORE_PAUSE, letGoOn } from '../long-workflow.js';
import type { Chapter, Scene } from '../scene.js';
import { equal, eventually } from '../waits.js';

const REST_MS = 180_000;

export const workflow: Chapter = {
  step: '6 workflow',
  title: 'Her workflow ends',
  telling: (scene) =>
    `The workflow began at Uppsala, which has left, and went on at ${scene.dead?.place.name}, which is dead. ${JOBS_BEFORE_PAUSE} of its ${JOBS} jobs have ended, and it waits for her word. She gives it at ${scene.home()[1].place.name}. No job may be missing, and none may have run to two ends.`,
  look: (scene) => [`${scene.home()[1].ready.url}/workflows/invocations/${scene.invocation}  the page of the workflow`],

  async play(scene: Scene): Promise<void> {
    const { place } = scene.home()[1];
    await scene.check(
      workflow,
      `its page has come along to ${place.name}, with ${JOBS_BEFORE_PAUSE} jobs`,
      async () => {
        equal(await endedJobs(scene), JOBS_BEFORE_PAUSE, 'ended jobs');
      },
    );
    await scene.check(workflow, `she lets it go on, and all ${JOBS} jobs end`, async () => {
      await letGoOn(scene);
      await eventually('all jobs have ended', REST_MS, async () => (await endedJobs(scene)) === JOBS);
    });
    await scene.check(workflow, 'every step has one visible end, and the result is right', () => checkEnds(scene));
  },
};
