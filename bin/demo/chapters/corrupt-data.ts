/** Chapter 10: a member serves corrupt content for a blob. */

import { join } from 'node:path';
import type { DemoChapter, DemoContext } from '../context.js';
import { CorruptDataDemoPeer } from '../corrupting-peer.js';
import { hashBlobFiles, listBlobFiles, simulateBlobFileLoss } from '../hashes.js';
import { getLoopbackAddress } from '../loopback.js';
import { runJsonCommand } from '../network.js';
import { assertEqual, eventually } from '../waits.js';

const CORRUPTING_MEMBER = { name: 'Liar Institute', address: getLoopbackAddress(1, 31) };

export const corruptBlobFromPeerDemoChapter: DemoChapter = {
  step: '10 lies',
  title: 'A member sends corrupt data',
  telling: (scene) =>
    `A fourth member joins with a valid invitation and offers the user's 200 MB file, but flips a bit in every chunk that it sends. ${scene.home()[1].place.name} has lost its copy again and requests the file from its holders. It must detect the corruption, store none of the corrupt data, and fetch the file from another holder.`,

  async play(scene: DemoContext): Promise<void> {
    const { network, visitor } = scene;
    const [id, home] = scene.home();
    const [large, sha256] = await scene.largest();
    const countFetches = async () => {
      const { asked, dht } = (await home.status()).fetched;
      return asked + dht;
    };
    let corruptingPeerId = '';
    await scene.check(
      corruptBlobFromPeerDemoChapter,
      'corrupt blob data from a member is detected and not stored',
      async (count) => {
        await scene.untilSafe(id);
        const invitation = await network.invite(CORRUPTING_MEMBER.name, undefined);
        const corruptingPeer = await CorruptDataDemoPeer.join(
          join(scene.folder, 'liar'),
          CORRUPTING_MEMBER.address,
          invitation,
          scene.randomFile,
        );
        corruptingPeerId = corruptingPeer.peerId;
        try {
          // The offer comes before the loss, because the node replaces a lost copy as soon as it notices.
          await corruptingPeer.offerTo(home.ready.peerId, home.ready.addresses);
          const before = await hashBlobFiles(home.folder);
          const earlierFetches = await countFetches();
          await simulateBlobFileLoss(home.folder, sha256);
          const got = await scene.followed(() => visitor.download(large));
          assertEqual(got.sha256, sha256, 'the hash of the download');
          count(got.bytes);
          if (corruptingPeer.lies === 0) throw new Error('the node never requested the blob from the corrupting peer');
          await eventually('the node has logged the corruption', 60_000, async () =>
            home.program.errors.some((line) => /corrupt (blob chunk|data)/.test(line)),
          );
          // The download can finish before the blob is synced and moved into the store.
          await eventually('the fetch has finished', 60_000, async () => (await countFetches()) > earlierFetches);
          const after = await hashBlobFiles(home.folder);
          if (!after.has(sha256)) throw new Error('the correct blob was not stored');
          for (const hash of after) if (!before.has(hash)) throw new Error(`an unexpected blob was stored: ${hash}`);
          await eventually('no partial file is left', 60_000, async () => {
            const all = await listBlobFiles(home.folder, { unfinished: true });
            return all.length === after.size;
          });
        } finally {
          await corruptingPeer.stop();
        }
      },
    );
    await scene.check(
      corruptBlobFromPeerDemoChapter,
      'the operator revokes the corrupting member, and all data is safe without it',
      async () => {
        await runJsonCommand('galaxy-coordinator', [
          ...[
            'revoke',
            corruptingPeerId,
            '--reason',
            'sends wrong bytes',
            '--yes',
            '--data',
            network.folderOf('coordinator'),
          ],
        ]);
        await scene.untilSafe(id);
      },
    );
  },
};
