/**
 * Writes one snapshot. It copies the ordinary files, fixes the point in time, re-copies changed files, copies pending
 * uploads, the store and its blobs, and finally commits the snapshot.
 */
import { lstat, readFile, realpath, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, resolve, sep } from 'node:path';
import type { ObjectStorageClient } from '../../blobs/bucket-storage.js';
import { getErrnoCode } from '../../blobs/disk.js';
import { getStorageRoot, listAddedFolders } from '../../blobs/location-file.js';
import { listBlobFolders } from '../../blobs/shared-folder.js';
import type { DataFolder } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { packageVersion } from '../../runtime/package.js';
import { LEVELDB_FOLDER_NAME, readDatabaseFormatVersion } from '../../runtime/store/migrations/store-format.js';
import { keyValueStoreErrors } from '../../runtime/store/store.js';
import { verifyLevelDbTableChecksums } from '../../runtime/store/store-check.js';
import { type BlobCopyDeps, copyMissingBlobs } from './blob-copy.js';
import {
  type BackupDeps,
  BackupSourceFileReadError,
  createProgressCounter,
  type DamagedBackupItem,
} from './copying.js';
import { setDamageMark } from './damage-marks.js';
import { backupErrors } from './errors.js';
import { type BackupEntriesByPath, backUpFile, backUpFolderFiles, listChangedPaths } from './folder-walk.js';
import { PENDING_UPLOAD_FOLDERS } from './layout.js';
import type { BackupPruneResult } from './prune.js';
import { recordJournalPosition } from './record.js';
import { type BackupSnapshot, backupSnapshotSchema } from './snapshot.js';
import type { BackupSource } from './source.js';
import {
  type ChainedSnapshot,
  type CopiedStore,
  canExtendSnapshot,
  INCREMENTAL_STORE_ROWS_MIN,
  StoreCopier,
} from './store-copy.js';
import { readBlobsMissingFromBackup, readSnapshotFileEntries, writeSortedTable } from './tables.js';
import { type BackupTarget, formatTruncatedNameList, tryParseJsonBytes } from './target.js';

import type { TargetSession } from './target-session.js';

/** Maximum number of folder walks after the snapshot point. A file that keeps changing is saved as last read. */
const WALKS_MAX = 4;
/** Incremental backups take turns to check the store's older tables: about this many bytes of rows, or a seventh. */
const CHECKED_STORE_BYTES = 128 * 2 ** 20;
const CHECK_TURNS_MAX = 7;

export interface BackupOptions {
  folder: DataFolder;
  target: string;
  /** The active configuration file, and its standard name inside a data folder. */
  config?: { file: string; name: string } | undefined;
  /** Opens a stopped coordinator's bucket. A running coordinator reads the bucket itself. */
  openBucket?: (() => Promise<ObjectStorageClient | undefined>) | undefined;
  skipBucket?: boolean | undefined;
  /** Read the whole store, even if its changes are known. */
  full?: boolean | undefined;
  /** Ignore the data folder's setting for encryption. */
  unencrypted?: boolean | undefined;
  /** If set, prune to this many snapshots after the backup. */
  keep?: number | undefined;
  /** Snapshots that the pruning removes as well, whichever copy of the data folder wrote them. */
  alsoRemove: readonly number[] | undefined;
  /** Go on although the target has vanished or is incomplete. */
  acceptsTarget: boolean | undefined;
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
  /** The public key that the backup is encrypted to, if any. */
  recipient: string | null;
  pruned: BackupPruneResult | null;
  notes: string[];
}

export class SnapshotWriter {
  private readonly notes: string[] = [];
  private readonly checkedTables = new Set<number>();
  private readonly target: BackupTarget;
  private newestTable = 0;

  constructor(
    private readonly deps: BackupDeps,
    private readonly session: TargetSession,
    private readonly source: BackupSource,
    private readonly options: BackupOptions,
  ) {
    this.target = session.target;
  }

  async run(): Promise<BackupResult> {
    const { target, session, source } = this;
    const { folder, skipBucket = false } = this.options;
    if (skipBucket && source.fromBucket === undefined) throw backupErrors('no-bucket');
    // A missing shared folder fails the backup before any work.
    await listBlobFolders(folder.path);
    const lastId = session.previousId;
    const before = await this.loadPrevious(lastId);
    const { storeId } = folder.info;
    const bucket = source.fromBucket === undefined ? 'none' : skipBucket ? 'skipped' : 'copied';
    const previous = this.options.full ? undefined : before.snapshot;
    const base = canExtendSnapshot(previous, { now: this.deps.clock.now(), storeId, bucket }) ? previous : undefined;
    await this.checkStore(base);
    const { takenAt, cursor, entries } = await this.copyFiles({
      get: (path) => before.entries.get(target.naming.blind(path)),
    });
    const { tables, tail, blobs, lacking } = await this.copyData(
      cursor && base,
      before.snapshot?.tables.store.bytes ?? 0,
      { id: lastId, lacking: before.lacking },
    );
    const fullAt = base && tables.storeChanges ? base.chain.fullAt : takenAt;
    const isChained = cursor !== undefined && tables.store.rows >= INCREMENTAL_STORE_ROWS_MIN;
    const isDiskAway = lacking.size > 0 && (await this.noteMissingFolders());
    const sizes = [...entries.values()].flatMap((entry) => (entry.is === 'file' ? [entry.size] : []));
    const lists = await this.writeLists(lacking, entries);
    const content: BackupSnapshot = {
      id: session.nextId,
      takenAt,
      version: packageVersion(),
      wasRunning: source.isRunning,
      path: folder.path,
      uid: (await stat(folder.path)).uid,
      // Read before `folder.json`, which a running program raises first, so that the store is never the newer one.
      storeFormat: readDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME)),
      folder: backupSnapshotSchema.shape.folder.parse(tryParseJsonBytes(await readFile(folder.file('folder.json')))),
      bucket,
      tables: { ...tables, ...lists },
      chain: isChained ? { fullAt, storeId, cursor, checkedTable: this.newestTable, tail } : undefined,
      blobs,
      files: { files: sizes.length, bytes: sizes.reduce((sum, size) => sum + size, 0) },
      copied: { ...target.copied },
    };
    await source.confirm();
    // The id may be that of a damaged snapshot which was removed by hand.
    await setDamageMark(target, content.id, false);
    const snapshot = await session.commit(content);
    try {
      recordJournalPosition(folder.path, snapshot, before.snapshot);
    } catch (error) {
      this.notes.push(`The next backup may have to read the whole database: ${describeError(error)}`);
    }
    return {
      snapshot,
      lacking: [...lacking].map(([blob, reason]) => ({ what: `the user's file ${blob}`, reason })),
      // A permanently lost file must not fail every later backup.
      isGood: !isDiskAway && [...lacking.keys()].every((blob) => before.lacking.has(target.naming.nameOfBlob(blob))),
      recipient: target.info.encryption?.recipient ?? null,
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
      const snapshot = await target.snapshot(id);
      const { stamps, files, lacking } = snapshot.tables;
      for await (const pair of readSnapshotFileEntries(target.lists, stamps ?? files)) entries.set(...pair);
      return { entries, lacking: await readBlobsMissingFromBackup(target, lacking), snapshot };
    } catch (error) {
      if (!isDomainError(error, 'backup/damaged')) throw error;
      return { entries, lacking: new Map<string, string>(), snapshot: undefined };
    }
  }

  /**
   * Verifies the store's block checksums. The database would return corrupt bytes unnoticed, and the backup would hash
   * them as valid. A backup that adds to `base` reads rows only from newer tables, and checks a share of the others.
   */
  private async checkStore(base: ChainedSnapshot | undefined): Promise<void> {
    const turns = Math.min(CHECK_TURNS_MAX, Math.ceil((base?.tables.store.bytes ?? 1) / CHECKED_STORE_BYTES));
    const isDue = (table: number) => {
      this.newestTable = Math.max(this.newestTable, table);
      if (this.checkedTables.has(table)) return false;
      if (base && table <= base.chain.checkedTable && table % turns !== base.id % turns) return false;
      this.checkedTables.add(table);
      return true;
    };
    const folder = this.options.folder.file('store');
    const onBytes = createProgressCounter(this.deps, 'checking the store', 0);
    const reason = await verifyLevelDbTableChecksums(folder, this.deps.signal, onBytes, isDue).catch(
      (cause: unknown) => {
        throw this.deps.signal.aborted ? cause : new BackupSourceFileReadError(folder, cause);
      },
    );
    if (reason !== undefined) throw keyValueStoreErrors('damaged', { folder, reason });
  }

  private async copyFiles(known: Pick<BackupEntriesByPath, 'get'>) {
    const { deps, target, notes } = this;
    const onBytes = createProgressCounter(deps, 'copying keys, tools and other files', 0);
    const root = this.options.folder.path;
    let entries = await backUpFolderFiles(deps, target, { root, from: [''], known, onBytes });
    const { takenAt, underWay, cursor } = await this.source.freeze().catch((cause: unknown) => {
      const isLocal = target.isEncrypted && !this.source.isRunning && !isDomainError(cause) && getErrnoCode(cause);
      throw isLocal ? backupErrors('no-scratch', { folder: tmpdir(), reason: describeError(cause) }, { cause }) : cause;
    });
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
    return { takenAt, cursor, entries };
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

  /** Copies the store and its blobs: as changes to `base` if possible, and otherwise in full. */
  private async copyData(base: ChainedSnapshot | undefined, expectedBytes: number, previous: BlobCopyDeps['previous']) {
    const { folder, skipBucket = false } = this.options;
    const deps = { ...this.deps, target: this.target, source: this.source, previous };
    const store = new StoreCopier(deps, { skipBucket });
    const addBlobs = async (copied: CopiedStore) => {
      // The folders are listed after the records, so that a storage folder which was added meanwhile is included.
      const folders = await listBlobFolders(folder.path);
      return { ...copied, ...(await copyMissingBlobs({ ...deps, folders, unsynced: store.unsynced }, copied.tables)) };
    };
    try {
      const changes = base && (await store.copyChanges(base));
      if (changes !== undefined) return await addBlobs(changes);
    } catch (error) {
      if (!isDomainError(error, 'backup/damaged')) throw error;
      this.notes.push('The previous snapshot is damaged, so this is a full backup. Run `backup verify`.');
    }
    await this.checkStore(undefined);
    return addBlobs(await store.copyAll(expectedBytes));
  }

  private async writeLists(lacking: ReadonlyMap<string, string>, entries: BackupEntriesByPath) {
    const { lists, pieces, naming, isEncrypted } = this.target;
    const { signal } = this.deps;
    const reasons = new Map<string, string>();
    // A reason can contain the blob's path.
    for (const [blob, reason] of lacking)
      reasons.set(naming.nameOfBlob(blob), isEncrypted ? 'the file was missing or damaged' : reason);
    const tables = {
      lacking: await writeSortedTable(lists, reasons, signal),
      files: await writeSortedTable(pieces, entries, signal),
    };
    if (!isEncrypted) return tables;
    const stamps: BackupEntriesByPath = new Map();
    for (const [path, entry] of entries)
      if (entry.is === 'file') stamps.set(naming.blind(path), { ...entry, mode: 0, mtimeMs: 0 });
    return { ...tables, stamps: await writeSortedTable(lists, stamps, signal) };
  }
}
