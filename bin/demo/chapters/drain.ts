/** Chapter 4: the node that she is on leaves the network for good, under her open page and in the middle of a workflow. */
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
  title: 'Her node leaves',
  telling: () =>
    `A workflow of ${JOBS} jobs is half done, its next job takes ${LONG_JOB_SECONDS} s, and Uppsala is taken out of service with one command, \`galaxy-node drain\`. It hands over its users, finishes the job, sees to it that every byte has enough verified holders elsewhere, gets a signed receipt, and ends. She is at another node by then, where the workflow goes on, and has done nothing. Afterwards its data folder is moved away: nothing may be missing.`,
  look: ({ network }) => [
    `${network.networkUrl}/  sign in as ${ACCOUNT.email} with the password ${ACCOUNT.password}`,
    '  and leave the page open, in this chapter and the next: it moves along by itself',
    `${network.networkUrl}/peers  Uppsala drains`,
  ],

  async play(scene: Scene): Promise<void> {
    const { network, visitor, hashes } = scene;
    const uppsala = network.node('uppsala');
    const contents = async () => (await visitor.contents(scene.history)).map(({ id, hid }) => `${hid}:${id}`);
    await scene.check(drain, `a workflow of ${JOBS} jobs is half done; a ${LONG_JOB_SECONDS} s job runs`, async () => {
      scene.invocation = await beginWorkflow(scene);
      await eventually('half of its jobs have ended', HALF_MS, async () => {
        const jobs = await jobsOfWorkflow(scene);
        return jobs.length === JOBS_BEFORE_PAUSE && jobs[JOBS_BEFORE_LONG]?.state === 'running';
      });
      equal(await endedJobs(scene), JOBS_BEFORE_LONG, 'ended jobs');
    });
    const before = await contents().catch(() => []);
    await scene.check(drain, 'Uppsala drains under her open page; page and API go on', async () => {
      const command = runProgram('galaxy-node', ['drain', '--json', '--data', uppsala.folder]);
      let isUnderWay = true;
      void command.exited.then(() => {
        isUnderWay = false;
      });
      let said = '';
      while (isUnderWay) {
        await scene.followed(() => visitor.currentHistory());
        await scene.followed(() => visitor.invocation(scene.invocation));
        const doing = await uppsala
          .status()
          .then(({ drain: now }) => now?.say ?? '')
          .catch(() => '');
        if (doing !== '' && doing !== said) scene.narrator.note(`Uppsala: ${doing}`);
        said = doing || said;
        await pause(500);
      }
      const { code } = await command.exited;
      equal(code, 0, `galaxy-node drain: ${command.errors.slice(-3).join(' ')} ${command.output.slice(-1).join(' ')}`);
    });
    await scene.check(drain, 'she is on another node with the same account, history and ids', async () => {
      await scene.followed(() => visitor.currentHistory());
      if (new URL(visitor.base).host === new URL(uppsala.ready.url).host) throw new Error('she is still on Uppsala');
      equal((await visitor.whoAmI()).id, scene.account, 'another account');
      equal((await visitor.currentHistory()).id, scene.history, 'another history');
      equal((await contents()).join(), before.join(), 'the history changed');
    });
    await scene.check(drain, 'the long job ended exactly once, and the workflow went on to its pause', async () => {
      await eventually('the jobs before the pause have ended', 60_000, async () => {
        return (await endedJobs(scene)) === JOBS_BEFORE_PAUSE;
      });
      const jobs = await visitor.api<{ id: string; state: string; tool_id: string }[]>(
        `/api/jobs?history_id=${scene.history}`,
      );
      const ours = jobs.filter(({ tool_id }) => tool_id === 'cat_data_and_sleep');
      equal(ours.map(({ state }) => state).join(), 'ok', 'jobs of that tool');
      const made = await jobsOfWorkflow(scene);
      const [before, after] = [JOBS_BEFORE_LONG - 1, JOBS_BEFORE_LONG].map((job) => made[job]?.output ?? '');
      const { sha256 } = await visitor.download(after ?? '');
      equal(sha256, (await visitor.download(before ?? '')).sha256, 'the output differs from the input');
      hashes.set(after ?? '', sha256);
    });
    await scene.check(drain, 'Uppsala exits 0', async () => {
      const { code } = await within(uppsala.program.exited, EXIT_MS, 'the node did not exit');
      equal(code, 0, uppsala.program.errors.slice(-2).join(' '));
    });
    await scene.check(drain, 'its receipt verifies, and with one byte changed does not', async () => {
      const receipt = join(uppsala.folder, 'receipt.txt');
      const verified = await commandJson('galaxy-coordinator', ['receipt', 'verify', receipt]);
      if (!verified.receipt) throw new Error('no receipt in the answer');
      const text = await readFile(receipt, 'utf8');
      const at = Math.floor(text.length / 2);
      const forged = join(scene.folder, 'forged.txt');
      await writeFile(forged, text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1));
      const { code } = await runToEnd('galaxy-coordinator', ['receipt', 'verify', forged]);
      if (code === 0) throw new Error('a changed receipt was accepted');
    });
    await scene.check(drain, 'without its data folder every dataset still downloads byte-identical', async (count) => {
      await rename(uppsala.folder, join(scene.folder, 'uppsala-moved-away'));
      network.forget('uppsala');
      await scene.allDownload(count);
    });
  },
};
