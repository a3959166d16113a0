/** Chapter 11: one job runs locally and another in a slot lent by a peer. Both survive a restart of their nodes. */
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import type { DemoChapter, DemoContext } from '../context.js';
import type { RunningDemoNode } from '../network.js';
import { assertEqual, eventually } from '../waits.js';

const BORROWER_FLAGS = ['--set', 'jobs.slots=1', '--set', 'jobs.offload=true'];
const LENDER_FLAGS = ['--set', 'jobs.lend=true'];
/**
 * Job durations. The local job occupies the only slot until the second job is offloaded and both nodes have restarted.
 */
const SECONDS = { here: 18, there: 9 };
const WAIT_MS = 60_000;

interface JobExplanation {
  state: string;
  reason: string;
  attempts: Record<string, { executor: string }>;
}

export const jobSlotLendingDemoChapter: DemoChapter = {
  step: '11 lending',
  title: 'A peer lends a job slot',
  telling: (scene) =>
    `${scene.home()[1].place.name} has one job slot, and the user starts two jobs. The second would have to wait, so it is sent to ${scene.other().place.name}, which lends its free slots. While both jobs run, both nodes are restarted, as for an upgrade. Each job must run exactly once, and the second job's output must reach the user.`,

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor, history } = scene;
    const [homeId, { ready: home }] = scene.home();
    const [otherId, { ready: other, place }] = network.nodeAt(scene.other().ready.url);
    const upgrade = (id: string) => restartNode(scene, id, id === homeId ? BORROWER_FLAGS : LENDER_FLAGS);
    const explain = async (job: string) =>
      (await sendControlCommand(network.node(homeId).folder, 'job-explain', { job })) as JobExplanation;
    const jobs: { job: string; output: string; executor: string }[] = [];
    let sha256 = '';
    await scene.check(
      jobSlotLendingDemoChapter,
      `the second job runs at ${place.name} instead of waiting`,
      async () => {
        await Promise.all([homeId, otherId].map(upgrade));
        await scene.serving(2, WAIT_MS);
        const input = await scene.followed(() => visitor.paste(history, 'a helping hand\n', { name: 'to be lent' }));
        await visitor.waitForDataset(input.id, WAIT_MS);
        ({ sha256 } = await visitor.download(input.id));
        for (const [sleep_time, { peerId }] of [
          [SECONDS.here, home],
          [SECONDS.there, other],
        ] as const) {
          const inputs = { sleep_time, input1: { src: 'hda', id: input.id } };
          const run = await visitor.runTool(history, 'cat_data_and_sleep', inputs);
          jobs.push({ job: run.jobs[0]?.id ?? '', output: run.outputs[0]?.id ?? '', executor: peerId });
        }
        await eventually('the second job runs on the lender', WAIT_MS, async () => {
          const { state, reason } = await explain(jobs[1]?.job ?? '');
          const there = await network.node(otherId).status();
          return state === 'running' && reason.includes(place.name) && there.jobs.running === 1;
        });
      },
    );
    await scene.check(
      jobSlotLendingDemoChapter,
      'both nodes restart; each job runs once, and the user gets both outputs',
      async () => {
        await Promise.all([homeId, otherId].map(upgrade));
        for (const { job, output, executor } of jobs) {
          const done = await scene.followed(() => visitor.waitForDataset(output, WAIT_MS));
          assertEqual(done.state, 'ok', done.misc_info);
          assertEqual((await visitor.download(output)).sha256, sha256, 'the hash of the output');
          const started = Object.values((await explain(job)).attempts).map((attempt) => attempt.executor);
          assertEqual(started.join(), executor, 'the nodes that started the job');
        }
      },
    );
  },
};

async function restartNode({ network }: DemoContext, id: string, options: string[]): Promise<RunningDemoNode> {
  const node = network.node(id);
  await node.command('stop');
  await node.program.exited;
  return network.startNode(id, node.place, options);
}
