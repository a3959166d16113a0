/** Tests that a backup recognises its target, and that pruning tells the copies of a data folder apart. */
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { checkBackupTargets } from '../../../../../bin/doctor/backup.js';
import { formatDivergedSnapshots, formatSnapshotList } from '../../../../../bin/shared-commands/backup-text.js';
import { fromSnapshotFile, toSnapshotFile } from '../../../../../protocol/ops/backup/snapshot-file.js';
import type { BackupOptions } from '../../../../../protocol/ops/backup/take.js';
import { listSnapshots } from '../../../../../protocol/ops/backup/verify.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { BackupFixture, flipByte } from '../../../../fixtures/protocol/ops/backup/fixture.js';
import { hashFilesInFolder } from '../../../../support/folder-hash.js';

const remove = (...parts: string[]) => rmSync(join(...parts), { recursive: true });
const examine = ({ data }: BackupFixture) => checkBackupTargets(DataFolder.open(data, 'node'));
/** The tests' targets are on the data folder's disk, which is all that `doctor` has against an intact one. */
const IN_PLACE = { found: expect.stringMatching(/^(The backups in \S+ are on the same disk as the data\. ?)+$/) };
const copy = (from: string, to: string) => cpSync(from, to, { recursive: true });

/** Takes snapshots of a stopped folder, each with one more user's file. */
async function createSeries(count: number, { isEncrypted = false } = {}) {
  const site = new BackupFixture();
  if (isEncrypted) await site.encrypt();
  const server = await site.start();
  for (let at = 1; at <= count; at++) {
    await server.put(`file ${at}`);
    await site.backup();
  }
  await server.stop();
  const backUp = async (path: string, options: Partial<BackupOptions> = {}) =>
    (await site.backup({ folder: DataFolder.open(path, 'node'), keep: 1, ...options })).pruned?.kept;
  return { site, backUp };
}

/** Removes what 0.5.0 does not write from a data folder, as its next backup would. */
function dropNewRecords(folder: string): void {
  const file = join(folder, 'last-backup.json');
  const { known: _, ancestry: __, ...old } = JSON.parse(readFileSync(file, 'utf8'));
  writeFileSync(file, JSON.stringify(old));
}

async function rewriteAsOldRelease(site: BackupFixture, folders = [site.data]): Promise<void> {
  for (const folder of folders) dropNewRecords(folder);
  remove(site.target, 'series.json');
  await site.with('read', async (target) => {
    for (const file of (await target.ids()).map((id) => target.snapshotFile(id))) {
      const snapshot = fromSnapshotFile(readFileSync(file));
      if (typeof snapshot === 'string') throw new Error(snapshot);
      writeFileSync(file, toSnapshotFile({ ...snapshot, origin: undefined }));
    }
  });
}

async function expectRefusal(site: BackupFixture, code: string): Promise<void> {
  // Each command that locks a target clears its temporary folder.
  rmSync(join(site.target, 'tmp'), { recursive: true, force: true });
  const before = hashFilesInFolder(site.root);
  await expect(site.backup({ keep: 1 })).rejects.toMatchObject({
    code: `backup/${code}`,
    message: expect.stringContaining(site.target),
  });
  expect(hashFilesInFolder(site.root)).toEqual(before);
  expect(await examine(site)).toMatchObject({
    level: 'warning',
    mend: expect.stringContaining('--accept-target'),
  });
  await site.backup({ keep: 1, acceptsTarget: true });
  await site.backup({ keep: 1 });
  expect(await site.verify()).toMatchObject({ whole: [expect.any(Number)], damage: [] });
  expect(await examine(site)).toMatchObject(IN_PLACE);
}

describe.each([{ isOld: false }, { isOld: true }])('a known target with %o', ({ isOld }) => {
  it.each([
    ['', 'vanished'],
    ['snapshots', 'incomplete'],
    ['blobs', 'incomplete'],
    ['backup.json', 'incomplete'],
  ])('that lacks "%s" is refused as %s, until it is accepted once', async (part, code) => {
    const { site } = await createSeries(2);
    if (isOld) await rewriteAsOldRelease(site);
    remove(site.target, part);
    await expectRefusal(site, code);
  });

  it('takes turns with another at its path, and a new path needs no flag', async () => {
    const { site, backUp } = await createSeries(2);
    const [away, other] = [join(site.root, 'away'), join(site.root, 'other')];
    await site.backup({ target: other });
    if (isOld) await rewriteAsOldRelease(site);
    for (const kept of [[2], [3], [3]]) {
      renameSync(site.target, away);
      renameSync(other, site.target);
      renameSync(away, other);
      expect(await backUp(site.data)).toEqual(kept);
    }
    for (const id of [1, 2]) expect(await backUp(site.data, { target: join(site.root, 'new') })).toEqual([id]);
    remove(site.target);
    expect(await examine(site)).toMatchObject(IN_PLACE);
  });

  it('is not pruned without its snapshots, whatever the flags', async () => {
    const { site } = await createSeries(2);
    if (isOld) await rewriteAsOldRelease(site);
    const before = site.listObjects();
    await expect(site.prune(1, { alsoRemove: [1, 2] })).rejects.toMatchObject({ code: 'backup/nothing-to-keep' });
    remove(site.target, 'snapshots');
    await expect(site.prune(7, { acceptsTarget: true })).rejects.toMatchObject({ code: 'backup/nothing-to-keep' });
    expect(site.listObjects()).toEqual(before);
  });
});

it.each(['snapshots/3.json', 'snapshots/2.json', 'series.json'])('a target without %s is incomplete', async (part) => {
  const { site } = await createSeries(3);
  remove(site.target, part);
  await expect(site.prune(1)).rejects.toMatchObject({ code: 'backup/incomplete' });
  await expectRefusal(site, 'incomplete');
});

it('a copy that lacks its newest snapshot fails verification, and a restore names that snapshot', async () => {
  const { site } = await createSeries(3);
  const [file, away] = [join(site.target, 'snapshots/3.json'), join(site.root, 'away')];
  renameSync(file, away);
  expect(await site.verify()).toMatchObject({ whole: [1, 2], damaged: [3], damage: [{ file }] });
  expect((await site.restore()).notes).toEqual([expect.stringContaining('lacks snapshot 3')]);
  renameSync(away, file);
  expect((await site.prune(1)).kept).toEqual([3]);
});

describe.each([false, true])('pruning a target that lacks files (encrypted: %s)', (isEncrypted) => {
  /** Returns the files in `area` that only the second of two snapshots needs. */
  async function createSite(area: string) {
    const { site, backUp } = await createSeries(1, { isEncrypted });
    const older = site.listObjects(area);
    const server = await site.start();
    const blob = await server.put('newer', 200_000);
    await server.stop();
    site.write('tools/newer.xml', 'newer');
    await site.backup();
    return { site, backUp, blob, newer: site.listObjects(area).filter((file) => !older.includes(file)) };
  }

  it.each<[string, (file: string) => void]>([
    ['blobs', rmSync],
    ['blobs', (file) => truncateSync(file, 500)],
    ['pieces', rmSync],
    [isEncrypted ? 'lists' : 'pieces', (file) => truncateSync(file)],
  ])('removes nothing, whichever of the newer %s is affected (%#)', async (area, spoil) => {
    const { site, newer } = await createSite(area);
    expect(newer).not.toEqual([]);
    for (const file of newer) {
      const content = readFileSync(file);
      spoil(file);
      await expect(site.prune(1)).rejects.toMatchObject({ mend: expect.stringContaining('finish copying') });
      writeFileSync(file, content);
    }
    expect(await site.verify()).toMatchObject({ whole: [1, 2], damage: [] });
  });

  it.each(['accepted', 'verified', 'moved aside'])('goes on every night once the loss is %s', async (how) => {
    const { site, backUp, blob, newer } = await createSite('blobs');
    const [file = ''] = newer;
    remove(site.data, 'blobs', blob.slice(-2), blob);
    renameSync(file, how === 'moved aside' ? `${file}.damaged` : join(site.root, 'away'));
    const code = how === 'moved aside' ? 'backup/keeps-only-damage' : 'backup/lacks-files';
    await expect(site.prune(1)).rejects.toMatchObject({ code });
    if (how === 'accepted') await site.prune(1, { acceptsTarget: true });
    if (how === 'verified') await site.verify();
    // The first backup without a file prunes nothing.
    expect(await backUp(site.data)).toBeUndefined();
    expect(await backUp(site.data, { keep: 3 })).toEqual([2, 3, 4]);
  });
});

it('an older copy of a target is incomplete at the same path, and a target of its own at another', async () => {
  const { site, backUp } = await createSeries(1);
  const [first, second] = [join(site.root, 'first'), join(site.root, 'second')];
  for (const path of [first, second]) copy(site.target, path);
  await site.backup();
  expect(await backUp(site.data, { target: second })).toEqual([2]);
  remove(site.target);
  renameSync(first, site.target);
  await expectRefusal(site, 'incomplete');
});

it('an interrupted first backup is continued without a flag', async () => {
  const { site, backUp } = await createSeries(1);
  const target = join(site.root, 'new');
  site.during('copying new user files', () => Promise.reject(new Error('interrupted')));
  await expect(site.backup({ target })).rejects.toThrow('interrupted');
  site.beforeWrite = () => {};
  expect(await backUp(site.data, { target })).toEqual([1]);
});

it('a snapshot that cannot be read stops pruning until it is named, even if it is the oldest', async () => {
  const { site } = await createSeries(3);
  flipByte(join(site.target, 'snapshots/1.json'));
  await expect(site.prune(1)).rejects.toMatchObject({ code: 'backup/not-pruned' });
  await expect(site.prune(1, { alsoRemove: [1, 9] })).rejects.toMatchObject({ code: 'backup/no-snapshot' });
  expect((await site.prune(1, { alsoRemove: [1] })).removed).toEqual([1, 2]);
});

describe.each([
  { isOld: false, isEncrypted: false },
  { isOld: false, isEncrypted: true },
  { isOld: true, isEncrypted: false },
  { isOld: true, isEncrypted: true },
])('pruning a series with %o', ({ isOld, isEncrypted }) => {
  async function createSite() {
    const created = await createSeries(2, { isEncrypted });
    if (isOld) await rewriteAsOldRelease(created.site);
    return created;
  }

  it("keeps the original's and the trial's snapshots from each other, until they are named", async () => {
    const { site, backUp } = await createSite();
    const { folder: trial } = await site.restore({ snapshot: 1 });
    expect(await backUp(trial)).toEqual([2, 3]);
    expect(site.listObjects('blobs')).toHaveLength(2);
    expect(await site.prune(1)).toMatchObject({ removed: [], diverged: [2] });
    const listed = await site.with('read', (target) => listSnapshots(target, [2, 3]));
    expect(
      formatSnapshotList(listed)
        .slice(0, 3)
        .map((line) => line.includes('of another copy')),
    ).toEqual([false, true, false]);
    expect((await site.restore({ folder: join(site.root, 'third') })).notes.join()).toContain('--snapshot 2');
    expect(await backUp(site.data)).toEqual([3, 4]);
    expect(await backUp(trial)).toEqual([4, 5]);
    expect((await site.prune(1, { alsoRemove: [5] })).kept).toEqual([4]);
    expect(await backUp(trial)).toEqual([4, 6]);
    expect(await backUp(site.data, { alsoRemove: [6] })).toEqual([7]);
    expect(await site.verify()).toMatchObject({ whole: [7], damage: [] });
  });

  it("warns before the original's snapshots are given up, and `doctor` does afterwards", async () => {
    const { site, backUp } = await createSite();
    const { folder: trial } = await site.restore({ snapshot: 1 });
    await backUp(trial);
    expect(await examine(site)).toMatchObject(IN_PLACE);
    const listed = await site.with('read', (target) => listSnapshots(target, [2, 3]));
    for (const text of [formatDivergedSnapshots(await site.prune(1)), formatSnapshotList(listed)].map(String)) {
      expect(text).toContain("may be the live server's");
      expect([text.includes(site.data), text.includes(trial)]).toEqual([!isEncrypted, !isEncrypted]);
    }
    await site.prune(1, { alsoRemove: [2] });
    expect(await examine(site)).toMatchObject({
      level: 'warning',
      found: expect.stringContaining('no snapshot of this'),
    });
    await site.backup();
    expect(await examine(site)).toMatchObject(IN_PLACE);
  });

  it('continues after a real restore, also after a second one', async () => {
    const { site, backUp } = await createSite();
    for (const kept of [
      [2, 3],
      [3, 4],
    ]) {
      remove(site.data);
      expect((await site.restore({ folder: site.data })).notes).toEqual([]);
      expect(await backUp(site.data, { keep: 2 })).toEqual(kept);
    }
  });

  it('tells a copied folder from its original, and follows a folder that has moved', async () => {
    const { site, backUp } = await createSite();
    const [copied, moved] = [join(site.root, 'copied'), join(site.root, 'moved')];
    copy(site.data, copied);
    expect(await backUp(site.data)).toEqual([3]);
    expect(await backUp(copied)).toEqual([3, 4]);
    copy(site.data, moved);
    remove(site.data);
    expect(await backUp(moved)).toEqual([4, 5]);
  });

  it('keeps both sides of a trial that 0.5.0 has already backed up', async () => {
    const { site, backUp } = await createSite();
    const { folder: trial } = await site.restore({ snapshot: 1 });
    await backUp(trial, { keep: 9 });
    await rewriteAsOldRelease(site, [site.data, trial]);
    expect(await backUp(trial)).toEqual([2, 4]);
    expect(await backUp(site.data)).toEqual([4, 5]);
  });
});

it('a folder that was put back keeps what it wrote later, also on a disk that was away', async () => {
  const { site, backUp } = await createSeries(1);
  const [record, target] = [join(site.data, 'last-backup.json'), join(site.root, 'other')];
  await site.backup({ target });
  const saved = readFileSync(record);
  await site.backup();
  writeFileSync(record, saved);
  expect(await backUp(site.data, { target })).toEqual([2]);
  expect([await backUp(site.data), await backUp(site.data)]).toEqual([
    [2, 3],
    [2, 4],
  ]);
});

it('a restored folder prunes its predecessor on another disk, up to the restored snapshot', async () => {
  const { site, backUp } = await createSeries(0);
  const target = join(site.root, 'other');
  for (const options of [{ target }, {}, { target }]) await site.backup(options);
  expect(await backUp((await site.restore()).folder, { target })).toEqual([2, 3]);
});

it.each<[string, (site: BackupFixture) => unknown]>([
  ['a rejoin', ({ data }) => DataFolder.open(data, 'node').beginAnew('cd'.repeat(16), 0)],
  ['a downgrade', ({ data }) => dropNewRecords(data)],
  ['a step back of the clock', ({ deps }) => Object.assign(deps, { clock: { ...systemClock, now: () => 1000 } })],
  ['a loss of write access', ({ data }) => mkdirSync(join(data, 'last-backup.json.tmp/blocked'), { recursive: true })],
])('a folder still prunes its own snapshots after %s', async (_, change) => {
  const { site, backUp } = await createSeries(2);
  change(site);
  expect([await backUp(site.data), await backUp(site.data)]).toEqual([[3], [4]]);
  expect(existsSync(join(site.target, 'snapshots/3.json'))).toBe(false);
});
