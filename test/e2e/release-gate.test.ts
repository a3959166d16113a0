/** Which releases may share a network, and when the release gate opens, with real processes. The tests build on each other. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { raiseToGatedFormat } from '../../protocol/runtime/store/migrations/gated-format.js';
import { GATED_RELEASE, UPGRADE_PATHS } from '../../protocol/wire/versions.js';
import { runProgramToExit } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';
import { describeWithRelease, useOldNetwork } from '../support/upgrade/old-network.js';
import type { UpgradeTestUser } from '../support/upgrade/user.js';

describeWithRelease('0.5.0')('a network of 0.6.0 with a member of 0.5.0', () => {
  const network = useOldNetwork('0.6.0', {
    nodes: ['uppsala', 'freiburg', 'melbourne'],
    releases: { freiburg: '0.5.0', visitor: 'current' },
  });
  const [freiburg, melbourne] = [network.nameOf('freiburg'), network.nameOf('melbourne')];
  const readFormat = (id: string) => JSON.parse(readFileSync(join(network.folderOf(id), 'folder.json'), 'utf8')).format;
  const waitForRefusal = (node: string, text: string) =>
    eventually(`${node} shows why it is refused`, async () =>
      (await network.statusOf(node)).text.join(' ').includes(text),
    );
  let ada: UpgradeTestUser;
  let bea: UpgradeTestUser;

  /** Whether any file of a running process has this text. Recent rows of the store are not compressed yet. */
  function stores(id: string, text: string): boolean {
    const files = readdirSync(network.folderOf(id), { recursive: true, withFileTypes: true }).filter((one) =>
      one.isFile(),
    );
    return files.some(({ parentPath, name }) => {
      try {
        return readFileSync(join(parentPath, name)).includes(text);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
        throw error;
      }
    });
  }

  /** Stores a marker both in the account's log and in a file. */
  const storeMarker = async (user: UpgradeTestUser, marker: string) =>
    user.upload(await user.createHistory(marker), `${marker}\n`);

  it('`upgrade --check` and `doctor` name that member beforehand, whether or not the old program runs', async () => {
    await network.found();
    await network.waitUntilServing();
    ada = await network.signUp('ada', 'uppsala', network.urlOf('uppsala'));
    bea = await network.signUp('bea', 'freiburg', network.urlOf('freiburg'));
    await bea.work('before');
    await network.waitUntilSafe(['freiburg']);
    const expectNamed = async (id: string) => {
      expect(await network.command(id, 'upgrade', '--check')).toMatchObject({
        outdated: [{ kind: 'member', name: freiburg, version: '0.5.0' }],
      });
      expect(await network.text(id, 'upgrade', '--check')).toContain(UPGRADE_PATHS);
      expect((await network.text(id, 'doctor')).replace(/\s+/g, ' ')).toContain(`refuses: ${freiburg} (0.5.0)`);
    };
    for (const id of ['uppsala', 'coordinator']) {
      await expectNamed(id);
      await network.stop(id);
      await expectNamed(id);
    }
  });

  it('that member is told both upgrade paths, and exchanges nothing with this version', async () => {
    // A member of 0.6.0 talks to both, and would pass data on.
    await network.stop('melbourne');
    await network.launch('coordinator', 'current');
    await network.launch('uppsala', 'current');
    await network.waitUntilServing(['uppsala']);
    await waitForRefusal('freiburg', UPGRADE_PATHS);
    expect((await network.control('coordinator', 'peers')).conditions).toContainEqual(
      expect.objectContaining({ code: 'node-refused', remedy: expect.stringContaining(UPGRADE_PATHS) }),
    );

    await storeMarker(bea, 'stored-by-the-old-member');
    await storeMarker(ada, 'stored-by-the-new-member');
    await eventually('the repository has the new data', () => stores('coordinator', 'stored-by-the-new-member'));
    // A start makes a member dial its peers, and compare its logs with theirs.
    await network.stop('freiburg');
    await network.launch('freiburg');
    await waitForRefusal('freiburg', UPGRADE_PATHS);
    expect(stores('freiburg', 'stored-by-the-new-member')).toBe(false);
    for (const id of ['coordinator', 'uppsala']) expect(stores(id, 'stored-by-the-old-member'), id).toBe(false);
    expect((await network.statusOf('freiburg')).copies.atRisk.objects).toBeGreaterThan(0);
  });

  it('it is admitted with all its data as soon as it is upgraded', async () => {
    await bea.note();
    await network.restart('freiburg', 'current');
    await network.waitUntilSafe(['freiburg']);
    await bea.expectUnchanged();
    await eventually('the repository has its data', () => stores('coordinator', 'stored-by-the-old-member'));
  });

  it('a member of 0.6.0 keeps the gate shut, and the operator cannot open it while that member runs', async () => {
    await network.start('melbourne');
    expect(await network.command('coordinator', 'gate')).toMatchObject({
      isOpen: false,
      older: [{ name: melbourne, version: '0.6.0', isPresent: true }],
    });
    await expect(network.command('coordinator', 'gate', '--open', '--yes')).rejects.toMatchObject({
      code: 'release/still-running',
    });
    expect(['coordinator', 'uppsala', 'freiburg'].map(readFormat)).toEqual([3, 3, 3]);
  });

  it('a standalone node of format 4 cannot join meanwhile, and its invitation stays valid', async () => {
    await network.launch('visitor');
    await network.stop('visitor');
    const folder = DataFolder.open(network.folderOf('visitor'), 'node');
    await raiseToGatedFormat({ folder, clock: systemClock, logger: silentLogger }, { release: GATED_RELEASE });
    await network.launch('visitor');
    const line = await network.demo.invite(network.nameOf('visitor'), undefined);
    const tryJoin = () => runProgramToExit('galaxy-node', ['join', line, '--data', folder.path]);
    expect(await tryJoin()).toMatchObject({ code: 1, stderr: expect.stringContaining('release gate is shut') });

    await network.stop('melbourne');
    await eventually('the gate opens', () => network.command('coordinator', 'gate', '--open', '--yes'));
    expect(await tryJoin()).toMatchObject({ code: 0 });
    await network.waitUntilServing();
  });

  it('the open gate gives every folder format 4, and keeps the absent member out until it is upgraded', async () => {
    expect(['coordinator', 'uppsala', 'freiburg'].map(readFormat)).toEqual([4, 4, 4]);
    await network.launch('melbourne');
    await waitForRefusal('melbourne', 'release gate has opened');
    await network.stop('melbourne');
    // A file in place of the folder for copies makes the change of format fail.
    const obstacle = join(network.folderOf('melbourne'), 'upgrade');
    writeFileSync(obstacle, '');
    await network.launch('melbourne', 'current');
    await waitForRefusal('melbourne', 'until it has stored the opening of the release gate');
    rmSync(obstacle);
    await network.waitUntilServing();
    expect(readFormat('melbourne')).toBe(4);
    expect(await network.command('melbourne', 'upgrade', '--check')).toMatchObject({ copies: [{ format: 3 }] });
    expect(await network.command('coordinator', 'gate')).toMatchObject({ isOpen: true, older: [] });
  });

  it('`doctor` and `upgrade --check` do not replace a lost store with an empty one', async () => {
    await network.stop('melbourne');
    const store = join(network.folderOf('melbourne'), 'store');
    rmSync(store, { recursive: true });
    await network.text('melbourne', 'doctor');
    await expect(network.command('melbourne', 'upgrade', '--check')).rejects.toMatchObject({ code: 'store/corrupt' });
    expect(existsSync(join(store, 'CURRENT'))).toBe(false);
  });
});
