/**
 * Restores a data folder from a snapshot, verifying all content against its hash. The restored store gets a new id, so
 * its earlier confirmations to peers no longer count. `restored.json` records the snapshot's time.
 */
import { chmod, mkdir, rename, rm, stat, symlink, utimes } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { getErrnoCode } from '../../blobs/disk.js';
import { type AddedFolderRecord, getStorageRoot, updateBlobLocations } from '../../blobs/location-file.js';
import { createFolderClaimSite } from '../../blobs/ownership/claim-sites.js';
import { hasOtherDataFolder } from '../../blobs/ownership/folder-place.js';
import { StorageOwnership } from '../../blobs/ownership/storage-ownership.js';
import { NODE_BLOB_SUBFOLDER_PREFIX, recordBlobFolder, sharedBlobFolderErrors } from '../../blobs/shared-folder.js';
import { DATA_FOLDER_FORMAT_VERSION, DataFolder, dataFolderErrors, writeDurably } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { createFoldersDurably } from '../../runtime/folders.js';
import { randomHex } from '../../runtime/random.js';
import { LEVELDB_FOLDER_NAME, writeDatabaseFormatVersion } from '../../runtime/store/migrations/store-format.js';
import { createStoreFromRows } from '../../runtime/store/store-snapshots.js';
import { formatBytes, formatUtcDateTime } from '../../runtime/text/amounts.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../wire/limits.js';
import type { AgeKeyPair } from './age.js';
import { getSnapshotAncestry, isAncestor } from './ancestry.js';
import {
  BACKUP_CHECKSUM_MISMATCH_REASON,
  type BackupDeps,
  BackupSourceFileReadError,
  createProgressCounter,
  type DamagedBackupItem,
  fileMatchesBlob,
  isCausedByFullDisk,
  writeSynced,
  writeVerifiedBlobFile,
} from './copying.js';
import { backupErrors } from './errors.js';
import { BACKUP_ENCRYPTION_FILE } from './layout.js';
import { withTaskPool } from './pool.js';
import { recordAncestry, recordBackupTarget, recordKnownTargets, recordRestore } from './record.js';
import { chownAndSyncTree, RestoreDestination } from './restore-destination.js';
import { createRestoreChooser, prepareRestoredFolders } from './restored-folders.js';
import { fromChangeRow, getEncodedBackupRowSize } from './rows.js';
import { formatSnapshotIds, listMissingSnapshots, readTargetContents } from './series.js';
import { type BackupFileEntry, type BackupSnapshot, getSnapshotRestoreBytes } from './snapshot.js';
import {
  BACKUP_TABLE_LABELS,
  readBlobsMissingFromBackup,
  readSnapshotBlobRefs,
  readSnapshotFileEntries,
  readSnapshotTableRows,
} from './tables.js';
import { assertPathsNotNested } from './take.js';
import type { BackupTarget } from './target.js';
import { describeRestoredTarget } from './target-check.js';
import { extractBackupDamage, listDatedSnapshots } from './verify.js';

/**
 * Matches key and configuration files. They are never skipped, because the server would not start correctly without
 * them.
 */
const KEYS_AND_OPTIONS = /^[^/]+\.(?:key|yml)$/;

export interface BackupRestoreOptions {
  folder: string;
  /** Id of the snapshot to restore. Defaults to the newest. */
  snapshot?: number | undefined;
  /** The private keys, of which an encrypted backup needs one. */
  keys?: readonly AgeKeyPair[] | undefined;
  /** If set, blobs are restored to the node's subfolder of this shared folder instead of the data folder. */
  sharedFolder?: string | undefined;
  /** Further folders over which a node's blobs are spread. They become its storage folders. */
  storageFolders?: readonly string[] | undefined;
  /** Do not restore blobs, because the repository's bucket still has them. */
  skipBucket?: boolean | undefined;
  /** Skip and report damaged files. Damage to the store or the keys still fails the restore. */
  skipDamaged?: boolean | undefined;
  /** Called with each row of the restored store, and the PeerId of its owner. */
  onRow?: ((peerId: string, key: string, value: Uint8Array) => void) | undefined;
}

export interface BackupRestoreResult {
  folder: string;
  snapshot: BackupSnapshot;
  /** Files that were not restored, because the backup lacked them or they were damaged. */
  leftOut: DamagedBackupItem[];
  notes: string[];
}

export async function restoreBackup(
  deps: BackupDeps,
  target: BackupTarget,
  options: BackupRestoreOptions,
): Promise<BackupRestoreResult> {
  const snapshot = await target.unlock(await target.snapshot(await target.choose(options.snapshot)), options.keys);
  const found = Math.max(snapshot.folder.format, snapshot.storeFormat ?? 0);
  if (found > DATA_FOLDER_FORMAT_VERSION) {
    const what = `Snapshot ${snapshot.id} in ${target.path}, of version ${snapshot.version},`;
    throw backupErrors('newer', { what, found, format: DATA_FOLDER_FORMAT_VERSION });
  }
  if (options.skipBucket && snapshot.bucket === 'none') throw backupErrors('no-bucket');
  const { sharedFolder } = options;
  if (sharedFolder !== undefined && !(await stat(sharedFolder).catch(() => undefined))?.isDirectory()) {
    throw sharedBlobFolderErrors('missing', { folder: sharedFolder });
  }
  await assertPathsNotNested(options.folder, target.path);
  if (sharedFolder !== undefined) refuseShareInside(sharedFolder, options.folder);
  let folder: RestoreDestination | undefined;
  try {
    folder = await RestoreDestination.take(deps, options.folder);
    return await new Restore(deps, target, snapshot, folder, options).run();
  } catch (error) {
    // Ignore cleanup errors: a partial folder cannot be started, and the next restore removes it.
    await folder?.abandon().catch(() => {});
    const path = resolve(options.folder);
    if (isCausedByFullDisk(error))
      throw backupErrors(
        'no-room',
        { folder: path, needed: formatBytes(getSnapshotRestoreBytes(snapshot)) },
        { cause: error },
      );
    if (isDomainError(error) || getErrnoCode(error) === undefined) throw error;
    throw dataFolderErrors('unwritable', { folder: path, reason: describeError(error) }, { cause: error });
  }
}

function refuseShareInside(sharedFolder: string, folder: string): void {
  if (`${resolve(sharedFolder)}/`.startsWith(`${resolve(folder)}/`)) {
    throw sharedBlobFolderErrors('in-data-folder', { folder: sharedFolder });
  }
}

/** Returns the process running on a folder. Ignores permission errors, which must not fail a completed restore. */
function runningOn(folder: string) {
  try {
    return DataFolder.running(folder);
  } catch (error) {
    if (isDomainError(error, 'folder/no-permission')) return undefined;
    throw error;
  }
}

class Restore {
  private readonly leftOut: DamagedBackupItem[] = [];
  /** The owner of each named folder that is only read. */
  private readonly otherOwners = new Map<string, string>();

  constructor(
    private readonly deps: BackupDeps,
    private readonly target: BackupTarget,
    private readonly snapshot: BackupSnapshot,
    private readonly folder: RestoreDestination,
    private readonly options: BackupRestoreOptions,
  ) {}

  async run(): Promise<BackupRestoreResult> {
    const { deps, target, snapshot, folder } = this;
    const { sharedFolder, skipBucket, storageFolders: given = [] } = this.options;
    const own = [folder.path, target.path, ...(sharedFolder === undefined ? [] : [resolve(sharedFolder)])];
    const prepared = await prepareRestoredFolders(deps.random, { given, own, peerId: target.info.peerId });
    const added = prepared.map(({ record }) => record);
    const isElsewhere = skipBucket || sharedFolder !== undefined || added.length > 0;
    // Fail early only if the data clearly cannot fit: the store is compressed, and the file system may compress the
    // rest.
    const atLeast = snapshot.files.bytes + (isElsewhere ? 0 : snapshot.blobs.bytes);
    if (deps.disk.freeBytes(folder.path) < atLeast / 2) {
      throw backupErrors('no-room', { folder: folder.path, needed: formatBytes(atLeast) });
    }
    await this.writeStore();
    const links = await this.writeFiles();
    this.writeIdentity();
    const skipped = [...(await this.recordOrigin()), ...(await this.noteMissingSnapshots())];
    const owned: AddedFolderRecord[] = [];
    for (const { record, isNew } of prepared) if (await this.claim(getStorageRoot(record), isNew)) owned.push(record);
    const share = sharedFolder && (await this.prepareShare(sharedFolder));
    if (!skipBucket) await this.writeBlobs(share ?? join(folder.staging, 'blobs'), owned);
    for (const root of [share ?? [], ...owned.map(getStorageRoot)].flat()) await chownAndSyncTree(root, folder.owner);
    if (added.length > 0) updateBlobLocations(folder.staging, { added });
    await this.writeLinks(links);
    await folder.finish();
    return { folder: folder.path, snapshot, leftOut: this.leftOut, notes: [...skipped, ...(await this.notes())] };
  }

  /** Claims a folder that the administrator named, unless the original still exists or runs. Returns whether it did. */
  private async claim(root: string, isNew: boolean): Promise<boolean> {
    const { deps, folder, snapshot } = this;
    const ownership = new StorageOwnership(deps, createFolderClaimSite(root), folder.path, folder.staging);
    const isOwn = await ownership.check({ isHeir: isNew || !(await hasOtherDataFolder(snapshot.path, folder.path)) });
    if (ownership.otherOwner !== undefined) this.otherOwners.set(root, ownership.otherOwner);
    return isOwn;
  }

  /** Returns the node's subfolder of the shared folder, if it may be written. */
  private async prepareShare(sharedFolder: string): Promise<string | undefined> {
    const subfolder = resolve(sharedFolder, `${NODE_BLOB_SUBFOLDER_PREFIX}${this.target.info.peerId}`);
    await createFoldersDurably(subfolder);
    recordBlobFolder(this.folder.staging, subfolder);
    return (await this.claim(subfolder, false)) ? subfolder : undefined;
  }

  private async writeStore(): Promise<void> {
    const { deps, target, snapshot } = this;
    const { store: base, storeChanges: changes } = snapshot.tables;
    const onBytes = createProgressCounter(deps, 'restoring the store', base.bytes + (changes?.bytes ?? 0));
    async function* pages() {
      for (const table of changes === undefined ? [base] : [base, changes]) {
        for await (const rows of readSnapshotTableRows(target, table, BACKUP_TABLE_LABELS.store)) {
          deps.signal.throwIfAborted();
          yield table === changes ? rows.map(fromChangeRow) : rows;
          onBytes(rows.reduce((sum, row) => sum + getEncodedBackupRowSize(row), 0));
        }
      }
    }
    const store = join(this.folder.staging, LEVELDB_FOLDER_NAME);
    await createStoreFromRows(store, pages(), this.options.onRow?.bind(undefined, String(snapshot.folder.peerId)));
    if (snapshot.storeFormat !== undefined) writeDatabaseFormatVersion(store, snapshot.storeFormat);
  }

  /**
   * Restores files and folders, and returns the symbolic links. Links are created last, so that nothing is written
   * through one.
   */
  private writeFiles(): Promise<[path: string, to: string][]> {
    const { deps, target, snapshot, folder } = this;
    const onBytes = createProgressCounter(deps, 'restoring keys, tools and other files', snapshot.files.bytes);
    return withTaskPool(deps.signal, async (begin) => {
      const links: [string, string][] = [];
      for await (const [path, entry] of readSnapshotFileEntries(target, snapshot.tables.files)) {
        const file = join(folder.staging, path);
        await mkdir(dirname(file), { recursive: true, mode: 0o700 });
        if (entry.is === 'link') links.push([path, entry.to]);
        else if (entry.is === 'file') await begin(() => this.writeFile(path, entry, onBytes));
        else {
          await mkdir(file, { recursive: true });
          await chmod(file, entry.mode | 0o700);
        }
      }
      return links;
    });
  }

  private async writeFile(path: string, entry: BackupFileEntry, onBytes: (bytes: number) => void): Promise<void> {
    const { target } = this;
    const file = join(this.folder.staging, path);
    async function* content() {
      for (const hash of entry.pieces) {
        const piece = await target.piece(hash, `the file ${path}`);
        onBytes(piece.length);
        yield piece;
      }
    }
    try {
      await writeSynced(this.deps, file, content());
      await chmod(file, entry.mode);
      await utimes(file, entry.mtimeMs / 1000, entry.mtimeMs / 1000);
    } catch (error) {
      if (KEYS_AND_OPTIONS.test(path) || path === BACKUP_ENCRYPTION_FILE) throw error;
      this.skipIfDamaged(error);
      await rm(file, { force: true });
    }
  }

  private async writeBlobs(first: string, added: readonly AddedFolderRecord[]): Promise<void> {
    const { deps, target, snapshot } = this;
    const lacking = await readBlobsMissingFromBackup(target, snapshot.tables.lacking);
    const onBytes = createProgressCounter(deps, 'restoring user files', snapshot.blobs.bytes);
    await mkdir(join(first, 'tmp'), { recursive: true });
    const choose = added.length > 0 ? await createRestoreChooser(first, added) : () => first;
    await withTaskPool(deps.signal, async (begin) => {
      for await (const ref of readSnapshotBlobRefs(target, snapshot.tables.blobs, snapshot.tables.blobChanges)) {
        await begin(async () => {
          const fileIn = (root: string) => join(root, ref.blob.slice(-2), ref.blob);
          // The blob may already exist in a shared or added folder that survived the loss of the data folder.
          for (const root of [first, ...added.map(getStorageRoot), ...this.otherOwners.keys()])
            if (await fileMatchesBlob(fileIn(root), ref, deps.signal).catch(() => false)) return onBytes(ref.size);
          const blobs = choose(ref);
          const file = fileIn(blobs);
          const reason = lacking.get(target.naming.nameOfBlob(ref.blob));
          // A later backup may have copied a blob that this snapshot lacks.
          if (reason !== undefined && !(await target.hasBlob(ref))) {
            this.leftOut.push({ what: `the user's file ${ref.blob}`, reason: `when the backup was made, ${reason}` });
          } else await this.writeBlob(ref, blobs, file, onBytes).catch((error: unknown) => this.skipIfDamaged(error));
        });
      }
    });
  }

  private async writeBlob(ref: BlobRef, blobs: string, to: string, onBytes: (bytes: number) => void): Promise<void> {
    const { deps, target } = this;
    const what = `the user's file ${ref.blob}`;
    const file = join(blobs, 'tmp', randomHex(deps.random, 12));
    try {
      const content = target.objects.blobs.read(target.naming.nameOfBlob(ref.blob), ref.size);
      if (!(await writeVerifiedBlobFile(deps, ref, content, { file, mode: 0o444, onBytes })))
        throw target.damage(what, BACKUP_CHECKSUM_MISMATCH_REASON);
      await chmod(file, 0o444);
      await mkdir(dirname(to), { recursive: true });
      await rename(file, to);
    } catch (error) {
      await rm(file, { force: true });
      throw error instanceof BackupSourceFileReadError ? target.readError(error, what) : error;
    }
  }

  private async writeLinks(links: readonly (readonly [string, string])[]): Promise<void> {
    for (const [path, to] of links) {
      await symlink(to, join(this.folder.staging, path)).catch((error: unknown) => {
        // The path can exist already: if `uploads` was a link to another disk, it was restored as a folder of pending
        // uploads.
        if (getErrnoCode(error) !== 'EEXIST') throw error;
      });
    }
  }

  /** Records a damaged file as skipped if `skipDamaged` is set, and throws otherwise. */
  private skipIfDamaged(error: unknown): void {
    const damage = extractBackupDamage(error);
    if (!this.options.skipDamaged) throw backupErrors('damaged-file', { target: this.target.path, ...damage });
    this.leftOut.push(damage);
  }

  /**
   * Writes folder.json with a new store id and boot number, as `galaxy-node rejoin` does. Other fields, notably the
   * format, are preserved.
   */
  private writeIdentity(): void {
    const { clock, random } = this.deps;
    const { staging } = this.folder;
    const { id, takenAt, folder } = this.snapshot;
    const write = (fields: object) => writeDurably(staging, 'folder.json', `${JSON.stringify(fields, null, 2)}\n`);
    recordRestore(staging, { snapshot: id, takenAt, restoredAt: Math.floor(clock.now()) });
    recordBackupTarget(staging, this.target.path);
    write(folder);
    const { storeId, boot } = DataFolder.open(staging, this.target.info.kind).beginAnew(
      randomHex(random, 16),
      clock.now(),
    );
    write({ ...folder, storeId, boot, copiedAfter: takenAt });
  }

  /** Records the target, and the snapshots that the folder descends from. Returns a note on those of other copies. */
  private async recordOrigin(): Promise<string[]> {
    const { target, snapshot, folder } = this;
    const all = await listDatedSnapshots(target);
    // The stored form of an encrypted snapshot may name another writer than the decrypted one.
    const stored = all.find(({ id }) => id === snapshot.id) ?? snapshot;
    const ancestry = [
      ...getSnapshotAncestry(snapshot, all),
      ...getSnapshotAncestry(stored, all, snapshot.folder.copiedAfter),
    ];
    recordAncestry(folder.staging, ancestry);
    recordKnownTargets(folder.staging, await describeRestoredTarget(folder.path, target.path));
    const others = all.filter((one) => !isAncestor(one, ancestry)).map(({ id }) => id);
    if (this.options.snapshot !== undefined || others.length === 0) return [];
    return [
      `Another copy of the data folder wrote ${formatSnapshotIds(others)}, and those changes were not restored. If snapshot ${snapshot.id} is from a trial, restore again with --snapshot ${others.at(-1)}.`,
    ];
  }

  private async noteMissingSnapshots(): Promise<string[]> {
    const { target, snapshot } = this;
    const later = listMissingSnapshots(await readTargetContents(target.path)).filter((id) => id > snapshot.id);
    if (this.options.snapshot !== undefined || later.length === 0) return [];
    return [
      `${target.path} lacks ${formatSnapshotIds(later)}, so this is not the newest backup. If the folder is a copy, finish copying it and restore again.`,
    ];
  }

  private async notes(): Promise<string[]> {
    const { takenAt, path, uid, bucket } = this.snapshot;
    const { folder } = this;
    const notes: string[] = [];
    if (this.deps.clock.now() < takenAt - REGISTRATION_CLOCK_SKEW_MS_MAX) {
      notes.push(
        `This machine's clock is earlier than the backup (${formatUtcDateTime(takenAt)}). Correct it before starting, or ids may be reused.`,
      );
    }
    if (uid !== 0 && (await stat(folder.path)).uid === 0) {
      notes.push(`The files belong to root. Give them to the service's user: chown -R USER: ${folder.path}`);
    }
    if (bucket === 'skipped' || this.options.skipBucket)
      notes.push("Users' files were not restored: the bucket has them.");
    for (const [root, owner] of this.otherOwners) {
      notes.push(
        `${root} is only read, because it belongs to ${owner}. If the restored folder replaces that one, run \`galaxy-node storage take-over\`.`,
      );
    }
    const original = path === folder.path ? undefined : runningOn(path);
    if (original !== undefined) {
      notes.push(
        `The original is still running on ${path} (process ${original.pid}). Do not start this copy while it runs.`,
      );
    }
    return notes;
  }
}
