/**
 * Deletes a blob's files in added storage folders. If a folder cannot be written, the deletion is stored and done when
 * it can. Without that row, the file would look like an output whose record a crash has lost, and be indexed again.
 * Stored in `blob-deletion`: FOLDER_ID/BLOB → empty.
 */
import { rm } from 'node:fs/promises';
import type { Clock } from '../runtime/clock.js';
import type { KeyValueWriteOp } from '../runtime/store/store.js';
import type { BlobId } from './blob.js';
import type { BlobIndexDeps } from './blob-index.js';
import { FOREIGN_SHARE_ID, type StorageFolder } from './storage-folder.js';

const NAMESPACE = 'blob-deletion';
const BATCH_SIZE = 1000;

export class PendingDeletions {
  constructor(private readonly deps: { store: BlobIndexDeps['store']; clock: Pick<Clock, 'monotonic'> }) {}

  /** Deletes files of a blob in each of the folders, now or later. */
  async delete(folders: readonly StorageFolder[], id: BlobId, filesIn: (folder: StorageFolder) => string[]) {
    const ops: KeyValueWriteOp[] = [];
    for (const folder of folders) {
      if (folder.use === 'emptied' && folder.isSurplusKnown && !folder.surplus.has(id)) continue;
      if (await this.deleteNow(folder, filesIn(folder)).catch(() => false)) continue;
      folder.surplus.set(id, { since: this.deps.clock.monotonic() });
      ops.push({ ns: NAMESPACE, key: `${folder.id}/${id}`, value: '' });
    }
    if (ops.length > 0) await this.deps.store.commit(ops);
  }

  /** Returns whether the files are gone. On an unmounted disk they only seem to be, so the disk is checked afterwards. */
  async deleteNow(folder: StorageFolder, files: readonly string[]): Promise<boolean> {
    if (!folder.isWritable || (folder.ownership && !(await folder.guard(folder.ownership.check())))) return false;
    for (const file of files) await folder.guard(rm(file, { force: true }));
    await folder.check();
    return folder.isWritable;
  }

  /** Notes the stored deletions as surplus files of the folder. */
  async load(folder: StorageFolder): Promise<void> {
    const range = { gt: `${folder.id}/`, lt: `${folder.id}0` };
    for await (const [key] of this.deps.store.iterate(NAMESPACE, range))
      folder.surplus.set(key.slice(range.gt.length), { since: this.deps.clock.monotonic() });
  }

  /** Does the deletions that a shared folder missed while it belonged to another data folder. Only for startup. */
  async completeInShare(share: StorageFolder, isKnown: (id: BlobId) => boolean): Promise<void> {
    const range = { gt: `${FOREIGN_SHARE_ID}/`, lt: `${FOREIGN_SHARE_ID}0` };
    const done: KeyValueWriteOp[] = [];
    for await (const [key] of this.deps.store.iterate(NAMESPACE, range)) {
      const id = key.slice(range.gt.length);
      if (isKnown(id) || (await this.deleteNow(share, [share.fileOf(id), ...share.remnantsOf(id)])))
        done.push({ ns: NAMESPACE, key, delete: true });
    }
    while (done.length > 0) await this.deps.store.commit(done.splice(0, BATCH_SIZE));
  }

  /** Forgets the stored deletions of blobs that the folder no longer has as surplus. */
  async forget(folder: StorageFolder, ids: readonly BlobId[]): Promise<void> {
    for (let start = 0; start < ids.length; start += BATCH_SIZE) {
      const done = ids.slice(start, start + BATCH_SIZE).filter((id) => !folder.surplus.has(id));
      if (done.length > 0)
        await this.deps.store.commit(done.map((id) => ({ ns: NAMESPACE, key: `${folder.id}/${id}`, delete: true })));
    }
  }
}
