/**
 * Copies a store's rows to a backup, and lists the blobs that they refer to. A full copy reads every row. An
 * incremental one reuses the previous snapshot's tables, and appends the rows that the change journal names.
 */
import { getSmallBlobIdFromDbKey, parseBlobRecordRow } from '../../blobs/blob-index.js';
import { BLOB_INDEX_DB_NAMESPACE } from '../../blobs/record-table.js';
import { CHANGE_JOURNAL_NAMESPACE, type RawRowChange } from '../../runtime/store/change-journal.js';
import { splitStoreRowKey } from '../../runtime/store/store-snapshots.js';
import { type BackupDeps, createProgressCounter } from './copying.js';
import { withTaskPool } from './pool.js';
import { fromChangeRow, getEncodedBackupRowSize, type Row, TRANSIENT_NAMESPACES } from './rows.js';
import { BACKUP_CHAIN_AGE_MS_MAX, type BackupSnapshot, type BackupSnapshotTable } from './snapshot.js';
import type { BackupSource } from './source.js';
import { BackupTableWriter, BlobListWriter, joinTables, writeSortedTable } from './tables.js';
import type { BackupTarget } from './target.js';

/** A store with fewer rows is always read in full, which takes less time than starting the command. */
export const INCREMENTAL_STORE_ROWS_MIN = 5000;

export type ChainedSnapshot = BackupSnapshot & { chain: NonNullable<BackupSnapshot['chain']> };

export interface CopiedStore {
  tables: Pick<BackupSnapshot['tables'], 'store' | 'blobs' | 'storeChanges' | 'blobChanges'>;
  /** The transient rows at the end of `tables.store`, which the next snapshot must not reuse. */
  tail: BackupSnapshotTable;
}

/** Whether a backup may add its changes to `previous`, if the journal and the target still have what that needs. */
export function canExtendSnapshot(
  previous: BackupSnapshot | undefined,
  { now, storeId, bucket }: { now: number; storeId: string; bucket: BackupSnapshot['bucket'] },
): previous is ChainedSnapshot {
  if (previous?.chain?.storeId !== storeId || previous.bucket !== bucket) return false;
  const { store, storeChanges } = previous.tables;
  // A full copy after this many changes costs no more than twice what the changes did, and keeps restores short.
  if ((storeChanges?.bytes ?? 0) > store.bytes / 2) return false;
  return now >= previous.takenAt && now - previous.chain.fullAt < BACKUP_CHAIN_AGE_MS_MAX;
}

export class StoreCopier {
  /**
   * Content of small blobs that is still in the store, because a power failure may have lost their files. The blob
   * store's backlog limits their number.
   */
  readonly unsynced = new Map<string, Row>();
  private readonly transient = new Map<string, Row>();

  constructor(
    private readonly deps: BackupDeps & { target: BackupTarget; source: BackupSource },
    private readonly options: { skipBucket: boolean },
  ) {}

  copyAll(expectedBytes: number): Promise<CopiedStore> {
    const { target, source, signal } = this.deps;
    const onBytes = createProgressCounter(this.deps, 'copying the store', expectedBytes);
    return withTaskPool(signal, async (begin) => {
      const [store, list] = [new BackupTableWriter(target.pieces, begin), new BlobListWriter(target, begin)];
      for (let rows = await source.rows(); rows.length > 0; rows = await source.rows()) {
        for (const row of rows) {
          const { isCopied, blob } = this.inspect(row);
          if (isCopied) await store.add(row);
          if (blob !== undefined) await list.add(...blob);
        }
        onBytes(rows.reduce((sum, row) => sum + getEncodedBackupRowSize(row), 0));
      }
      const tail = await this.writeTail();
      return { tables: { store: joinTables(await store.end(), tail), blobs: await list.end() }, tail };
    });
  }

  /** Returns undefined if the journal has a gap, or the target has lost a piece of the previous snapshot. */
  async copyChanges({ tables, chain }: ChainedSnapshot): Promise<CopiedStore | undefined> {
    const { target, source, signal } = this.deps;
    const base = {
      pieces: tables.store.pieces.slice(0, tables.store.pieces.length - chain.tail.pieces.length),
      rows: tables.store.rows - chain.tail.rows,
      bytes: tables.store.bytes - chain.tail.bytes,
    };
    for (const piece of joinTables(tables.storeChanges, base).pieces) {
      signal.throwIfAborted();
      if (!(await target.hasPiece(piece))) return undefined;
    }
    const onBytes = createProgressCounter(this.deps, 'copying the store', 0);
    const blobs = new Map<string, number | null>();
    const added = await withTaskPool(signal, async (begin) => {
      const changes = new BackupTableWriter(target.pieces, begin);
      for (
        let rows = await source.changes(chain.cursor);
        rows !== undefined;
        rows = await source.changes(chain.cursor)
      ) {
        if (rows.length === 0) return changes.end();
        for (const row of rows) {
          const { isCopied, blob } = this.inspect(fromChangeRow(row));
          if (isCopied) await changes.add(row);
          if (blob !== undefined) blobs.set(...blob);
        }
        onBytes(rows.reduce((sum, row) => sum + getEncodedBackupRowSize(row), 0));
      }
      return undefined;
    });
    if (added === undefined) return undefined;
    const tail = await this.writeTail();
    const storeChanges = joinTables(tables.storeChanges, added);
    const blobChanges = joinTables(tables.blobChanges, await writeSortedTable(target.lists, blobs, signal));
    return { tables: { store: joinTables(base, tail), blobs: tables.blobs, storeChanges, blobChanges }, tail };
  }

  /** Returns whether a row belongs into the store's table, and its row in the list of blobs. */
  private inspect(row: RawRowChange): { isCopied: boolean; blob?: [name: string, size: number | null] } {
    const [key, value] = row;
    const { skipBucket } = this.options;
    const place = splitStoreRowKey(row);
    if (place.ns === CHANGE_JOURNAL_NAMESPACE) return { isCopied: false };
    if (TRANSIENT_NAMESPACES.includes(place.ns)) {
      if (value === undefined) return { isCopied: false };
      const copy: Row = [new Uint8Array(key), new Uint8Array(value)];
      // Leave out rows that hold a small blob's content: the blob is backed up as a file, like any other.
      const small = skipBucket ? undefined : getSmallBlobIdFromDbKey(place);
      if (small === undefined) this.transient.set(`${place.ns} ${place.key}`, copy);
      else if (!this.deps.source.isRunning) this.unsynced.set(small, copy);
      return { isCopied: false };
    }
    if (skipBucket || place.ns !== BLOB_INDEX_DB_NAMESPACE) return { isCopied: true };
    // List damaged blobs too: the backup target may have the last good copy, which pruning must keep.
    const size = (value && parseBlobRecordRow(place, value)?.size) ?? null;
    return { isCopied: true, blob: [this.deps.target.naming.nameOfBlob(place.key), size] };
  }

  private writeTail(): Promise<BackupSnapshotTable> {
    return withTaskPool(this.deps.signal, async (begin) => {
      const tail = new BackupTableWriter(this.deps.target.pieces, begin);
      for (const row of this.transient.values()) await tail.add(row);
      return tail.end();
    });
  }
}
