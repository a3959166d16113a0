/**
 * The folder that holds everything of a process: who it belongs to, and that only one process uses it.
 *
 * `folder.json` says what it is (kind, format, PeerId, storeId, boot number); `process.lock` names the running process.
 * The lock is a hint for people; LevelDB's own lock is what excludes. A format newer than this program is refused;
 * an older one is upgraded before the store is used (store/migrations/upgrade.ts).
 */

import { createHash } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fchownSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { defineErrors, isDomainError } from './errors.js';
import { check, sentenceOf } from './text/schema-words.js';

export const folderErrors = defineErrors('folder', {
  'not-initialised': {
    kind: 'bad-request',
    say: 'There is no {kind} in {folder} yet.',
    mend: 'Run `galaxy-{kind} init` first, or name another folder with --data.',
  },
  'already-initialised': {
    kind: 'conflict',
    say: '{folder} already holds a {kind}.',
    mend: 'Start it with `galaxy-{kind} start`, or name another folder with --data.',
  },
  'not-empty': {
    kind: 'conflict',
    say: '{folder} holds other files ({files}); nothing was written there.',
    mend: 'Name a new or an empty folder, for example --data {suggestion}.',
  },
  'other-kind': {
    kind: 'bad-request',
    say: '{folder} belongs to a {found}, not to a {kind}.',
    mend: 'Use `galaxy-{found}` for it, or name another folder with --data.',
  },
  'other-owner': {
    kind: 'bad-request',
    say: '{folder} belongs to {found}, but its key file is that of {peer}.',
    mend: 'Put the matching key file back, or start with an empty folder and join anew.',
  },
  newer: {
    kind: 'bad-request',
    say: '{folder} was written by a newer version (format {found}; this program reads up to {format}).',
    mend: 'Start the newer version. Nothing was changed.',
  },
  damaged: {
    kind: 'corrupt',
    say: '{file} is damaged: {reason}.',
    mend: 'Nothing was changed. Restore the file from a backup.',
  },
  'in-use': {
    kind: 'conflict',
    say: '{folder} is in use by process {pid}.',
    mend: 'Stop that process first (`galaxy-{kind} stop`), or name another folder with --data.',
  },
  unwritable: {
    kind: 'bad-request',
    say: '{folder} cannot be written: {reason}.',
    mend: 'Check the owner and permissions of the folder, or name another one with --data.',
  },
  'no-permission': {
    kind: 'forbidden',
    say: 'You may not read {folder}; it belongs to another user.',
    mend: 'Run the command as that user, or with sudo.',
  },
  'no-space': {
    kind: 'no-space',
    say: 'The disk that holds {folder} is full.',
    mend: 'Free some space and start again.',
  },
});

/** Raised with a migration in node/app/migrations.ts and in coordinator/app/migrations.ts. */
export const FOLDER_FORMAT = 3;
const BOOTS_BEGAN_MS = Date.UTC(2024, 0, 1);

const folderFile = z.object({
  kind: z.enum(['node', 'coordinator']),
  format: z.number().int().positive(),
  peerId: z.string().min(1).max(128),
  /** New at every init or restore: a confirmation names it, so that a restored copy counts as another holder. */
  storeId: z.string().regex(/^[0-9a-f]{32}$/),
  /** Counts the starts; a cloned folder gives itself away by it. */
  boot: z.number().int().nonnegative(),
  createdAt: z.string(),
  /** Made anew for a key that was there before: what was said under it is known to others only. */
  fromKey: z.boolean().optional(),
  /** For a folder that was made as a standby: the roster that assigned its seat. */
  enrolment: z.string().optional(),
  /** What SIGTERM means to a node of this folder, unless its options say it. Absent: an earlier version made it, and it drains. */
  onTerminate: z.enum(['away', 'drain']).optional(),
});

export type FolderInfo = z.output<typeof folderFile>;
export type FolderKind = FolderInfo['kind'];

const lockFile = z.object({
  pid: z.number().int().positive(),
  started: z.string(),
  /** The folder that was locked, as the system numbers it: a copy has the same file, and is another folder. */
  folder: z.string().optional(),
  control: z.string().optional(),
});

/** What a running process says of itself to the commands run beside it. */
export type LockInfo = z.output<typeof lockFile>;

export class DataFolder {
  private locked = false;
  private lockStarted = '';

  constructor(
    readonly path: string,
    readonly info: FolderInfo,
  ) {}

  file(...parts: string[]): string {
    return join(this.path, ...parts);
  }

  /** Makes the folder if needed and writes its identity. Errors: `folder/already-initialised`, `folder/unwritable`. */
  static create(path: string, info: Omit<FolderInfo, 'format' | 'boot'>): DataFolder {
    const folder = resolve(path);
    if (readInfo(folder) !== undefined) throw folderErrors('already-initialised', { folder, kind: info.kind });
    const complete: FolderInfo = { ...info, format: FOLDER_FORMAT, boot: 0 };
    makeFolder(folder);
    writeDurably(folder, 'folder.json', `${JSON.stringify(complete, null, 2)}\n`);
    return new DataFolder(folder, complete);
  }

  static exists(path: string): boolean {
    return readInfo(resolve(path)) !== undefined;
  }

  /**
   * Before any command: a folder that holds nothing, or is damaged, passes, because some commands mend that.
   * Errors: `folder/other-kind`, `folder/no-permission`.
   */
  static refuseOtherKind(path: string, kind: FolderKind): void {
    const folder = resolve(path);
    let found = kind;
    try {
      found = readInfo(folder)?.kind ?? kind;
    } catch (error) {
      if (isDomainError(error, 'folder/no-permission')) throw error;
    }
    if (found !== kind) throw folderErrors('other-kind', { folder, found, kind });
  }

  static open(path: string, kind: FolderKind): DataFolder {
    const folder = resolve(path);
    const info = readInfo(folder);
    if (info === undefined) throw folderErrors('not-initialised', { folder, kind });
    if (info.format > FOLDER_FORMAT) throw folderErrors('newer', { folder, found: info.format, format: FOLDER_FORMAT });
    if (info.kind !== kind) throw folderErrors('other-kind', { folder, found: info.kind, kind });
    return new DataFolder(folder, info);
  }

  /** The process that runs on this folder, or undefined. */
  static running(path: string): LockInfo | undefined {
    const lock = readLock(resolve(path));
    return lock !== undefined && isAlive(lock) && isLockOf(lock, resolve(path)) ? lock : undefined;
  }

  /** The process that runs on the folder of which this one is a copy, as far as the copied lock tells. */
  static runningOnOriginal(path: string): LockInfo | undefined {
    const lock = readLock(resolve(path));
    return lock !== undefined && isAlive(lock) && !isLockOf(lock, resolve(path)) ? lock : undefined;
  }

  /** Takes the folder for this process. Errors: `folder/in-use` with the other's pid. */
  lock(startedAt: string): this {
    const other = DataFolder.running(this.path);
    if (other !== undefined && other.pid !== process.pid) {
      throw folderErrors('in-use', { folder: this.path, pid: other.pid, kind: this.info.kind });
    }
    this.lockStarted = processStart(process.pid) ?? startedAt;
    this.writeLock({});
    this.locked = true;
    return this;
  }

  /**
   * Counts the start, once the store is open: a folder whose boot number is not 0 has a store, and one that was refused
   * is as it was.
   */
  countStart(): FolderInfo {
    // Read again: a command may have used the folder since this object was made, and a boot number is never used twice.
    const { boot } = readInfo(this.path) ?? this.info;
    const next: FolderInfo = { ...this.info, boot: boot + 1 };
    writeDurably(this.path, 'folder.json', `${JSON.stringify(next, null, 2)}\n`);
    return next;
  }

  /**
   * Restored from a backup, the folder is to go on in place of the lost one: another store, which has confirmed nothing,
   * and a boot number above every one that the lost one can have had. Starts are fewer than seconds.
   */
  beginAnew(storeId: string, nowMs: number): FolderInfo {
    const { boot } = readInfo(this.path) ?? this.info;
    const seconds = Math.floor((nowMs - BOOTS_BEGAN_MS) / 1000);
    const next: FolderInfo = { ...this.info, storeId, boot: Math.max(boot + 1, seconds) };
    writeDurably(this.path, 'folder.json', `${JSON.stringify(next, null, 2)}\n`);
    return next;
  }

  /** For store/migrations/upgrade.ts, which knows when the store allows it. */
  setFormat(format: number): void {
    const next: FolderInfo = { ...(readInfo(this.path) ?? this.info), format };
    writeDurably(this.path, 'folder.json', `${JSON.stringify(next, null, 2)}\n`);
    this.info.format = format;
  }

  /** Tells commands run beside this process where to reach it: the path of its control socket. */
  announceControl(control: string): void {
    this.writeLock({ control });
  }

  private writeLock(more: Pick<LockInfo, 'control'>): void {
    const lock: LockInfo = { pid: process.pid, started: this.lockStarted, folder: folderNumber(this.path), ...more };
    writeDurably(this.path, 'process.lock', JSON.stringify(lock));
  }

  unlock(): void {
    // Two processes that start at the same moment both write it; the one that is turned away must not remove the other's.
    if (this.locked && readLock(this.path)?.pid === process.pid)
      rmSync(join(this.path, 'process.lock'), { force: true });
    this.locked = false;
  }
}

/** After `sudo galaxy-node config set` the service, which runs as another user, must still be able to read its options. */
function keepOwner(file: number, replaced: string): void {
  if (process.getuid?.() !== 0) return;
  const before = statSync(replaced, { throwIfNoEntry: false });
  if (before !== undefined && (before.uid !== 0 || before.gid !== 0)) fchownSync(file, before.uid, before.gid);
}

/** Written whole or not at all: temporary file, fsync, rename, fsync of the folder. */
export function writeDurably(folder: string, name: string, text: string | Uint8Array, mode = 0o600): void {
  const target = join(folder, name);
  const temporary = `${target}.tmp`;
  try {
    // What an interrupted write left may have other permissions, which opening would not change.
    rmSync(temporary, { force: true });
    const file = openSync(temporary, 'wx', mode);
    try {
      keepOwner(file, target);
      writeFileSync(file, text);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    renameSync(temporary, target);
    const directory = openSync(folder, 'r');
    try {
      fsyncSync(directory);
    } finally {
      closeSync(directory);
    }
  } catch (error) {
    rmSync(temporary, { force: true });
    throw folderProblem(folder, error);
  }
}

/**
 * With its parents, one after the other: the recursive form of mkdir never comes back where the system takes no folder at
 * all, as in /proc. Errors: `folder/unwritable`, `folder/no-space`.
 */
export function makeFolder(folder: string): void {
  if (existsSync(folder)) return;
  const parent = dirname(folder);
  if (parent !== folder) makeFolder(parent);
  try {
    mkdirSync(folder, { mode: 0o700 });
  } catch (error) {
    // Another process was first.
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return;
    throw folderProblem(folder, error);
  }
}

/** Made by a file system itself. */
const NOBODYS = new Set(['lost+found']);
const FOREIGN_NAMED = 3;

/** A folder that is to be a data folder holds nothing but `ours`. Errors: `folder/not-empty`, `folder/unwritable`. */
export function refuseForeign(path: string, ours: readonly string[], kind: FolderKind): void {
  const folder = resolve(path);
  let names: string[];
  try {
    names = readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw folderProblem(folder, error);
  }
  // An interrupted write leaves a `.tmp`.
  const foreign = names.filter((name) => !NOBODYS.has(name) && !ours.includes(name.replace(/\.tmp$/, ''))).sort();
  if (foreign.length === 0) return;
  const named = foreign.slice(0, FOREIGN_NAMED).join(', ');
  const files = foreign.length > FOREIGN_NAMED ? `${named} and ${foreign.length - FOREIGN_NAMED} more` : named;
  throw folderErrors('not-empty', { folder, files, suggestion: join(folder, `galaxy-${kind}-data`) });
}

function folderProblem(folder: string, error: unknown) {
  if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return folderErrors('no-space', { folder }, { cause: error });
  return folderErrors('unwritable', { folder, reason: (error as Error).message }, { cause: error });
}

function readInfo(folder: string): FolderInfo | undefined {
  const file = join(folder, 'folder.json');
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return undefined;
    // Not the file's own fault.
    if (isForbidden(error)) throw folderErrors('no-permission', { folder }, { cause: error });
    if (code === 'ENOTDIR' || code === 'ELOOP' || code === 'ENAMETOOLONG') {
      throw folderErrors('unwritable', { folder, reason: message }, { cause: error });
    }
    throw folderErrors('damaged', { file, reason: (error as Error).message }, { cause: error });
  }
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw folderErrors('damaged', { file, reason: 'it is not JSON' }, { cause: error });
  }
  const format = z.object({ format: z.number().int() }).safeParse(parsed);
  // A newer format may have other fields: say "newer", not "damaged".
  if (format.success && format.data.format > FOLDER_FORMAT) {
    throw folderErrors('newer', { folder, found: format.data.format, format: FOLDER_FORMAT });
  }
  const { data, problem } = check(folderFile, parsed);
  if (problem !== undefined) throw folderErrors('damaged', { file, reason: sentenceOf(problem) });
  return data;
}

/** Undefined also for a damaged one: it is a hint, the store's own lock excludes. Errors: `folder/no-permission`. */
function readLock(folder: string): LockInfo | undefined {
  try {
    const lock = lockFile.safeParse(JSON.parse(readFileSync(join(folder, 'process.lock'), 'utf8')));
    return lock.success ? lock.data : undefined;
  } catch (cause) {
    // Whoever may not look does not know that nothing runs.
    if (isForbidden(cause)) throw folderErrors('no-permission', { folder }, { cause });
    return undefined;
  }
}

export function isForbidden(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'EACCES' || code === 'EPERM';
}

/**
 * Whether the lock was written for this folder, and did not come with a copy. A version that did not number the folder
 * named its socket, which lay in the folder or, where its path was too long, had a name made of that path.
 */
function isLockOf({ folder: number, control }: LockInfo, folder: string): boolean {
  if (number !== undefined) return number === folderNumber(folder);
  if (control === undefined) return true;
  if (basename(control) !== CONTROL_SOCKET) {
    return [folder, realpathSync(folder)].some((path) => basename(control) === outsideSocketName(path));
  }
  return !existsSync(dirname(control)) || folderNumber(dirname(control)) === folderNumber(folder);
}

/** The same by every path that leads to it, also after it was renamed; another for every copy. */
function folderNumber(folder: string): string {
  const { dev, ino } = statSync(folder, { bigint: true });
  return `${dev}:${ino}`;
}

/** The control socket's name in the folder. */
export const CONTROL_SOCKET = 'control.sock';

/** Its name elsewhere, where the folder's path is too long for a socket. */
export function outsideSocketName(folder: string): string {
  return `${createHash('sha256').update(folder).digest('hex').slice(0, 24)}.sock`;
}

/** A pid may have been given to another program since: the start time tells them apart. */
export function isAlive(lock: LockInfo): boolean {
  const started = processStart(lock.pid);
  if (started !== undefined) return started === lock.started;
  try {
    process.kill(lock.pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** Start time in clock ticks since boot, from /proc/PID/stat (field 22, proc(5)); undefined where there is no /proc. */
export function processStart(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    // A zombie has ended: only its parent has not noticed.
    return fields[0] === 'Z' ? 'ended' : fields[19];
  } catch {
    return undefined;
  }
}
