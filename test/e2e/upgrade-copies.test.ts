/** Controlled copies of 0.5.0 that a home of 0.4.0 could not open, and its copies of them, open after the upgrade. */
import { expect, it } from 'vitest';
import { eventually } from '../support/stand-alone.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { RestrictedLibrary } from '../support/upgrade/scenarios.js';

describeWithRelease('0.4.0')('a network of the versions 0.4.0 and 0.5.0', () => {
  const network = useOldNetwork('0.4.0', { releases: { uppsala: '0.5.0' } });

  it('opens a controlled copy and its copy after the upgrade, under the same control', async () => {
    await network.found();
    const [ada, cleo] = await Promise.all([network.signUp('ada'), network.signUp('cleo')]);
    await network.makeAdministrator(ada);
    const library = await RestrictedLibrary.create(ada, cleo);
    const history = await cleo.createHistory('copies');
    const [copy, released] = [await library.copyTo(cleo, history), await library.copyTo(cleo, history)];
    await network.runOwnCommand('uppsala', ['copy', 'release', released, '--force']);
    const isReadable = async (id: string) => (await cleo.read(id)) === RestrictedLibrary.CONTENT;

    await network.serveAt(cleo, 'freiburg');
    await cleo.put(`/api/datasets/${copy}/permissions`, { action: 'remove_restrictions' });
    expect(await cleo.script.dataset(copy)).toMatchObject({ state: 'error' });
    const second = (await cleo.post(`/api/histories/${history}/contents`, { source: 'hda', content: copy })).id;
    await cleo.upload(history, 'notes');
    await network.waitUntilSafe();

    await upgradeWholeNetwork(network);
    await eventually('the copy opens', () => isReadable(copy));
    await eventually('its copy opens', () => isReadable(second));
    expect((await fetch(`${network.urlOf('freiburg')}/api/datasets/${copy}/display`)).status).toBe(403);
    await library.admitOnly(ada);
    await eventually('the copy closes', async () => !(await isReadable(copy)));
    expect([await isReadable(second), await isReadable(released)]).toEqual([false, true]);
  });
});
