/** Chapter 6: the workflow finishes on its third node, while the second is still down. */

import type { DemoChapter, DemoContext } from '../context.js';
import {
  assertDemoWorkflowResult,
  countSuccessfulJobs,
  DEMO_JOBS_BEFORE_PAUSE_STEP,
  DEMO_WORKFLOW_JOB_COUNT,
  resumeDemoWorkflow,
} from '../long-workflow.js';
import { assertEqual, eventually } from '../waits.js';

const REST_MS = 180_000;

export const workflowChapter: DemoChapter = {
  step: '6 workflow',
  title: 'The workflow finishes',
  telling: (scene) =>
    `The workflow started at Uppsala, which has left, and continued at ${scene.dead?.place.name}, which has crashed. ${DEMO_JOBS_BEFORE_PAUSE_STEP} of its ${DEMO_WORKFLOW_JOB_COUNT} jobs have finished, and it is waiting at a pause step. The user resumes it at ${scene.home()[1].place.name}. Every job must finish exactly once.`,
  look: (scene) => [`${scene.home()[1].ready.url}/workflows/invocations/${scene.invocation}  the page of the workflow`],

  async play(scene: DemoContext): Promise<void> {
    const { place } = scene.home()[1];
    await scene.check(
      workflowChapter,
      `the invocation is shown at ${place.name}, with ${DEMO_JOBS_BEFORE_PAUSE_STEP} finished jobs`,
      async () => {
        assertEqual(await countSuccessfulJobs(scene), DEMO_JOBS_BEFORE_PAUSE_STEP, 'finished jobs');
      },
    );
    await scene.check(
      workflowChapter,
      `the user resumes the workflow, and all ${DEMO_WORKFLOW_JOB_COUNT} jobs finish`,
      async () => {
        await resumeDemoWorkflow(scene);
        await eventually(
          'all jobs have finished',
          REST_MS,
          async () => (await countSuccessfulJobs(scene)) === DEMO_WORKFLOW_JOB_COUNT,
        );
      },
    );
    await scene.check(workflowChapter, 'every step has exactly one outcome, and the result is correct', () =>
      assertDemoWorkflowResult(scene),
    );
  },
};
