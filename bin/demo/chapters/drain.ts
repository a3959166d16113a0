/** Chapter 4: the user's home node leaves the network permanently, while a page is open and a workflow is running. */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DEMO_ACCOUNT, type DemoChapter, type DemoContext } from '../context.js';
import {
  countSuccessfulJobs,
  DEMO_JOBS_BEFORE_LONG_JOB,
  DEMO_JOBS_BEFORE_PAUSE_STEP,
  DEMO_LONG_JOB_SECONDS,
  DEMO_WORKFLOW_JOB_COUNT,
  listDemoWorkflowJobs,
  startDemoWorkflow,
} from '../long-workflow.js';
import { runJsonCommand } from '../network.js';
import { runProgramToExit, spawnProgram } from '../processes.js';
import { assertEqual, eventually, pause, rejectAfterTimeout } from '../waits.js';

const EXIT_MS = 120_000;
const HALF_MS = 180_000;

export const nodeDrainDemoChapter: DemoChapter = {
  step: '4 drain',
  title: 'The home node leaves',
  telling: () =>
    `A workflow of ${DEMO_WORKFLOW_JOB_COUNT} jobs is half done, and its next job takes ${DEMO_LONG_JOB_SECONDS} s. Uppsala is taken out of service with one command, \`galaxy-node drain\`. It hands over its users, finishes the job, replicates all its data to enough verified holders, gets a signed receipt and exits. The user and the workflow move to another node automatically. Uppsala's data folder is then moved away to prove that nothing is missing.`,
  look: ({ network }) => [
    `${network.networkUrl}/  sign in as ${DEMO_ACCOUNT.email} with the password ${DEMO_ACCOUNT.password}`,
    '  and leave the page open during this chapter and the next: it moves to the new node automatically',
    `${network.networkUrl}/peers  Uppsala drains`,
  ],

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor, hashes } = scene;
    const uppsala = network.node('uppsala');
    const contents = async () => (await visitor.contents(scene.history)).map(({ id, hid }) => `${hid}:${id}`);
    await scene.check(
      nodeDrainDemoChapter,
      `a workflow of ${DEMO_WORKFLOW_JOB_COUNT} jobs is half done; a ${DEMO_LONG_JOB_SECONDS} s job runs`,
      async () => {
        scene.invocation = await startDemoWorkflow(scene);
        await eventually("half of the workflow's jobs have finished", HALF_MS, async () => {
          const jobs = await listDemoWorkflowJobs(scene);
          return jobs.length === DEMO_JOBS_BEFORE_PAUSE_STEP && jobs[DEMO_JOBS_BEFORE_LONG_JOB]?.state === 'running';
        });
        assertEqual(await countSuccessfulJobs(scene), DEMO_JOBS_BEFORE_LONG_JOB, 'finished jobs');
      },
    );
    const before = await contents().catch(() => []);
    await scene.check(
      nodeDrainDemoChapter,
      'Uppsala drains while a page is open; the page and the API keep working',
      async () => {
        const command = spawnProgram('galaxy-node', ['drain', '--json', '--data', uppsala.folder]);
        let isDraining = true;
        void command.exited.then(() => {
          isDraining = false;
        });
        let lastMessage = '';
        while (isDraining) {
          await scene.followed(() => visitor.currentHistory());
          await scene.followed(() => visitor.invocation(scene.invocation));
          const message = await uppsala
            .status()
            .then(({ drain: now }) => now?.say ?? '')
            .catch(() => '');
          if (message !== '' && message !== lastMessage) scene.narrator.note(`Uppsala: ${message}`);
          lastMessage = message || lastMessage;
          await pause(500);
        }
        const { code } = await command.exited;
        assertEqual(
          code,
          0,
          `galaxy-node drain: ${command.errors.slice(-3).join(' ')} ${command.output.slice(-1).join(' ')}`,
        );
      },
    );
    await scene.check(
      nodeDrainDemoChapter,
      'the user is on another node with the same account, history and ids',
      async () => {
        await scene.followed(() => visitor.currentHistory());
        if (new URL(visitor.base).host === new URL(uppsala.ready.url).host)
          throw new Error('the user is still on Uppsala');
        assertEqual((await visitor.whoAmI()).id, scene.account, 'the signed-in account');
        assertEqual((await visitor.currentHistory()).id, scene.history, 'the current history');
        assertEqual((await contents()).join(), before.join(), 'the history changed');
      },
    );
    await scene.check(
      nodeDrainDemoChapter,
      'the long job finished exactly once, and the workflow reached its pause step',
      async () => {
        await eventually('the jobs before the pause step have finished', 60_000, async () => {
          return (await countSuccessfulJobs(scene)) === DEMO_JOBS_BEFORE_PAUSE_STEP;
        });
        const jobs = await visitor.api<{ id: string; state: string; tool_id: string }[]>(
          `/api/jobs?history_id=${scene.history}`,
        );
        const ours = jobs.filter(({ tool_id }) => tool_id === 'cat_data_and_sleep');
        assertEqual(ours.map(({ state }) => state).join(), 'ok', 'the states of the long jobs');
        const workflowJobs = await listDemoWorkflowJobs(scene);
        const [before, after] = [DEMO_JOBS_BEFORE_LONG_JOB - 1, DEMO_JOBS_BEFORE_LONG_JOB].map(
          (job) => workflowJobs[job]?.output ?? '',
        );
        const { sha256 } = await visitor.download(after ?? '');
        assertEqual(sha256, (await visitor.download(before ?? '')).sha256, 'the output differs from the input');
        hashes.set(after ?? '', sha256);
      },
    );
    await scene.check(nodeDrainDemoChapter, 'Uppsala exits 0', async () => {
      const { code } = await rejectAfterTimeout(uppsala.program.exited, EXIT_MS, 'the node did not exit');
      assertEqual(code, 0, uppsala.program.errors.slice(-2).join(' '));
    });
    await scene.check(nodeDrainDemoChapter, 'the drain receipt verifies, but not with one byte changed', async () => {
      const receipt = join(uppsala.folder, 'receipt.txt');
      const verified = await runJsonCommand('galaxy-coordinator', ['receipt', 'verify', receipt]);
      if (!verified.receipt) throw new Error('the response contains no receipt');
      const text = await readFile(receipt, 'utf8');
      const at = Math.floor(text.length / 2);
      const forged = join(scene.folder, 'forged.txt');
      await writeFile(forged, text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1));
      const { code } = await runProgramToExit('galaxy-coordinator', ['receipt', 'verify', forged]);
      if (code === 0) throw new Error('a changed receipt was accepted');
    });
    await scene.check(
      nodeDrainDemoChapter,
      "without Uppsala's data folder, every dataset still downloads unchanged",
      async (count) => {
        await rename(uppsala.folder, join(scene.folder, 'uppsala-moved-away'));
        network.forget('uppsala');
        await scene.allDownload(count);
      },
    );
  },
};
