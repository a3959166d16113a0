/** Tests backups that read only the changed rows, and each event after which they must read all rows again. */
import { cpSync, existsSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { JOB_DB_NAMESPACES } from '../../../../../node/jobs/namespaces.js';
import { BACKUP_CHAIN_AGE_MS_MAX } from '../../../../../protocol/ops/backup/snapshot.js';
import { INCREMENTAL_STORE_ROWS_MIN } from '../../../../../protocol/ops/backup/store-copy.js';
import type { BackupResult } from '../../../../../protocol/ops/backup/take.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { CHANGE_JOURNAL_NAMESPACE } from '../../../../../protocol/runtime/store/change-journal.js';
import { openLevel } from '../../../../../protocol/runtime/store/store.js';
import { SeededRng } from '../../../../fixtures/fuzz/mutation.js';
import {
  BackupFixture,
  flipByte,
  memoryBucket,
  RunningBackupSource,
} from '../../../../fixtures/protocol/ops/backup/fixture.js';
import { findTextsInDataFolder } from '../../../../support/traces.js';

const isFull = ({ snapshot }: BackupResult) => snapshot.tables.storeChanges === undefined;
const remove = (server: RunningBackupSource, key: string) => server.store.commit([{ ns: 'things', key, delete: true }]);

async function createSite({ isEncrypted = false, hasBucket = false } = {}) {
  const site = new BackupFixture();
  if (isEncrypted) await site.encrypt();
  const server = await site.start(hasBucket ? { bucket: memoryBucket() } : {});
  const row = (at: number) => ({ ns: 'things', key: `row ${at}`, value: `value ${at}` });
  await server.store.commit(Array.from({ length: INCREMENTAL_STORE_ROWS_MIN }, (_, at) => row(at)));
  return { site, server, blob: await server.put('first') };
}

async function restoreThings(site: BackupFixture, snapshot?: number) {
  rmSync(site.restored, { recursive: true, force: true });
  expect((await site.restore({ snapshot })).leftOut).toEqual([]);
  const restored = await RunningBackupSource.on(site.restored);
  expect(restored.blobs.damaged()).toEqual([]);
  return restored.things().finally(() => restored.stop());
}

describe.each([{ isEncrypted: false }, { isEncrypted: true }])('with %o', (setting) => {
  it('each snapshot restores its own state, and holds only the changed rows', async () => {
    let { site, server } = await createSite(setting);
    const states: Record<string, string>[] = [];
    for (let round = 0; round < 4; round++) {
      await server.set(`new ${round} \u{1F9EC}`, '');
      await server.set('row 99', `round ${round}`);
      await remove(server, `row ${round}`);
      await server.set(`row ${round - 1}`, 'back again');
      await server.put(`round ${round}`);
      states.push(await server.things());
      if (round % 2 === 0) await server.stop();
      const result = await site.backup();
      if (round % 2 === 0) server = await site.start();
      expect([isFull(result), result.snapshot.blobs.files]).toEqual([round === 0, round + 2]);
      expect(result.snapshot.tables.storeChanges?.rows ?? 0).toBeLessThanOrEqual(12 * round);
    }
    for (const [index, state] of states.entries()) expect(await restoreThings(site, index + 1)).toEqual(state);
    const seen: string[] = [];
    await site.restore({ folder: join(site.root, 'seen'), onRow: (_, key) => seen.push(key) });
    expect(seen.filter((key) => /row (3|99)$|changes/.test(key))).toEqual(['things\0row 99']);
  });

  it('a removed file leaves with its last snapshot, and is copied again if it returns', async () => {
    const { site, server, blob } = await createSite(setting);
    await site.backup();
    await server.blobs.remove(blob, async () => true);
    await site.backup({ keep: 2 });
    expect(site.listObjects('blobs')).toHaveLength(1);
    await site.backup({ keep: 2 });
    expect(site.listObjects('blobs')).toEqual([]);
    await server.put('first');
    expect(isFull(await site.backup({ keep: 2 }))).toBe(false);
    expect(site.listObjects('blobs')).toHaveLength(1);
    expect(await site.verify()).toMatchObject({ whole: [3, 4], damage: [] });
  });

  it('a backup replaces whichever file the target has lost', async () => {
    const { site, server } = await createSite(setting);
    await site.backup();
    await server.put('second');
    await site.backup({ keep: 1 });
    const intact = join(site.root, 'intact');
    cpSync(site.target, intact, { recursive: true });
    await server.stop();
    for (const file of site.listObjects()) {
      rmSync(site.target, { recursive: true });
      cpSync(intact, site.target, { recursive: true });
      rmSync(file);
      expect((await site.verify()).damaged, file).toEqual([2]);
      // The target was put back, and so is behind the data folder's record.
      await site.backup({ keep: 1, acceptsTarget: true });
      expect(await site.verify(), file).toMatchObject({ whole: [3], damage: [] });
    }
  });

  it('a file that could not be read is tried again, without a full backup', async () => {
    const { site, server, blob } = await createSite(setting);
    flipByte(server.blobs.path(blob));
    expect((await site.backup()).isGood).toBe(false);
    expect(await site.backup()).toMatchObject({ isGood: true, lacking: [{}] });
    flipByte(server.blobs.path(blob));
    const result = await site.backup();
    expect([isFull(result), result.lacking, site.listObjects('blobs').length]).toEqual([false, [], 1]);
  });

  it('a truncated file in the target is replaced, or reported for as long as the original is damaged', async () => {
    const { site, server, blob } = await createSite(setting);
    await site.backup();
    truncateSync(site.listObjects('blobs')[0] as string, 500);
    flipByte(server.blobs.path(blob));
    for (const full of [true, false]) expect((await site.backup({ full })).lacking).toHaveLength(1);
    flipByte(server.blobs.path(blob));
    expect([isFull(await site.backup()), (await site.verify()).damage]).toEqual([false, []]);
    truncateSync(site.listObjects('blobs')[0] as string, 500);
    expect([isFull(await site.backup()), (await site.verify()).damage]).toEqual([false, []]);
  });

  it('after random changes and prunes, a target holds exactly what its snapshots need', async () => {
    const { site, server, blob } = await createSite(setting);
    const rng = new SeededRng(String(setting.isEncrypted));
    const files = new Map([['first', blob]]);
    let kept: { id: number; things: Record<string, string>; blobs: string[] }[] = [];
    for (let round = 0; round < 12; round++) {
      for (let change = 0; change < 3; change++) {
        const name = rng.pick(['first', 'row 1', 'row 2', 'new']);
        const stored = files.get(name);
        if (stored === undefined) {
          files.set(name, await server.put(name));
          await server.set(name, `round ${round}`);
        } else {
          files.delete(name);
          await server.blobs.remove(stored, async () => true);
          await remove(server, name);
        }
        if (rng.below(8) === 0) await site.backup({ target: join(site.root, 'other') });
      }
      const keep = 1 + rng.below(4);
      const { snapshot } = await site.backup({ keep, full: rng.below(8) === 0 });
      kept = [...kept, { id: snapshot.id, things: await server.things(), blobs: [...files.values()] }].slice(-keep);
      expect(await site.verify()).toMatchObject({ whole: kept.map(({ id }) => id), damage: [] });
      expect(site.listObjects('blobs')).toHaveLength(new Set(kept.flatMap(({ blobs }) => blobs)).size);
    }
    for (const { id, things } of kept) expect(await restoreThings(site, id)).toEqual(things);
  });

  it('a restored folder continues in the same target', async () => {
    const { site, server } = await createSite(setting);
    await site.backup();
    await server.set('lost', 'yes');
    await site.backup();
    const { folder: path } = await site.restore({ snapshot: 1, folder: join(site.root, 'heir') });
    const heir = await RunningBackupSource.on(path);
    for (const expected of [true, false]) {
      await heir.set(`after ${expected}`, 'yes');
      expect(isFull(await site.backup({ folder: DataFolder.open(path, 'node'), keep: 1 }))).toBe(expected);
    }
    expect(await restoreThings(site)).toEqual(await heir.things());
  });
});

it('two targets each get all changes, and the journal keeps only what one of them needs', async () => {
  const { site, server } = await createSite();
  const other = { target: join(site.root, 'other') };
  const isInJournal = async (key: string) => {
    for await (const [, entry] of server.store.iterate(CHANGE_JOURNAL_NAMESPACE))
      if (Buffer.from(entry).includes(key)) return true;
    return false;
  };
  await site.backup();
  for (const key of ['one', 'two', 'three']) {
    await server.set(key, 'yes');
    expect(isFull(await site.backup(other))).toBe(key === 'one');
  }
  expect([await isInJournal('two'), isFull(await site.backup())]).toEqual([true, false]);
  expect(await restoreThings(site)).toEqual(await server.things());
  await site.backup();
  await server.set('four', 'yes');
  expect(await isInJournal('two')).toBe(false);
});

it('changes during a backup, and those that a failed backup read, reach the next one', async () => {
  const { site, server } = await createSite();
  site.during('copying the store', () => server.set('during', 'yes'));
  await site.backup();
  await server.put('second');
  site.during('copying new user files', () => Promise.reject(new Error('interrupted')));
  await expect(site.backup()).rejects.toThrow('interrupted');
  site.beforeWrite = () => {};
  expect(isFull(await site.backup())).toBe(false);
  expect(await restoreThings(site)).toEqual(await server.things());
});

it.each(['blob-bytes', JOB_DB_NAMESPACES.outbox])('a row of %s leaves with its last snapshot', async (ns) => {
  const { site, server } = await createSite({ hasBucket: true });
  const row = { ns, key: 'small' };
  const backUpAndSearch = async () => [
    isFull(await site.backup({ skipBucket: true, keep: 1 })),
    (await findTextsInDataFolder(site.target, ['GATTACA'])).length,
  ];
  await server.store.commit([{ ...row, value: 'GATTACA' }]);
  expect([await backUpAndSearch(), await backUpAndSearch()]).toEqual([
    [true, 1],
    [false, 1],
  ]);
  await server.store.commit([{ ...row, delete: true }]);
  expect(await backUpAndSearch()).toEqual([false, 0]);
  expect((await site.backup()).snapshot.blobs.files).toBe(1);
});

describe('the next backup is a full one', () => {
  it('after an erasure, whose data then is neither in the journal nor in the target', async () => {
    const { site, server, blob } = await createSite();
    const name = 'erased@example.org';
    await site.backup();
    await server.set(name, name);
    await site.backup();
    flipByte(site.inTarget('blobs', blob));
    await site.verify();
    await remove(server, name);
    await server.blobs.remove(blob, async () => true);
    await site.backup();
    expect(await findTextsInDataFolder(site.target, [name])).not.toEqual([]);
    await server.store.compact?.(['things']);
    expect(isFull(await site.backup({ keep: 1 }))).toBe(true);
    await server.store.compact?.([], { isRoutine: true });
    expect(isFull(await site.backup())).toBe(false);
    await server.stop();
    for (const folder of [site.data, site.target]) expect(await findTextsInDataFolder(folder, [name])).toEqual([]);
    expect(existsSync(`${site.inTarget('blobs', blob)}.damaged`)).toBe(false);
  });

  it.each([true, false])('after a version without a journal has written (restarted: %s)', async (isRestarted) => {
    const { site, server } = await createSite();
    await site.backup();
    await server.set('recorded', 'yes');
    await server.stop();
    rmSync(join(site.data, 'store/SEAL'));
    const db = await openLevel(join(site.data, 'store'));
    for (const key of ['things\0unrecorded', 'store.batch\0last']) await db.put(key, Buffer.from('yes'));
    await db.close();
    if (isRestarted) await (await site.start()).set('later', 'yes');
    expect(isFull(await site.backup())).toBe(true);
    expect(await restoreThings(site)).toMatchObject({ recorded: 'yes', unrecorded: 'yes' });
  });

  it('after an older copy of the store was put back', async () => {
    const { site, server } = await createSite();
    await server.stop();
    await site.backup();
    const [store, copy] = [join(site.data, 'store'), join(site.root, 'copy')];
    cpSync(store, copy, { recursive: true });
    for (const key of ['one', 'two']) {
      rmSync(store, { recursive: true });
      cpSync(copy, store, { recursive: true });
      const next = await site.start();
      await next.set(key, 'yes');
      expect(isFull(await site.backup())).toBe(key === 'two');
      expect(await restoreThings(site)).toEqual(await next.things());
      await next.stop();
    }
  });

  it('if a piece in the target has become empty', async () => {
    const { site } = await createSite();
    truncateSync(site.inTarget('pieces', (await site.backup()).snapshot.tables.store.pieces[0] as string));
    expect([isFull(await site.backup()), (await site.verify()).damage]).toEqual([true, []]);
  });

  it('on request, after many changes, and after 30 days', async () => {
    const { site, server } = await createSite();
    const { snapshot } = await site.backup();
    expect(isFull(await site.backup({ full: true }))).toBe(true);
    await server.set('large', Buffer.alloc(snapshot.tables.store.bytes));
    expect([await site.backup(), await site.backup(), await site.backup()].map(isFull)).toEqual([false, true, false]);
    site.deps.clock = { ...systemClock, now: () => systemClock.now() + BACKUP_CHAIN_AGE_MS_MAX };
    expect(isFull(await site.backup())).toBe(true);
  });
});
