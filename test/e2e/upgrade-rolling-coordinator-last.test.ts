/**
 * A network of the previous release is upgraded under load, ending with the coordinator. The tests build on each other.
 * upgrade-rolling.test.ts has the other order, and moves users in the other directions.
 */
import { expect, it } from 'vitest';
import { packageVersion } from '../../protocol/runtime/package.js';
import { describeWithRelease } from '../support/upgrade/old-network.js';
import { PREVIOUS_RELEASE, RollingUpgrade } from '../support/upgrade/rolling-upgrade.js';

describeWithRelease(PREVIOUS_RELEASE)('a rolling upgrade with the coordinator last', () => {
  const upgrade = RollingUpgrade.use();
  const { network } = upgrade;

  it('a node is upgraded, and reports the coordinator as outdated', async () => {
    await upgrade.install('uppsala', 'current');
    const status = await network.statusOf('uppsala');
    expect(status.network).toMatchObject({ coordinatorVersion: PREVIOUS_RELEASE, isBehind: false });
    expect(status.text.join('\n')).toContain(
      `The coordinator is behind: it runs ${PREVIOUS_RELEASE}, and this node runs ${packageVersion()}.`,
    );
    expect(await network.text('coordinator', 'peers')).toContain(
      `Nodes with a newer version than the coordinator (${PREVIOUS_RELEASE}): ${network.nameOf('uppsala')}`,
    );
  });

  it('an old node becomes a temporary home', () => upgrade.failOverWithoutCoordinator('uppsala'));

  it('the new node is drained to old ones, and returns with the previous release', () =>
    upgrade.drain('uppsala', PREVIOUS_RELEASE));

  it('a new node takes over from the last old one', async () => {
    await upgrade.install('uppsala', 'current');
    await upgrade.install('freiburg', 'current');
    await upgrade.failOver('melbourne');
  });

  it('a new node becomes a temporary home', () => upgrade.failOverWithoutCoordinator('melbourne'));

  it('the last node, the standby and the coordinator are upgraded', async () => {
    await upgrade.install('melbourne', 'current');
    await upgrade.install('standby', 'current');
    await upgrade.install('coordinator', 'current');
  });

  it('nothing acknowledged is lost, and all data is safe', () => upgrade.finish());
});
