/**
 * Collects the files in a backup target that snapshots refer to. Verification reads these files, and pruning keeps
 * them.
 */
import { isDomainError } from '../../runtime/errors.js';
import { BACKUP_FILE_PIECE_BYTES, type BackupSnapshot } from './snapshot.js';
import {
  BACKUP_TABLE_LABELS,
  readBlobsMissingFromBackup,
  readSnapshotBlobRefs,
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

export class SnapshotReferencedBackupFiles {
  /** The referenced files by name. The map grows with the size of the backup target. */
  readonly all = new Map<string, SnapshotReferencedBackupFile>();
  /** Hashes of the table pieces already scanned. Snapshots share most pieces, so each is read only once. */
  private readonly listed = new Set<string>();

  constructor(
    private readonly target: BackupTarget,
    private readonly signal: AbortSignal,
  ) {}

  /** Adds the files that a snapshot refers to. If a table piece is damaged, adds the rest and returns the reason. */
  async add({ tables }: BackupSnapshot): Promise<string | undefined> {
    const { target, all } = this;
    for (const name of ['store', 'blobs', 'lacking', 'files'] as const) {
      const { pieces, bytes } = tables[name];
      const need: SnapshotReferencedBackupFile = {
        area: 'pieces',
        size: Math.round(bytes / pieces.length),
        what: BACKUP_TABLE_LABELS[name],
      };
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
    for (const hash of tables.blobs.pieces.filter((one) => !this.listed.has(one))) {
      await read(async () => {
        let isWhole = true;
        for await (const { blob, size } of readSnapshotBlobRefs(target, { pieces: [hash] })) {
          if (lacking.has(blob)) isWhole = false;
          else all.set(blob, { area: 'blobs', size, what: `the user's file ${blob}` });
        }
        // Mark a piece of the blob table as scanned only if none of its blobs was skipped: another snapshot that shares
        // the piece may have those blobs.
        if (isWhole) this.listed.add(hash);
      });
    }
    for (const hash of tables.files.pieces.filter((one) => !this.listed.has(one))) {
      await read(async () => {
        for await (const [path, entry] of readSnapshotFileEntries(target, { pieces: [hash] })) {
          if (entry.is !== 'file') continue;
          for (const [index, piece] of entry.pieces.entries()) {
            const size = Math.min(BACKUP_FILE_PIECE_BYTES, entry.size - index * BACKUP_FILE_PIECE_BYTES);
            all.set(piece, { area: 'pieces', size, what: `the file ${path}` });
          }
        }
        this.listed.add(hash);
      });
    }
    return problem;
  }
}
