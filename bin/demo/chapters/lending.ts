/** Chapter 11: a job outlives an upgrade of its node, and another runs in a slot that a peer lends, which is upgraded as well. */
import { callControl } from '../../../protocol/runtime/control.js';
import type { RunningNode } from '../network.js';
import type { Chapter, Scene } from '../scene.js';
import { equal, eventually } from '../waits.js';

const SENDING = ['--set', 'jobs.slots=1', '--set', 'jobs.offload=true'];
const LENDING = ['--set', 'jobs.lend=true'];
/** The first keeps her node's only slot until the second was sent away and both nodes were started again. */
const SECONDS = { here: 18, there: 9 };
const WAIT_MS = 60_000;

interface Explained {
  state: string;
  reason: string;
  attempts: Record<string, { executor: string }>;
}

export const lending: Chapter = {
  step: '11 lending',
  title: 'A peer lends a hand',
  telling: (scene) =>
    `${scene.home()[1].place.name} has one slot, and she starts two jobs. The second would wait, so it goes to ${scene.other().place.name}, whose administrator lends free slots. While both run, the programs of both nodes are stopped and started, as for an upgrade. Each job runs once and ends once, and the output of the second comes back.`,

  async play(scene: Scene): Promise<void> {
    const { network, visitor, history } = scene;
    const [homeId, { ready: home }] = scene.home();
    const [otherId, { ready: other, place }] = network.nodeAt(scene.other().ready.url);
    const upgrade = (id: string) => restarted(scene, id, id === homeId ? SENDING : LENDING);
    const explain = async (job: string) =>
      (await callControl(network.node(homeId).folder, 'job-explain', { job })) as Explained;
    const jobs: { job: string; output: string; executor: string }[] = [];
    let sha256 = '';
    await scene.check(lending, `her second job would wait, and runs at ${place.name}`, async () => {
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
        const made = await visitor.runTool(history, 'cat_data_and_sleep', inputs);
        jobs.push({ job: made.jobs[0]?.id ?? '', output: made.outputs[0]?.id ?? '', executor: peerId });
      }
      await eventually('it runs there', WAIT_MS, async () => {
        const { state, reason } = await explain(jobs[1]?.job ?? '');
        const there = await network.node(otherId).status();
        return state === 'running' && reason.includes(place.name) && there.jobs.running === 1;
      });
    });
    await scene.check(lending, 'both nodes are upgraded; each job runs once, and both outputs are hers', async () => {
      await Promise.all([homeId, otherId].map(upgrade));
      for (const { job, output, executor } of jobs) {
        const done = await scene.followed(() => visitor.waitForDataset(output, WAIT_MS));
        equal(done.state, 'ok', done.misc_info);
        equal((await visitor.download(output)).sha256, sha256, 'its bytes');
        const started = Object.values((await explain(job)).attempts).map((attempt) => attempt.executor);
        equal(started.join(), executor, 'the nodes that started it');
      }
    });
  },
};

async function restarted({ network }: Scene, id: string, options: string[]): Promise<RunningNode> {
  const node = network.node(id);
  await node.command('stop');
  await node.program.exited;
  return network.startNode(id, node.place, options);
}
