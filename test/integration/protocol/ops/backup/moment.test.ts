/** What a backup holds, and what a restore makes of it. */
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { formatBackupStatus, readBackupStatus } from '../../../../../protocol/ops/backup/record.js';
import { decodeBackupRows, encodeBackupRows } from '../../../../../protocol/ops/backup/rows.js';
import { BACKUP_IDLE_MS_MAX } from '../../../../../protocol/ops/backup/service.js';
import { callControl } from '../../../../../protocol/runtime/control.js';
import { bytesOf, memoryBucket, PEER, Running, Site } from '../../../../fixtures/protocol/ops/backup/fixture.js';
import { folderHash } from '../../../../support/folder-hash.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { eventually } from '../../../../support/stand-alone.js';

const jsonOf = (file: string) => JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
const below = (folder: string) => readdirSync(folder, { recursive: true }).map((path) => join(folder, String(path)));

describe('the backup of a running process', () => {
  it('shows one moment, whatever is written, deleted or finished meanwhile', async () => {
    const site = new Site();
    const process = await site.start();
    const blob = await process.put('needed', 2_500_000);
    await process.set('before', 'yes');
    await process.set('large', bytesOf('a row of more than one page', 2_500_000));
    const things = await process.things();
    const uploads = ['uploads/claimed/a', 'uploads/incoming/b', 'jobs/spool/c'].map((path) => site.write(path, path));
    let wasRemoved: boolean | undefined;
    let meanwhile: Promise<void> | undefined;
    site.beforeWrite = () => {
      // The first write after the moment, which is that of an upload.
      if (!existsSync(join(site.data, 'backup-hold'))) return;
      meanwhile ??= (async () => {
        for (const file of uploads) rmSync(file);
        await process.set('after', 'yes');
        wasRemoved = await process.blobs.remove(blob, async () => true);
      })();
      return meanwhile;
    };
    // More uploads than are read at a time, so that those above are deleted before they are read.
    for (let at = 0; at < 10; at++) site.write(`uploads/incoming/0${at}`, `early ${at}`);
    const { snapshot, isGood } = await site.backup();

    expect([wasRemoved, isGood, snapshot.wasRunning]).toEqual([false, true, true]);
    expect(readBackupStatus(site.data)).toEqual({ lastBackupAt: snapshot.takenAt, restoredFrom: null });
    expect(existsSync(join(site.data, 'backup-hold'))).toBe(false);
    expect(await process.blobs.remove(blob, async () => true)).toBe(true);

    await site.restore();
    const restored = await Running.on(site.restored);
    expect(await restored.things()).toEqual(things);
    expect((await restored.read(blob)).equals(bytesOf('needed', 2_500_000))).toBe(true);
    for (const path of ['uploads/claimed/a', 'uploads/incoming/b', 'jobs/spool/c']) {
      expect(readFileSync(join(site.restored, path), 'utf8')).toBe(path);
    }
  });

  it('takes other files as they are at the moment, not as they were when the long copying began', async () => {
    const site = new Site();
    await site.start();
    site.write('tool-data/part-1.loc', 'one');
    site.during('keys, tools and other files', () => {
      site.write('tool-data/whole.loc', 'merged');
      rmSync(join(site.data, 'tool-data/part-1.loc'));
      site.write('added-at-the-top', 'late');
    });
    await site.backup();
    await site.restore();
    expect(readdirSync(join(site.restored, 'tool-data'))).toEqual(['whole.loc']);
    expect(existsSync(join(site.restored, 'added-at-the-top'))).toBe(true);
  });

  it('holds deletion no longer when its command has fallen silent', async () => {
    const site = new Site();
    const clock = new ManualClock();
    const process = await site.start({ clock });
    const blob = await process.put('old');
    let held: Promise<unknown> = Promise.resolve();
    await new Promise((resolve) => {
      held = callControl(site.data, 'backup', {}, resolve);
    });
    expect(await process.blobs.remove(blob, async () => true)).toBe(false);
    clock.advance(BACKUP_IDLE_MS_MAX);
    await held;
    expect(await process.blobs.remove(blob, async () => true)).toBe(true);
  });

  it('is broken off when the process ends', async () => {
    const site = new Site();
    const process = await site.start();
    await process.put('one');
    site.during("users' new files", () => process.stop());
    await expect(site.backup()).rejects.toMatchObject({ code: 'backup/broken-off' });
    expect(await site.with('read', (target) => target.ids())).toEqual([]);
    expect(readBackupStatus(site.data).lastBackupAt).toBeNull();
  });
});

describe('the backup of a stopped process', () => {
  it('has all but caches, changes nothing in the folder, and is private', async () => {
    const site = new Site();
    const process = await site.start();
    await process.set('one', '1');
    await process.stop();
    // The second start turns the first one's log into a table.
    await (await site.start()).stop();
    const kept = ['tools/x/run.sh', 'tool-data/managed/genome.fa', 'of-a-later-version', 'tool-data/empty'];
    site.write('tools/x/run.sh', 'exit 0', 0o755);
    site.write('tool-data/managed/genome.fa', bytesOf('two pieces', 5_000_000));
    site.write('of-a-later-version', 'unknown');
    site.write('tool-data/empty', '');
    symlinkSync('/srv/references', join(site.data, 'tool-data/genomes'));
    for (const path of ['cache/tools', 'usage/01.parquet', 'jobs/1-1/output', 'galaxy-client/1/index.html'])
      site.write(path, 'not needed');
    const identity = { ...jsonOf(join(site.data, 'folder.json')), ofALaterVersion: { store: 7 } };
    site.write('folder.json', JSON.stringify(identity));
    const config = join(site.root, 'elsewhere.yml');
    writeFileSync(config, 'name: Uppsala');
    const before = folderHash(site.data);

    const { snapshot, notes } = await site.backup({ config: { file: config, name: 'galaxy-node.yml' } });
    const { 'last-backup.json': _, ...after } = folderHash(site.data);
    expect(after).toEqual(before);
    expect(notes).toEqual([expect.stringMatching(/not in the backup: tool-data\/genomes/)]);
    const modes = [site.target, ...below(site.target)].map((path) => statSync(path).mode & 0o777);
    expect(new Set(modes)).toEqual(new Set([0o700, 0o600]));

    await site.restore();
    const restored = folderHash(site.restored);
    for (const path of [...kept, 'node.key']) expect(restored[path], path).toBe(before[path]);
    expect(Object.keys(restored).filter((path) => /^(cache|usage|jobs|galaxy-client|restore-)/.test(path))).toEqual([]);
    expect(statSync(join(site.restored, 'tools/x/run.sh')).mode & 0o777).toBe(0o755);
    expect(statSync(site.restored).mode & 0o777).toBe(0o700);
    expect(readlinkSync(join(site.restored, 'tool-data/genomes'))).toBe('/srv/references');
    expect(readFileSync(join(site.restored, 'galaxy-node.yml'), 'utf8')).toBe('name: Uppsala');

    const { storeId, boot, ...carried } = jsonOf(join(site.restored, 'folder.json'));
    expect({ ...carried, storeId: 'ab'.repeat(16), boot: 2 }).toEqual(identity);
    expect(storeId).not.toBe('ab'.repeat(16));
    expect(boot).toBeGreaterThan(1_000_000);
    const status = readBackupStatus(site.restored);
    expect(status).toMatchObject({
      lastBackupAt: snapshot.takenAt,
      restoredFrom: { snapshot: 1, takenAt: snapshot.takenAt },
    });
    expect(formatBackupStatus(status)[1]).toMatch(/^Restored on .* from the backup of .* \(snapshot 1\)$/);
    expect(await (await Running.on(site.restored)).things()).toEqual({ one: '1' });
  });

  it('lets the process start meanwhile, and gives way', async () => {
    const site = new Site();
    const process = await site.start();
    await process.put('one');
    await process.stop();
    site.during("users' new files", async () => (await site.start()).stop());
    await expect(site.backup()).rejects.toMatchObject({ code: 'backup/broken-off' });
    const { snapshot } = await site.backup();
    expect(snapshot.id).toBe(1);
  });

  it.runIf(process.getuid?.() === 0)(
    "by root leaves no file of root's to the service, nor does a restore",
    async () => {
      const site = new Site();
      const running = await site.start();
      await running.put('one');
      await running.stop();
      mkdirSync(site.restored);
      for (const path of [site.data, ...below(site.data), site.restored]) chownSync(path, 4242, 4242);
      await site.backup();
      await site.restore();
      expect([...below(site.data), ...below(site.restored)].filter((path) => lstatSync(path).uid !== 4242)).toEqual([]);
      const { notes } = await site.restore({ folder: join(site.root, 'new') });
      expect(notes).toEqual([expect.stringMatching(/belong to root/)]);

      const target = join(site.root, 'of-the-service');
      mkdirSync(target);
      chownSync(target, 4242, 4242);
      await expect(site.backup({ target })).rejects.toMatchObject({ code: 'backup/other-user' });
      expect(readdirSync(target)).toEqual([]);
    },
  );
});

describe('a second backup', () => {
  it('copies only what has changed, of the store too; pruning frees what only the first needed', async () => {
    const site = new Site();
    const process = await site.start();
    const row = (at: number) => ({ ns: 'things', key: `row ${at}`, value: bytesOf(`row ${at}`, 500) });
    await process.store.commit(Array.from({ length: 10_000 }, (_, at) => row(at)));
    const [stays, goes] = [await process.put('stays', 1_000_000), await process.put('goes', 1_000_000)];
    site.write('tool-data/genome', bytesOf('genome', 1_000_000));
    const first = (await site.backup()).snapshot;
    expect(first.copied.bytes).toBeGreaterThan(8_000_000);

    // A row near the beginning would shift every piece of a fixed length.
    await process.set('row 0 and a half', bytesOf('new', 5000));
    await process.blobs.remove(goes, async () => true);
    const added = await process.put('added');
    const second = (await site.backup()).snapshot;
    const shared = second.tables.store.pieces.filter((hash) => first.tables.store.pieces.includes(hash));
    expect(second.tables.store.pieces.length - shared.length).toBeLessThanOrEqual(4);
    expect(second.copied.bytes).toBeLessThan(first.copied.bytes / 10);

    await site.restore({ snapshot: 1 });
    expect((await Running.on(site.restored)).blobs.has(goes)).toBe(true);
    const { pruned } = await site.backup({ keep: 2 });
    expect(pruned).toMatchObject({ removed: [1], kept: [2, 3] });
    expect([stays, goes, added].map((blob) => existsSync(site.inTarget('blobs', blob)))).toEqual([true, false, true]);
    expect(await site.verify()).toMatchObject({ whole: [2, 3], damage: [] });
    await expect(site.restore({ snapshot: 1 })).rejects.toMatchObject({ code: 'backup/no-snapshot' });
  });
});

describe('files that are not in the data folder', () => {
  it('come from a shared folder, and go back into one or into the data folder', async () => {
    const site = new Site();
    const sharedFolder = join(site.root, 'share');
    mkdirSync(sharedFolder);
    const process = await site.start({ sharedFolder });
    const [lost, left] = [await process.put('lost'), await process.put('left')];
    const { lacking } = await site.backup();
    expect(lacking).toEqual([]);
    const inode = statSync(process.blobs.path(left)).ino;
    rmSync(process.blobs.path(lost));
    await process.stop();

    await site.restore({ sharedFolder });
    expect(existsSync(join(site.restored, 'blobs'))).toBe(false);
    const restored = await Running.on(site.restored, { sharedFolder });
    expect(await restored.read(lost)).toEqual(bytesOf('lost', 1000));
    expect(statSync(restored.blobs.path(left)).ino).toBe(inode);
    await restored.stop();

    rmSync(join(sharedFolder, `node-${PEER}`), { recursive: true });
    await expect(site.backup()).rejects.toMatchObject({ code: 'shared-folder/files-away' });
    const { folder } = await site.restore({ folder: join(site.root, 'alone') });
    expect(await (await Running.on(folder)).read(left)).toEqual(bytesOf('left', 1000));
  });

  it('come from the bucket, through the process or without it, unless they are to be left out', async () => {
    const site = new Site();
    const bucket = memoryBucket();
    const process = await site.start({ bucket });
    const blob = await process.put('far', 5_000_000);
    await eventually('only the bucket has it', () => !existsSync(process.blobs.path(blob)));
    expect((await site.backup({ skipBucket: true })).snapshot).toMatchObject({
      bucket: 'skipped',
      blobs: { files: 0 },
    });
    expect((await site.backup()).snapshot).toMatchObject({ bucket: 'copied', tables: { lacking: { rows: 0 } } });
    await process.stop();
    rmSync(site.inTarget('blobs', blob));
    expect((await site.backup({ openBucket: async () => bucket })).lacking).toEqual([]);
    await expect(site.backup({ skipBucket: true })).rejects.toMatchObject({ code: 'backup/no-bucket' });

    const { folder } = await site.restore({ folder: join(site.root, 'small'), skipBucket: true });
    expect(existsSync(join(folder, 'blobs'))).toBe(false);
    bucket.objects.clear();
    await site.restore();
    await Running.on(site.restored, { bucket });
    await eventually('the new bucket has it', () => bucket.objects.get(blob)?.equals(bytesOf('far', 5_000_000)));
  });
});

it('rows come back as they were packed, and bytes that end within one are refused', () => {
  const rows = [
    [bytesOf('k', 3), bytesOf('v', 9)],
    [bytesOf('l', 1), Buffer.alloc(0)],
  ] as const;
  const bytes = encodeBackupRows(rows);
  expect(decodeBackupRows(bytes)).toEqual(rows);
  const whole = Array.from(bytes.keys()).filter((end) => decodeBackupRows(bytes.subarray(0, end)) !== undefined);
  expect(whole).toEqual([0, 20]);
});
