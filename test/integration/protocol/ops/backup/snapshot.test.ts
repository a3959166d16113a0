/** Tests what a backup contains and what a restore produces from it. */
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { formatBackupStatus, readBackupStatus } from '../../../../../protocol/ops/backup/record.js';
import { decodeBackupRows, encodeBackupRows } from '../../../../../protocol/ops/backup/rows.js';
import { BACKUP_SESSION_IDLE_MS_MAX } from '../../../../../protocol/ops/backup/service.js';
import { sendControlCommand } from '../../../../../protocol/runtime/control.js';
import {
  BACKUP_TEST_PEER_ID,
  BackupFixture,
  incompressibleBytes,
  memoryBucket,
  RunningBackupSource,
} from '../../../../fixtures/protocol/ops/backup/fixture.js';
import { hashFilesInFolder } from '../../../../support/folder-hash.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { eventually } from '../../../../support/stand-alone.js';

const readJson = (file: string) => JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
const listRecursively = (folder: string) =>
  readdirSync(folder, { recursive: true }).map((path) => join(folder, String(path)));

describe('the backup of a running process', () => {
  it('is a point-in-time snapshot despite concurrent writes and deletions', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    const blob = await process.put('needed', 2_500_000);
    await process.set('before', 'yes');
    await process.set('large', incompressibleBytes('a row of more than one page', 2_500_000));
    const things = await process.things();
    const pending = ['uploads/claimed/a', 'uploads/incoming/b', 'jobs/spool/c', 'jobs/transfers/job/0.upload'];
    fixture.write('jobs/transfers/job/1', 'a finished download');
    const uploads = pending.map((path) => fixture.write(path, path));
    let wasRemoved: boolean | undefined;
    let meanwhile: Promise<void> | undefined;
    fixture.beforeWrite = () => {
      // Act on the first write after the snapshot point, which copies an upload.
      if (!existsSync(join(fixture.data, 'backup-hold'))) return;
      meanwhile ??= (async () => {
        for (const file of uploads) rmSync(file);
        await process.set('after', 'yes');
        wasRemoved = await process.blobs.remove(blob, async () => true);
      })();
      return meanwhile;
    };
    // Add more uploads than are read concurrently, so that the ones above are deleted before they are read.
    for (let at = 0; at < 10; at++) fixture.write(`uploads/incoming/0${at}`, `early ${at}`);
    const { snapshot, isGood } = await fixture.backup();

    expect([wasRemoved, isGood, snapshot.wasRunning]).toEqual([false, true, true]);
    expect(readBackupStatus(fixture.data)).toEqual({
      lastBackupAt: snapshot.takenAt,
      lastSeparateBackupAt: null,
      restoredFrom: null,
    });
    expect(existsSync(join(fixture.data, 'backup-hold'))).toBe(false);
    expect(await process.blobs.remove(blob, async () => true)).toBe(true);

    await fixture.restore();
    const restored = await RunningBackupSource.on(fixture.restored);
    expect(await restored.things()).toEqual(things);
    expect((await restored.read(blob)).equals(incompressibleBytes('needed', 2_500_000))).toBe(true);
    expect(existsSync(join(fixture.restored, 'jobs/transfers/job/1'))).toBe(false);
    for (const path of pending) {
      expect(readFileSync(join(fixture.restored, path), 'utf8')).toBe(path);
    }
  });

  it('captures other files as of the snapshot point, not as of the start of copying', async () => {
    const fixture = new BackupFixture();
    await fixture.start();
    fixture.write('tool-data/part-1.loc', 'one');
    fixture.during('copying keys, tools and other files', () => {
      fixture.write('tool-data/whole.loc', 'merged');
      rmSync(join(fixture.data, 'tool-data/part-1.loc'));
      fixture.write('added-at-the-top', 'late');
    });
    await fixture.backup();
    await fixture.restore();
    expect(readdirSync(join(fixture.restored, 'tool-data'))).toEqual(['whole.loc']);
    expect(existsSync(join(fixture.restored, 'added-at-the-top'))).toBe(true);
  });

  it('stops blocking deletion once the backup command has been idle for too long', async () => {
    const fixture = new BackupFixture();
    const clock = new ManualClock();
    const process = await fixture.start({ clock });
    const blob = await process.put('old');
    let held: Promise<unknown> = Promise.resolve();
    await new Promise((resolve) => {
      held = sendControlCommand(fixture.data, 'backup', {}, resolve);
    });
    expect(await process.blobs.remove(blob, async () => true)).toBe(false);
    clock.advance(BACKUP_SESSION_IDLE_MS_MAX);
    await held;
    expect(await process.blobs.remove(blob, async () => true)).toBe(true);
  });

  it('is aborted when the process stops', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    await process.put('one');
    fixture.during('copying new user files', () => process.stop());
    await expect(fixture.backup()).rejects.toMatchObject({ code: 'backup/broken-off' });
    expect(await fixture.with('read', (target) => target.ids())).toEqual([]);
    expect(readBackupStatus(fixture.data).lastBackupAt).toBeNull();
  });
});

describe('the backup of a stopped process', () => {
  it('contains everything except caches, leaves the data folder unchanged, and is readable only by its owner', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    await process.set('one', '1');
    await process.stop();
    // The second start converts the database's write-ahead log into a table.
    await (await fixture.start()).stop();
    const included = ['tools/x/run.sh', 'tool-data/managed/genome.fa', 'of-a-later-version', 'tool-data/empty'];
    fixture.write('tools/x/run.sh', 'exit 0', 0o755);
    fixture.write('tool-data/managed/genome.fa', incompressibleBytes('two pieces', 5_000_000));
    fixture.write('of-a-later-version', 'unknown');
    fixture.write('tool-data/empty', '');
    symlinkSync('/srv/references', join(fixture.data, 'tool-data/genomes'));
    for (const path of ['cache/tools', 'usage/01.parquet', 'jobs/1-1/output', 'galaxy-client/1/index.html'])
      fixture.write(path, 'not needed');
    const identity = { ...readJson(join(fixture.data, 'folder.json')), ofALaterVersion: { store: 7 } };
    fixture.write('folder.json', JSON.stringify(identity));
    const config = join(fixture.root, 'elsewhere.yml');
    writeFileSync(config, 'name: Uppsala');
    const before = hashFilesInFolder(fixture.data);

    const { snapshot, notes } = await fixture.backup({ config: { file: config, name: 'galaxy-node.yml' } });
    const { 'last-backup.json': _, ...after } = hashFilesInFolder(fixture.data);
    expect(after).toEqual(before);
    expect(notes).toEqual([
      expect.stringMatching(/not in the backup: tool-data\/genomes/),
      expect.stringContaining('same disk'),
    ]);
    const modes = [fixture.target, ...listRecursively(fixture.target)].map((path) => statSync(path).mode & 0o777);
    expect(new Set(modes)).toEqual(new Set([0o700, 0o600]));

    await fixture.restore();
    const restored = hashFilesInFolder(fixture.restored);
    for (const path of [...included, 'node.key']) expect(restored[path], path).toBe(before[path]);
    expect(Object.keys(restored).filter((path) => /^(cache|usage|jobs|galaxy-client|restore-)/.test(path))).toEqual([]);
    expect(statSync(join(fixture.restored, 'tools/x/run.sh')).mode & 0o777).toBe(0o755);
    expect(statSync(fixture.restored).mode & 0o777).toBe(0o700);
    expect(readlinkSync(join(fixture.restored, 'tool-data/genomes'))).toBe('/srv/references');
    expect(readFileSync(join(fixture.restored, 'galaxy-node.yml'), 'utf8')).toBe('name: Uppsala');

    const { storeId, boot, copiedAfter, ...carried } = readJson(join(fixture.restored, 'folder.json'));
    expect({ ...carried, storeId: 'ab'.repeat(16), boot: 2 }).toEqual(identity);
    expect(storeId).not.toBe('ab'.repeat(16));
    expect(boot).toBeGreaterThan(1_000_000);
    expect(copiedAfter).toBe(snapshot.takenAt);
    const status = readBackupStatus(fixture.restored);
    expect(status).toMatchObject({
      lastBackupAt: snapshot.takenAt,
      restoredFrom: { snapshot: 1, takenAt: snapshot.takenAt },
    });
    expect(formatBackupStatus(status).at(-1)).toMatch(/^Restored on .* from the backup of .* \(snapshot 1\)$/);
    expect(await (await RunningBackupSource.on(fixture.restored)).things()).toEqual({ one: '1' });
  });

  it('is aborted when the process starts in the meantime', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    await process.put('one');
    await process.stop();
    fixture.during('copying new user files', async () => (await fixture.start()).stop());
    await expect(fixture.backup()).rejects.toMatchObject({ code: 'backup/broken-off' });
    const { snapshot } = await fixture.backup();
    expect(snapshot.id).toBe(1);
  });

  it.runIf(process.getuid?.() === 0)(
    "leaves no root-owned files in the service's folder when run as root, and neither does a restore",
    async () => {
      const fixture = new BackupFixture();
      const running = await fixture.start();
      await running.put('one');
      await running.stop();
      mkdirSync(fixture.restored);
      for (const path of [fixture.data, ...listRecursively(fixture.data), fixture.restored])
        chownSync(path, 4242, 4242);
      await fixture.backup();
      await fixture.restore();
      expect(
        [...listRecursively(fixture.data), ...listRecursively(fixture.restored)].filter(
          (path) => lstatSync(path).uid !== 4242,
        ),
      ).toEqual([]);
      const { notes } = await fixture.restore({ folder: join(fixture.root, 'new') });
      expect(notes).toEqual([expect.stringMatching(/belong to root/)]);

      const target = join(fixture.root, 'of-the-service');
      mkdirSync(target);
      chownSync(target, 4242, 4242);
      await expect(fixture.backup({ target })).rejects.toMatchObject({ code: 'backup/other-user' });
      expect(readdirSync(target)).toEqual([]);
    },
  );
});

describe('a second backup', () => {
  it('copies only changes, including in the store, and pruning frees files that only the first needed', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    const row = (at: number) => ({ ns: 'things', key: `row ${at}`, value: incompressibleBytes(`row ${at}`, 500) });
    await process.store.commit(Array.from({ length: 10_000 }, (_, at) => row(at)));
    const [stays, goes] = [await process.put('stays', 1_000_000), await process.put('goes', 1_000_000)];
    fixture.write('tool-data/genome', incompressibleBytes('genome', 1_000_000));
    const first = (await fixture.backup()).snapshot;
    expect(first.copied.bytes).toBeGreaterThan(8_000_000);

    // Insert a row near the start, which would shift every piece if pieces had a fixed length.
    await process.set('row 0 and a half', incompressibleBytes('new', 5000));
    await process.blobs.remove(goes, async () => true);
    const added = await process.put('added');
    const second = (await fixture.backup()).snapshot;
    const shared = second.tables.store.pieces.filter((hash) => first.tables.store.pieces.includes(hash));
    expect(second.tables.store.pieces.length - shared.length).toBeLessThanOrEqual(4);
    expect(second.copied.bytes).toBeLessThan(first.copied.bytes / 10);

    await fixture.restore({ snapshot: 1 });
    expect((await RunningBackupSource.on(fixture.restored)).blobs.has(goes)).toBe(true);
    const { pruned } = await fixture.backup({ keep: 2 });
    expect(pruned).toMatchObject({ removed: [1], kept: [2, 3] });
    expect([stays, goes, added].map((blob) => existsSync(fixture.inTarget('blobs', blob)))).toEqual([
      true,
      false,
      true,
    ]);
    expect(await fixture.verify()).toMatchObject({ whole: [2, 3], damage: [] });
    await expect(fixture.restore({ snapshot: 1 })).rejects.toMatchObject({ code: 'backup/no-snapshot' });
  });
});

describe('files that are not in the data folder', () => {
  it('are backed up from a shared folder, and restored to a shared folder or the data folder', async () => {
    const fixture = new BackupFixture();
    const sharedFolder = join(fixture.root, 'share');
    mkdirSync(sharedFolder);
    const process = await fixture.start({ sharedFolder });
    const [lost, left] = [await process.put('lost'), await process.put('left')];
    const { lacking } = await fixture.backup();
    expect(lacking).toEqual([]);
    const inode = statSync(process.blobs.path(left)).ino;
    rmSync(process.blobs.path(lost));
    await process.stop();

    // While the original is in place, this would be a trial restore, which only reads the shared folder.
    renameSync(fixture.data, `${fixture.data}-lost`);
    await fixture.restore({ sharedFolder });
    renameSync(`${fixture.data}-lost`, fixture.data);
    expect(existsSync(join(fixture.restored, 'blobs'))).toBe(false);
    const restored = await RunningBackupSource.on(fixture.restored, { sharedFolder });
    expect(await restored.read(lost)).toEqual(incompressibleBytes('lost', 1000));
    expect(statSync(restored.blobs.path(left)).ino).toBe(inode);
    await restored.stop();

    rmSync(join(sharedFolder, `node-${BACKUP_TEST_PEER_ID}`), { recursive: true });
    await expect(fixture.backup()).rejects.toMatchObject({ code: 'shared-folder/files-away' });
    const { folder } = await fixture.restore({ folder: join(fixture.root, 'alone') });
    expect(await (await RunningBackupSource.on(folder)).read(left)).toEqual(incompressibleBytes('left', 1000));
  });

  it('are backed up from the bucket whether or not the process runs, unless the bucket is skipped', async () => {
    const fixture = new BackupFixture();
    const bucket = memoryBucket();
    const process = await fixture.start({ bucket });
    const blob = await process.put('far', 5_000_000);
    await eventually('only the bucket has it', () => !existsSync(process.blobs.path(blob)));
    expect((await fixture.backup({ skipBucket: true })).snapshot).toMatchObject({
      bucket: 'skipped',
      blobs: { files: 0 },
    });
    expect((await fixture.backup()).snapshot).toMatchObject({ bucket: 'copied', tables: { lacking: { rows: 0 } } });
    await process.stop();
    rmSync(fixture.inTarget('blobs', blob));
    expect((await fixture.backup({ openBucket: async () => bucket })).lacking).toEqual([]);
    await expect(fixture.backup({ skipBucket: true })).rejects.toMatchObject({ code: 'backup/no-bucket' });

    const { folder } = await fixture.restore({ folder: join(fixture.root, 'small'), skipBucket: true });
    expect(existsSync(join(folder, 'blobs'))).toBe(false);
    bucket.objects.clear();
    await fixture.restore();
    await RunningBackupSource.on(fixture.restored, { bucket });
    await eventually('the new bucket has it', () =>
      bucket.objects.get(blob)?.equals(incompressibleBytes('far', 5_000_000)),
    );
  });
});

it('round-trips encoded rows and rejects a truncated row', () => {
  const rows = [
    [incompressibleBytes('k', 3), incompressibleBytes('v', 9)],
    [incompressibleBytes('l', 1), Buffer.alloc(0)],
  ] as const;
  const bytes = encodeBackupRows(rows);
  expect(decodeBackupRows(bytes)).toEqual(rows);
  const whole = Array.from(bytes.keys()).filter((end) => decodeBackupRows(bytes.subarray(0, end)) !== undefined);
  expect(whole).toEqual([0, 20]);
});
