/** Chapter 9: unauthorised peers are rejected, each for the right reason, and nothing from them is stored. */

import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseInvitation } from '../../../protocol/trust/invitation.js';
import type { DemoChapter, DemoContext } from '../context.js';
import { diffFileFingerprints, fingerprintFolderFiles, waitForStableFileFingerprints } from '../disk-snapshot.js';
import { getLoopbackAddress } from '../loopback.js';
import { DemoCommandFailedError, type DemoInstitution, runJsonCommand } from '../network.js';
import { DemoNonMemberPeer } from '../non-member-peer.js';
import { runProgramToExit } from '../processes.js';
import { assertEqual, eventually, pause } from '../waits.js';

const GUEST: DemoInstitution = { name: 'Guest Institute', at: '50,10', address: getLoopbackAddress(1, 14) };
const STRANGER: DemoInstitution = { name: 'Nobody University', at: '0,0', address: getLoopbackAddress(1, 21) };
const CLONE_ADDRESS = getLoopbackAddress(1, 22);
const PEER_ADDRESS = getLoopbackAddress(1, 23);
const QUIET_MS = 90_000;
/** Time allowed for writes that follow a response to reach the disk. */
const WRITE_SETTLE_MS = 400;
const REASON = 'the story';

export const rejectedPeersChapter: DemoChapter = {
  step: '9 refused',
  title: 'Unauthorised nodes are rejected',
  telling: () =>
    'An uninvited peer dials a member directly. A node tries to join with a used invitation, an expired one and a modified one. A node is started from a copy of a data folder. A revoked node restarts. Each must be rejected for the right reason and leave nothing on any disk: the folders of the coordinator and of all members are compared before and after, file by file.',
  look: ({ network }) => [`${network.networkUrl}/peers  the members of the network`],

  async play(scene: DemoContext): Promise<void> {
    const { network } = scene;
    const coordinatorFolder = network.folderOf('coordinator');
    const members = () => [...network.nodes.keys()].filter((id) => id !== 'stranger');

    /** Runs an action that must be rejected, and asserts that no data folder changed. */
    async function assertNothingStored(act: () => Promise<void>): Promise<void> {
      const folders = [coordinatorFolder, ...members().map((id) => network.folderOf(id))];
      // Ignore the registry rows of regular members, whose status can change at any time. The `guest` node is under
      // test.
      const steady = members().flatMap((id) => (id === 'guest' ? [] : [network.node(id).ready.peerId]));
      const before = await waitForStableFileFingerprints(folders, scene.folder, QUIET_MS, steady);
      await act();
      await pause(WRITE_SETTLE_MS);
      const changes = diffFileFingerprints(before, await fingerprintFolderFiles(folders, scene.folder), steady);
      if (changes.length > 0) throw new Error(`something was stored: ${changes.join('; ')}`);
    }

    await scene.check(
      rejectedPeersChapter,
      'a non-member that dials the coordinator or a member is disconnected',
      async () => {
        const stranger = await DemoNonMemberPeer.at(PEER_ADDRESS);
        const targets = [network.coordinatorReady, scene.home()[1].ready];
        try {
          await assertNothingStored(async () => {
            for (const { peerId, addresses } of targets)
              await mustFail(stranger.dial(peerId, addresses), 'the non-member was admitted');
          });
        } finally {
          await stranger.stop();
        }
      },
    );
    await scene.check(
      rejectedPeersChapter,
      'an invitation works once: a second node that uses it is rejected',
      async () => {
        const line = await network.invite(GUEST.name, GUEST.at);
        await Promise.all([network.startNode('guest', GUEST), network.startNode('stranger', STRANGER)]);
        await network.node('guest').command('join', line);
        await assertNothingStored(() =>
          assertRejectedWith(network.node('stranger').command('join', line), 'join/used-invitation'),
        );
      },
    );
    await scene.check(
      rejectedPeersChapter,
      'an expired invitation is refused, by the node and by the coordinator',
      async () => {
        const line = await network.invite('Late Institute', undefined, '1s');
        const { coordinator, lobby, secret, network: name, expiresAt } = parseInvitation(line);
        await eventually('the invitation expires', 60_000, async () => clock.now() > expiresAt);
        const stranger = await DemoNonMemberPeer.at(PEER_ADDRESS);
        try {
          await assertNothingStored(async () => {
            await assertRejectedWith(network.node('stranger').command('join', line), 'trust/invitation-expired');
            await assertRejectedWith(stranger.present(coordinator, lobby, name, secret), 'join/expired-invitation');
          });
        } finally {
          await stranger.stop();
        }
      },
    );
    await scene.check(rejectedPeersChapter, 'a modified invitation is rejected', async () => {
      const line = await network.invite('Changed Institute', undefined);
      const changed = `${line.slice(0, -8)}${line.at(-8) === 'A' ? 'B' : 'A'}${line.slice(-7)}`;
      await assertNothingStored(() =>
        assertRejectedWith(network.node('stranger').command('join', changed), 'trust/invitation-malformed'),
      );
      assertEqual((await network.node('stranger').status()).network, null, 'the network of the rejected node');
    });
    await scene.check(rejectedPeersChapter, 'a cloned data folder is refused while the original runs', async () => {
      const clone = join(scene.folder, 'guest-clone');
      await cp(network.folderOf('guest'), clone, {
        recursive: true,
        filter: (path) => !/process\.lock|control\.sock|\/LOCK$/.test(path),
      });
      await assertNothingStored(async () => {
        const { code, stderr } = await runProgramToExit('galaxy-node', [
          ...['start', '--json', '--data', clone, '--listen', `${CLONE_ADDRESS}:0`, '--log-level', 'warn'],
          ...['--set', `network.listen=["/ip4/${CLONE_ADDRESS}/tcp/0"]`],
        ]);
        assertEqual(code === 0, false, 'a clone was admitted');
        if (!/clone|restored/i.test(stderr)) throw new Error(`refused for another reason: ${stderr.slice(-300)}`);
      });
    });
    await scene.check(rejectedPeersChapter, 'a revoked node is disconnected and shows the reason', async () => {
      const guest = network.node('guest');
      await runJsonCommand('galaxy-coordinator', [
        ...['revoke', guest.ready.peerId, '--reason', REASON, '--yes', '--data', coordinatorFolder],
      ]);
      const listed = (await network.peers()).find(({ peerId }) => peerId === guest.ready.peerId);
      assertEqual(listed?.state, 'revoked', 'the state of the revoked node');
      await eventually('the node reports that it was revoked', 60_000, reportsRevocation);
    });
    await scene.check(
      rejectedPeersChapter,
      'after a restart, the revoked node is still rejected and shows the reason',
      async () => {
        await network.stopNode('guest');
        await assertNothingStored(async () => {
          // The revoked node's own folder is not compared, because starting the node writes to it.
          await network.startNode('guest', GUEST);
          await eventually('the node reports that it was revoked', 60_000, reportsRevocation);
        });
      },
    );
    await Promise.all(['guest', 'stranger'].map((id) => network.stopNode(id)));

    async function reportsRevocation(): Promise<boolean> {
      const { network: mine, peers } = await network.node('guest').status();
      const isAlone = mine?.registered === false && peers.every(({ connected }) => !connected);
      return isAlone && /revoked/.test(mine.problem ?? '');
    }
  },
};

async function mustFail(work: Promise<unknown>, otherwise: string): Promise<unknown> {
  try {
    await work;
  } catch (error) {
    return error;
  }
  throw new Error(otherwise);
}

async function assertRejectedWith(work: Promise<unknown>, code: string): Promise<void> {
  const error = await mustFail(work, 'the join request was accepted');
  if (!(error instanceof DemoCommandFailedError) && !isDomainError(error)) throw error;
  assertEqual(error.code, code, 'the error code');
}
