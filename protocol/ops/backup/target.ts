/**
 * A backup target: the folder that holds the backups of one node or coordinator.
 *
 * - `backup.json`: the owner and the format
 * - `snapshots/N.json`: one backup (snapshot.ts), with its hash
 * - `pieces/xx/HASH`: a gzipped piece of a table or file, named by the BLAKE3 of its content
 * - `blobs/xx/ID`: a user's file, unmodified
 * - `tmp/`, `locks/`
 *
 * Every file is written under a temporary name, synced, read back and renamed, and never modified afterwards. The
 * snapshot file is written last. A killed command therefore leaves only complete files, which the next backup reuses.
 */
import { chmod, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { z } from 'zod';
import type { BlobRef } from '../../blobs/blob.js';
import { getErrnoCode } from '../../blobs/disk.js';
import type { DataFolderKind } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { fsyncPath } from '../../runtime/folders.js';
import { randomHex } from '../../runtime/random.js';
import { formatSchemaProblem, validateWithSchema } from '../../runtime/text/schema-messages.js';
import {
  BACKUP_CHECKSUM_MISMATCH_REASON,
  type BackupDeps,
  BackupSourceFileReadError,
  createReadBackMismatchError,
  isCausedByFullDisk,
  writeSynced,
  writeVerifiedBlobFile,
} from './copying.js';
import { backupErrors } from './errors.js';
import { acquireBackupLock, BACKUP_LOCKS_FOLDER, type BackupLock } from './lock.js';
import {
  BACKUP_FORMAT_VERSION,
  type BackupSnapshot,
  type BackupTargetOwnerFile,
  backupSnapshotSchema,
  backupTargetOwnerFileSchema,
  blake3Hex,
  type FileCountAndSize,
} from './snapshot.js';

const INFO = 'backup.json';
const TMP = 'tmp';
export const BACKUP_CONTENT_FOLDERS = ['pieces', 'blobs'] as const;
export type BackupContentFolder = (typeof BACKUP_CONTENT_FOLDERS)[number];
/** Limit on a piece's decompressed size. It is generous because a piece's last row can be very large. */
const PIECE_BYTES_MAX = 2 ** 30;
const NAMED_MAX = 3;

const sealed = z.object({ hash: z.string(), snapshot: z.unknown().refine((value) => value !== undefined) });
const compress = promisify(gzip);
const decompress = promisify(gunzip);

export class BackupTarget {
  /** The number and on-disk size of the files that this instance has written to the backup target. */
  readonly copied: FileCountAndSize = { files: 0, bytes: 0 };
  private lock: BackupLock | undefined;

  private constructor(
    private readonly deps: BackupDeps,
    readonly path: string,
    readonly info: BackupTargetOwnerFile,
  ) {}

  /**
   * Opens an existing target without locking it.
   * @throws `backup/no-backups`, `backup/other-kind`, `backup/newer`, `backup/damaged`
   */
  static async open(deps: BackupDeps, path: string, kind: DataFolderKind): Promise<BackupTarget> {
    const target = resolve(path);
    const info = await infoOf(target, kind);
    if (info === undefined) throw backupErrors('no-backups', { target });
    return new BackupTarget(deps, target, info);
  }

  /**
   * Creates the target folder if needed; `take('write')` then initialises it. The parent is never created, because it
   * may belong to an unmounted disk.
   */
  static async prepare(
    deps: BackupDeps,
    path: string,
    { kind, peerId }: Omit<BackupTargetOwnerFile, 'format'>,
  ): Promise<BackupTarget> {
    const target = resolve(path);
    await mkdir(target, { mode: 0o700 }).catch((cause: unknown) => {
      if (getErrnoCode(cause) === 'EEXIST') return;
      throw getErrnoCode(cause) === 'ENOENT' ? backupErrors('no-parent', { target, parent: dirname(target) }) : cause;
    });
    const prepared = new BackupTarget(deps, target, { format: BACKUP_FORMAT_VERSION, kind, peerId });
    await prepared.isInitialized();
    return prepared;
  }

  /**
   * Locks the target. A reader without write permission continues without a lock.
   * @throws `backup/locked`, `backup/other-user`
   */
  async take(use: 'read' | 'write'): Promise<void> {
    try {
      this.lock = await acquireBackupLock(this.deps, this.path, use);
    } catch (error) {
      if (use === 'write' || isDomainError(error) || getErrnoCode(error) === undefined) throw error;
    }
    if (use === 'read') return;
    const { uid } = await stat(this.path);
    if (uid !== this.lock?.uid) {
      await this.release();
      // Remove a locks folder that this user created, because it would lock out the target's owner.
      if ((await stat(this.file(BACKUP_LOCKS_FOLDER))).uid !== uid)
        await rm(this.file(BACKUP_LOCKS_FOLDER), { recursive: true });
      throw backupErrors('other-user', { target: this.path, uid });
    }
    // Some file systems do not support permissions. `isPrivate` detects that.
    await chmod(this.path, 0o700).catch(() => {});
    await rm(this.file(TMP), { recursive: true, force: true });
    if (await this.isInitialized()) return;
    await this.put(this.file(INFO), Buffer.from(`${JSON.stringify(this.info, null, 2)}\n`));
    await fsyncPath(this.path);
    await fsyncPath(dirname(this.path));
  }

  async release(): Promise<void> {
    await this.lock?.release();
  }

  async assertHeld(): Promise<void> {
    await this.lock?.assertHeld();
  }

  async isPrivate(): Promise<boolean> {
    return ((await stat(this.path)).mode & 0o077) === 0;
  }

  file(...parts: string[]): string {
    return join(this.path, ...parts);
  }

  /**
   * Returns the path of a piece or blob. Subfolders use the name's last two characters, because blob ids share a
   * prefix.
   */
  fileOf(area: BackupContentFolder, name: string): string {
    return this.file(area, name.slice(-2), name);
  }

  snapshotFile(id: number): string {
    return this.file('snapshots', `${id}.json`);
  }

  /** Returns a new temporary path in the target. The next writer removes any leftovers. */
  async scratch(): Promise<string> {
    await mkdir(this.file(TMP), { recursive: true, mode: 0o700 });
    return this.file(TMP, randomHex(this.deps.random, 12));
  }

  /** Lists the snapshot ids, oldest first. */
  async ids(): Promise<number[]> {
    const names = await readdirOrEmpty(this.file('snapshots'));
    return names
      .flatMap((name) => /^([1-9]\d{0,14})\.json$/.exec(name)?.[1] ?? [])
      .map(Number)
      .sort((a, b) => a - b);
  }

  /**
   * Returns `id` if that snapshot exists, or the newest id if none is given.
   * @throws `backup/no-backups`, `backup/no-snapshot`
   */
  async choose(id: number | undefined): Promise<number> {
    const ids = await this.ids();
    const newest = ids.at(-1);
    if (newest === undefined) throw backupErrors('no-backups', { target: this.path });
    if (id !== undefined && !ids.includes(id)) throw backupErrors('no-snapshot', { target: this.path, id });
    return id ?? newest;
  }

  /**
   * Reads and verifies a snapshot.
   * @throws `backup/damaged`
   */
  async snapshot(id: number): Promise<BackupSnapshot> {
    const what = `snapshot ${id}`;
    const found = sealed.safeParse(tryParseJsonBytes(await this.read(this.snapshotFile(id), what))).data;
    if (found === undefined || found.hash !== blake3Hex(Buffer.from(JSON.stringify(found.snapshot)))) {
      throw this.damage(what, BACKUP_CHECKSUM_MISMATCH_REASON);
    }
    const { data, problem } = validateWithSchema(backupSnapshotSchema, found.snapshot);
    if (problem !== undefined) throw this.damage(what, formatSchemaProblem(problem));
    return { ...data, id };
  }

  /** Syncs all data and writes the snapshot file, which completes the backup. */
  async commit(snapshot: BackupSnapshot): Promise<void> {
    // Sync every folder: this backup may reuse files of a killed one, whose folder entries were never synced.
    for (const area of BACKUP_CONTENT_FOLDERS) {
      const fans = await readdirOrEmpty(this.file(area));
      for (const fan of fans) await fsyncPath(this.file(area, fan));
      if (fans.length > 0) await fsyncPath(this.file(area));
    }
    await fsyncPath(this.path);
    await this.assertHeld();
    const hash = blake3Hex(Buffer.from(JSON.stringify(snapshot)));
    await this.put(this.snapshotFile(snapshot.id), Buffer.from(`${JSON.stringify({ hash, snapshot })}\n`));
    await fsyncPath(this.file('snapshots'));
    await fsyncPath(this.path);
  }

  async hasPiece(hash: string): Promise<boolean> {
    return ((await sizeOf(this.fileOf('pieces', hash))) ?? 0) > 0;
  }

  async putPiece(hash: string, bytes: Uint8Array): Promise<void> {
    if (await this.hasPiece(hash)) return;
    const compressed = await compress(bytes, { level: 1 });
    await this.put(this.fileOf('pieces', hash), compressed);
    this.count(compressed.length);
  }

  /**
   * Reads, decompresses and verifies a piece.
   * @throws `backup/damaged`, with `what` as the damaged item
   */
  async piece(hash: string, what: string): Promise<Buffer> {
    const compressed = await this.read(this.fileOf('pieces', hash), what);
    const bytes = await decompress(compressed, { maxOutputLength: PIECE_BYTES_MAX }).catch(() => undefined);
    if (bytes === undefined || blake3Hex(bytes) !== hash) throw this.damage(what, BACKUP_CHECKSUM_MISMATCH_REASON);
    return bytes;
  }

  async hasBlob({ blob, size }: BlobRef): Promise<boolean> {
    return (await sizeOf(this.fileOf('blobs', blob))) === size;
  }

  /** Stores a blob. Returns false and stores nothing if `content` does not match the blob's id. */
  async putBlob(ref: BlobRef, content: AsyncIterable<Uint8Array>, onBytes: (bytes: number) => void): Promise<boolean> {
    const isWhole = await this.place(this.fileOf('blobs', ref.blob), (file) =>
      writeVerifiedBlobFile(this.deps, ref, content, { file, mode: 0o600, onBytes }),
    );
    if (isWhole) this.count(ref.size);
    return isWhole;
  }

  /** Renames a damaged file so that the next backup rewrites it. Does nothing on a read-only target. */
  async moveAside(area: BackupContentFolder, name: string): Promise<void> {
    const file = this.fileOf(area, name);
    await rename(file, `${file}.damaged`).catch(() => {});
  }

  damage(what: string, reason: string) {
    return backupErrors('damaged', { target: this.path, what, reason });
  }

  /** Converts a read failure into a damage error or an error about the target's accessibility. */
  readError(failure: BackupSourceFileReadError, what: string): unknown {
    return failure.isDamage ? this.damage(what, failure.message) : toBackupTargetError(this.path, failure.cause);
  }

  private read(file: string, what: string): Promise<Buffer> {
    return readFile(file).catch((cause: unknown) => {
      throw this.readError(new BackupSourceFileReadError(file, cause), what);
    });
  }

  private count(bytes: number): void {
    this.copied.files += 1;
    this.copied.bytes += bytes;
  }

  private async put(file: string, bytes: Buffer): Promise<void> {
    await this.place(file, async (temporary) => {
      await writeSynced(this.deps, temporary, [bytes]);
      if (!bytes.equals(await readFile(temporary))) throw createReadBackMismatchError(temporary);
      return true;
    });
  }

  private async place(file: string, write: (temporary: string) => Promise<boolean>): Promise<boolean> {
    const temporary = await this.scratch();
    try {
      if (!(await write(temporary))) return false;
      await mkdir(dirname(file), { recursive: true, mode: 0o700 });
      await rename(temporary, file);
      return true;
    } finally {
      await rm(temporary, { force: true });
    }
  }

  /**
   * Whether the target is initialised; false if it is empty. Throws if it holds unrelated files or another peer's
   * backups.
   */
  private async isInitialized(): Promise<boolean> {
    const { path: target, info } = this;
    const names = await readdir(target);
    const found = await infoOf(target, info.kind);
    if (found !== undefined && found.peerId !== info.peerId) {
      throw backupErrors('other-peer', { target, kind: info.kind, found: found.peerId });
    }
    const foreign = names.filter((name) => ![BACKUP_LOCKS_FOLDER, TMP, 'lost+found'].includes(name));
    if (found === undefined && foreign.length > 0)
      throw backupErrors('not-a-target', { target, files: formatTruncatedNameList(foreign) });
    return found !== undefined;
  }
}

/** Converts a file system error on a target into a backup error. Other errors are returned unchanged. */
export function toBackupTargetError(path: string, error: unknown): unknown {
  const target = resolve(path);
  if (isDomainError(error) || getErrnoCode(error) === undefined) return error;
  if (isCausedByFullDisk(error)) return backupErrors('full', { target }, { cause: error });
  return backupErrors('unusable', { target, reason: describeError(error) }, { cause: error });
}

/** Opens and locks a target for the time of `work`. */
export async function withLockedBackupTarget<T>(
  deps: BackupDeps,
  { path, kind, use }: { path: string; kind: DataFolderKind; use: 'read' | 'write' },
  work: (target: BackupTarget) => Promise<T>,
): Promise<T> {
  let target: BackupTarget | undefined;
  try {
    target = await BackupTarget.open(deps, path, kind);
    await target.take(use);
    return await work(target);
  } catch (error) {
    throw toBackupTargetError(path, error);
  } finally {
    await target?.release();
  }
}

async function infoOf(target: string, kind: DataFolderKind): Promise<BackupTargetOwnerFile | undefined> {
  const file = join(target, INFO);
  const bytes = await readFile(file).catch((cause: unknown) => {
    if (getErrnoCode(cause) !== 'ENOENT') throw toBackupTargetError(target, cause);
  });
  if (bytes === undefined) return undefined;
  const value = tryParseJsonBytes(bytes);
  // Check the format first: a newer one may have different fields, which must not be reported as damage.
  const found = backupTargetOwnerFileSchema.pick({ format: true }).safeParse(value).data?.format ?? 0;
  if (found > BACKUP_FORMAT_VERSION)
    throw backupErrors('newer', { what: target, found, format: BACKUP_FORMAT_VERSION });
  const { data, problem } = validateWithSchema(backupTargetOwnerFileSchema, value);
  if (problem !== undefined) {
    throw backupErrors('unusable', { target, reason: `${basename(file)} is damaged: ${formatSchemaProblem(problem)}` });
  }
  if (data.kind !== kind) throw backupErrors('other-kind', { target, found: data.kind, kind });
  return data;
}

export function tryParseJsonBytes(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return undefined;
  }
}

/** Lists a folder's entries, or none if the folder does not exist. */
export function readdirOrEmpty(folder: string): Promise<string[]> {
  return readdir(folder).catch((error: unknown) => {
    if (getErrnoCode(error) === 'ENOENT') return [];
    throw error;
  });
}

export function formatTruncatedNameList(names: readonly string[]): string {
  const first = [...names].sort().slice(0, NAMED_MAX).join(', ');
  return names.length > NAMED_MAX ? `${first} and ${names.length - NAMED_MAX} more` : first;
}

function sizeOf(file: string): Promise<number | undefined> {
  return stat(file).then(
    ({ size }) => size,
    (error: unknown) => {
      if (getErrnoCode(error) === 'ENOENT') return undefined;
      throw error;
    },
  );
}
