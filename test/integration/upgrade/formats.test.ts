/** Changing the format of a real data folder of version 0.1.0, in both directions, with a crash at every step. */
import { randomBytes } from 'node:crypto';
import fs, { cpSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import fsPromises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { COORDINATOR_DATA_FOLDER_MIGRATIONS } from '../../../coordinator/app/migrations.js';
import { NODE_DATA_FOLDER_MIGRATIONS } from '../../../node/app/migrations.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { DataFolder, UNGATED_FORMAT_VERSION } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { raiseToGatedFormat } from '../../../protocol/runtime/store/migrations/gated-format.js';
import {
  type DataFolderMigration,
  selectPendingMigrations,
} from '../../../protocol/runtime/store/migrations/migration.js';
import { listRollbackCopies } from '../../../protocol/runtime/store/migrations/rollback-copy.js';
import { readFormatVersions } from '../../../protocol/runtime/store/migrations/store-format.js';
import {
  type DataFolderUpgradeDeps,
  restorePreUpgradeCopy,
  upgradeDataFolder,
} from '../../../protocol/runtime/store/migrations/upgrade.js';
import {
  type KeyValueStoreFactory,
  type KeyValueWriteOp,
  levelStoreFactory,
  openStore,
} from '../../../protocol/runtime/store/store.js';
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

describe('the list of migrations', () => {
  it('of each program leads from format 1 to that of a new folder without a gap', () => {
    for (const list of [NODE_DATA_FOLDER_MIGRATIONS, COORDINATOR_DATA_FOLDER_MIGRATIONS]) {
      expect(selectPendingMigrations(list, { folder: 1, store: 1 })?.at(-1)?.to).toBe(UNGATED_FORMAT_VERSION);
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
    ['5\n', /store was written by a newer version \(format 5; this program reads up to 4\)/],
    ['two', /FORMAT is damaged: it does not contain a format number/],
  ])('rejects a store whose FORMAT file contains %j, and changes nothing', async (format, message) => {
    const path = copyOf(NEW);
    writeFileSync(join(path, 'store/FORMAT'), format);
    const untouched = hashFilesInFolder(path);
    await expect(upgradeDataFolder(depsOf(path))).rejects.toThrow(message);
    expect(hashFilesInFolder(path)).toEqual(untouched);
  });
});

it('the migration to format 3, killed at any point, can be repeated and keeps every entry', async () => {
  const upgrade = (deps: DataFolderUpgradeDeps) => upgradeDataFolder({ ...deps, ...ALL });
  for (const path of await collectCrashStates(NEW, upgrade)) {
    expect(await upgrade(depsOf(path))).toMatchObject({ to: 3 });
    expect(await contentsOf(path, ENTRIES)).toEqual(matching(before, ENTRIES));
  }
});

describe('the gated format', () => {
  const GATE = { release: '0.7.0', token: 'signed' };
  const UNGATED = join(scratch.path, 'ungated');
  const raise = (folder: DataFolder, gate = GATE) => raiseToGatedFormat({ folder, clock, logger: silentLogger }, gate);

  /** Raises the format as a running program does, and then stores a row that the previous release must not see. */
  async function runAndRaise({ folder, stores }: DataFolderUpgradeDeps): Promise<void> {
    const store = await stores.open(folder.file('store'));
    await raise(folder);
    await store.commit([LATER]);
    await store.close();
  }

  beforeAll(async () => {
    cpSync(OLD, UNGATED, { recursive: true });
    await upgradeDataFolder(depsOf(UNGATED, ALL));
    rmSync(join(UNGATED, 'upgrade'), { recursive: true });
  });

  it('is recorded with the gate, stays through later starts, and is copied only once', async () => {
    const deps = depsOf(copyOf(UNGATED), ALL);
    const { folder } = deps;
    const { boot } = folder.countStart();
    await runAndRaise(deps);
    expect(folder.info).toMatchObject({ format: 4, releaseGate: GATE });
    expect(DataFolder.open(folder.path, 'node').info).toMatchObject({ format: 4, releaseGate: GATE, boot });
    expect(listRollbackCopies(folder)).toMatchObject([{ format: 3, isOvertaken: true }]);
    const copy = hashFilesInFolder(folder.file('upgrade'));
    await raise(folder, { ...GATE, token: 'newer' });
    expect(await upgradeDataFolder(deps)).toEqual({ from: 4, to: 4 });
    expect(folder.countStart()).toMatchObject({ format: 4, releaseGate: { token: 'newer' } });
    expect(hashFilesInFolder(folder.file('upgrade'))).toEqual(copy);
  });

  it('needs no copy in a folder that no earlier release has run, or whose store is elsewhere', async () => {
    const { kind, peerId, storeId, createdAt } = DataFolder.open(OLD, 'node').info;
    const fresh = DataFolder.create(join(scratch.path, 'never-older'), { kind, peerId, storeId, createdAt });
    await runAndRaise(depsOf(fresh.path));
    expect([readFormatVersions(fresh), listRollbackCopies(fresh)]).toEqual([{ folder: 4, store: 4 }, []]);
    const { folder } = depsOf(copyOf(UNGATED));
    rmSync(folder.file('store'), { recursive: true });
    await raise(folder);
    expect([folder.info.format, ...['store', 'upgrade'].filter((name) => existsSync(folder.file(name)))]).toEqual([4]);
  });

  it.each(['linked', 'copied'])('copies a store that is being written and compacted, with %s tables', async (how) => {
    const { folder } = depsOf(copyOf(UNGATED));
    const store = await openStore(folder.file('store'));
    let acknowledged = 0;
    const writeNext = async () => {
      // Scattered keys make LevelDB merge its tables.
      const key = `${acknowledged % 7}/${acknowledged}`;
      await store.commit([
        { ns: 'load', key, value: randomBytes(128 * 1024) },
        { ns: 'admin', key: 'count', value: String(acknowledged + 1) },
      ]);
      acknowledged += 1;
    };
    while (acknowledged < 150) await writeNext();
    if (how === 'copied') {
      vi.spyOn(fs, 'linkSync').mockImplementation(() => {
        throw new Error('EXDEV: cross-device link not permitted');
      });
      syncBuiltinESMExports();
    }
    let isRaised = false;
    const load = Promise.all([
      store.compact?.([]),
      (async () => {
        while (!isRaised || acknowledged < 200) await writeNext();
      })(),
    ]);
    while (acknowledged < 160) await yieldToEventLoop();
    const atStart = acknowledged;
    await raise(folder).finally(() => {
      isRaised = true;
    });
    await load;
    await store.close();

    const copy = await openStore(folder.file('upgrade/format-3/store'));
    const count = Number(Buffer.from((await copy.get('admin', 'count')) ?? []).toString());
    const numbers: number[] = [];
    for await (const [key] of copy.iterate('load')) numbers.push(Number(key.split('/')[1]));
    await copy.close();
    expect(count).toBeGreaterThanOrEqual(atStart);
    expect(numbers.sort((a, b) => a - b)).toEqual(Array.from({ length: count }, (_, index) => index));
  });

  it('starts its copy again if a compaction deletes a table that it has not linked yet', async () => {
    const { folder } = depsOf(copyOf(UNGATED));
    const store = await openStore(folder.file('store'));
    await store.commit([LATER]);
    const real = fsPromises.copyFile;
    vi.spyOn(fs, 'linkSync').mockImplementationOnce(() => {
      throw new Error('EXDEV: cross-device link not permitted');
    });
    let isGone = false;
    vi.spyOn(fsPromises, 'copyFile').mockImplementationOnce(async (source, target) => {
      await store.compact?.([]);
      isGone = !existsSync(source);
      await real(source, target);
    });
    syncBuiltinESMExports();
    await raise(folder);
    await store.close();
    expect(isGone).toBe(true);
    expect(await contentsOf(folder.file('upgrade/format-3'))).toEqual(await contentsOf(folder.path));
  });

  it('is not reached without space for the copy, and the attempt can be repeated', async () => {
    const deps = depsOf(copyOf(UNGATED));
    const store = await openStore(deps.folder.file('store'));
    vi.spyOn(fsPromises, 'writeFile').mockRejectedValueOnce(new Error('ENOSPC: no space left on device'));
    syncBuiltinESMExports();
    await expect(raise(deps.folder)).rejects.toMatchObject({ code: 'upgrade/no-copy-made' });
    expect([deps.folder.info.releaseGate, fs.readdirSync(deps.folder.file('upgrade'))]).toEqual([undefined, []]);
    expect(readFormatVersions(deps.folder)).toEqual({ folder: 3, store: 3 });
    await raise(deps.folder);
    await store.close();
    expect(readFormatVersions(deps.folder)).toEqual({ folder: 4, store: 4 });
  });

  it('killed at any point leaves format 3, or format 4 with its gate and a copy that can be restored', async () => {
    const rows = await contentsOf(copyOf(UNGATED));
    for (const path of await collectCrashStates(UNGATED, runAndRaise)) {
      const { format, releaseGate } = DataFolder.open(path, 'node').info;
      expect(releaseGate).toEqual(format === 4 ? GATE : undefined);
      const started = depsOf(copyOf(path), ALL);
      const { store } = readFormatVersions(started.folder);
      expect(await upgradeDataFolder(started)).toEqual({ from: format, to: format });
      expect(readFormatVersions(started.folder)).toEqual({ folder: format, store: format });
      if (format === 3) expect(store).toBe(3);
      else {
        expect(await restorePreUpgradeCopy(depsOf(path, ALL), NEW_STORE_ID)).toEqual({
          from: 4,
          to: 3,
          isRestored: true,
        });
        expect(listRollbackCopies(DataFolder.open(path, 'node')).map((copy) => copy.format)).toEqual([3, 4]);
      }
      expect(DataFolder.open(path, 'node').info).not.toHaveProperty('releaseGate');
      expect(await contentsOf(path)).toEqual(rows);
    }
  });

  it('of a coordinator is not undone from the copy', async () => {
    const path = copyOf(UNGATED);
    const info = { ...DataFolder.open(path, 'node').info, kind: 'coordinator' };
    writeFileSync(join(path, 'folder.json'), JSON.stringify(info));
    const deps = { ...depsOf(UNGATED), folder: DataFolder.open(path, 'coordinator') };
    await runAndRaise(deps);
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toMatchObject({ code: 'upgrade/would-forget' });
  });
});

describe('a rollback', () => {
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

  it('is refused if the older version would not find the files', async () => {
    const path = copyOf(NEW);
    writeFileSync(join(path, 'shared-folder.json'), JSON.stringify({ folders: ['/share/node-1'] }));
    const deps = depsOf(path);
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toThrow(/its files are in \/share\/node-1/);
    expect(readFormatVersions(deps.folder)).toEqual({ folder: 2, store: 2 });
  });

  it('is refused below the first format, without a copy, and to a damaged copy', async () => {
    await expect(restorePreUpgradeCopy(depsOf(OLD), NEW_STORE_ID)).rejects.toMatchObject({
      code: 'upgrade/no-way-back',
    });
    const deps = depsOf(copyOf(NEW));
    const current = deps.folder.file('upgrade/format-1/store/CURRENT');
    writeFileSync(current, readFileSync(current).subarray(1));
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toMatchObject({ code: 'store/corrupt' });
    rmSync(deps.folder.file('upgrade'), { recursive: true });
    expect(listRollbackCopies(deps.folder)).toEqual([]);
    await expect(restorePreUpgradeCopy(deps, NEW_STORE_ID)).rejects.toMatchObject({ code: 'upgrade/no-copy' });
  });
});
