/**
 * A process's data folder: its identity and its lock. `folder.json` holds the kind, format, PeerId, storeId and boot
 * number. `process.lock` names the running process, but is advisory: LevelDB's lock provides the exclusion.
 * A newer format is rejected, and an older one is upgraded before the store is used (store/migrations/upgrade.ts).
 */

import {
  closeSync,
  existsSync,
  fchownSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { defineErrors, isDomainError } from './errors.js';
import { packageVersion } from './package.js';
import {
  getFolderInode,
  getProcessStartTime,
  isLockOf,
  isLockOwnerAlive,
  type ProcessLockInfo,
  processLockSchema,
} from './process-lock.js';
import { formatSchemaProblem, validateWithSchema } from './text/schema-messages.js';

export const dataFolderErrors = defineErrors('folder', {
  'not-initialised': {
    kind: 'bad-request',
    say: 'There is no {kind} in {folder} yet.',
    mend: 'Run `galaxy-{kind} init` first, or choose another folder with --data.',
  },
  'already-initialised': {
    kind: 'conflict',
    say: '{folder} already contains a {kind}.',
    mend: 'Start it with `galaxy-{kind} start`, or choose another folder with --data.',
  },
  'not-empty': {
    kind: 'conflict',
    say: '{folder} is not empty (it contains {files}), so nothing was written to it.',
    mend: 'Choose a new or empty folder, for example --data {suggestion}.',
  },
  'other-kind': {
    kind: 'bad-request',
    say: '{folder} belongs to a {found}, not to a {kind}.',
    mend: 'Use `galaxy-{found}` for this folder, or choose another one with --data.',
  },
  volunteer: {
    kind: 'bad-request',
    say: '{folder} belongs to a volunteer.',
    mend: 'Use `galaxy-node volunteer` for this folder, or choose another one with --data.',
  },
  'other-owner': {
    kind: 'bad-request',
    say: '{folder} belongs to peer {found}, but its key file belongs to peer {peer}.',
    mend: 'Restore the matching key file, or start with an empty folder and join the network again.',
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
    mend: 'Stop that process first (`galaxy-{kind} stop`), or choose another folder with --data.',
  },
  unwritable: {
    kind: 'bad-request',
    say: 'Cannot write to {folder}: {reason}.',
    mend: 'Check the owner and permissions of the folder, or choose another one with --data.',
  },
  'no-permission': {
    kind: 'forbidden',
    say: 'You do not have permission to read {folder}; it belongs to another user.',
    mend: 'Run the command as that user, or with sudo.',
  },
  'no-space': {
    kind: 'no-space',
    say: 'The disk that holds {folder} is full.',
    mend: 'Free some space and start again. On a node, 16 MB suffice for `galaxy-node storage reclaim`, which deletes purged files.',
  },
});

/**
 * The format of new folders, and of older ones after the migrations at startup (node/app/migrations.ts and
 * coordinator/app/migrations.ts). The previous release reads it too.
 */
export const UNGATED_FORMAT_VERSION = 3;
/** The format of a folder whose release gate is open (store/migrations/gated-format.ts). */
export const GATED_FORMAT_VERSION = 4;
/** The newest format that this program reads. */
export const DATA_FOLDER_FORMAT_VERSION = GATED_FORMAT_VERSION;
const BOOTS_BEGAN_MS = Date.UTC(2024, 0, 1);

const folderFile = z.object({
  kind: z.enum(['node', 'coordinator']),
  format: z.number().int().positive(),
  peerId: z.string().min(1).max(128),
  /**
   * A random id, regenerated at every init or restore. Peers record it with each copy that this folder confirms, so a
   * restored folder counts as a new holder.
   */
  storeId: z.string().regex(/^[0-9a-f]{32}$/),
  /** The number of starts, which is used to detect a cloned folder. */
  boot: z.number().int().nonnegative(),
  createdAt: z.string(),
  /** The release that created the folder. Releases before 0.7.0 drop the field when they start, so it shows that none has. */
  createdWith: z.string().optional(),
  /** The open release gate. Only a folder of the gated format has it. */
  releaseGate: z.object({ release: z.string(), token: z.string().optional() }).optional(),
  /** Whether the folder was recreated from an existing key, so that only other peers know the key's earlier state. */
  fromKey: z.boolean().optional(),
  /** For a folder created as a standby: the signed coordinator list that enrolled this machine. */
  enrolment: z.string().optional(),
  /**
   * The node's default action on SIGTERM, unless an option overrides it. Absent in folders from earlier versions, which
   * drain.
   */
  onTerminate: z.enum(['away', 'drain']).optional(),
  /**
   * The defaults of options that were chosen for this folder's machine. They are not in the configuration file, where a
   * script that appends the same option would create a duplicate.
   */
  defaults: z.record(z.string(), z.unknown()).optional(),
  /** Whether the folder is a volunteer's. It has a node's layout, but only `galaxy-node volunteer` may use it. */
  isVolunteer: z.boolean().optional(),
  /** For a folder that was copied or restored: the last time at which its original is known to have run. */
  copiedAfter: z.number().optional(),
});

export type DataFolderIdentity = z.output<typeof folderFile>;
export type DataFolderKind = DataFolderIdentity['kind'];

export class DataFolder {
  private locked = false;
  private lockStarted = '';

  constructor(
    readonly path: string,
    readonly info: DataFolderIdentity,
  ) {}

  file(...parts: string[]): string {
    return join(this.path, ...parts);
  }

  /**
   * Creates the folder if necessary and writes `folder.json`.
   * @throws `folder/already-initialised`, `folder/unwritable`
   */
  static create(path: string, info: Omit<DataFolderIdentity, 'format' | 'boot'>): DataFolder {
    const folder = resolve(path);
    if (readInfo(folder) !== undefined) throw dataFolderErrors('already-initialised', { folder, kind: info.kind });
    const complete: DataFolderIdentity = {
      createdWith: packageVersion(),
      ...info,
      format: UNGATED_FORMAT_VERSION,
      boot: 0,
    };
    makeFolder(folder);
    writeDurably(folder, 'folder.json', `${JSON.stringify(complete, null, 2)}\n`);
    return new DataFolder(folder, complete);
  }

  static exists(path: string): boolean {
    return readInfo(resolve(path)) !== undefined;
  }

  /** Returns the folder's own defaults of options. A damaged folder has none, because some commands repair it. */
  static readDefaults(path: string): Record<string, unknown> {
    try {
      return readInfo(resolve(path))?.defaults ?? {};
    } catch {
      return {};
    }
  }

  static copiedAfter(path: string): number | undefined {
    return readInfo(resolve(path))?.copiedAfter;
  }

  /**
   * Checks that the folder does not belong to the other program. Empty or damaged folders pass, because some commands
   * repair them.
   * @throws `folder/other-kind`, `folder/volunteer`, `folder/no-permission`
   */
  static refuseOtherKind(path: string, kind: DataFolderKind): void {
    const folder = resolve(path);
    let info: DataFolderIdentity | undefined;
    try {
      info = readInfo(folder);
    } catch (error) {
      if (isDomainError(error, 'folder/no-permission')) throw error;
    }
    if (info?.isVolunteer) throw dataFolderErrors('volunteer', { folder });
    if (info && info.kind !== kind) throw dataFolderErrors('other-kind', { folder, found: info.kind, kind });
  }

  static open(path: string, kind: DataFolderKind): DataFolder {
    const folder = resolve(path);
    const info = readInfo(folder);
    if (info === undefined) throw dataFolderErrors('not-initialised', { folder, kind });
    if (info.format > DATA_FOLDER_FORMAT_VERSION)
      throw dataFolderErrors('newer', { folder, found: info.format, format: DATA_FOLDER_FORMAT_VERSION });
    if (info.kind !== kind) throw dataFolderErrors('other-kind', { folder, found: info.kind, kind });
    return new DataFolder(folder, info);
  }

  /** The process that runs on this folder, or undefined. */
  static running(path: string): ProcessLockInfo | undefined {
    const lock = readLock(resolve(path));
    return lock !== undefined && isLockOwnerAlive(lock) && isLockOf(lock, resolve(path)) ? lock : undefined;
  }

  /** If this folder is a copy, returns the live process that its copied lock file refers to. */
  static runningOnOriginal(path: string): ProcessLockInfo | undefined {
    const lock = readLock(resolve(path));
    return lock !== undefined && isLockOwnerAlive(lock) && !isLockOf(lock, resolve(path)) ? lock : undefined;
  }

  /**
   * Locks the folder for this process.
   * @throws `folder/in-use`, with the other process's pid
   */
  lock(startedAt: string): this {
    const other = DataFolder.running(this.path);
    if (other !== undefined && other.pid !== process.pid) {
      throw dataFolderErrors('in-use', { folder: this.path, pid: other.pid, kind: this.info.kind });
    }
    // A clone of a file system keeps all times, so only the lock that is replaced here shows that it is a copy.
    if (this.info.copiedAfter === undefined && DataFolder.runningOnOriginal(this.path) !== undefined) {
      this.info.copiedAfter = Math.floor(statSync(this.file('process.lock')).mtimeMs);
      writeDurably(this.path, 'folder.json', `${JSON.stringify(this.info, null, 2)}\n`);
    }
    this.lockStarted = getProcessStartTime(process.pid) ?? startedAt;
    this.writeLock({});
    this.locked = true;
    return this;
  }

  /**
   * Increments the boot number. Call after the store has opened, so that a non-zero number implies a store and a failed
   * start changes nothing.
   */
  countStart(): DataFolderIdentity {
    // Re-read the file: another command may have changed it, and a boot number must never be reused.
    const { boot } = readInfo(this.path) ?? this.info;
    const next: DataFolderIdentity = { ...this.info, boot: boot + 1 };
    writeDurably(this.path, 'folder.json', `${JSON.stringify(next, null, 2)}\n`);
    return next;
  }

  /**
   * Gives a restored folder a new store id and a boot number above any that the lost folder can have used. The number
   * is the seconds since 2024, which exceeds any count of starts.
   */
  beginAnew(storeId: string, nowMs: number): DataFolderIdentity {
    const { boot } = readInfo(this.path) ?? this.info;
    const seconds = Math.floor((nowMs - BOOTS_BEGAN_MS) / 1000);
    const next: DataFolderIdentity = { ...this.info, storeId, boot: Math.max(boot + 1, seconds) };
    writeDurably(this.path, 'folder.json', `${JSON.stringify(next, null, 2)}\n`);
    return next;
  }

  /**
   * Writes the folder's format version together with its release gate. The gate on disk stays unless another is given,
   * or the format is one without a gate. Only store/migrations/ should call this.
   */
  setFormat(format: number, gate?: DataFolderIdentity['releaseGate']): void {
    const stored = readInfo(this.path) ?? this.info;
    const releaseGate = format < GATED_FORMAT_VERSION ? undefined : (gate ?? stored.releaseGate);
    writeDurably(this.path, 'folder.json', `${JSON.stringify({ ...stored, format, releaseGate }, null, 2)}\n`);
    Object.assign(this.info, { format, releaseGate });
  }

  /** Records the control socket's path in the lock file, so that CLI commands can find it. */
  announceControl(control: string): void {
    this.writeLock({ control });
  }

  private writeLock(more: Pick<ProcessLockInfo, 'control'>): void {
    const lock: ProcessLockInfo = {
      pid: process.pid,
      started: this.lockStarted,
      folder: getFolderInode(this.path),
      ...more,
    };
    writeDurably(this.path, 'process.lock', JSON.stringify(lock));
  }

  unlock(): void {
    // Two processes that start simultaneously both write the lock file. The loser must not remove the winner's.
    if (this.locked && readLock(this.path)?.pid === process.pid)
      rmSync(join(this.path, 'process.lock'), { force: true });
    this.locked = false;
  }
}

/**
 * Preserves a replaced file's owner when running as root, so that the service can still read it after `sudo galaxy-node
 * config set`.
 */
function keepOwner(file: number, replaced: string): void {
  if (process.getuid?.() !== 0) return;
  const before = statSync(replaced, { throwIfNoEntry: false });
  if (before !== undefined && (before.uid !== 0 || before.gid !== 0)) fchownSync(file, before.uid, before.gid);
}

/** Writes a file atomically and durably: temporary file, fsync, rename, fsync of the folder. */
export function writeDurably(folder: string, name: string, text: string | Uint8Array, mode = 0o600): void {
  const target = join(folder, name);
  const temporary = `${target}.tmp`;
  try {
    // Remove any leftover temporary file, since opening it would not reset its permissions.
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
    throw toFolderError(folder, error);
  }
}

/**
 * Creates a folder and its parents one by one, because recursive `mkdir` hangs on file systems such as /proc.
 * @throws `folder/unwritable`, `folder/no-space`
 */
export function makeFolder(folder: string): void {
  if (existsSync(folder)) return;
  const parent = dirname(folder);
  if (parent !== folder) makeFolder(parent);
  try {
    mkdirSync(folder, { mode: 0o700 });
  } catch (error) {
    // Another process has just created the folder.
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return;
    throw toFolderError(folder, error);
  }
}

/** Folder entries that the file system creates itself. */
const FILE_SYSTEM_ENTRIES = new Set(['lost+found']);
const LISTED_FILES_MAX = 3;

/**
 * Checks that a prospective data folder contains only the expected files.
 * @throws `folder/not-empty`, `folder/unwritable`
 */
export function assertNoUnexpectedFiles(path: string, expected: readonly string[], kind: DataFolderKind): void {
  const folder = resolve(path);
  let names: string[];
  try {
    names = readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw toFolderError(folder, error);
  }
  // Allow the `.tmp` files that an interrupted write leaves behind.
  const foreign = names
    .filter((name) => !FILE_SYSTEM_ENTRIES.has(name) && !expected.includes(name.replace(/\.tmp$/, '')))
    .sort();
  if (foreign.length === 0) return;
  const named = foreign.slice(0, LISTED_FILES_MAX).join(', ');
  const files = foreign.length > LISTED_FILES_MAX ? `${named} and ${foreign.length - LISTED_FILES_MAX} more` : named;
  throw dataFolderErrors('not-empty', { folder, files, suggestion: join(folder, `galaxy-${kind}-data`) });
}

function toFolderError(folder: string, error: unknown) {
  if ((error as NodeJS.ErrnoException).code === 'ENOSPC')
    return dataFolderErrors('no-space', { folder }, { cause: error });
  return dataFolderErrors('unwritable', { folder, reason: (error as Error).message }, { cause: error });
}

function readInfo(folder: string): DataFolderIdentity | undefined {
  const file = join(folder, 'folder.json');
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return undefined;
    // Permission and path errors do not mean that the file is damaged.
    if (isPermissionError(error)) throw dataFolderErrors('no-permission', { folder }, { cause: error });
    if (code === 'ENOTDIR' || code === 'ELOOP' || code === 'ENAMETOOLONG') {
      throw dataFolderErrors('unwritable', { folder, reason: message }, { cause: error });
    }
    throw dataFolderErrors('damaged', { file, reason: (error as Error).message }, { cause: error });
  }
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw dataFolderErrors('damaged', { file, reason: 'it is not JSON' }, { cause: error });
  }
  const format = z.object({ format: z.number().int() }).safeParse(parsed);
  // A newer format may have other fields, so report it as newer before validating.
  if (format.success && format.data.format > DATA_FOLDER_FORMAT_VERSION) {
    throw dataFolderErrors('newer', { folder, found: format.data.format, format: DATA_FOLDER_FORMAT_VERSION });
  }
  const { data, problem } = validateWithSchema(folderFile, parsed);
  if (problem !== undefined) throw dataFolderErrors('damaged', { file, reason: formatSchemaProblem(problem) });
  // The next start replaces the file, and with it this evidence, so the field preserves it.
  const found = statSync(file);
  return wasCopied(found) ? { ...data, copiedAfter: Math.floor(found.mtimeMs) } : data;
}

const FILE_TIME_SLACK_MS = 20;

/** Whether a file was created after its last change, which happens when it is copied with its times. */
export function wasCopied({ birthtimeMs, mtimeMs }: Stats): boolean {
  return birthtimeMs > mtimeMs + FILE_TIME_SLACK_MS;
}

/**
 * Reads the advisory lock file. Returns undefined if it is missing or damaged.
 * @throws `folder/no-permission`
 */
function readLock(folder: string): ProcessLockInfo | undefined {
  try {
    const lock = processLockSchema.safeParse(JSON.parse(readFileSync(join(folder, 'process.lock'), 'utf8')));
    return lock.success ? lock.data : undefined;
  } catch (cause) {
    // Without read permission, it is unknown whether a process is running.
    if (isPermissionError(cause)) throw dataFolderErrors('no-permission', { folder }, { cause });
    return undefined;
  }
}

export function isPermissionError(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'EACCES' || code === 'EPERM';
}
