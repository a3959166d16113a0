/**
 * This folder converts data folders between formats. This file upgrades a locked folder before its store is used, and
 * restores the copy from before an upgrade on request. See docs/design/decisions/040-formats-and-versions.md.
 * An upgrade copies the store, raises `folder.json`, runs the steps, and raises the store's FORMAT. An older version
 * therefore opens the folder only when the store is entirely in its format, and an interrupted upgrade can be rerun.
 * The store stays open meanwhile, because only LevelDB's lock excludes processes in other containers.
 */
import type { Clock } from '../../clock.js';
import { DataFolder, GATED_FORMAT_VERSION } from '../../data-folder.js';
import { describeError } from '../../errors.js';
import type { Logger } from '../../logging/logger.js';
import { type KeyValueStore, type KeyValueStoreFactory, levelStoreFactory } from '../store.js';
import { dataFolderUpgradeErrors } from './errors.js';
import {
  type DataFolderMigration,
  isMigrationInProgress,
  type MigrationStep,
  selectPendingMigrations,
} from './migration.js';
import {
  createRollbackCopy,
  findRollbackCopy,
  finishPendingMigrationRollback,
  markRollbackCopyOutdated,
  restoreRollbackCopy,
} from './rollback-copy.js';
import {
  LEVELDB_FOLDER_NAME,
  readDatabaseFormatVersion,
  readFormatVersions,
  writeDatabaseFormatVersion,
} from './store-format.js';

export interface DataFolderUpgradeProgress {
  doing: string;
  unit: 'bytes' | 'steps';
  done: number;
  total: number;
}

export interface DataFolderUpgradeDeps {
  folder: DataFolder;
  migrations: readonly DataFolderMigration[];
  stores: KeyValueStoreFactory;
  clock: Pick<Clock, 'now' | 'monotonic'>;
  log: Logger;
  /** Receives progress updates. By default they are logged. */
  onProgress?: (progress: DataFolderUpgradeProgress) => void;
}

export interface DataFolderFormatChange {
  from: number;
  to: number;
}

const LOG_EVERY_MS = 5000;

/** Describes the change that gated-format.ts makes, for restoring its copy. No program runs it at startup. */
export const GATED_FORMAT_MIGRATION: DataFolderMigration = {
  to: GATED_FORMAT_VERSION,
  versionBefore: '0.6.0',
  forward: [],
};

/**
 * Runs all pending migrations on a data folder.
 * @throws `upgrade/…`, `folder/newer`, or store errors
 */
export async function upgradeDataFolder(baseDeps: DataFolderUpgradeDeps): Promise<DataFolderFormatChange> {
  const deps = withProgress(baseDeps);
  const { folder, log } = deps;
  await finishPendingMigrationRollback(folder, bytes(deps, 'restoring the rollback copy'));
  const formats = readFormatVersions(folder);
  // The gated format has no steps, so a crash can leave nothing but the store's FORMAT behind.
  if (formats.folder === GATED_FORMAT_VERSION && formats.store === GATED_FORMAT_VERSION - 1) {
    await withStore(deps, async () => writeDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME), formats.folder));
    formats.store = formats.folder;
  }
  const from = Math.min(formats.folder, formats.store);
  const pending = getPendingMigrations(deps);
  for (const migration of pending) {
    const change = { folder: folder.path, from: migration.to - 1, to: migration.to };
    log.info(change, 'upgrading the data folder; older versions will no longer open it');
    await forward(deps, migration);
    log.info({ ...change, copy: findRollbackCopy(folder, change.from)?.path }, 'the data folder was upgraded');
  }
  const to = pending.at(-1)?.to ?? from;
  // Another process may have upgraded the folder since this one read `folder.json`.
  if (folder.info.format !== to) folder.setFormat(to);
  const isNew = folder.info.boot === 0 && readDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME)) === undefined;
  // An injected store is not in this folder, so it gets no FORMAT file.
  if (isNew && deps.stores === levelStoreFactory) writeDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME), to);
  return { from, to };
}

/**
 * Returns a folder's pending migrations without changing anything.
 * @throws `upgrade/too-old`, `folder/newer`
 */
export function getPendingMigrations({
  folder,
  migrations,
}: Pick<DataFolderUpgradeDeps, 'folder' | 'migrations'>): DataFolderMigration[] {
  const formats = readFormatVersions(folder);
  const pending = selectPendingMigrations(migrations, formats);
  if (pending !== undefined) return pending;
  const oldest = Math.min(...migrations.map(({ to }) => to - 1));
  throw dataFolderUpgradeErrors('too-old', {
    folder: folder.path,
    found: Math.min(formats.folder, formats.store),
    oldest,
  });
}

async function forward(deps: Required<DataFolderUpgradeDeps>, migration: DataFolderMigration): Promise<void> {
  const { folder } = deps;
  const { to } = migration;
  // Take a fresh rollback copy unless resuming. An existing one may be stale: the older version can have run after an
  // attempt that failed before raising the format.
  if (!isMigrationInProgress(migration, readFormatVersions(folder))) await copyStore(deps, to - 1);
  await withStore(deps, async (store) => {
    writeDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME), to - 1);
    if (readFormatVersions(folder).folder < to) folder.setFormat(to);
    await runSteps(deps, store, migration.forward, to);
    markRollbackCopyOutdated(folder, to - 1);
    writeDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME), to);
  });
}

/**
 * Goes back one format by restoring the copy taken before the upgrade. If the upgrade had finished, this reverts later changes,
 * so the current store is saved as a copy and the folder gets the new `storeId`, which signals a restore to the
 * network.
 * @throws `upgrade/…`, or store errors
 */
export async function restorePreUpgradeCopy(
  baseDeps: DataFolderUpgradeDeps,
  storeId: string,
): Promise<DataFolderFormatChange & { isRestored: boolean }> {
  const deps = withProgress(baseDeps);
  const { folder, stores, clock } = deps;
  const migration = getLastMigration({ ...deps, migrations: [...deps.migrations, GATED_FORMAT_MIGRATION] });
  const change = { from: migration.to, to: migration.to - 1 };
  const copy = findRollbackCopy(folder, change.to);
  if (copy === undefined) throw dataFolderUpgradeErrors('no-copy', { folder: folder.path, format: change.to });
  const done = { ...change, isRestored: copy.isOvertaken };
  const progress = bytes(deps, 'restoring the rollback copy');
  if (await finishPendingMigrationRollback(folder, progress)) return done;
  stores.refuseDamaged(`${copy.path}/${LEVELDB_FOLDER_NAME}`, { mustExist: true });
  if (copy.isOvertaken) {
    // A rolled-back coordinator would reissue node numbers and epochs.
    if (folder.info.kind === 'coordinator') throw dataFolderUpgradeErrors('would-forget');
    const obstacles = (await migration.filesAway?.(folder))?.join('; ');
    if (obstacles) throw dataFolderUpgradeErrors('in-the-way', { folder: folder.path, format: change.to, obstacles });
  }
  // An interrupted restore has saved the current store already, and may have replaced it since.
  const isSaved =
    isMigrationInProgress(migration, readFormatVersions(folder)) && findRollbackCopy(folder, change.from) !== undefined;
  if (copy.isOvertaken && !isSaved) await copyStore(deps, change.from);
  else await withStore(deps, async () => {});
  // Change the store id first, so that the old data never appears under the current id.
  if (copy.isOvertaken) folder.beginAnew(storeId, clock.now());
  await restoreRollbackCopy(folder, copy, progress);
  return done;
}

/** The migration that led to the folder's format. */
function getLastMigration({ folder, migrations }: DataFolderUpgradeDeps): DataFolderMigration {
  const found = readFormatVersions(folder).folder;
  const migration = migrations.find(({ to }) => to === found);
  if (migration === undefined) throw dataFolderUpgradeErrors('no-way-back', { folder: folder.path, found });
  return migration;
}

async function copyStore(deps: Required<DataFolderUpgradeDeps>, format: number): Promise<void> {
  // Opening the store proves exclusive access and recovers from a crash. Closing writes its checksum file, so that the
  // rollback copy can be verified.
  await withStore(deps, async () => {});
  await createRollbackCopy(deps.folder, format, deps.clock.now(), bytes(deps, 'copying the store'));
}

async function withStore<T>(
  { folder, stores }: DataFolderUpgradeDeps,
  work: (store: KeyValueStore) => Promise<T>,
): Promise<T> {
  const { boot } = DataFolder.open(folder.path, folder.info.kind).info;
  stores.refuseDamaged(folder.file(LEVELDB_FOLDER_NAME), { mustExist: boot > 0, tables: false });
  const store = await stores.open(folder.file(LEVELDB_FOLDER_NAME));
  try {
    return await work(store);
  } finally {
    await store.close();
  }
}

async function runSteps(
  deps: Required<DataFolderUpgradeDeps>,
  store: KeyValueStore,
  steps: readonly MigrationStep[],
  format: number,
) {
  const { folder, clock, log, onProgress } = deps;
  for (const { doing, run } of steps) {
    const progress = (done: number, total: number) => onProgress({ doing, unit: 'steps', done, total });
    try {
      await run({ store, folder, clock, log, progress });
    } catch (cause) {
      const reason = describeError(cause).replace(/\.?$/, '.');
      throw dataFolderUpgradeErrors('failed', { folder: folder.path, format, doing, reason }, { cause });
    }
  }
}

function bytes({ onProgress }: Required<DataFolderUpgradeDeps>, doing: string) {
  return (done: number, total: number) => onProgress({ doing, unit: 'bytes', done, total });
}

function withProgress(deps: DataFolderUpgradeDeps): Required<DataFolderUpgradeDeps> {
  let last: { doing: string; at: number } | undefined;
  const logged = (progress: DataFolderUpgradeProgress) => {
    const at = deps.clock.monotonic();
    if (last?.doing === progress.doing && at - last.at < LOG_EVERY_MS) return;
    last = { doing: progress.doing, at };
    deps.log.info(progress, 'data folder upgrade in progress');
  };
  return { ...deps, onProgress: deps.onProgress ?? logged };
}
