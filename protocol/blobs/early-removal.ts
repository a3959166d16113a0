/** What the early deletion of purged blobs needs from a node's blob store, in addition to ordinary removal. */
import type { BlobId, BlobRefWithLastKeptTime, EarlyBlobRemover } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { MISSING_FILE_REASON, type StorageFolderSet } from './folder-set.js';

export interface EarlyBlobRemoverDeps {
  index: BlobIndex;
  keeping: BlobDeletionLock;
  folders: StorageFolderSet;
  /** Like `BlobStore.remove`. It calls `onUnsaved` and continues if the record cannot be deleted for lack of space. */
  remove(
    id: BlobId,
    canDelete: (kept: BlobRefWithLastKeptTime) => Promise<boolean>,
    onUnsaved: (size: number) => void,
  ): Promise<boolean>;
}

export function createEarlyBlobRemover({ index, keeping, folders, remove }: EarlyBlobRemoverDeps): EarlyBlobRemover {
  return {
    findObstacle(id) {
      if (keeping.isHeld) return 'backup';
      const folder = folders.of(id);
      return folder.isWritable && folder.ownership?.otherOwner === undefined ? undefined : 'folder';
    },
    remove: (id, canDelete) =>
      remove(id, canDelete, (size) => index.noteDamage({ id, size, reason: MISSING_FILE_REASON })),
    async *listMissing() {
      for await (const { id, size, reason } of index.listDamaged()) {
        const record = reason === MISSING_FILE_REASON ? await index.records.read(id) : undefined;
        if (record?.state === 'here') yield { blob: id, size, keptAt: record.addedAt };
      }
    },
  };
}
