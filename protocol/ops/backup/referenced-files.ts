/**
 * Collects the files in a backup target that snapshots refer to. Verification reads these files, and pruning keeps
 * them.
 */
import { isDomainError } from '../../runtime/errors.js';
import { BACKUP_FILE_PIECE_BYTES, type BackupSnapshot } from './snapshot.js';
import {
  BACKUP_TABLE_LABELS,
  type BlobListRow,
  listBlobRows,
  readBlobsMissingFromBackup,
  readSnapshotFileEntries,
} from './tables.js';
import type { BackupContentFolder, BackupTarget } from './target.js';

export interface SnapshotReferencedBackupFile {
  area: BackupContentFolder;
  /** Approximate size of the file in bytes. */
  size: number;
  /** Describes what the file belongs to, for messages. */
  what: string;
}

const TABLES = [
  ['store', 'pieces', BACKUP_TABLE_LABELS.store],
  ['storeChanges', 'pieces', BACKUP_TABLE_LABELS.store],
  ['files', 'pieces', BACKUP_TABLE_LABELS.files],
  ['stamps', 'lists', BACKUP_TABLE_LABELS.files],
  ['blobs', 'lists', BACKUP_TABLE_LABELS.blobs],
  ['blobChanges', 'lists', BACKUP_TABLE_LABELS.blobs],
  ['lacking', 'lists', BACKUP_TABLE_LABELS.lacking],
] as const;

export class SnapshotReferencedBackupFiles {
  /** The referenced files by name. The map grows with the size of the backup target. */
  readonly all = new Map<string, SnapshotReferencedBackupFile>();
  /** Hashes of the table pieces already scanned. Snapshots share most pieces, so each is read only once. */
  private readonly listed = new Set<string>();
  /** For each scanned piece of a list of blobs, the rows that no snapshot has needed yet. */
  private readonly unneeded = new Map<string, BlobListRow[]>();

  constructor(
    private readonly target: BackupTarget,
    private readonly signal: AbortSignal,
  ) {}

  /** Adds the files that a snapshot refers to. If a table piece is damaged, adds the rest and returns the reason. */
  async add({ tables }: BackupSnapshot): Promise<string | undefined> {
    const { target, all } = this;
    for (const [name, area, what] of TABLES) {
      const { pieces = [], bytes = 0 } = tables[name] ?? {};
      const need = { area: target.isEncrypted ? area : 'pieces', size: Math.round(bytes / pieces.length), what };
      for (const hash of pieces) all.set(hash, need);
    }
    let problem: string | undefined;
    const read = async (work: () => Promise<void>) => {
      this.signal.throwIfAborted();
      await work().catch((error: unknown) => {
        if (!isDomainError(error, 'backup/damaged')) throw error;
        problem ??= `${error.data.what}: ${error.data.reason}`;
      });
    };
    let lacking = new Map<string, string>();
    await read(async () => {
      lacking = await readBlobsMissingFromBackup(target, tables.lacking);
    });
    // The newest row of a blob counts, so the changes are read backwards.
    const changed = new Set<string>();
    const isSkipped = (name: string) => changed.has(name) || lacking.has(name);
    await read(async () => {
      for (const hash of [...(tables.blobChanges?.pieces ?? [])].reverse())
        await this.addBlobs(hash, isSkipped, changed);
      // Damaged changes end the reading, because the older rows would name blobs that were pruned.
      for (const hash of tables.blobs.pieces) await read(() => this.addBlobs(hash, isSkipped, undefined));
    });
    const [files, reader] =
      tables.stamps && !target.isReadable ? [tables.stamps, target.lists] : [tables.files, target.pieces];
    for (const hash of files.pieces.filter((one) => !this.listed.has(one))) {
      await read(async () => {
        for await (const [path, entry] of readSnapshotFileEntries(reader, { pieces: [hash] })) {
          if (entry.is !== 'file') continue;
          for (const [index, piece] of entry.pieces.entries()) {
            const size = Math.min(BACKUP_FILE_PIECE_BYTES, entry.size - index * BACKUP_FILE_PIECE_BYTES);
            all.set(piece, {
              area: 'pieces',
              size,
              what: target.isReadable ? `the file ${path}` : 'a file of the data folder',
            });
          }
        }
        this.listed.add(hash);
      });
    }
    return problem;
  }

  /** Adds the blobs in one piece of a list, and notes its rows' names in `seen`. */
  private async addBlobs(
    hash: string,
    isSkipped: (name: string) => boolean,
    seen: Set<string> | undefined,
  ): Promise<void> {
    const { target } = this;
    let rows = this.unneeded.get(hash);
    if (rows === undefined) for await (const page of listBlobRows(target, { pieces: [hash] })) rows = page;
    const unneeded: BlobListRow[] = [];
    for (const row of rows ?? []) {
      const [name, size] = row;
      if (size === null || isSkipped(name)) unneeded.push(row);
      else {
        const what = target.isReadable ? `the user's file ${target.naming.blobOfName(name)}` : "a user's file";
        this.all.set(name, { area: 'blobs', size, what });
      }
      seen?.add(name);
    }
    this.unneeded.set(hash, unneeded);
  }
}
