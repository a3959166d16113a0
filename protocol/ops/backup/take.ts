/**
 * This folder implements incremental backup and restore of a data folder. This file creates a backup. It copies the
 * ordinary files, takes the snapshot, re-copies changed files, copies pending uploads, the store and its blobs, and
 * finally commits the snapshot. See docs/design/decisions/041-backups.md.
 */
import { lstat, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve, sep } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { getSmallBlobIdFromDbKey, parseBlobRecordRow } from '../../blobs/blob-index.js';
import type { ObjectStorageClient } from '../../blobs/bucket-storage.js';
import { getStorageRoot, listAddedFolders } from '../../blobs/location-file.js';
import { listBlobFolders } from '../../blobs/shared-folder.js';
import { DataFolder } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { packageVersion } from '../../runtime/package.js';
import { isMigrationRollbackInProgress } from '../../runtime/store/migrations/rollback-copy.js';
import {
  LEVELDB_FOLDER_NAME,
  readDatabaseFormatVersion,
  readFormatVersions,
} from '../../runtime/store/migrations/store-format.js';
import { keyValueStoreErrors } from '../../runtime/store/store.js';
import { verifyLevelDbTableChecksums } from '../../runtime/store/store-check.js';
import { splitStoreRowKey } from '../../runtime/store/store-snapshots.js';
import { BLOB_CHUNK_BYTES } from '../../wire/limits.js';
import {
  BACKUP_CHECKSUM_MISMATCH_REASON,
  type BackupDeps,
  BackupSourceFileReadError,
  createProgressCounter,
  type DamagedBackupItem,
  readFileInPieces,
} from './copying.js';
import { backupErrors } from './errors.js';
import { type BackupEntriesByPath, backUpFile, backUpFolderFiles, listChangedPaths } from './folder-walk.js';
import { PENDING_UPLOAD_FOLDERS } from './layout.js';
import { withTaskPool } from './pool.js';
import { type BackupPruneResult, pruneBackups } from './prune.js';
import { recordBackupTarget } from './record.js';
import { getEncodedBackupRowSize } from './rows.js';
import { openOnlineBackupSource } from './running-source.js';
import {
  type BackupSnapshot,
  type BackupSnapshotTable,
  backupSnapshotSchema,
  type FileCountAndSize,
} from './snapshot.js';
import { type BackupSource, readBackupSourceInRanges } from './source.js';
import { createOfflineBackupSource } from './stopped-source.js';
import {
  BackupTableWriter,
  readBlobsMissingFromBackup,
  readSnapshotBlobRefs,
  readSnapshotFileEntries,
} from './tables.js';
import { BackupTarget, formatTruncatedNameList, toBackupTargetError, tryParseJsonBytes } from './target.js';

/** Maximum number of folder walks after the snapshot point. A file that keeps changing is saved as last read. */
const WALKS_MAX = 4;
/** With more new files than this, they are looked for a second time instead of being listed in memory. */
const WANTED_BLOBS_MAX = 500_000;

export interface BackupOptions {
  folder: DataFolder;
  target: string;
  /** The active configuration file, and its standard name inside a data folder. */
  config?: { file: string; name: string } | undefined;
  /** Opens a stopped coordinator's bucket. A running coordinator reads the bucket itself. */
  openBucket?: (() => Promise<ObjectStorageClient | undefined>) | undefined;
  skipBucket?: boolean | undefined;
  /** If set, prune to this many snapshots after the backup. */
  keep?: number | undefined;
}

export interface BackupResult {
  snapshot: BackupSnapshot;
  /** Blobs that the store refers to but that could not be read. */
  lacking: DamagedBackupItem[];
  /**
   * Whether the backup counts as successful. False if a blob could not be copied, unless it was already missing from
   * the previous backup.
   */
  isGood: boolean;
  pruned: BackupPruneResult | null;
  notes: string[];
}

export async function takeBackup(deps: BackupDeps, options: BackupOptions): Promise<BackupResult> {
  const { folder, keep } = options;
  let target: BackupTarget | undefined;
  try {
    await assertPathsNotNested(options.target, folder.path);
    target = await BackupTarget.prepare(deps, options.target, folder.info);
    await target.take('write');
    const notes = hideFromJobs(folder, target);
    const result = await withSource(deps, target, options);
    result.notes.push(...notes);
    if (!(await target.isPrivate())) {
      result.notes.push(
        `Other users can read ${target.path}, which holds private keys, because its file system does not support permissions.`,
      );
    }
    // Do not prune after finding new damage: older snapshots may hold the last good copy.
    return keep === undefined || !result.isGood
      ? result
      : { ...result, pruned: await pruneBackups(deps, target, keep) };
  } catch (error) {
    if (!(error instanceof BackupSourceFileReadError)) throw toBackupTargetError(options.target, error);
    throw backupErrors('unreadable', { file: error.file, reason: error.message }, { cause: error });
  } finally {
    await target?.release();
  }
}

/**
 * Records the backup target's path, before any secret key is copied there, so that the node hides it from jobs. A
 * failure only returns a warning, because a full or read-only data folder must still be backed up.
 */
function hideFromJobs(folder: BackupOptions['folder'], target: BackupTarget): string[] {
  try {
    if (folder.info.kind === 'node') recordBackupTarget(folder.path, target.path);
    return [];
  } catch (error) {
    return [`Add ${target.path} to jobs.hidden, because the node could not record it: ${describeError(error)}`];
  }
}

/**
 * Checks that neither path is inside the other. The paths need not exist.
 * @throws `backup/in-data-folder`
 */
export async function assertPathsNotNested(one: string, other: string): Promise<void> {
  const [inner = '', outer = ''] = [await realPathOf(one), await realPathOf(other)].sort((a, b) => b.length - a.length);
  if (`${inner}${sep}`.startsWith(`${outer}${sep}`)) throw backupErrors('in-data-folder', { inner, outer });
}

async function realPathOf(path: string): Promise<string> {
  const full = resolve(path);
  return realpath(full).catch(async () => join(await realPathOf(dirname(full)), basename(full)));
}

async function withSource(deps: BackupDeps, target: BackupTarget, options: BackupOptions): Promise<BackupResult> {
  const { folder } = options;
  const running = DataFolder.running(folder.path);
  if (running !== undefined && running.control === undefined) {
    throw backupErrors('starting', { folder: folder.path, pid: running.pid });
  }
  if (isMigrationRollbackInProgress(folder)) throw backupErrors('half-a-store', { folder: folder.path });
  // Throws for a store of a newer format, in which this version might miss references to files.
  readFormatVersions(folder);
  const source = running
    ? await openOnlineBackupSource(deps, folder.path)
    : createOfflineBackupSource(deps, {
        folder,
        scratch: await target.scratch(),
        bucket: await options.openBucket?.(),
      });
  let result: BackupResult;
  try {
    const signal = AbortSignal.any([deps.signal, source.signal]);
    result = await new Backup({ ...deps, signal }, target, source, options).run();
  } catch (error) {
    // If the server started or exited during the backup, report that as the root cause.
    const cause = deps.signal.aborted ? undefined : await source.confirm().catch((why: unknown) => why);
    await source.close(false).catch(() => {});
    throw isDomainError(cause, 'backup/broken-off') ? cause : error;
  }
  await source.close(result.isGood).catch((error: unknown) => {
    result.notes.push(`The backup is complete, but \`status\` will not show its time: ${describeError(error)}`);
  });
  return result;
}

class Backup {
  private readonly notes: string[] = [];
  /**
   * Content of small blobs that is still in the store, because a power failure may have lost their files. The blob
   * store's backlog limits their number.
   */
  private readonly unsynced = new Map<string, Uint8Array>();

  constructor(
    private readonly deps: BackupDeps,
    private readonly target: BackupTarget,
    private readonly source: BackupSource,
    private readonly options: BackupOptions,
  ) {}

  async run(): Promise<BackupResult> {
    const { target, source } = this;
    const { folder, skipBucket = false } = this.options;
    if (skipBucket && source.fromBucket === undefined) throw backupErrors('no-bucket');
    // A missing shared folder fails the backup before any work.
    await listBlobFolders(folder.path);
    const lastId = (await target.ids()).at(-1) ?? 0;
    const before = await this.loadPrevious(lastId);
    await this.checkStore();
    const { takenAt, entries } = await this.copyFiles(before.entries);
    const { blobs, ...tables } = await this.copyStore(before.storeBytes);
    // The folders are listed after the records, so that a storage folder which was added meanwhile is included.
    const lacking = await this.copyBlobs(tables.list, blobs, await listBlobFolders(folder.path));
    const isDiskAway = lacking.size > 0 && (await this.noteMissingFolders());
    const sizes = [...entries.values()].flatMap((entry) => (entry.is === 'file' ? [entry.size] : []));
    const lists = { lacking: await this.list(lacking), files: await this.list(entries) };
    const snapshot: BackupSnapshot = {
      id: lastId + 1,
      takenAt,
      version: packageVersion(),
      wasRunning: source.isRunning,
      path: folder.path,
      uid: (await stat(folder.path)).uid,
      folder: backupSnapshotSchema.shape.folder.parse(tryParseJsonBytes(await readFile(folder.file('folder.json')))),
      storeFormat: readDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME)),
      bucket: source.fromBucket === undefined ? 'none' : skipBucket ? 'skipped' : 'copied',
      tables: { store: tables.store, blobs: tables.list, ...lists },
      blobs,
      files: { files: sizes.length, bytes: sizes.reduce((sum, size) => sum + size, 0) },
      copied: { ...target.copied },
    };
    await source.confirm();
    await target.commit(snapshot);
    return {
      snapshot,
      lacking: [...lacking].map(([blob, reason]) => ({ what: `the user's file ${blob}`, reason })),
      // A permanently lost file must not fail every later backup.
      isGood: !isDiskAway && [...lacking.keys()].every((blob) => before.lacking.has(blob)),
      pruned: null,
      notes: this.notes,
    };
  }

  /** Returns whether a storage folder is missing. Its files are not lost, so no backup without them is good. */
  private async noteMissingFolders(): Promise<boolean> {
    const before = this.notes.length;
    for (const added of listAddedFolders(this.options.folder.path)) {
      if (added.use !== 'emptied' && !(await stat(getStorageRoot(added)).catch(() => false)))
        this.notes.push(`The storage folder ${added.path} is missing. Mount its disk, and back up again.`);
    }
    return this.notes.length > before;
  }

  /** Loads the previous snapshot's entries. They are only an optimisation, so a damaged snapshot is ignored. */
  private async loadPrevious(id: number) {
    const { target } = this;
    const entries: BackupEntriesByPath = new Map();
    try {
      const { tables } = await target.snapshot(id);
      for await (const pair of readSnapshotFileEntries(target, tables.files)) entries.set(...pair);
      return {
        entries,
        lacking: await readBlobsMissingFromBackup(target, tables.lacking),
        storeBytes: tables.store.bytes,
      };
    } catch (error) {
      if (!isDomainError(error, 'backup/damaged')) throw error;
      return { entries, lacking: new Map<string, string>(), storeBytes: 0 };
    }
  }

  /**
   * Verifies the store's block checksums. The database would return corrupt bytes unnoticed, and the backup would hash
   * them as valid.
   */
  private async checkStore(): Promise<void> {
    const folder = this.options.folder.file('store');
    const onBytes = createProgressCounter(this.deps, 'checking the store', 0);
    const reason = await verifyLevelDbTableChecksums(folder, this.deps.signal, onBytes).catch((cause: unknown) => {
      throw this.deps.signal.aborted ? cause : new BackupSourceFileReadError(folder, cause);
    });
    if (reason !== undefined) throw keyValueStoreErrors('damaged', { folder, reason });
  }

  private async copyFiles(known: BackupEntriesByPath): Promise<{ takenAt: number; entries: BackupEntriesByPath }> {
    const { deps, target, notes } = this;
    const onBytes = createProgressCounter(deps, 'copying keys, tools and other files', 0);
    const root = this.options.folder.path;
    let entries = await backUpFolderFiles(deps, target, { root, from: [''], known, onBytes });
    const { takenAt, underWay } = await this.source.freeze();
    for (let walks = 1; ; walks++) {
      const last = entries;
      entries = await backUpFolderFiles(deps, target, { root, from: [''], known: last, onBytes });
      const changed = listChangedPaths(last, entries);
      if (changed.length === 0) break;
      if (walks < WALKS_MAX) continue;
      notes.push(
        `These files kept changing, and were saved as they were last read: ${formatTruncatedNameList(changed)}.`,
      );
      break;
    }
    for (const pair of await backUpFolderFiles(deps, target, {
      root: underWay,
      from: PENDING_UPLOAD_FOLDERS,
      known,
      onBytes,
    })) {
      entries.set(...pair);
    }
    await this.addConfig(entries, onBytes);
    const links = [...entries].flatMap(([path, entry]) => {
      const isOutside = entry.is === 'link' && !resolve(root, dirname(path), entry.to).startsWith(`${root}${sep}`);
      return isOutside ? [path] : [];
    });
    if (links.length > 0) {
      notes.push(
        `These symbolic links lead out of the data folder; what they point to is not in the backup: ${formatTruncatedNameList(links)}.`,
      );
    }
    return { takenAt, entries };
  }

  /** Adds an external configuration file, so that it is restored into the data folder and found without --config. */
  private async addConfig(entries: BackupEntriesByPath, onBytes: (bytes: number) => void): Promise<void> {
    const { config, folder } = this.options;
    if (config === undefined || resolve(config.file) === folder.file(config.name)) return;
    const file = await realpath(config.file);
    const entry = await backUpFile(
      this.deps,
      this.target,
      { file, found: await lstat(file, { bigint: true }) },
      onBytes,
    );
    if (entry === undefined) return;
    const unused = entries.get(config.name);
    if (unused !== undefined) entries.set(`${config.name}.unused`, unused);
    entries.set(config.name, entry);
  }

  private copyStore(
    bytesBefore: number,
  ): Promise<{ store: BackupSnapshotTable; list: BackupSnapshotTable; blobs: FileCountAndSize }> {
    const { deps, target, source } = this;
    const onBytes = createProgressCounter(deps, 'copying the store', bytesBefore);
    return withTaskPool(deps.signal, async (begin) => {
      const [store, list] = [new BackupTableWriter(target, begin), new BackupTableWriter(target, begin)];
      const blobs: FileCountAndSize = { files: 0, bytes: 0 };
      for (let rows = await source.rows(); rows.length > 0; rows = await source.rows()) {
        for (const row of rows) {
          const place = splitStoreRowKey(row);
          // Leave out rows that hold a small blob's content: the blob is backed up as a file, like any other.
          const small = this.options.skipBucket ? undefined : getSmallBlobIdFromDbKey(place);
          if (small === undefined) await store.add(row);
          else if (!source.isRunning) this.unsynced.set(small, new Uint8Array(row[1]));
          // List damaged blobs too: the backup target may have the last good copy, which pruning must keep.
          const ref = this.options.skipBucket ? undefined : parseBlobRecordRow(place, row[1]);
          if (ref === undefined) continue;
          await list.addJson(ref.blob, ref.size);
          blobs.files += 1;
          blobs.bytes += ref.size;
        }
        onBytes(rows.reduce((sum, row) => sum + getEncodedBackupRowSize(row), 0));
      }
      return { store: await store.end(), list: await list.end(), blobs };
    });
  }

  /** Copies new blobs to the target. Returns those that could not be read, each with the reason. */
  private async copyBlobs(
    list: BackupSnapshotTable,
    all: FileCountAndSize,
    folders: readonly string[],
  ): Promise<Map<string, string>> {
    const { deps, target } = this;
    const lacking = new Map<string, string>();
    // Find the missing blobs first, so that the time estimate covers only the data to be copied.
    const wanted: BlobRef[] = [];
    const missing: FileCountAndSize = { files: 0, bytes: 0 };
    const onChecked = createProgressCounter(deps, 'looking for new user files', all.bytes);
    await withTaskPool(deps.signal, async (begin) => {
      for await (const ref of readSnapshotBlobRefs(target, list)) {
        await begin(async () => {
          if (!(await target.hasBlob(ref))) {
            missing.files += 1;
            missing.bytes += ref.size;
            if (wanted.length < WANTED_BLOBS_MAX) wanted.push(ref);
          }
          onChecked(ref.size);
        });
      }
    });
    const { bytes } = missing;
    const isListed = wanted.length === missing.files;
    const onBytes = bytes === 0 ? () => {} : createProgressCounter(deps, 'copying new user files', bytes);
    await withTaskPool(deps.signal, async (begin) => {
      for await (const ref of isListed ? wanted : readSnapshotBlobRefs(target, list)) {
        await begin(async () => {
          if (!isListed && (await target.hasBlob(ref))) return;
          const reason = await this.copyBlob(ref, folders, onBytes);
          if (reason !== undefined) lacking.set(ref.blob, reason);
        });
      }
    });
    return lacking;
  }

  /** Copies a blob from the first location that has it intact. Returns the reason if none does. */
  private async copyBlob(ref: BlobRef, folders: readonly string[], onBytes: (bytes: number) => void) {
    const { fromBucket } = this.source;
    const unsynced = this.unsynced.get(ref.blob);
    const readers: (() => AsyncIterable<Uint8Array>)[] = [
      ...folders.map((folder) => () => readFileInPieces(join(folder, ref.blob.slice(-2), ref.blob), BLOB_CHUNK_BYTES)),
      ...(fromBucket === undefined ? [] : [() => fromBucket(ref)]),
      ...(unsynced === undefined
        ? []
        : [() => readBackupSourceInRanges(ref.size, async ({ start, end }) => unsynced.subarray(start, end))]),
    ];
    let reason = 'the file is missing';
    for (const content of readers) {
      try {
        if (await this.target.putBlob(ref, content(), onBytes)) return undefined;
        reason = BACKUP_CHECKSUM_MISMATCH_REASON;
      } catch (error) {
        if (error instanceof BackupSourceFileReadError && error.isDamage) {
          if (error.errno !== 'ENOENT') reason = error.message;
        } else if (!isDomainError(error, 'blobs/damaged') && !isDomainError(error, 'blobs/not-found')) throw error;
      }
    }
    return reason;
  }

  private list(values: ReadonlyMap<string, unknown>): Promise<BackupSnapshotTable> {
    return withTaskPool(this.deps.signal, async (begin) => {
      const table = new BackupTableWriter(this.target, begin);
      for (const key of [...values.keys()].sort()) await table.addJson(key, values.get(key));
      return table.end();
    });
  }
}
