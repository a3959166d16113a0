/** Chapter 3: the machine of the node that she is on is rebooted. That is no departure: she goes on elsewhere, and comes back. */
import type { Chapter, Scene } from '../scene.js';
import { equal, eventually, pause, within } from '../waits.js';

const LEAVING_MS = 120_000;
const FOLLOW_MS = 30_000;
const JOB_MS = 90_000;
const HOME_MS = 120_000;
/** Whoever began to copy anew what Uppsala has would have done so by then. */
const WATCHED_MS = 3000;

export const restart: Chapter = {
  step: '3 restart',
  title: 'Her node restarts',
  telling: () =>
    'Uppsala gets a new kernel: its machine is rebooted, which ends every process with SIGTERM. The node says that it is back soon, hands over who is at work, and ends. She goes on at another node within seconds. Nobody copies anything anew, because Uppsala is expected back; and when it is, and she takes a break, her account goes home.',
  look: ({ network }) => [`${network.networkUrl}/peers  Uppsala is away, and expected back`],

  async play(scene: Scene): Promise<void> {
    const { network, visitor, hashes } = scene;
    const uppsala = network.node('uppsala');
    const row = async () => (await network.peers()).find(({ name }) => name === uppsala.place.name);
    await scene.check(restart, 'Uppsala is told to end; she works on at another node within seconds', async () => {
      await visitor.currentHistory();
      const began = performance.now();
      const ended = uppsala.program.stop('SIGTERM');
      await eventually('she is at another node', FOLLOW_MS, async () => {
        await scene.followed(() => visitor.currentHistory(), FOLLOW_MS);
        return scene.home()[0] !== 'uppsala';
      });
      scene.narrator.note(`at work again after ${((performance.now() - began) / 1000).toFixed(1)} s`);
      equal((await visitor.currentHistory()).id, scene.history, 'another history');
      const made = await visitor.paste(scene.history, 'written while Uppsala restarts\n', {
        name: 'during the restart',
      });
      const done = await visitor.waitForDataset(made.id, JOB_MS);
      equal(done.state, 'ok', done.misc_info);
      hashes.set(done.id, (await visitor.download(done.id)).sha256);
      equal((await within(ended, LEAVING_MS, 'the node did not end')).code, 0, 'how Uppsala ended');
    });
    await scene.check(restart, 'nothing is missing, and nobody copies anew what Uppsala has', async (count) => {
      equal((await row())?.presence, 'away', 'Uppsala, for the coordinator');
      const [id, home] = scene.home();
      await scene.untilSafe(id);
      const before = (await home.status()).copies;
      await pause(WATCHED_MS);
      const { accepted, atRisk } = (await home.status()).copies;
      equal([accepted.objects, atRisk.objects].join(), [before.accepted.objects, 0].join(), 'files, and those at risk');
      await scene.allDownload(count);
    });
    await scene.check(restart, 'Uppsala is back; while she takes a break, her account goes home', async () => {
      await network.startNode('uppsala', uppsala.place);
      await eventually('her account is at home in Uppsala', HOME_MS, async () => (await row())?.accounts === 1);
      await visitor.followHome(network.networkUrl, scene.account);
      await scene.followed(() => visitor.currentHistory());
      equal(scene.home()[0], 'uppsala', 'where she is');
      const seen = new Set((await visitor.contents(scene.history)).map(({ id }) => id));
      for (const dataset of hashes.keys()) if (!seen.has(dataset)) throw new Error(`${dataset} is missing`);
      await scene.untilSafe('uppsala');
    });
  },
};
