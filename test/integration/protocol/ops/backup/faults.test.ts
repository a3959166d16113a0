/** Tests backup and restore with corruption, killed processes, full disks, concurrent commands and invalid folders. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { withTaskPool } from '../../../../../protocol/ops/backup/pool.js';
import { readBackupStatus } from '../../../../../protocol/ops/backup/record.js';
import { blake3Hex } from '../../../../../protocol/ops/backup/snapshot.js';
import { BackupTableWriter } from '../../../../../protocol/ops/backup/tables.js';
import { BackupTarget } from '../../../../../protocol/ops/backup/target.js';
import { DATA_FOLDER_FORMAT_VERSION, DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { initFolder } from '../../../../../protocol/trust/init-folder.js';
import {
  BackupFixture,
  flipByte,
  incompressibleBytes,
  RunningBackupSource,
} from '../../../../fixtures/protocol/ops/backup/fixture.js';

const expectRejection = (work: Promise<unknown>, code: string, message = /./) =>
  expect(work).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
const failWithEnospc = () =>
  Promise.reject(Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' }));

/** Takes two snapshots; only the second contains the blob `late`. */
async function twoSnapshots() {
  const fixture = new BackupFixture();
  const process = await fixture.start();
  const early = await process.put('early');
  fixture.write('tools/tool.xml', '<tool/>');
  await fixture.backup();
  const late = await process.put('late');
  const { snapshot } = await fixture.backup();
  return { site: fixture, process, early, late, snapshot };
}

describe('damage in a backup', () => {
  it('to a user file is reported, fails a restore unless skipped, and is repaired by the next backup', async () => {
    const { site, early, late } = await twoSnapshots();
    flipByte(site.inTarget('blobs', late));
    await expectRejection(site.restore(), 'backup/damaged-file', new RegExp(late));
    expect(existsSync(site.restored)).toBe(false);

    const { leftOut } = await site.restore({ skipDamaged: true });
    expect(leftOut).toEqual([{ what: `the user's file ${late}`, reason: 'the content does not match its checksum' }]);
    const { blobs } = await RunningBackupSource.on(site.restored);
    expect([blobs.has(early), blobs.damaged().map(({ id }) => id)]).toEqual([true, [late]]);

    expect(await site.verify()).toMatchObject({
      whole: [1],
      damaged: [2],
      damage: [{ file: site.inTarget('blobs', late) }],
    });
    await site.backup();
    expect(await site.verify()).toMatchObject({ whole: [1, 2, 3], damage: [] });
  });

  it('to the store, a key, a list or a snapshot is reported, and always fails the restore', async () => {
    const { site, snapshot } = await twoSnapshots();
    const { store, blobs, files } = snapshot.tables;
    const piece = (hash = '') => site.inTarget('pieces', hash);
    for (const [file, what] of [
      [piece(store.pieces.at(-1)), 'the store'],
      [piece(blake3Hex(Buffer.from('the key'))), 'the file node.key'],
      [piece(blobs.pieces[0]), "the list of users' files"],
      [piece(files.pieces[0]), 'the list of other files'],
      [join(site.target, 'snapshots/2.json'), 'snapshot 2'],
    ] as const) {
      const bytes = readFileSync(file);
      flipByte(file);
      await expectRejection(site.restore({ skipDamaged: true }), 'backup/damaged', new RegExp(what));
      expect(existsSync(site.restored)).toBe(false);
      const { damage, damaged } = await site.verify();
      expect(damage).toMatchObject([{ what, file }]);
      expect(damaged).toContain(2);
      writeFileSync(file, bytes);
    }
  });

  it('prevents pruning while the files that a snapshot references are unknown', async () => {
    const { site } = await twoSnapshots();
    flipByte(join(site.target, 'snapshots/2.json'));
    await expectRejection(site.prune(1), 'backup/not-pruned', /snapshot 2/);
    expect((await site.verify()).whole).toEqual([1]);
  });

  it('is detected when the disk corrupts a write', async () => {
    const { site, process } = await twoSnapshots();
    await process.put('new');
    const { write } = site.deps.disk;
    for (const length of [1000, undefined]) {
      site.deps.disk.write = (file, bytes, at) =>
        write(file, length === undefined || bytes.length === length ? Buffer.alloc(bytes.length) : bytes, at);
      await expectRejection(site.backup(), 'backup/unusable', /had different content when it was read back/);
      await process.set('changed', 'yes');
    }
  });

  it('cannot make a restore write outside its folder', async () => {
    const { site, snapshot } = await twoSnapshots();
    await site.with('write', async (target) => {
      const files = await withTaskPool(site.deps.signal, async (begin) => {
        const table = new BackupTableWriter(target, begin);
        await table.addJson('../../../outside', { is: 'folder', mode: 0o700 });
        return table.end();
      });
      await target.commit({ ...snapshot, id: 3, tables: { ...snapshot.tables, files } });
    });
    await expectRejection(site.restore(), 'backup/damaged');
    expect(existsSync(join(site.root, 'outside'))).toBe(false);
    expect(await site.verify()).toMatchObject({ damaged: [3], damage: [{ what: 'snapshot 3' }] });
  });
});

describe('damage in the data folder', () => {
  it('is reported and fails one backup, while a good copy in the target is retained and can be restored', async () => {
    const { site, process, late, snapshot } = await twoSnapshots();
    await process.blobs.quarantine(late, 'it rotted');
    const never = await process.put('never saved');
    flipByte(process.blobs.path(never));

    const first = await site.backup({ keep: 1 });
    expect(first).toMatchObject({ isGood: false, pruned: null, lacking: [{ what: `the user's file ${never}` }] });
    expect(readBackupStatus(site.data).lastBackupAt).toBe(snapshot.takenAt);
    const second = await site.backup({ keep: 1 });
    expect(second).toMatchObject({ isGood: true, pruned: { kept: [4] }, lacking: first.lacking });

    expect((await site.restore()).leftOut).toMatchObject([{ what: `the user's file ${never}` }]);
    expect(await (await RunningBackupSource.on(site.restored)).read(late)).toEqual(incompressibleBytes('late', 1000));
  });

  it('from a power cut does not lose a small file whose content is still in the database', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    const blob = await process.put('small');
    const path = process.blobs.path(blob);
    // Close the database first, so that the blob store cannot finish its pending work, as in a crash.
    await process.store.close();
    await process.stop();
    flipByte(path);
    expect(await fixture.backup()).toMatchObject({ isGood: true, lacking: [] });
    await fixture.restore();
    expect(await (await RunningBackupSource.on(fixture.restored)).read(blob)).toEqual(
      incompressibleBytes('small', 1000),
    );
  });

  it('in a database table fails the backup instead of being copied', async () => {
    const fixture = new BackupFixture();
    const process = await fixture.start();
    await process.set('large', incompressibleBytes('large', 100_000));
    await process.stop();
    const { store } = await fixture.start();
    const table = readdirSync(join(fixture.data, 'store')).find((name) => name.endsWith('.ldb')) ?? '';
    flipByte(join(fixture.data, 'store', table));
    await expect(store.compact?.([])).rejects.toMatchObject({ code: 'store/damaged' });
    await expectRejection(fixture.backup(), 'store/damaged', new RegExp(table));
  });
});

describe('an interrupted command', () => {
  it('a backup reports a full disk and leaves earlier snapshots intact, and the next backup resumes', async () => {
    const { site, process } = await twoSnapshots();
    await process.put('new');
    let refusals = 0;
    for (let writes = 0; ; writes++) {
      let left = Math.min(writes, 1);
      site.beforeWrite = () => (left-- > 0 ? undefined : failWithEnospc());
      const outcome = await site.backup().catch((error: unknown) => error);
      if (!(outcome instanceof Error)) break;
      refusals += 1;
      expect(outcome).toMatchObject({ code: 'backup/full' });
      expect(await site.verify()).toMatchObject({ whole: [1, 2], damaged: [] });
      expect(readdirSync(join(site.target, 'tmp'))).toEqual([]);
      // Allow a few extra attempts: a file's change stamp changes once, when the file is two seconds old.
      expect(writes).toBeLessThan(10);
    }
    expect(refusals).toBeGreaterThan(2);
    site.beforeWrite = failWithEnospc;
    expect((await site.prune(1)).removed).toEqual([1, 2]);
  });

  it('a restore reports a full disk and leaves nothing behind', async () => {
    const { site } = await twoSnapshots();
    site.during('restoring user files', failWithEnospc);
    await expectRejection(site.restore(), 'backup/no-room');
    expect(existsSync(site.restored)).toBe(false);
  });

  it('a killed restore leaves a folder that cannot be started, and that the next restore reuses', async () => {
    const { site, late } = await twoSnapshots();
    const [early, last] = [join(site.root, 'killed-early'), join(site.root, 'killed-last')];
    site.during('restoring user files', () => cpSync(site.restored, early, { recursive: true }));
    await site.restore();
    rmSync(join(early, 'restore-unfinished/locks'), { recursive: true });
    // Simulate a kill after everything except `folder.json` was moved into place.
    cpSync(site.restored, last, { recursive: true });
    rmSync(join(last, 'folder.json'));
    const moved = JSON.stringify(readdirSync(last));
    mkdirSync(join(last, 'restore-unfinished'));
    writeFileSync(join(last, 'restore-unfinished/moving.json'), moved);

    for (const folder of [early, last]) {
      expect(DataFolder.exists(folder)).toBe(false);
      await expectRejection(
        initFolder('node', folder, { name: 'galaxy-node.yml', text: '' }, new Date(0)),
        'folder/not-empty',
      );
      await site.restore({ folder });
      expect((await RunningBackupSource.on(folder)).blobs.has(late)).toBe(true);
    }
  });
});

describe('concurrent commands', () => {
  it('are rejected for the same target, process or destination folder', async () => {
    const { site, process } = await twoSnapshots();
    await process.put('new');
    site.during('copying new user files', async () => {
      await expectRejection(site.backup(), 'backup/locked', new RegExp(`process ${globalThis.process.pid}`));
      await expectRejection(site.prune(1), 'backup/locked');
      await expectRejection(site.restore(), 'backup/locked');
      const other = new BackupFixture();
      await expectRejection(other.backup({ folder: DataFolder.open(site.data, 'node') }), 'backup/under-way');
    });
    await site.backup();
    site.during('restoring user files', async () => {
      await expectRejection(site.restore(), 'backup/locked', /restored is in use/);
      await expectRejection(site.prune(1), 'backup/locked');
    });
    await site.restore();
  });

  it('respect the lock of another machine until it has not been refreshed for ten minutes', async () => {
    const { site } = await twoSnapshots();
    const lock = join(site.target, 'locks/write-0123456789ab-4711-99-cafe');
    writeFileSync(lock, '');
    await expectRejection(site.backup(), 'backup/locked', /4711 on another machine/);
    const then = new Date(Date.now() - 11 * 60_000);
    utimesSync(lock, then, then);
    await site.backup();
  });

  it('a backup that has lost its lock creates no snapshot', async () => {
    const { site, process } = await twoSnapshots();
    await process.put('new');
    site.during('copying new user files', () => rmSync(join(site.target, 'locks'), { recursive: true }));
    await expectRejection(site.backup(), 'backup/lock-lost');
    expect((await site.verify()).whole).toEqual([1, 2]);
  });
});

it('rejects each kind of unsuitable folder with a specific error', async () => {
  const { site, snapshot } = await twoSnapshots();
  await expectRejection(site.backup({ target: join(site.data, 'backups') }), 'backup/in-data-folder');
  await expectRejection(site.backup({ target: join(site.root, 'not-mounted/backups') }), 'backup/no-parent');
  await expectRejection(site.backup({ target: join(site.data, 'node.key') }), 'backup/in-data-folder');
  const other = new BackupFixture();
  await expectRejection(site.backup({ target: other.data }), 'backup/not-a-target', /folder.json, node.key/);
  await expectRejection(site.backup({ target: join(other.data, 'node.key') }), 'backup/unusable');
  await expectRejection(other.restore(), 'backup/no-backups');
  await expectRejection(site.restore({ folder: other.data }), 'backup/occupied');
  await expectRejection(site.restore({ folder: join(site.target, 'new') }), 'backup/in-data-folder');
  await expectRejection(BackupTarget.open(site.deps, site.target, 'coordinator'), 'backup/other-kind');
  await expectRejection(
    BackupTarget.prepare(site.deps, site.target, { kind: 'node', peerId: 'another' }),
    'backup/other-peer',
  );

  const newer = { ...snapshot, id: 3, version: '9.0.0', folder: { format: DATA_FOLDER_FORMAT_VERSION + 1 } };
  await site.with('write', (target) => target.commit(newer));
  await expectRejection(site.restore(), 'backup/newer', /version 9\.0\.0/);
  writeFileSync(join(site.target, 'backup.json'), '{"format":2}');
  for (const work of [() => site.restore(), () => site.backup()])
    await expectRejection(work(), 'backup/newer', /format 2/);
  expect(existsSync(site.restored)).toBe(false);
});
