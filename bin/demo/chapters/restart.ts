/** Chapter 3: the home node's machine reboots. The user continues on another node, and is moved back afterwards. */
import type { DemoChapter, DemoContext } from '../context.js';
import { assertEqual, eventually, pause, rejectAfterTimeout } from '../waits.js';

const LEAVING_MS = 120_000;
const FOLLOW_MS = 30_000;
const JOB_MS = 90_000;
const HOME_MS = 120_000;
/** How long to watch for unwanted re-replication of Uppsala's data. */
const WATCHED_MS = 3000;

export const restartChapter: DemoChapter = {
  step: '3 restart',
  title: 'The home node restarts',
  telling: () =>
    "Uppsala's machine reboots for a kernel update, which sends SIGTERM to every process. The node announces that it will be back soon, hands over its active users and exits. The user continues on another node within seconds. No data is replicated again, because Uppsala is expected back. Once it has returned and the user is idle, the account moves back.",
  look: ({ network }) => [`${network.networkUrl}/peers  Uppsala is away, and expected back`],

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor, hashes } = scene;
    const uppsala = network.node('uppsala');
    const row = async () => (await network.peers()).find(({ name }) => name === uppsala.place.name);
    await scene.check(
      restartChapter,
      'Uppsala receives SIGTERM; the user continues on another node within seconds',
      async () => {
        await visitor.currentHistory();
        const began = performance.now();
        const ended = uppsala.program.stop('SIGTERM');
        await eventually('the user is on another node', FOLLOW_MS, async () => {
          await scene.followed(() => visitor.currentHistory(), FOLLOW_MS);
          return scene.home()[0] !== 'uppsala';
        });
        scene.narrator.note(`the user was working again after ${((performance.now() - began) / 1000).toFixed(1)} s`);
        assertEqual((await visitor.currentHistory()).id, scene.history, 'the current history');
        const dataset = await visitor.paste(scene.history, 'written while Uppsala restarts\n', {
          name: 'during the restart',
        });
        const done = await visitor.waitForDataset(dataset.id, JOB_MS);
        assertEqual(done.state, 'ok', done.misc_info);
        hashes.set(done.id, (await visitor.download(done.id)).sha256);
        assertEqual(
          (await rejectAfterTimeout(ended, LEAVING_MS, 'the node did not exit')).code,
          0,
          "Uppsala's exit code",
        );
      },
    );
    await scene.check(
      restartChapter,
      "no data is missing, and Uppsala's data is not replicated again",
      async (count) => {
        assertEqual((await row())?.presence, 'away', "Uppsala's presence at the coordinator");
        const [id, home] = scene.home();
        await scene.untilSafe(id);
        const before = (await home.status()).copies;
        await pause(WATCHED_MS);
        const { accepted, atRisk } = (await home.status()).copies;
        assertEqual(
          [accepted.objects, atRisk.objects].join(),
          [before.accepted.objects, 0].join(),
          'the numbers of accepted and at-risk files',
        );
        await scene.allDownload(count);
      },
    );
    await scene.check(restartChapter, "Uppsala returns, and the idle user's account moves back to it", async () => {
      await network.startNode('uppsala', uppsala.place);
      await eventually('the account has moved back to Uppsala', HOME_MS, async () => (await row())?.accounts === 1);
      await visitor.followHome(network.networkUrl, scene.account);
      await scene.followed(() => visitor.currentHistory());
      assertEqual(scene.home()[0], 'uppsala', "the user's home node");
      const seen = new Set((await visitor.contents(scene.history)).map(({ id }) => id));
      for (const dataset of hashes.keys()) if (!seen.has(dataset)) throw new Error(`${dataset} is missing`);
      await scene.untilSafe('uppsala');
    });
  },
};
