/** Chapter 8: the coordinator is down, and the user's home node restarts without its peer list. */
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import type { DemoChapter, DemoContext } from '../context.js';
import { simulateBlobFileLoss } from '../hashes.js';
import type { DatasetSummary } from '../simulated-user.js';
import { assertEqual, eventually } from '../waits.js';

const JOB_MS = 90_000;
const RECONCILED_MS = 90_000;

export const coordinatorOutageChapter: DemoChapter = {
  step: '8 alone',
  title: 'The coordinator is down',
  telling: (scene) =>
    `The coordinator stops. The user's home node, ${scene.home()[1].place.name}, stops too, loses its peer list and its copy of the 200 MB file, and restarts. Without the coordinator it must keep serving at its own URL, run jobs, find a holder of the lost file and fetch it. Then the coordinator restarts, and the network recovers automatically.`,
  look: (scene) => [`${scene.home()[1].ready.url}/  the home node's own address keeps working`],

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor } = scene;
    const [id, home] = scene.home();
    const other = scene.other();
    await scene.check(
      coordinatorOutageChapter,
      'the coordinator stops, and the home node restarts without its peer list',
      async () => {
        await scene.untilSafe(id);
        assertEqual((await network.coordinator?.stop())?.code, 0, 'the coordinator did not stop cleanly');
        await home.command('stop');
        assertEqual((await home.program.exited).code, 0, 'the node did not stop cleanly');
        await rename(join(home.folder, 'peers.json'), join(scene.folder, 'peers-deleted.json'));
        const [, sha256] = await scene.largest();
        await simulateBlobFileLoss(home.folder, sha256);
        await network.startNode(id, home.place);
      },
    );
    await scene.check(coordinatorOutageChapter, 'the node keeps serving at its own URL and runs a job', async () => {
      assertEqual((await visitor.whoAmI()).id, scene.account, 'the signed-in account');
      const input = [...scene.hashes.keys()][0] as string;
      const run = await visitor.runTool(scene.history, 'wc_gnu', { input1: { src: 'hda', id: input } });
      const done = await visitor.waitForDataset((run.outputs[0] as DatasetSummary).id, JOB_MS);
      assertEqual(done.state, 'ok', done.misc_info);
    });
    await scene.check(
      coordinatorOutageChapter,
      "the node finds a blob's holder through the DHT and fetches the blob",
      async (count) => {
        const node = network.node(id);
        await eventually('the other node is connected', 60_000, async () =>
          (await node.status()).peers.some((peer) => peer.connected && peer.name === other.place.name),
        );
        const [large, sha256] = await scene.largest();
        const downloadLostFile = async (earlierFetches: number) => {
          const got = await visitor.download(large);
          assertEqual(got.sha256, sha256, 'the hash of the download');
          count(got.bytes);
          // Chunks are served as soon as they are verified, so the download can finish before the blob is counted.
          await eventually('the fetch has finished', 60_000, async () => {
            const { asked, dht } = (await node.status()).fetched;
            return asked + dht > earlierFetches;
          });
          return (await node.status()).fetched;
        };
        const first = await downloadLostFile(0);
        // The repair after a restart can begin before the DHT has a peer, so only a later loss is certain to use it.
        await simulateBlobFileLoss(home.folder, sha256);
        const second = await downloadLostFile(first.asked + first.dht);
        assertEqual(second.dht - first.dht, 1, 'blobs found by DHT');
      },
    );
    await scene.check(
      coordinatorOutageChapter,
      'the coordinator restarts and the network recovers automatically',
      async () => {
        await network.startCoordinator();
        await scene.serving(2, RECONCILED_MS);
        await scene.untilSafe(id);
        await visitor.open(`${network.networkUrl}/`);
        assertEqual((await visitor.whoAmI()).id, scene.account, 'the signed-in account');
      },
    );
  },
};
