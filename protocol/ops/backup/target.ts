/**
 * A backup target: the folder that holds the backups of one node or coordinator.
 *
 * - `backup.json`: the owner and the format
 * - `series.json`: the target's identity, and the snapshots that it must have (series.ts)
 * - `snapshots/N.json`: one backup (snapshot.ts), with its hash
 * - `snapshots/N.damaged`: a finding of `verify` (damage-marks.ts)
 * - `pieces/xx/HASH`: a gzipped piece of a table or file, named by the BLAKE3 of its content
 * - `blobs/xx/ID`: a user's file, unmodified
 * - `tmp/`, `locks/`
 *
 * In an encrypted target, pieces and blobs are age files (objects.ts) with keyed names (naming.ts). The tables that list
 * those names are in `lists/xx/HASH`, unencrypted, so that backing up, pruning and verifying need no private key.
 *
 * Every file is written under a temporary name, synced, read back and renamed, and only `series.json` is ever replaced.
 * A snapshot file is written after its data. A killed command therefore leaves only complete files, which the next
 * backup reuses.
 */
import { chmod, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { getErrnoCode } from '../../blobs/disk.js';
import { hashSmallBlob } from '../../blobs/manifest.js';
import type { DataFolderKind } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { fsyncPath } from '../../runtime/folders.js';
import { BLOB_CHUNK_BYTES } from '../../wire/limits.js';
import { AgeFiles, type AgeKeyPair } from './age.js';
import {
  type BackupDeps,
  BackupSourceFileReadError,
  collectBytes,
  isCausedByFullDisk,
  tryParseJsonBytes,
} from './copying.js';
import { type BackupKey, getEncryptionLabel } from './encryption.js';
import { backupErrors } from './errors.js';
import { acquireBackupLock, BACKUP_LOCKS_FOLDER, type BackupLock } from './lock.js';
import { type BackupNaming, createKeyedNaming, PLAIN_NAMING } from './naming.js';
import { type BackupObjects, EncryptedObjects, PlainObjects } from './objects.js';
import { BACKUP_OWNER_FILE, describeNewTarget, readOwnerFile } from './owner-file.js';
import { BackupPieces } from './pieces.js';
import {
  type BackupSnapshot,
  type BackupTargetOwnerFile,
  type FileCountAndSize,
  isSameEncryption,
} from './snapshot.js';
import { fromSnapshotFile, sealSnapshot, toSnapshotFile, unsealSnapshot } from './snapshot-file.js';
import { BACKUP_TMP_FOLDER, BackupFileWriter } from './target-files.js';

export { tryParseJsonBytes };

export const BACKUP_CONTENT_FOLDERS = ['pieces', 'blobs', 'lists'] as const;
export type BackupContentFolder = (typeof BACKUP_CONTENT_FOLDERS)[number];
const NAMED_MAX = 3;

export class BackupTarget {
  /** The number and size of the files that this instance has written to the backup target. */
  readonly copied: FileCountAndSize = { files: 0, bytes: 0 };
  readonly objects: Record<BackupContentFolder, BackupObjects>;
  readonly pieces: BackupPieces;
  /** The pieces that are never encrypted. An unencrypted target stores them among the others. */
  readonly lists: BackupPieces;
  private readonly writer: BackupFileWriter;
  private lock: BackupLock | undefined;
  private knownNaming: BackupNaming | undefined;
  private identity: string | undefined;

  private constructor(
    private readonly deps: BackupDeps,
    readonly path: string,
    readonly info: BackupTargetOwnerFile,
    private readonly key?: BackupKey,
  ) {
    const recipient = info.encryption?.recipient;
    this.knownNaming = recipient === undefined ? PLAIN_NAMING : key && createKeyedNaming(key.secret);
    this.writer = new BackupFileWriter(deps, path);
    const getIdentity = () => this.identity ?? this.throwLocked();
    const shared = { ...deps, writer: this.writer, age: new AgeFiles(deps), getIdentity };
    const open = (area: string) =>
      recipient === undefined
        ? new PlainObjects(shared, this.file(area))
        : new EncryptedObjects({ ...shared, recipient }, this.file(area));
    const lists = new PlainObjects(shared, this.file(recipient === undefined ? 'pieces' : 'lists'));
    this.objects = { pieces: open('pieces'), blobs: open('blobs'), lists };
    const reports = {
      onStored: this.count.bind(this),
      damage: this.damage.bind(this),
      readError: this.readError.bind(this),
    };
    const blind = (hash: string) => this.naming.blind(hash);
    this.pieces = new BackupPieces({ ...reports, objects: this.objects.pieces, blind }, { checksExisting: false });
    this.lists = new BackupPieces({ ...reports, objects: lists, blind: PLAIN_NAMING.blind }, { checksExisting: true });
  }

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
   * may belong to an unmounted disk. With `key`, the target must be new or encrypted to it.
   */
  static async prepare(
    deps: BackupDeps,
    path: string,
    owner: Omit<BackupTargetOwnerFile, 'format'>,
    key?: BackupKey,
  ): Promise<BackupTarget> {
    const target = resolve(path);
    await mkdir(target, { mode: 0o700 }).catch((cause: unknown) => {
      if (getErrnoCode(cause) === 'EEXIST') return;
      throw getErrnoCode(cause) === 'ENOENT' ? backupErrors('no-parent', { target, parent: dirname(target) }) : cause;
    });
    const prepared = new BackupTarget(deps, target, describeNewTarget(owner, key), key);
    await prepared.isInitialized();
    return prepared;
  }

  get isEncrypted(): boolean {
    return this.info.encryption !== undefined;
  }

  /** Whether the content of objects can be read. That of an encrypted target needs `unlock`. */
  get isReadable(): boolean {
    return !this.isEncrypted || this.identity !== undefined;
  }

  /** @throws `backup/needs-identity` */
  get naming(): BackupNaming {
    return this.knownNaming ?? this.throwLocked();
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
    await this.writer.clearScratch();
    if (await this.isInitialized()) return;
    await this.putTopFile(BACKUP_OWNER_FILE, this.info);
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

  fileOf(area: BackupContentFolder, name: string): string {
    return this.objects[area].fileOf(name);
  }

  snapshotFile(id: number): string {
    return this.file('snapshots', `${id}.json`);
  }

  /** Returns a new temporary path in the target. The next writer removes any leftovers. */
  scratch(): Promise<string> {
    return this.writer.scratch();
  }

  ids(): Promise<number[]> {
    return listSnapshotIds(this);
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
    const found = fromSnapshotFile(await this.read(this.snapshotFile(id), what));
    if (typeof found === 'string') throw this.damage(what, found);
    return { ...found, id };
  }

  /**
   * Makes the objects of an encrypted snapshot readable, and returns the snapshot with its encrypted fields.
   * @throws `backup/needs-identity`, `backup/wrong-identity`, `backup/not-encrypted`, `backup/damaged`
   */
  async unlock(snapshot: BackupSnapshot, keys: readonly AgeKeyPair[] | undefined): Promise<BackupSnapshot> {
    if (!this.isEncrypted) {
      // An operator who passes a key believes that the backups are encrypted.
      if (keys !== undefined) throw backupErrors('not-encrypted', { target: this.path });
      return snapshot;
    }
    const altered = () => this.damage(`snapshot ${snapshot.id}`, 'it does not match its encrypted part');
    if (snapshot.encryption === undefined) throw altered();
    const { recipient } = snapshot.encryption;
    const identity = (keys ?? this.throwLocked()).find((key) => key.recipient === recipient)?.identity;
    if (identity === undefined) throw backupErrors('wrong-identity', { target: this.path, recipient });
    const opened = await unsealSnapshot(snapshot, identity);
    if (!opened || !isSameEncryption(getEncryptionLabel({ recipient, ...opened }), snapshot.encryption))
      throw altered();
    this.identity = identity;
    this.knownNaming = createKeyedNaming(opened.secret);
    return opened.snapshot;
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
    const stored = this.key === undefined ? snapshot : await sealSnapshot(snapshot, this.key);
    await this.assertHeld();
    await this.writer.put(this.snapshotFile(snapshot.id), toSnapshotFile(stored));
    await fsyncPath(this.file('snapshots'));
    await fsyncPath(this.path);
  }

  /** Durably replaces a small file in the target's top folder. */
  async putTopFile(name: string, value: object): Promise<void> {
    await this.writer.put(this.file(name), Buffer.from(`${JSON.stringify(value, null, 2)}\n`));
    await fsyncPath(this.path);
  }

  hasPiece(name: string): Promise<boolean> {
    return this.pieces.has(name);
  }

  putPiece(name: string, bytes: Uint8Array): Promise<void> {
    return this.pieces.putPiece(name, bytes);
  }

  piece(name: string, what: string): Promise<Buffer> {
    return this.pieces.piece(name, what);
  }

  hasBlob({ blob, size }: BlobRef): Promise<boolean> {
    return this.objects.blobs.has(this.naming.nameOfBlob(blob), size);
  }

  /** Stores a blob. Returns false and stores nothing if `content` does not match the blob's id. */
  async putBlob(ref: BlobRef, content: AsyncIterable<Uint8Array>, onBytes: (bytes: number) => void): Promise<boolean> {
    const name = this.naming.nameOfBlob(ref.blob);
    if (ref.size <= BLOB_CHUNK_BYTES) {
      const bytes = await collectBytes(content, ref.size);
      if (bytes === undefined || hashSmallBlob(bytes).blob !== ref.blob) return false;
      await this.objects.blobs.putBytes(name, bytes);
      onBytes(ref.size);
    } else if (!(await this.objects.blobs.putBlob(name, ref, content, onBytes))) return false;
    this.count(ref.size);
    return true;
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

  private throwLocked(): never {
    throw backupErrors('needs-identity', { target: this.path, recipient: this.info.encryption?.recipient ?? '' });
  }

  /**
   * Whether the target is initialised; false if it is empty. Throws if it holds unrelated files, or backups of another
   * peer or with other encryption.
   */
  private async isInitialized(): Promise<boolean> {
    const { path: target, info } = this;
    const names = await readdir(target);
    const found = await infoOf(target, info.kind);
    if (found !== undefined && found.peerId !== info.peerId) {
      throw backupErrors('other-peer', { target, kind: info.kind, found: found.peerId });
    }
    if (found !== undefined && !isSameEncryption(found.encryption, info.encryption)) {
      if (found.encryption === undefined) throw backupErrors('unencrypted-target', { target });
      const { recipient } = found.encryption;
      throw backupErrors(recipient === info.encryption?.recipient ? 'other-secret' : 'other-key', {
        target,
        recipient,
      });
    }
    const foreign = names.filter((name) => ![BACKUP_LOCKS_FOLDER, BACKUP_TMP_FOLDER, 'lost+found'].includes(name));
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

function infoOf(target: string, kind: DataFolderKind): Promise<BackupTargetOwnerFile | undefined> {
  return readOwnerFile(target, kind).catch((error: unknown) => Promise.reject(toBackupTargetError(target, error)));
}

/** Lists the snapshot ids, oldest first. */
export async function listSnapshotIds(target: Pick<BackupTarget, 'file'>): Promise<number[]> {
  const names = await readdirOrEmpty(target.file('snapshots'));
  return names
    .flatMap((name) => /^([1-9]\d{0,14})\.json$/.exec(name)?.[1] ?? [])
    .map(Number)
    .sort((a, b) => a - b);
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
