/** A backup counts as protection only on another disk than the data's. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { checkBackupTargets } from '../../../../../bin/doctor/backup.js';
import { formatBackupStatus, readBackupStatus } from '../../../../../protocol/ops/backup/record.js';
import { listDisks } from '../../../../../protocol/ops/backup/shared-disk.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { BackupFixture } from '../../../../fixtures/protocol/ops/backup/fixture.js';

it('the command, `status` and `doctor` say so, and remember the last backup on another file system', async () => {
  const site = new BackupFixture();
  await (await site.start()).stop();
  const examine = () => checkBackupTargets(DataFolder.open(site.data, 'node'));
  const status = () => readBackupStatus(site.data);
  expect((await site.backup()).notes.join()).toContain('does not count as protection');
  expect(await examine()).toMatchObject({ level: 'warning' });
  expect(formatBackupStatus(status())[1]).toBe('Last backup on another disk: none');

  const other = mkdtempSync('/dev/shm/backup-');
  onTestFinished(() => rmSync(other, { recursive: true }));
  const { snapshot, notes } = await site.backup({ target: join(other, 'target') });
  expect([notes, formatBackupStatus(status()).length]).toEqual([[], 1]);
  expect(await examine()).toMatchObject({ level: 'ok' });
  const later = await site.backup();
  expect(status()).toMatchObject({ lastBackupAt: later.snapshot.takenAt, lastSeparateBackupAt: snapshot.takenAt });
});

it('partitions, logical volumes and datasets of one disk or pool count as the same disk', () => {
  const { root } = new BackupFixture();
  const tables = { blockDevices: join(root, 'block'), mounts: join(root, 'mountinfo') };
  mkdirSync(tables.blockDevices);
  for (const [number, path] of Object.entries({
    '8:1': 'sda/sda1',
    '8:2': 'sda/sda2',
    '8:17': 'sdb/sdb1',
    '253:0': 'dm-0',
  })) {
    mkdirSync(join(root, path, 'slaves'), { recursive: true });
    if (path.includes('/')) writeFileSync(join(root, path, 'partition'), '1\n');
    symlinkSync(join(root, path), join(tables.blockDevices, number));
  }
  symlinkSync(join(root, 'sda/sda2'), join(root, 'dm-0/slaves/sda2'));
  const mount = (point: string, source: string) => `40 1 0:50 / ${point} rw - zfs ${source} rw\n`;
  writeFileSync(tables.mounts, mount('/data', 'tank/data') + mount('/my\\040copies', 'tank/b') + mount('/usb', 'usb'));
  const isShared = (one: [string, string], other: [string, string]) =>
    listDisks(...one, tables).some((disk) => listDisks(...other, tables).includes(disk));
  expect(['8:2', '253:0', '8:17'].map((other) => isShared(['8:1', '/'], [other, '/']))).toEqual([true, true, false]);
  expect(['/my copies/a', '/usb/a'].map((path) => isShared(['0:50', '/data'], ['0:51', path]))).toEqual([true, false]);
});
