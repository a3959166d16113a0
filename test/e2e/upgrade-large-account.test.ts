/** A long log and a large file that 0.2.0 stored open whole, and move to another node. The tests build on each other. */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { beforeAll, expect, it } from 'vitest';
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../protocol/calls/handover.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { UNPARSED_BODY_BYTES_MIN } from '../../protocol/wire/http-proxy.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const CONCURRENT_RENAMES = 20;
/** Numbered lines of 16 bytes, so that reordered data changes the hash. */
const TEXT = Array.from({ length: UNPARSED_BODY_BYTES_MIN / 16 + 1 }, (_, line) => `${1e14 + line}\n`).join('');

describeWithRelease('0.2.0')('a large account of version 0.2.0', () => {
  const network = useOldNetwork('0.2.0');
  let ada: UpgradeTestUser;

  async function expectWorkAt(node: 'uppsala' | 'freiburg'): Promise<void> {
    await ada.work(`at ${node}`);
    expect(network.findServingNode(await ada.script.fetch('/api/histories'))).toBe(node);
  }

  beforeAll(async () => {
    await network.found();
    ada = await network.signUp('ada');
    const { script } = new UpgradeTestUser(ada.name, ada.key, network.urlOf('uppsala'));
    const history = await ada.createHistory('large');
    const limit = new Semaphore(CONCURRENT_RENAMES);
    const rename = (_: unknown, number: number) => limit.run(() => script.rename(history, `name ${number}`));
    await Promise.all(Array.from({ length: LONG_ACCOUNT_LOG_ENTRIES_MIN }, rename));
    const file = network.folderOf('large.txt');
    writeFileSync(file, TEXT);
    const { id } = await script.uploadFile(history, file, 'large', { ext: 'txt' });
    await script.waitForDataset(id);
    await ada.note();
    expect(ada.noted[`dataset ${id}`]?.sha256).toBe(createHash('sha256').update(TEXT).digest('hex'));
  });

  it('opens whole after the upgrade', async () => {
    await upgradeWholeNetwork(network);
    await expectWorkAt('uppsala');
  });

  it('is drained to another node', async () => {
    expect(await network.command('uppsala', 'drain')).toMatchObject({ safe: true });
    await expectWorkAt('freiburg');
  });
});
