/** Chapter 5: the user's home node is killed while it holds unreplicated data. */
import {
  DEMO_ACCOUNT,
  DEMO_TARGET_TIMES,
  DEMO_TIMEOUT_FACTOR,
  type DemoChapter,
  type DemoContext,
} from '../context.js';
import { assertEqual, eventually, pause } from '../waits.js';

const JOB_MS = 90_000;
export const DEMO_UNREPLICATED_DATASET_TEXT = 'written while copying was paused\n';
/**
 * Time for the home node to report its log position to the coordinator, which it does every second. The user can be
 * warned only about changes that were reported.
 */
const REPORT_DELAY_MS = 2000;

export const crashChapter: DemoChapter = {
  step: '5 crash',
  title: 'The home node crashes',
  telling: (scene) =>
    `Replication is paused on the user's home node (${scene.home()[1].place.name}), and the user creates one more small dataset. Then the node is killed with SIGKILL, as in a power failure. Within 15 s the user should be working on the third node with all data that was safe, and see which changes are still on the crashed node.`,
  look: ({ network }) => [
    `the page where you signed in as ${DEMO_ACCOUNT.email}: it reconnects automatically`,
    `${network.networkUrl}/peers  which nodes are up`,
  ],

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor, hashes } = scene;
    const [id, home] = scene.home();
    const other = scene.other();
    let died = 0;
    await scene.check(
      crashChapter,
      `replication is paused on ${home.place.name}; a new dataset is at risk`,
      async () => {
        await scene.untilSafe(id);
        await home.command('config', 'set', 'replication.paused', 'true');
        const late = await visitor.paste(scene.history, DEMO_UNREPLICATED_DATASET_TEXT, { name: 'late' });
        const done = await visitor.waitForDataset(late.id, JOB_MS);
        assertEqual(done.state, 'ok', done.misc_info);
        scene.dead = { id, place: home.place, late: late.id };
        await eventually(
          'the dataset is shown as at risk',
          JOB_MS,
          async () => (await home.status()).copies.atRisk.objects > 0,
        );
        await pause(REPORT_DELAY_MS);
      },
    );
    await scene.check(
      crashChapter,
      `the node is killed; the user continues at ${other.place.name} with all safe data`,
      async () => {
        died = performance.now();
        await home.program.killGroup();
        await scene.followed(
          () => visitor.currentHistory(),
          DEMO_TARGET_TIMES.followAfterCrashMs * DEMO_TIMEOUT_FACTOR,
        );
        assertEqual(network.nodeAt(visitor.base)[1], other, "the user's home node");
        assertEqual((await visitor.currentHistory()).id, scene.history, 'the current history');
        const seen = new Set((await visitor.contents(scene.history)).map((item) => item.id));
        for (const dataset of hashes.keys()) if (!seen.has(dataset)) throw new Error(`${dataset} is missing`);
        const seconds = ((performance.now() - died) / 1000).toFixed(1);
        scene.narrator.note(`the user was working again ${seconds} s after the kill (target: 15 s)`);
      },
    );
    await scene.check(crashChapter, 'the user sees which changes are still on the crashed node', async () => {
      const status = await visitor.api<{ waitingElsewhere: { name: string; changes: number }[] }>('/api/node/status');
      const waiting = status.waitingElsewhere.find(({ name }) => name === home.place.name);
      if (waiting === undefined || waiting.changes < 1)
        throw new Error(`the crashed node's changes are not reported: ${JSON.stringify(status.waitingElsewhere)}`);
    });
    await scene.check(crashChapter, 'the user uploads a dataset on the new home node', async () => {
      const meanwhile = await visitor.paste(scene.history, 'written on the third node\n', { name: 'meanwhile' });
      const done = await visitor.waitForDataset(meanwhile.id, JOB_MS);
      assertEqual(done.state, 'ok', done.misc_info);
      hashes.set(done.id, (await visitor.download(done.id)).sha256);
    });
  },
};
