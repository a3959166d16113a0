/**
 * Rollback copies of a closed store, taken before a format change. Each is in `upgrade/format-N/`, with `store/`,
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
import { join } from 'node:path';
import { z } from 'zod';
import { nextTurn } from '../../clock.js';
import { type DataFolder, folderErrors, makeFolder, writeDurably } from '../../data-folder.js';
import { describeError, isDomainError } from '../../errors.js';
import { refuseDamaged } from '../store.js';
import { upgradeErrors } from './errors.js';
import { STORE, writeStoreFormat } from './store-format.js';

const COPIES = 'upgrade';
const METADATA_FILE = 'copy.json';
/** Marker file that exists while a rollback copy is being restored. It contains the copy's format. */
const RESTORE_MARKER = 'putting-back';
const TABLE = /^\d+\.(?:ldb|sst)$/;
const COPY_NAME = /^format-([1-9]\d{0,8})$/;

const metadataSchema = z.object({
  takenAt: z.number(),
  /** Whether the format change has finished, so that the live store may have newer data than this copy. */
  isOvertaken: z.boolean(),
});

export interface KeptCopy extends z.output<typeof metadataSchema> {
  format: number;
  path: string;
  bytes: number;
}

export type BytesDone = (done: number, total: number) => void;
type Folder = Pick<DataFolder, 'path' | 'file'>;

function getCopyPath(folder: Folder, format: number): string {
  return folder.file(COPIES, `format-${format}`);
}

/**
 * Creates a rollback copy of the closed store, replacing any earlier copy of that format.
 * @throws `upgrade/no-copy-made`
 */
export async function takeCopy(folder: Folder, format: number, now: number, progress: BytesDone): Promise<void> {
  const path = getCopyPath(folder, format);
  const tempPath = `${path}.tmp`;
  try {
    rmSync(tempPath, { recursive: true, force: true });
    await clone(folder.file(STORE), join(tempPath, STORE), progress);
    writeStoreFormat(join(tempPath, STORE), format);
    refuseDamaged(join(tempPath, STORE), { mustExist: true });
    writeDurably(tempPath, 'folder.json', readFileSync(folder.file('folder.json')));
    writeDurably(tempPath, METADATA_FILE, JSON.stringify({ takenAt: now, isOvertaken: false }));
    remove(path);
    renameSync(tempPath, path);
    sync(folder.file(COPIES));
    sync(folder.path);
  } catch (cause) {
    if (existsSync(tempPath)) rmSync(tempPath, { recursive: true });
    const reason = (isDomainError(cause) ? cause.message : describeError(cause)).replace(/\.$/, '');
    throw upgradeErrors('no-copy-made', { folder: folder.path, reason }, { cause });
  }
}

/** Lists the rollback copies, oldest format first. Ignores those without readable metadata. */
export function keptCopies(folder: Folder): KeptCopy[] {
  const names = existsSync(folder.file(COPIES)) ? readdirSync(folder.file(COPIES)) : [];
  return names
    .flatMap((name) => {
      const format = Number(COPY_NAME.exec(name)?.[1] ?? 0);
      return format === 0 ? [] : (keptCopy(folder, format) ?? []);
    })
    .sort((a, b) => a.format - b.format);
}

export function keptCopy(folder: Folder, format: number): KeptCopy | undefined {
  const path = getCopyPath(folder, format);
  try {
    const metadata = metadataSchema.parse(JSON.parse(readFileSync(join(path, METADATA_FILE), 'utf8')));
    return { format, path, bytes: storeBytes(join(path, STORE)), ...metadata };
  } catch {
    return undefined;
  }
}

export function noteOvertaken(folder: Folder, format: number): void {
  const copy = keptCopy(folder, format);
  if (copy !== undefined)
    writeDurably(copy.path, METADATA_FILE, JSON.stringify({ takenAt: copy.takenAt, isOvertaken: true }));
}

export function removeCopies(folder: Folder): void {
  for (const { path } of keptCopies(folder)) remove(path);
  rmSync(folder.file(COPIES), { recursive: true, force: true });
}

/**
 * Replaces the store's files with a rollback copy, which is retained. The store's folder stays, since it may be a link
 * or mount point.
 */
export async function putBack(folder: DataFolder, copy: KeptCopy, progress: BytesDone): Promise<void> {
  writeDurably(folder.file(COPIES), RESTORE_MARKER, String(copy.format));
  await finishPuttingBack(folder, progress);
}

export function isPuttingBack(folder: Folder): boolean {
  return existsSync(folder.file(COPIES, RESTORE_MARKER));
}

/** Completes a pending restore of a rollback copy, and returns whether there was one. Call before opening the store. */
export async function finishPuttingBack(folder: DataFolder, progress: BytesDone = () => {}): Promise<boolean> {
  if (!isPuttingBack(folder)) return false;
  const file = folder.file(COPIES, RESTORE_MARKER);
  const copy = keptCopy(folder, Number(readFileSync(file, 'latin1')));
  if (copy === undefined)
    throw folderErrors('damaged', { file, reason: 'the rollback copy that it refers to is missing' });
  const store = folder.file(STORE);
  for (const name of listFiles(store)) rmSync(join(store, name));
  await clone(join(copy.path, STORE), store, progress);
  // Remove the marker before lowering the format: once an older version can run, its store must not be replaced again.
  rmSync(file);
  sync(folder.file(COPIES));
  folder.setFormat(copy.format);
  return true;
}

export function storeBytes(store: string): number {
  // A running process may delete a file at any moment.
  const sizeOf = (name: string) => statSync(join(store, name), { throwIfNoEntry: false })?.size ?? 0;
  return listFiles(store).reduce((sum, name) => sum + sizeOf(name), 0);
}

function listFiles(folder: string): string[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => (entry.isFile() ? [entry.name] : []));
}

async function clone(from: string, to: string, progress: BytesDone): Promise<void> {
  makeFolder(to);
  const total = storeBytes(from);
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
    await nextTurn();
  }
  sync(to);
}

function tryLink(source: string, target: string): boolean {
  try {
    linkSync(source, target);
    return true;
  } catch {
    return false;
  }
}

/** Deletes a copy, metadata first, so that remains after a crash are not mistaken for a valid copy. */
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
