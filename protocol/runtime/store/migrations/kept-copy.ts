/**
 * The copy of a closed store that is kept before its format changes: `upgrade/format-N/` in the data folder, with `store/`,
 * `folder.json` and a note. LevelDB never changes a table, so tables are hard links where the file system has them: the copy
 * of a large store takes a moment and at first no room. A copy gets its name when it is whole.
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
const NOTE = 'copy.json';
/** While this file is there, the store is being replaced by the copy of the format that it names. */
const PUTTING_BACK = 'putting-back';
const TABLE = /^\d+\.(?:ldb|sst)$/;
const WHOLE = /^format-([1-9]\d{0,8})$/;

const note = z.object({
  takenAt: z.number(),
  /** The change that it was taken for has ended, so the store may have gone on since. */
  isOvertaken: z.boolean(),
});

export interface KeptCopy extends z.output<typeof note> {
  format: number;
  path: string;
  bytes: number;
}

export type BytesDone = (done: number, total: number) => void;
type Folder = Pick<DataFolder, 'path' | 'file'>;

function pathOf(folder: Folder, format: number): string {
  return folder.file(COPIES, `format-${format}`);
}

/** In place of an earlier copy of that format. The store is closed. Error: `upgrade/no-copy-made`. */
export async function takeCopy(folder: Folder, format: number, now: number, progress: BytesDone): Promise<void> {
  const path = pathOf(folder, format);
  const aside = `${path}.tmp`;
  try {
    rmSync(aside, { recursive: true, force: true });
    await clone(folder.file(STORE), join(aside, STORE), progress);
    writeStoreFormat(join(aside, STORE), format);
    refuseDamaged(join(aside, STORE), { mustExist: true });
    writeDurably(aside, 'folder.json', readFileSync(folder.file('folder.json')));
    writeDurably(aside, NOTE, JSON.stringify({ takenAt: now, isOvertaken: false }));
    remove(path);
    renameSync(aside, path);
    sync(folder.file(COPIES));
    sync(folder.path);
  } catch (cause) {
    if (existsSync(aside)) rmSync(aside, { recursive: true });
    const reason = (isDomainError(cause) ? cause.message : describeError(cause)).replace(/\.$/, '');
    throw upgradeErrors('no-copy-made', { folder: folder.path, reason }, { cause });
  }
}

/** Oldest format first. One whose note cannot be read is no copy. */
export function keptCopies(folder: Folder): KeptCopy[] {
  const names = existsSync(folder.file(COPIES)) ? readdirSync(folder.file(COPIES)) : [];
  return names
    .flatMap((name) => {
      const format = Number(WHOLE.exec(name)?.[1] ?? 0);
      return format === 0 ? [] : (keptCopy(folder, format) ?? []);
    })
    .sort((a, b) => a.format - b.format);
}

export function keptCopy(folder: Folder, format: number): KeptCopy | undefined {
  const path = pathOf(folder, format);
  try {
    const noted = note.parse(JSON.parse(readFileSync(join(path, NOTE), 'utf8')));
    return { format, path, bytes: storeBytes(join(path, STORE)), ...noted };
  } catch {
    return undefined;
  }
}

export function noteOvertaken(folder: Folder, format: number): void {
  const copy = keptCopy(folder, format);
  if (copy !== undefined) writeDurably(copy.path, NOTE, JSON.stringify({ takenAt: copy.takenAt, isOvertaken: true }));
}

export function removeCopies(folder: Folder): void {
  for (const { path } of keptCopies(folder)) remove(path);
  rmSync(folder.file(COPIES), { recursive: true, force: true });
}

/** The store becomes what the copy is. Its folder stays, because it may be a link or a mount point. The copy stays too. */
export async function putBack(folder: DataFolder, copy: KeptCopy, progress: BytesDone): Promise<void> {
  writeDurably(folder.file(COPIES), PUTTING_BACK, String(copy.format));
  await finishPuttingBack(folder, progress);
}

export function isPuttingBack(folder: Folder): boolean {
  return existsSync(folder.file(COPIES, PUTTING_BACK));
}

/** Before anybody looks at the store: after a crash in `putBack` it is half there. True: there was something to finish. */
export async function finishPuttingBack(folder: DataFolder, progress: BytesDone = () => {}): Promise<boolean> {
  if (!isPuttingBack(folder)) return false;
  const file = folder.file(COPIES, PUTTING_BACK);
  const copy = keptCopy(folder, Number(readFileSync(file, 'latin1')));
  if (copy === undefined) throw folderErrors('damaged', { file, reason: 'the copy that it names is not there' });
  const store = folder.file(STORE);
  for (const name of filesOf(store)) rmSync(join(store, name));
  await clone(join(copy.path, STORE), store, progress);
  // In this order: once an older program may run here, nothing may replace its store again.
  rmSync(file);
  sync(folder.file(COPIES));
  folder.setFormat(copy.format);
  return true;
}

export function storeBytes(store: string): number {
  // A running process may delete a file at any moment.
  const sizeOf = (name: string) => statSync(join(store, name), { throwIfNoEntry: false })?.size ?? 0;
  return filesOf(store).reduce((sum, name) => sum + sizeOf(name), 0);
}

function filesOf(folder: string): string[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => (entry.isFile() ? [entry.name] : []));
}

async function clone(from: string, to: string, progress: BytesDone): Promise<void> {
  makeFolder(to);
  const total = storeBytes(from);
  let done = 0;
  progress(done, total);
  for (const name of filesOf(from)) {
    const [source, target] = [join(from, name), join(to, name)];
    if (!TABLE.test(name) || !isLinked(source, target)) {
      copyFileSync(source, target);
      sync(target);
    }
    done += statSync(target).size;
    progress(done, total);
    await nextTurn();
  }
  sync(to);
}

function isLinked(source: string, target: string): boolean {
  try {
    linkSync(source, target);
    return true;
  } catch {
    return false;
  }
}

/** The note goes first: what a crash leaves of the rest is then taken for no copy. */
function remove(copy: string): void {
  rmSync(join(copy, NOTE), { force: true });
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
