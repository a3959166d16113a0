/** Clean-up rules after the upgrade of a network in which a node ran 0.4.0, which did not record the use of histories. */
import { expect, it } from 'vitest';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { ExpiringHistories } from '../support/upgrade/scenarios.js';

describeWithRelease('0.4.0')('a network of the versions 0.4.0 and 0.5.0', () => {
  const network = useOldNetwork('0.4.0', { releases: { uppsala: '0.5.0' } });

  it('gives a history a new notice after a stay at a home that recorded no use', async () => {
    await network.found();
    const ada = await network.signUp('ada');
    const histories = new ExpiringHistories(ada);
    const history = await ada.createHistory('old');
    await histories.setRule(network);
    const first = await histories.waitForNotice();
    await network.serveAt(ada, 'freiburg');
    await histories.dismiss(first);
    await ada.script.api(`/api/histories/${history}`);

    await upgradeWholeNetwork(network);
    await network.serveAt(ada, 'uppsala');
    const second = await histories.waitForNotice(first);
    expect(await histories.isListed(history)).toBe(true);
    await histories.dismiss(second);
    await histories.waitForExpiry(history);
  });
});
