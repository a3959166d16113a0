/** Chapter 4: the user's home node leaves the network permanently, while a page is open and a workflow is running. */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  beginWorkflow,
  endedJobs,
  JOBS,
  JOBS_BEFORE_LONG,
  JOBS_BEFORE_PAUSE,
  jobsOfWorkflow,
  LONG_JOB_SECONDS,
} from '../long-workflow.js';
import { commandJson } from '../network.js';
import { runProgram, runToEnd } from '../processes.js';
import { ACCOUNT, type Chapter, type Scene } from '../scene.js';
import { equal, eventually, pause, within } from '../waits.js';

const EXIT_MS = 120_000;
const HALF_MS = 180_000;

export const drain: Chapter = {
  step: '4 drain',
  title: 'The home node leaves',
  telling: () =>
    `A workflow of ${JOBS} jobs is half done, and its next job takes ${LONG_JOB_SECONDS} s. Uppsala is taken out of service with one command, \`galaxy-node drain\`. It hands over its users, finishes the job, replicates all its data to enough verified holders, gets a signed receipt and exits. The user and the workflow move to another node automatically. Uppsala's data folder is then moved away to prove that nothing is missing.`,
  look: ({ network }) => [
    `${network.networkUrl}/  sign in as ${ACCOUNT.email} with the password ${ACCOUNT.password}`,
    '  and leave the page open during this chapter and the next: it moves to the new node automatically',
    `${network.networkUrl}/peers  Uppsala drains`,
  ],

  async play(scene: Scene): Promise<void> {
    const { network, visitor, hashes } = scene;
    const uppsala = network.node('uppsala');
    const contents = async () => (await visitor.contents(scene.history)).map(({ id, hid }) => `${hid}:${id}`);
    await scene.check(drain, `a workflow of ${JOBS} jobs is half done; a ${LONG_JOB_SECONDS} s job runs`, async () => {
      scene.invocation = await beginWorkflow(scene);
      await eventually("half of the workflow's jobs have finished", HALF_MS, async () => {
        const jobs = await jobsOfWorkflow(scene);
        return jobs.length === JOBS_BEFORE_PAUSE && jobs[JOBS_BEFORE_LONG]?.state === 'running';
      });
      equal(await endedJobs(scene), JOBS_BEFORE_LONG, 'finished jobs');
    });
    const before = await contents().catch(() => []);
    await scene.check(drain, 'Uppsala drains while a page is open; the page and the API keep working', async () => {
      const command = runProgram('galaxy-node', ['drain', '--json', '--data', uppsala.folder]);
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
      equal(code, 0, `galaxy-node drain: ${command.errors.slice(-3).join(' ')} ${command.output.slice(-1).join(' ')}`);
    });
    await scene.check(drain, 'the user is on another node with the same account, history and ids', async () => {
      await scene.followed(() => visitor.currentHistory());
      if (new URL(visitor.base).host === new URL(uppsala.ready.url).host)
        throw new Error('the user is still on Uppsala');
      equal((await visitor.whoAmI()).id, scene.account, 'the signed-in account');
      equal((await visitor.currentHistory()).id, scene.history, 'the current history');
      equal((await contents()).join(), before.join(), 'the history changed');
    });
    await scene.check(
      drain,
      'the long job finished exactly once, and the workflow reached its pause step',
      async () => {
        await eventually('the jobs before the pause step have finished', 60_000, async () => {
          return (await endedJobs(scene)) === JOBS_BEFORE_PAUSE;
        });
        const jobs = await visitor.api<{ id: string; state: string; tool_id: string }[]>(
          `/api/jobs?history_id=${scene.history}`,
        );
        const ours = jobs.filter(({ tool_id }) => tool_id === 'cat_data_and_sleep');
        equal(ours.map(({ state }) => state).join(), 'ok', 'the states of the long jobs');
        const workflowJobs = await jobsOfWorkflow(scene);
        const [before, after] = [JOBS_BEFORE_LONG - 1, JOBS_BEFORE_LONG].map((job) => workflowJobs[job]?.output ?? '');
        const { sha256 } = await visitor.download(after ?? '');
        equal(sha256, (await visitor.download(before ?? '')).sha256, 'the output differs from the input');
        hashes.set(after ?? '', sha256);
      },
    );
    await scene.check(drain, 'Uppsala exits 0', async () => {
      const { code } = await within(uppsala.program.exited, EXIT_MS, 'the node did not exit');
      equal(code, 0, uppsala.program.errors.slice(-2).join(' '));
    });
    await scene.check(drain, 'the drain receipt verifies, but not with one byte changed', async () => {
      const receipt = join(uppsala.folder, 'receipt.txt');
      const verified = await commandJson('galaxy-coordinator', ['receipt', 'verify', receipt]);
      if (!verified.receipt) throw new Error('the response contains no receipt');
      const text = await readFile(receipt, 'utf8');
      const at = Math.floor(text.length / 2);
      const forged = join(scene.folder, 'forged.txt');
      await writeFile(forged, text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1));
      const { code } = await runToEnd('galaxy-coordinator', ['receipt', 'verify', forged]);
      if (code === 0) throw new Error('a changed receipt was accepted');
    });
    await scene.check(
      drain,
      "without Uppsala's data folder, every dataset still downloads unchanged",
      async (count) => {
        await rename(uppsala.folder, join(scene.folder, 'uppsala-moved-away'));
        network.forget('uppsala');
        await scene.allDownload(count);
      },
    );
  },
};
