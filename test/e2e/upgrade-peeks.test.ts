/** Peeks stay in the log for as long as a member of 0.4.0 needs them, with real processes. */
import { afterAll, expect, it } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';
import { findTextsInFiles } from '../support/traces.js';
import { hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-peeks-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.skipIf(!hasRelease('0.4.0') && process.env.CI !== 'true')(
  'a running node stops logging peeks when the last member is upgraded (needs its commit in the clone)',
  async () => {
    const { network, old, found, stop, start } = createMixedVersionNetwork('0.4.0', scratch.path);
    old.delete('uppsala');
    await found();
    const { script } = await UpgradeTestUser.signUp('ada', network.node('uppsala').ready.url, network.networkUrl);
    const history = await script.api<{ id: string }>('/api/histories', { method: 'POST', json: {} });
    let count = 0;
    const logsPeek = async () => {
      const text = `line ${count++}`;
      const { id } = await script.paste(history.id, text);
      await script.waitForDataset(id);
      expect((await script.api(`/api/datasets/${id}`)).peek).toContain(text);
      return findTextsInFiles(`${network.folderOf('uppsala')}/store`, [`"peek":"${text}"`]).length > 0;
    };
    expect(await logsPeek()).toBe(true);
    await stop('freiburg');
    await start('freiburg', 'new');
    await eventually('peeks are omitted', async () => !(await logsPeek()));
  },
);
