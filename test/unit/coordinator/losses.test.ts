/** Tests a repository that detects lost files while nodes are connected. */
import { expect, it, onTestFinished } from 'vitest';
import { formatCoordinatorStorageDamage } from '../../../bin/coordinator-commands/repository-text.js';
import type { DamagedBlob } from '../../../protocol/blobs/blob.js';
import { openBlobStore } from '../../../protocol/blobs/blob-store.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import {
  eventually,
  joinPeer,
  ManualClock,
  serveAsNode,
  startCoordinator,
  temporaryFolder,
} from '../../fixtures/coordinator/support.js';

it('a repository loss makes nodes register again to learn the new store id, and appears in the status', async () => {
  const folder = await temporaryFolder();
  const clock = new ManualClock(systemClock.now());
  const damaged: DamagedBlob[] = [];
  const openBlobs: typeof openBlobStore = async (...given) =>
    Object.assign(await openBlobStore(...given), {
      damaged: () => damaged,
      comparison: () => ({ isUnderWay: false, missing: damaged.length }),
    });
  const coordinator = await startCoordinator(folder.path, {}, { clock, openBlobs });
  const peer = await joinPeer(coordinator, { name: 'Uppsala' });
  onTestFinished(async () => {
    await peer.host.stop();
    await coordinator.stop();
    await folder.remove();
  });
  const before = await serveAsNode(peer);
  damaged.push({ id: 'lost', size: 5, reason: 'it is missing from the bucket' });
  clock.advance(2000);
  await eventually(() => before.channel.closed);
  await before.stop();
  const after = await serveAsNode(peer);
  await after.stop();
  expect(after.welcome.repositoryStore).not.toBe(before.welcome.repositoryStore);
  const { scrub } = coordinator.status();
  expect(scrub && formatCoordinatorStorageDamage(scrub)).toEqual([
    expect.stringContaining('missing in the repository: 1 file'),
  ]);
});
