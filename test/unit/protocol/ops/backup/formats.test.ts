/** Backups of folders that have an older format, or are between two formats. */
import { readdirSync, rmSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { NODE_DATA_FOLDER_MIGRATIONS } from '../../../../../node/app/migrations.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { ControlSocketServer } from '../../../../../protocol/runtime/control.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { silentLogger as log } from '../../../../../protocol/runtime/logging/logger.js';
import { raiseToGatedFormat } from '../../../../../protocol/runtime/store/migrations/gated-format.js';
import {
  readFormatVersions,
  writeDatabaseFormatVersion,
} from '../../../../../protocol/runtime/store/migrations/store-format.js';
import { upgradeDataFolder } from '../../../../../protocol/runtime/store/migrations/upgrade.js';
import { levelStoreFactory as stores } from '../../../../../protocol/runtime/store/store.js';
import { BackupFixture } from '../../../../fixtures/protocol/ops/backup/fixture.js';
import { readAllStoreRows, unpackFolderFixture } from '../../../../support/upgrade/stored-folder.js';

const open = (path: string) => DataFolder.open(path, 'node');
const upgrade = (path: string) =>
  upgradeDataFolder({ folder: open(path), migrations: NODE_DATA_FOLDER_MIGRATIONS, stores, clock: systemClock, log });

async function oldFormatFixture() {
  const site = new BackupFixture();
  rmSync(site.data, { recursive: true });
  return { site, stored: await unpackFolderFixture(site.data) };
}

describe('a backup', () => {
  it('of format 1 is restored as it was, with its files, and can be upgraded', async () => {
    const { site, stored } = await oldFormatFixture();
    const { snapshot, lacking } = await site.backup();
    expect([snapshot.blobs.files > 0, lacking]).toEqual([true, []]);
    await site.restore();
    expect(await upgrade(site.restored)).toEqual({ from: 1, to: 3 });
    expect(await readAllStoreRows(`${site.restored}/upgrade/format-1`)).toMatchObject(stored.rows);
  });

  it('preserves the state of an unfinished upgrade', async () => {
    const { site } = await oldFormatFixture();
    writeDatabaseFormatVersion(`${site.data}/store`, 1);
    open(site.data).setFormat(2);
    await site.backup();
    await site.restore();
    expect(readFormatVersions(open(site.restored))).toEqual({ folder: 2, store: 1 });
  });

  it('of a running program whose gate opens meanwhile is restored with format 4 and the gate', async () => {
    const site = new BackupFixture();
    await (await site.start()).put('a file');
    const releaseGate = { release: '0.7.0', token: 'signed' };
    site.during('copying keys, tools and other files', () =>
      raiseToGatedFormat({ folder: open(site.data), clock: systemClock, logger: log }, releaseGate),
    );
    await site.backup();
    await site.restore();
    expect(readFormatVersions(open(site.restored))).toEqual({ folder: 4, store: 4 });
    expect(open(site.restored).info.releaseGate).toEqual(releaseGate);
  });

  it('excludes rollback copies and usage tables, and includes tools installed from a Tool Shed', async () => {
    const { site } = await oldFormatFixture();
    await upgrade(site.data);
    for (const path of ['usage/state.json', 'tools/.shed/a', 'tool-data/managed/b']) site.write(path, 'x');
    await site.backup();
    await site.restore();
    const names = readdirSync(site.restored, { recursive: true, encoding: 'utf8' });
    expect(names).toEqual(expect.arrayContaining(['store/FORMAT', 'tools/.shed/a', 'tool-data/managed/b']));
    expect(names.filter((name) => /^(usage|upgrade)/.test(name))).toEqual([]);
  });

  it('rejects a newer or partly restored store, and a process that does not support backups', async () => {
    const site = new BackupFixture();
    writeDatabaseFormatVersion(`${site.data}/store`, 99);
    await expect(site.backup()).rejects.toMatchObject({ code: 'folder/newer' });
    writeDatabaseFormatVersion(`${site.data}/store`, 2);
    const control = new ControlSocketServer({ folder: open(site.data).lock(''), log }, {});
    await control.start();
    onTestFinished(() => control.stop());
    await expect(site.backup()).rejects.toMatchObject({ code: 'backup/older-process' });
    site.write('upgrade/putting-back', '1');
    await expect(site.backup()).rejects.toMatchObject({ code: 'backup/half-a-store' });
  });
});
