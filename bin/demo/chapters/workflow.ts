/** Chapter 6: the workflow finishes on its third node, while the second is still down. */
import { checkEnds, endedJobs, JOBS, JOBS_BEFORE_PAUSE, letGoOn } from '../long-workflow.js';
import type { Chapter, Scene } from '../scene.js';
import { equal, eventually } from '../waits.js';

const REST_MS = 180_000;

export const workflow: Chapter = {
  step: '6 workflow',
  title: 'The workflow finishes',
  telling: (scene) =>
    `The workflow started at Uppsala, which has left, and continued at ${scene.dead?.place.name}, which has crashed. ${JOBS_BEFORE_PAUSE} of its ${JOBS} jobs have finished, and it is waiting at a pause step. The user resumes it at ${scene.home()[1].place.name}. Every job must finish exactly once.`,
  look: (scene) => [`${scene.home()[1].ready.url}/workflows/invocations/${scene.invocation}  the page of the workflow`],

  async play(scene: Scene): Promise<void> {
    const { place } = scene.home()[1];
    await scene.check(
      workflow,
      `the invocation is shown at ${place.name}, with ${JOBS_BEFORE_PAUSE} finished jobs`,
      async () => {
        equal(await endedJobs(scene), JOBS_BEFORE_PAUSE, 'finished jobs');
      },
    );
    await scene.check(workflow, `the user resumes the workflow, and all ${JOBS} jobs finish`, async () => {
      await letGoOn(scene);
      await eventually('all jobs have finished', REST_MS, async () => (await endedJobs(scene)) === JOBS);
    });
    await scene.check(workflow, 'every step has exactly one outcome, and the result is correct', () =>
      checkEnds(scene),
    );
  },
};
