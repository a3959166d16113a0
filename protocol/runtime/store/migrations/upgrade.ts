/**
 * Brings a data folder to this program's format before its store is used, and takes it back by one format on request.
 * The caller has locked the folder. See docs/decisions/040-formats-and-versions.md.
 *
 * Forward: copy the store, raise `folder.json`, run the steps, raise the store's FORMAT.
 * Back:    copy the store, lower the store's FORMAT, run the steps, lower `folder.json`.
 *
 * So an older program opens the folder only while the store is wholly in its format, and between the two marks either
 * direction can be run again. The store is open while marks and rows change: LevelDB's lock is what keeps out a process
 * that `process.lock` does not show, such as one in another container.
 */
import type { Clock } from '../../clock.js';
import { DataFolder } from '../../data-folder.js';
import { describeError } from '../../errors.js';
import type { Logger } from '../../logging/logger.js';
import { levelStores, type Store, type Stores } from '../store.js';
import { upgradeErrors } from './errors.js';
import { finishPuttingBack, keptCopy, noteOvertaken, putBack, takeCopy } from './kept-copy.js';
import { isUnderWay, type Migration, pendingOf, type Step } from './migration.js';
import { formatsOf, STORE, storeFormat, writeStoreFormat } from './store-format.js';

export interface UpgradeProgress {
  doing: string;
  unit: 'bytes' | 'steps';
  done: number;
  total: number;
}

export interface UpgradeDeps {
  folder: DataFolder;
  migrations: readonly Migration[];
  stores: Stores;
  clock: Pick<Clock, 'now' | 'monotonic'>;
  log: Logger;
  /** Without it progress is logged. */
  onProgress?: (progress: UpgradeProgress) => void;
}

export interface FormatChange {
  from: number;
  to: number;
}

const LOG_EVERY_MS = 5000;

/** Errors: `upgrade/…`, `folder/newer`, the store's. */
export async function upgradeFolder(given: UpgradeDeps): Promise<FormatChange> {
  const deps = withProgress(given);
  const { folder, log } = deps;
  await finishPuttingBack(folder, bytes(deps, 'putting the copy back'));
  const formats = formatsOf(folder);
  const from = Math.min(formats.folder, formats.store);
  const pending = pendingFor(deps);
  for (const migration of pending) {
    const change = { folder: folder.path, from: migration.to - 1, to: migration.to };
    log.info(change, 'the data folder is upgraded; older versions refuse it from then on');
    await forward(deps, migration);
    log.info({ ...change, copy: keptCopy(folder, change.from)?.path }, 'the data folder was upgraded');
  }
  const to = pending.at(-1)?.to ?? from;
  // Another process may have upgraded it since this one read `folder.json`.
  if (folder.info.format !== to) folder.setFormat(to);
  const isNew = folder.info.boot === 0 && storeFormat(folder.file(STORE)) === undefined;
  // A store that somebody hands in is not in this folder.
  if (isNew && deps.stores === levelStores) writeStoreFormat(folder.file(STORE), to);
  return { from, to };
}

/** Only looks. Errors: `upgrade/too-old`, `folder/newer`. */
export function pendingFor({ folder, migrations }: Pick<UpgradeDeps, 'folder' | 'migrations'>): Migration[] {
  const formats = formatsOf(folder);
  const pending = pendingOf(migrations, formats);
  if (pending !== undefined) return pending;
  const oldest = Math.min(...migrations.map(({ to }) => to - 1));
  throw upgradeErrors('too-old', { folder: folder.path, found: Math.min(formats.folder, formats.store), oldest });
}

async function forward(deps: Required<UpgradeDeps>, migration: Migration): Promise<void> {
  const { folder } = deps;
  const { to } = migration;
  // A copy from an attempt that ended before the folder was raised is stale: the older program may have run since.
  if (!isUnderWay(migration, formatsOf(folder))) await copyStore(deps, to - 1);
  await withStore(deps, async (store) => {
    writeStoreFormat(folder.file(STORE), to - 1);
    if (formatsOf(folder).folder < to) folder.setFormat(to);
    await runSteps(deps, store, migration.forward, to);
    noteOvertaken(folder, to - 1);
    writeStoreFormat(folder.file(STORE), to);
  });
}

/** Goes back by one format and keeps everything that was stored since. Errors: `upgrade/…`, the store's. */
export async function undoUpgrade(given: UpgradeDeps): Promise<FormatChange> {
  const deps = withProgress(given);
  const { folder } = deps;
  const migration = lastOf(deps);
  const change = { from: migration.to, to: migration.to - 1 };
  if (await finishPuttingBack(folder, bytes(deps, 'putting the copy back'))) return change;
  const obstacles = await withStore(deps, (store) => migration.obstacles(store));
  refuseObstacles(folder, change, [...(await migration.filesAway(folder)), ...obstacles]);
  if (!isUnderWay(migration, formatsOf(folder))) await copyStore(deps, change.from);
  await withStore(deps, async (store) => {
    writeStoreFormat(folder.file(STORE), change.to);
    await runSteps(deps, store, migration.back, change.to);
    noteOvertaken(folder, change.to);
    folder.setFormat(change.to);
  });
  return change;
}

/**
 * Goes back by one format to the store as it was before the upgrade. Unless that upgrade never ended, the store runs
 * backwards: the present one is kept as a copy, and the folder gets the new `storeId`, by which a network knows that it was
 * restored. Errors: `upgrade/…`, the store's.
 */
export async function undoFromCopy(
  given: UpgradeDeps,
  storeId: string,
): Promise<FormatChange & { isRestored: boolean }> {
  const deps = withProgress(given);
  const { folder, stores, clock } = deps;
  const migration = lastOf(deps);
  const change = { from: migration.to, to: migration.to - 1 };
  const copy = keptCopy(folder, change.to);
  if (copy === undefined) throw upgradeErrors('no-copy', { folder: folder.path, format: change.to });
  const done = { ...change, isRestored: copy.isOvertaken };
  const progress = bytes(deps, 'putting the copy back');
  if (await finishPuttingBack(folder, progress)) return done;
  stores.refuseDamaged(`${copy.path}/${STORE}`, { mustExist: true });
  if (copy.isOvertaken) {
    // An older coordinator would give out numbers and epochs a second time.
    if (folder.info.kind === 'coordinator') throw upgradeErrors('would-forget');
    refuseObstacles(folder, change, await migration.filesAway(folder));
  }
  if (copy.isOvertaken && !isUnderWay(migration, formatsOf(folder))) await copyStore(deps, change.from);
  else await withStore(deps, async () => {});
  // First, so that the old store never stands under the old name.
  if (copy.isOvertaken) folder.beginAnew(storeId, clock.now());
  await putBack(folder, copy, progress);
  return done;
}

/** The migration that led to the folder's format. */
function lastOf({ folder, migrations }: UpgradeDeps): Migration {
  const found = formatsOf(folder).folder;
  const migration = migrations.find(({ to }) => to === found);
  if (migration === undefined) throw upgradeErrors('no-way-back', { folder: folder.path, found });
  return migration;
}

function refuseObstacles(folder: DataFolder, { to }: FormatChange, obstacles: readonly string[]): void {
  if (obstacles.length === 0) return;
  throw upgradeErrors('in-the-way', { folder: folder.path, format: to, obstacles: obstacles.join('; ') });
}

async function copyStore(deps: Required<UpgradeDeps>, format: number): Promise<void> {
  // Opening shows that nobody else has it and ends what a crash left; closing seals it, so that the copy can be checked.
  await withStore(deps, async () => {});
  await takeCopy(deps.folder, format, deps.clock.now(), bytes(deps, 'copying the store'));
}

async function withStore<T>({ folder, stores }: UpgradeDeps, work: (store: Store) => Promise<T>): Promise<T> {
  const { boot } = DataFolder.open(folder.path, folder.info.kind).info;
  stores.refuseDamaged(folder.file(STORE), { mustExist: boot > 0, tables: false });
  const store = await stores.open(folder.file(STORE));
  try {
    return await work(store);
  } finally {
    await store.close();
  }
}

async function runSteps(deps: Required<UpgradeDeps>, store: Store, steps: readonly Step[], format: number) {
  const { folder, clock, log, onProgress } = deps;
  for (const { doing, run } of steps) {
    const progress = (done: number, total: number) => onProgress({ doing, unit: 'steps', done, total });
    try {
      await run({ store, folder, clock, log, progress });
    } catch (cause) {
      const reason = describeError(cause).replace(/\.?$/, '.');
      throw upgradeErrors('failed', { folder: folder.path, format, doing, reason }, { cause });
    }
  }
}

function bytes({ onProgress }: Required<UpgradeDeps>, doing: string) {
  return (done: number, total: number) => onProgress({ doing, unit: 'bytes', done, total });
}

function withProgress(deps: UpgradeDeps): Required<UpgradeDeps> {
  let last: { doing: string; at: number } | undefined;
  const logged = (progress: UpgradeProgress) => {
    const at = deps.clock.monotonic();
    if (last?.doing === progress.doing && at - last.at < LOG_EVERY_MS) return;
    last = { doing: progress.doing, at };
    deps.log.info(progress, 'the upgrade of the data folder goes on');
  };
  return { ...deps, onProgress: deps.onProgress ?? logged };
}
