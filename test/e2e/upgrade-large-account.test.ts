/**
 * A long log and a large file move between real processes of 0.2.0 and of this version. 0.2.0 can neither copy a
 * log ahead nor proxy over a fast channel. The tests build on each other.
 */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS } from '../../bin/demo/network.js';
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../protocol/calls/handover.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { UNPARSED_BODY_BYTES_MIN } from '../../protocol/wire/http-proxy.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-large-');
const CONCURRENT_RENAMES = 20;
/** Numbered lines of 16 bytes, so that reordered data changes the hash. */
const TEXT = Array.from({ length: UNPARSED_BODY_BYTES_MIN / 16 + 1 }, (_, line) => `${1e14 + line}\n`).join('');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.skipIf(!hasRelease('0.2.0') && process.env.CI !== 'true')(
  'a large account of version 0.2.0 (needs its commit in the clone)',
  () => {
    const { network, found, command, stop, move, start } = createMixedVersionNetwork('0.2.0', scratch.path);
    let ada: UpgradeTestUser;

    async function expectWorkAt(node: 'uppsala' | 'freiburg'): Promise<void> {
      await ada.work(`at ${node}`);
      const { headers } = await ada.script.fetch('/api/histories');
      expect(decodeURI(String(headers['x-galaxy-node']))).toContain(DEMO_INSTITUTIONS[node].name);
    }

    beforeAll(async () => {
      await found();
      const { url } = network.node('uppsala').ready;
      ada = await UpgradeTestUser.signUp('ada', url, network.networkUrl);
      const { script } = new UpgradeTestUser(ada.name, ada.key, url);
      const { id: history } = await script.api<{ id: string }>('/api/histories', { method: 'POST', json: {} });
      const limit = new Semaphore(CONCURRENT_RENAMES);
      const rename = (_: unknown, number: number) => limit.run(() => script.rename(history, `name ${number}`));
      await Promise.all(Array.from({ length: LONG_ACCOUNT_LOG_ENTRIES_MIN }, rename));
      const file = join(scratch.path, 'large.txt');
      writeFileSync(file, TEXT);
      const { id } = await script.uploadFile(history, file, 'large', { ext: 'txt' });
      await script.waitForDataset(id);
      await ada.note();
      expect(ada.noted[`dataset ${id}`]?.sha256).toBe(createHash('sha256').update(TEXT).digest('hex'));
    });

    it('is drained from an upgraded node through the old coordinator', async () => {
      await stop('uppsala');
      await start('uppsala', 'new');
      await expectWorkAt('uppsala');
      expect(await command('uppsala', 'drain')).toMatchObject({ safe: true });
      await expectWorkAt('freiburg');
    });

    it('is moved by an upgraded coordinator from the old node, and drained back to it', async () => {
      await stop('uppsala');
      await start('uppsala', 'new');
      await stop('coordinator');
      await start('coordinator', 'new');
      await move(ada, 'uppsala');
      await expectWorkAt('uppsala');
      expect(await command('uppsala', 'drain')).toMatchObject({ safe: true });
      await expectWorkAt('freiburg');
    });
  },
);
