/** The set-up of the tests that store data with an earlier release, and then upgrade the whole network at once. */
import { afterAll, describe, expect } from 'vitest';
import { packageVersion } from '../../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../processes.js';
import { type EarlierReleaseVersion, hasRelease } from './built-release.js';
import { MixedNetwork, type MixedNetworkOptions } from './mixed-network.js';

type OldNetworkOptions = Omit<MixedNetworkOptions, 'folder' | 'release'>;

/** Returns `describe`, which skips its tests in a clone that lacks the release's commit. CI never skips them. */
export function describeWithRelease(release: EarlierReleaseVersion): (title: string, tests: () => void) => void {
  const isSkipped = !hasRelease(release) && process.env.CI !== 'true';
  return (title, tests) => describe.skipIf(isSkipped)(`${title} (needs the commit of ${release} in the clone)`, tests);
}

/** Creates a network that is not yet started, and removes it after the tests of the current group. */
export function useOldNetwork(release: EarlierReleaseVersion, options: OldNetworkOptions = {}): MixedNetwork {
  const scratch = scratchFolder('galaxy-upgrade-');
  afterAll(async () => {
    await killAllPrograms();
    scratch.remove();
  });
  return new MixedNetwork({ ...options, folder: scratch.path, release });
}

/** Stops all processes, calls `whileStopped`, and starts this version: first the coordinators, and then the nodes. */
export async function upgradeWholeNetwork(network: MixedNetwork, whileStopped?: () => Promise<void>): Promise<void> {
  const nodes = network.listRunningNodes();
  const coordinators = network.listRunning().filter((id) => !nodes.includes(id));
  for (const ids of [nodes, coordinators]) await Promise.all(ids.map((id) => network.stop(id)));
  await whileStopped?.();
  for (const ids of [coordinators, nodes]) await Promise.all(ids.map((id) => network.launch(id, 'current')));
  await network.waitUntilServing();
  await expectAllUpgraded(network);
}

export async function expectAllUpgraded(network: MixedNetwork): Promise<void> {
  const { peers } = await network.listing();
  for (const id of network.listRunningNodes()) {
    const peer = peers.find(({ name }) => name === network.nameOf(id));
    expect(peer, id).toMatchObject({ version: packageVersion(), isBehind: false });
  }
}
