/**
 * Rollback copies of the store, taken before a format change. Each is in `upgrade/format-N/`, with `store/`,
 * `folder.json` and `copy.json`. LevelDB's tables are immutable, so they are hard-linked where possible, which is fast
 * and initially needs no space. A copy is renamed into place when complete.
 */
import {
  closeSync,
  copyFileSync,
  existsSync,
  fsyncSync,
  linkSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { yieldToEventLoop } from '../../clock.js';
import { type DataFolder, dataFolderErrors, makeFolder, writeDurably } from '../../data-folder.js';
import { describeError, isDomainError } from '../../errors.js';
import { fsyncPath } from '../../folders.js';
import { getOldestLiveLogNumber, readLiveLevelDbTableSizes } from '../leveldb-table.js';
import { assertStoreIntact } from '../store.js';
import { writeLevelDbChecksumFile } from '../store-check.js';
import { dataFolderUpgradeErrors } from './errors.js';
import { LEVELDB_FOLDER_NAME, writeDatabaseFormatVersion } from './store-format.js';

const COPIES = 'upgrade';
const METADATA_FILE = 'copy.json';
/** Marker file that exists while a rollback copy is being restored. It contains the copy's format. */
const RESTORE_MARKER = 'putting-back';
const TABLE = /^\d+\.(?:ldb|sst)$/;
const LOG = /^\d+\.log$/;
/** Each attempt handles only the tables that are new since the last one, so few are needed. */
const ONLINE_COPY_ATTEMPTS_MAX = 100;
const COPY_NAME = /^format-([1-9]\d{0,8})$/;

const metadataSchema = z.object({
  takenAt: z.number(),
  /** Whether the live store may have newer data than this copy, because the format change has finished or ran online. */
  isOvertaken: z.boolean(),
});

export interface PreMigrationDatabaseCopy extends z.output<typeof metadataSchema> {
  format: number;
  path: string;
  bytes: number;
}

export type ByteProgressCallback = (done: number, total: number) => void;
type Folder = Pick<DataFolder, 'path' | 'file'>;

function getCopyPath(folder: Folder, format: number): string {
  return folder.file(COPIES, `format-${format}`);
}

/**
 * Creates a rollback copy of the closed store, replacing any earlier copy of that format.
 * @throws `upgrade/no-copy-made`
 */
export function createRollbackCopy(
  folder: Folder,
  format: number,
  now: number,
  progress: ByteProgressCallback,
): Promise<void> {
  return writeCopy(folder, format, { takenAt: now, isOvertaken: false }, async (store) => {
    await clone(folder.file(LEVELDB_FOLDER_NAME), store, progress);
    assertStoreIntact(store, { mustExist: true });
  });
}

/**
 * Like `createRollbackCopy`, for a store that this process has open and is writing. The copy has every commit that was
 * acknowledged before the call. It is outdated from the start, because the writes go on.
 * @throws `upgrade/no-copy-made`
 */
export function createOnlineRollbackCopy(folder: Folder, format: number, now: number): Promise<void> {
  return writeCopy(folder, format, { takenAt: now, isOvertaken: true }, async (store) => {
    await cloneOpenStore(folder.file(LEVELDB_FOLDER_NAME), store);
    // Verifying the tables' checksums would stall a running server.
    assertStoreIntact(store, { mustExist: true, tables: false });
    writeLevelDbChecksumFile(store);
  });
}

async function writeCopy(
  folder: Folder,
  format: number,
  metadata: z.output<typeof metadataSchema>,
  fillStore: (store: string) => Promise<void>,
): Promise<void> {
  const path = getCopyPath(folder, format);
  const tempPath = `${path}.tmp`;
  try {
    rmSync(tempPath, { recursive: true, force: true });
    await fillStore(join(tempPath, LEVELDB_FOLDER_NAME));
    writeDatabaseFormatVersion(join(tempPath, LEVELDB_FOLDER_NAME), format);
    writeDurably(tempPath, 'folder.json', readFileSync(folder.file('folder.json')));
    writeDurably(tempPath, METADATA_FILE, JSON.stringify(metadata));
    remove(path);
    renameSync(tempPath, path);
    sync(folder.file(COPIES));
    sync(folder.path);
  } catch (cause) {
    if (existsSync(tempPath)) rmSync(tempPath, { recursive: true });
    const reason = (isDomainError(cause) ? cause.message : describeError(cause)).replace(/\.$/, '');
    throw dataFolderUpgradeErrors('no-copy-made', { folder: folder.path, reason }, { cause });
  }
}

/** Lists the rollback copies, oldest format first. Ignores those without readable metadata. */
export function listRollbackCopies(folder: Folder): PreMigrationDatabaseCopy[] {
  const names = existsSync(folder.file(COPIES)) ? readdirSync(folder.file(COPIES)) : [];
  return names
    .flatMap((name) => {
      const format = Number(COPY_NAME.exec(name)?.[1] ?? 0);
      return format === 0 ? [] : (findRollbackCopy(folder, format) ?? []);
    })
    .sort((a, b) => a.format - b.format);
}

export function findRollbackCopy(folder: Folder, format: number): PreMigrationDatabaseCopy | undefined {
  const path = getCopyPath(folder, format);
  try {
    const metadata = metadataSchema.parse(JSON.parse(readFileSync(join(path, METADATA_FILE), 'utf8')));
    return { format, path, bytes: getKeyValueStoreSizeBytes(join(path, LEVELDB_FOLDER_NAME)), ...metadata };
  } catch {
    return undefined;
  }
}

export function markRollbackCopyOutdated(folder: Folder, format: number): void {
  const copy = findRollbackCopy(folder, format);
  if (copy !== undefined)
    writeDurably(copy.path, METADATA_FILE, JSON.stringify({ takenAt: copy.takenAt, isOvertaken: true }));
}

export function removeRollbackCopies(folder: Folder): void {
  for (const { path } of listRollbackCopies(folder)) remove(path);
  rmSync(folder.file(COPIES), { recursive: true, force: true });
}

/**
 * Replaces the store's files with a rollback copy, which is retained. The store's folder stays, since it may be a link
 * or mount point.
 */
export async function restoreRollbackCopy(
  folder: DataFolder,
  copy: PreMigrationDatabaseCopy,
  progress: ByteProgressCallback,
): Promise<void> {
  writeDurably(folder.file(COPIES), RESTORE_MARKER, String(copy.format));
  await finishPendingMigrationRollback(folder, progress);
}

export function isMigrationRollbackInProgress(folder: Folder): boolean {
  return existsSync(folder.file(COPIES, RESTORE_MARKER));
}

/** Completes a pending restore of a rollback copy, and returns whether there was one. Call before opening the store. */
export async function finishPendingMigrationRollback(
  folder: DataFolder,
  progress: ByteProgressCallback = () => {},
): Promise<boolean> {
  if (!isMigrationRollbackInProgress(folder)) return false;
  const file = folder.file(COPIES, RESTORE_MARKER);
  const copy = findRollbackCopy(folder, Number(readFileSync(file, 'latin1')));
  if (copy === undefined)
    throw dataFolderErrors('damaged', { file, reason: 'the rollback copy that it refers to is missing' });
  const store = folder.file(LEVELDB_FOLDER_NAME);
  for (const name of listFiles(store)) rmSync(join(store, name));
  await clone(join(copy.path, LEVELDB_FOLDER_NAME), store, progress);
  // Remove the restore marker before lowering the data folder's format version: once an older release can run, the
  // rollback copy must not overwrite its store again.
  rmSync(file);
  sync(folder.file(COPIES));
  folder.setFormat(copy.format);
  return true;
}

export function getKeyValueStoreSizeBytes(store: string): number {
  // A running process may delete a file at any moment.
  const sizeOf = (name: string) => statSync(join(store, name), { throwIfNoEntry: false })?.size ?? 0;
  return listFiles(store).reduce((sum, name) => sum + sizeOf(name), 0);
}

function listFiles(folder: string): string[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => (entry.isFile() ? [entry.name] : []));
}

async function clone(from: string, to: string, progress: ByteProgressCallback): Promise<void> {
  makeFolder(to);
  const total = getKeyValueStoreSizeBytes(from);
  let done = 0;
  progress(done, total);
  for (const name of listFiles(from)) {
    const [source, target] = [join(from, name), join(to, name)];
    if (!TABLE.test(name) || !tryLink(source, target)) {
      copyFileSync(source, target);
      sync(target);
    }
    done += statSync(target).size;
    progress(done, total);
    await yieldToEventLoop();
  }
  sync(to);
}

/**
 * Clones a store that LevelDB is changing. A manifest, the tables that it names and the logs that it leaves to be
 * replayed are what a crash would leave. Any other table may be half written, and is left out.
 */
async function cloneOpenStore(from: string, to: string): Promise<void> {
  makeFolder(to);
  const cloned = new Set<string>();
  for (let attempt = 0; attempt < ONLINE_COPY_ATTEMPTS_MAX; attempt++) {
    try {
      const state = readOpenStore(from);
      if (state === undefined) continue;
      for (const name of state.tables.filter((table) => !cloned.has(table))) {
        const [source, target] = [join(from, name), join(to, name)];
        if (!tryLink(source, target)) await copyFile(source, target).then(() => fsyncPath(target));
        cloned.add(name);
        await yieldToEventLoop();
      }
      const live = new Set(state.tables);
      for (const name of listFiles(to)) if (!live.has(name)) rmSync(join(to, name));
      for (const [name, bytes] of state.files) await writeFile(join(to, name), bytes, { flush: true });
      return await fsyncPath(to);
    } catch (error) {
      // A compaction has deleted a file since the manifest was read.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || !existsSync(to)) throw error;
    }
  }
  throw new Error('its files kept changing, or one of them is missing');
}

/** Reads an open store's changing files, and names its tables. Returns undefined if the manifest changed meanwhile. */
function readOpenStore(store: string): { files: Map<string, Buffer>; tables: string[] } | undefined {
  const read = (name: string) => readFileSync(join(store, name));
  const current = read('CURRENT');
  const manifestName = current.toString('latin1').trim();
  const manifest = read(manifestName);
  const tables = readLiveLevelDbTableSizes(manifest);
  if (tables === undefined) throw new Error(`the file ${manifestName} is damaged`);
  const oldestLog = getOldestLiveLogNumber(manifest);
  // A log is complete before the next one exists, so only the newest that is listed can end in a torn write.
  const logs = listFiles(store).filter((name) => LOG.test(name) && Number.parseInt(name, 10) >= oldestLog);
  const files = new Map(logs.map((name) => [name, read(name)]));
  if (!read(manifestName).equals(manifest) || !read('CURRENT').equals(current)) return undefined;
  return {
    files: files.set(manifestName, manifest).set('CURRENT', current),
    tables: [...tables.keys()].map((number) => `${String(number).padStart(6, '0')}.ldb`),
  };
}

function tryLink(source: string, target: string): boolean {
  try {
    linkSync(source, target);
    return true;
  } catch {
    return false;
  }
}

/**
 * Deletes a rollback copy of the store, metadata first, so that remains after a crash are not mistaken for a valid
 * copy.
 */
function remove(copy: string): void {
  rmSync(join(copy, METADATA_FILE), { force: true });
  rmSync(copy, { recursive: true, force: true });
}

function sync(path: string): void {
  const file = openSync(path, 'r');
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}
