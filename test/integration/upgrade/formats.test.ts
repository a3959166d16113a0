/** Changing the format of a real data folder of version 0.1.0, in both directions, with a crash at every step. */
import fs, { cpSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { coordinatorMigrations } from '../../../coordinator/app/migrations.js';
import { NODE_DATA_FOLDER_MIGRATIONS } from '../../../node/app/migrations.js';
import { DATA_FOLDER_FORMAT_VERSION, DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import {
  type DataFolderMigration,
  selectPendingMigrations,
} from '../../../protocol/runtime/store/migrations/migration.js';
import { listRollbackCopies } from '../../../protocol/runtime/store/migrations/rollback-copy.js';
import { readFormatVersions } from '../../../protocol/runtime/store/migrations/store-format.js';
import {
  type DataFolderUpgradeDeps,
  downgradeDataFolder,
  restorePreUpgradeCopy,
  upgradeDataFolder,
} from '../../../protocol/runtime/store/migrations/upgrade.js';
import {
  type KeyValueStoreFactory,
  type KeyValueWriteOp,
  levelStoreFactory,
  openStore,
} from '../../../protocol/runtime/store/store.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { issueTemporaryHomeLease } from '../../../protocol/trust/temporary-home-lease.js';
import { hashFilesInFolder } from '../../support/folder-hash.js';
import { scratchFolder } from '../../support/processes.js';
import { readAllStoreRows, unpackFolderFixture } from '../../support/upgrade/stored-folder.js';

const scratch = scratchFolder('galaxy-formats-');
const OLD = join(scratch.path, 'old');
const NEW = join(scratch.path, 'new');
const NEW_STORE_ID = 'f'.repeat(32);
const LATER = { ns: 'admin', key: 'later', value: '' };
const [TO_2] = NODE_DATA_FOLDER_MIGRATIONS as [DataFolderMigration];
const ALL = { migrations: NODE_DATA_FOLDER_MIGRATIONS };
let copyCount = 0;

const clock = { now: () => Date.UTC(2100, 0, 1), monotonic: () => 0 };

/**
 * Returns the upgrade dependencies for a folder. Defaults to only the first migration, since most tests need just one
 * step.
 */
function depsOf(path: string, more: Partial<DataFolderUpgradeDeps> = {}): DataFolderUpgradeDeps {
  const folder = DataFolder.open(path, 'node');
  return { folder, migrations: [TO_2], stores: levelStoreFactory, clock, log: silentLogger, ...more };
}

function copyOf(path: string): string {
  copyCount += 1;
  const copy = join(scratch.path, String(copyCount));
  cpSync(path, copy, { recursive: true });
  return copy;
}

async function write(path: string, ...ops: KeyValueWriteOp[]): Promise<void> {
  const store = await openStore(join(path, 'store'));
  await store.commit(ops);
  await store.close();
}

/** Returns the store's rows, without the data that only records when, how often or in which order they were written. */
async function contentsOf(path: string, only = /^/): Promise<Record<string, string>> {
  const rows = Object.entries(await readAllStoreRows(path))
    .filter(([key]) => only.test(key) && !/^(store\.batch|ledger\.own|log\.outline|log\.changed)\0/.test(key))
    .map(([key, value]) => [key, Buffer.from(value, 'base64').toString('latin1')] as const);
  return Object.fromEntries(rows.map(([key, text]) => [key, text.replace(/"applied":\d+/, '')]));
}

/**
 * Adds a copy of the folder as it was at one moment, unless `states` has that state. LevelDB compacts an open store on
 * its own thread, so the copy is repeated if a file changed or vanished meanwhile.
 */
function addCrashState(path: string, states: Map<string, string>): void {
  const stateOf = (folder: string) => JSON.stringify(hashFilesInFolder(folder));
  for (let attempt = 0; attempt < 100; attempt += 1) {
    try {
      const state = stateOf(path);
      if (states.has(state)) return;
      const copy = copyOf(path);
      if (stateOf(copy) !== state || stateOf(path) !== state) continue;
      states.set(state, copy);
      return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  throw new Error(`${path} changed during each of 100 copies`);
}

/**
 * Runs `work` and returns a copy of the folder for each possible crash point: after each rename, link, removal and
 * commit.
 */
async function collectCrashStates(
  from: string,
  work: (deps: DataFolderUpgradeDeps) => Promise<unknown>,
): Promise<string[]> {
  const path = copyOf(from);
  const states = new Map<string, string>();
  const snapshot = () => addCrashState(path, states);
  for (const name of ['renameSync', 'linkSync', 'rmSync'] as const) {
    const real = fs[name] as (...args: unknown[]) => void;
    vi.spyOn(fs, name).mockImplementation((...args: unknown[]) => {
      real(...args);
      snapshot();
    });
  }
  syncBuiltinESMExports();
  const open: KeyValueStoreFactory['open'] = async (folder) => {
    const store = await levelStoreFactory.open(folder);
    const commit = store.commit.bind(store);
    return Object.assign(store, { commit: (ops: readonly KeyValueWriteOp[]) => commit(ops).then(snapshot) });
  };
  await work(depsOf(path, { stores: { ...levelStoreFactory, open } }));
  restoreDisk();
  expect(states.size).toBeGreaterThan(10);
  return [...states.values()];
}

function restoreDisk(): void {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
}

let before: Record<string, string>;
let after: Record<string, string>;
const CONFIRMED = { storeId: 'a'.repeat(32), at: 7 };

beforeAll(async () => {
  const { rows } = await unpackFolderFixture(OLD);
  // Add ledger rows like those of a member node.
  const blob = Object.keys(rows)
    .find((key) => key.startsWith('blob\0'))
    ?.slice('blob\0'.length) as string;
  await write(
    OLD,
    { ns: 'ledger.blobs', key: blob, value: JSON.stringify({ size: 1, since: 5 }) },
    { ns: 'ledger.confirmed', key: `${blob}/holder`, value: JSON.stringify(CONFIRMED) },
  );
  before = await contentsOf(copyOf(OLD));
  cpSync(OLD, NEW, { recursive: true });
  await upgradeDataFolder(depsOf(NEW));
  after = await contentsOf(copyOf(NEW));
  await write(NEW, LATER);
});
afterEach(restoreDisk);
afterAll(() => scratch.remove());

const matching = (rows: Record<string, string>, only: RegExp) =>
  Object.fromEntries(Object.entries(rows).filter(([key]) => only.test(key)));
const ENTRIES = /^log\.(entry|segment|position|journal)\0/;
const LEDGER = /^ledger\.(blobs|confirmed|index|sets|holders)\0/;

describe('the list of migrations', () => {
  it('of each program leads from format 1 to that of the program without a gap', () => {
    for (const list of [NODE_DATA_FOLDER_MIGRATIONS, coordinatorMigrations({ 'repository.s3.endpoint': null })]) {
      expect(selectPendingMigrations(list, { folder: 1, store: 1 })?.at(-1)?.to).toBe(DATA_FOLDER_FORMAT_VERSION);
    }
  });

  it("is selected in order from the store's format, and never across a gap", () => {
    const list = [4, 2, 3].map((to) => ({ ...TO_2, to }));
    expect(selectPendingMigrations(list, { folder: 3, store: 2 })?.map(({ to }) => to)).toEqual([3, 4]);
    expect(selectPendingMigrations(list, { folder: 4, store: 4 })).toEqual([]);
    expect(selectPendingMigrations(list.slice(0, 1), { folder: 1, store: 1 })).toBeUndefined();
  });
});

describe('an upgrade', () => {
  it('keeps a rollback copy, leaves log entries unchanged, builds the indexes and reports progress', async () => {
    const path = copyOf(OLD);
    const finishedSteps = new Set<string>();
    const deps = depsOf(path, { onProgress: ({ doing, done, total }) => done === total && finishedSteps.add(doing) });
    expect(await upgradeDataFolder(deps)).toEqual({ from: 1, to: 2 });
    expect([...finishedSteps]).toEqual([
      'copying the store',
      'indexing the accounts',
      'indexing the replication ledger',
    ]);
    expect(readFormatVersions(deps.folder)).toEqual({ folder: 2, store: 2 });
    expect(deps.folder.countStart().format).toBe(2);
    expect(matching(after, ENTRIES)).toEqual(matching(before, ENTRIES));
    for (const ns of ['log.blob', 'log.owner', 'ledger.index']) {
      expect(Object.keys(after).some((key) => key.startsWith(`${ns}\0`))).toBe(true);
    }
    expect(await contentsOf(join(path, 'upgrade/format-1'))).toEqual(before);
    const untouched = hashFilesInFolder(path);
    expect(await upgradeDataFolder(deps)).toEqual({ from: 2, to: 2 });
    expect(hashFilesInFolder(path)).toEqual(untouched);
  });

  it('killed at any point leaves the old store or a folder that the old version rejects, and can be completed', async () => {
    for (const path of await collectCrashStates(OLD, upgradeDataFolder)) {
      const isRefused = DataFolder.open(path, 'node').info.format > 1;
      expect(await contentsOf(copyOf(isRefused ? join(path, 'upgrade/format-1') : path))).toEqual(before);
      await upgradeDataFolder(depsOf(path));
      expect(await contentsOf(path)).toEqual(after);
      expect(await contentsOf(join(path, 'upgrade/format-1'))).toEqual(before);
    }
  });

  it('does nothing while another process has the store open, even without a lock file', async () => {
    const path = copyOf(OLD);
    const other = await openStore(join(path, 'store'));
    await expect(upgradeDataFolder(depsOf(path))).rejects.toMatchObject({ code: 'store/locked' });
    await other.close();
    expect([DataFolder.open(path, 'node').info.format, existsSync(join(path, 'upgrade'))]).toEqual([1, false]);
  });

  it('does not start without free space for the rollback copy, and leaves no partial copy', async () => {
    const deps = depsOf(copyOf(OLD));
    vi.spyOn(fs, 'copyFileSync').mockImplementation(() => {
      throw new Error('ENOSPC: no space left on device');
    });
    syncBuiltinESMExports();
    await expect(upgradeDataFolder(deps)).rejects.toThrow(/Could not create a rollback copy.*no space left/);
    expect(readFormatVersions(deps.folder)).toEqual({ folder: 1, store: 1 });
    expect(fs.readdirSync(deps.folder.file('upgrade'))).toEqual([]);
  });

  it('is not needed for a new folder, whose store records its format at the first start', async () => {
    const { kind, peerId, storeId, createdAt } = DataFolder.open(OLD, 'node').info;
    const { path } = DataFolder.create(join(scratch.path, 'fresh'), { kind, peerId, storeId, createdAt });
    expect(await upgradeDataFolder(depsOf(path, ALL))).toEqual({ from: 3, to: 3 });
    expect(readFileSync(join(path, 'store/FORMAT'), 'utf8')).toBe('3\n');
  });

  it('hard-links the table files of its rollback copy', async () => {
    const path = copyOf(OLD);
    await upgradeDataFolder(depsOf(path, { migrations: [{ ...TO_2, forward: [] }] }));
    const store = join(path, 'upgrade/format-1/store');
    const tables = fs.readdirSync(store).filter((name) => name.endsWith('.ldb'));
    expect(tables.map((name) => statSync(join(store, name)).nlink)).toContain(2);
  });

  it('is not blocked by one damaged account', async () => {
    const path = copyOf(OLD);
    const key = (Object.keys(before).find((name) => name.startsWith('log.entry\0')) as string).split('\0')[1] as string;
    await write(path, { ns: 'log.entry', key, delete: true });
    expect(await upgradeDataFolder(depsOf(path, ALL))).toEqual({ from: 1, to: 3 });
  });

  it('that fails names the step, and the rollback copy restores the exact previous state', async () => {
    const path = copyOf(OLD);
    const failing = { doing: 'sorting', run: () => Promise.reject(new Error('the disk is gone')) };
    const deps = depsOf(path, { migrations: [{ ...TO_2, forward: [...TO_2.forward, failing] }] });
    await expect(upgradeDataFolder(deps)).rejects.toThrow(/to format 2 failed while sorting: the disk is gone\./);
    expect(await restorePreUpgradeCopy(deps, NEW_STORE_ID)).toEqual({ from: 2, to: 1, isRestored: false });
    expect(DataFolder.open(path, 'node').info).toEqual(DataFolder.open(OLD, 'node').info);
    expect(await contentsOf(path)).toEqual(before);
  });

  it.each([
    ['4\n', /store was written by a newer version \(format 4; this program reads up to 3\)/],
    ['two', /FORMAT is damaged: it does not contain a format number/],
  ])('rejects a store whose FORMAT file contains %j, and changes nothing', async (format, message) => {
    const path = copyOf(NEW);
    writeFileSync(join(path, 'store/FORMAT'), format);
    const untouched = hashFilesInFolder(path);
    await expect(upgradeDataFolder(depsOf(path))).rejects.toThrow(message);
    expect(hashFilesInFolder(path)).toEqual(untouched);
  });
});

it('the migration to format 3 and back, killed at any point, can be repeated and keeps every entry', async () => {
  const thereAndBack = async (deps: DataFolderUpgradeDeps) => {
    expect(await upgradeDataFolder({ ...deps, ...ALL })).toMatchObject({ to: 3 });
    expect(await downgradeDataFolder({ ...deps, ...ALL })).toEqual({ from: 3, to: 2 });
  };
  for (const path of await collectCrashStates(NEW, thereAndBack)) {
    await thereAndBack(depsOf(path));
    expect(await contentsOf(path, ENTRIES)).toEqual(matching(before, ENTRIES));
  }
});

describe('a rollback', () => {
  async function expectRolledBack(path: string): Promise<void> {
    const rows = await contentsOf(path);
    expect(DataFolder.open(path, 'node').info).toEqual(DataFolder.open(OLD, 'node').info);
    for (const only of [ENTRIES, LEDGER]) expect(matching(rows, only)).toEqual(matching(before, only));
    expect(matching(rows, /^log\.(owner|listed)\0/)).toEqual({});
    expect(rows['admin\0later']).toBe('');
  }

  it('killed at any point can be repeated or upgraded again, and keeps data stored since the upgrade', async () => {
    for (const path of await collectCrashStates(NEW, downgradeDataFolder)) {
      const again = copyOf(path);
      await upgradeDataFolder(depsOf(again));
      const indexed = /^log\.(blob|owner|account|record)\0|^ledger\.blobs\0/;
      expect(Object.keys(await contentsOf(again, indexed))).toEqual(Object.keys(matching(after, indexed)));
      if (DataFolder.open(path, 'node').info.format > 1) await downgradeDataFolder(depsOf(path));
      await expectRolledBack(path);
    }
  });

  it('from the copy, killed at any point, never leaves the old store under the old storeId, and loses neither store', async () => {
    for (const path of await collectCrashStates(NEW, (deps) => restorePreUpgradeCopy(deps, NEW_STORE_ID))) {
      const started = copyOf(path);
      await upgradeDataFolder(depsOf(started));
      const isRewound = (await contentsOf(started))['admin\0later'] === undefined;
      if (isRewound) expect(DataFolder.open(started, 'node').info.storeId).toBe(NEW_STORE_ID);
      if (DataFolder.open(path, 'node').info.format > 1) await restorePreUpgradeCopy(depsOf(path), NEW_STORE_ID);
      expect(DataFolder.open(path, 'node').info).toMatchObject({ format: 1, storeId: NEW_STORE_ID });
      expect(await contentsOf(path)).toEqual(before);
      expect((await contentsOf(join(path, 'upgrade/format-2')))['admin\0later']).toBe('');
    }
  });

  it('is refused with a list of everything that the older version cannot handle', async () => {
    const path = copyOf(NEW);
    const lease = issueTemporaryHomeLease(await NodeKey.generate(), { lease: 'a', credential: 'b' });
    await write(
      path,
      { ns: 'jobs.queue', key: 'job', value: '{}' },
      { ns: 'log.segment', key: 'guest', value: JSON.stringify({ lease, node: 'guest', base: {} }) },
    );
    writeFileSync(join(path, 'shared-folder.json'), JSON.stringify({ folders: ['/share/node-1'] }));
    const deps = depsOf(path);
    await expect(downgradeDataFolder(deps)).rejects.toThrow(
      /\/share\/node-1.*1 unfinished job.*temporary home.*cannot read those changes\./,
    );
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toThrow(/its files are in \/share\/node-1/);
    expect(readFormatVersions(deps.folder)).toEqual({ folder: 2, store: 2 });
    const [withBucket] = coordinatorMigrations({ 'repository.s3.endpoint': 'https://s3.example.net' });
    expect(await withBucket?.filesAway(deps.folder)).toEqual([expect.stringContaining('in a bucket')]);
  });

  it('is refused below the first format, without a copy, and to a damaged copy', async () => {
    await expect(downgradeDataFolder(depsOf(OLD))).rejects.toMatchObject({ code: 'upgrade/no-way-back' });
    const deps = depsOf(copyOf(NEW));
    const current = deps.folder.file('upgrade/format-1/store/CURRENT');
    writeFileSync(current, readFileSync(current).subarray(1));
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toMatchObject({ code: 'store/corrupt' });
    rmSync(deps.folder.file('upgrade'), { recursive: true });
    expect(listRollbackCopies(deps.folder)).toEqual([]);
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toMatchObject({ code: 'upgrade/no-copy' });
  });
});
