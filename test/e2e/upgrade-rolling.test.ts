/**
 * A network of the previous release is upgraded under load, beginning with the coordinator. The tests build on each
 * other. upgrade-rolling-coordinator-last.test.ts has the other order, and moves users in the other directions.
 */
import { expect, it } from 'vitest';
import { packageVersion } from '../../protocol/runtime/package.js';
import { describeWithRelease } from '../support/upgrade/old-network.js';
import { PREVIOUS_RELEASE, RollingUpgrade } from '../support/upgrade/rolling-upgrade.js';

describeWithRelease(PREVIOUS_RELEASE)('a rolling upgrade with the coordinator first', () => {
  const upgrade = RollingUpgrade.use();
  const { network } = upgrade;

  it('the coordinator and a node are upgraded, and the other nodes are reported as outdated', async () => {
    await upgrade.install('coordinator', 'current');
    await upgrade.install('uppsala', 'current');
    const { peers } = await network.listing();
    expect(Object.fromEntries(peers.map(({ name, version, isBehind }) => [name, [version, isBehind]]))).toEqual({
      [network.nameOf('uppsala')]: [packageVersion(), false],
      [network.nameOf('freiburg')]: [PREVIOUS_RELEASE, true],
      [network.nameOf('melbourne')]: [PREVIOUS_RELEASE, true],
    });
    const outdated = (await network.text('coordinator', 'peers')).match(/Nodes with an older version.*/)?.[0];
    expect(outdated).toContain(`${network.nameOf('freiburg')} (${PREVIOUS_RELEASE})`);
  });

  it('an old node takes over from the new one', () => upgrade.failOver('uppsala'));

  it('an old node becomes a temporary home', () => upgrade.failOverWithoutCoordinator('uppsala'));

  it('the standby is upgraded', () => upgrade.install('standby', 'current'));

  it('the new node goes back to the previous release', () => upgrade.install('uppsala', PREVIOUS_RELEASE));

  it('the last old node is drained to new ones, and returns upgraded', async () => {
    await upgrade.install('uppsala', 'current');
    await upgrade.install('freiburg', 'current');
    await upgrade.drain('melbourne', 'current');
  });

  it('nothing acknowledged is lost, and all data is safe', () => upgrade.finish());
});
