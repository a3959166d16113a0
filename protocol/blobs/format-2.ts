/** Downgrades blob storage from format 2 to what version 0.1.0 can read. */
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createFoldersDurably, fsyncPath } from '../runtime/folders.js';
import type { MigrationStep } from '../runtime/store/migrations/migration.js';
import { recreateBlobFile, syncAndVerifyFile } from './backlog.js';
import { SMALL_BLOB_CONTENT_DB_NAMESPACE } from './blob-index.js';
import { systemDisk } from './disk.js';

const DELETE_BATCH_SIZE = 1000;

/**
 * Downgrade step that writes small blobs to files. After a crash their only copy may be a store row, which 0.1.0 does
 * not read.
 */
export const smallBlobsToFilesDowngradeStep: MigrationStep = {
  doing: 'writing out small files',
  async run({ store, folder, progress }) {
    const blobs = folder.file('blobs');
    const aside = join(blobs, 'tmp', 'going-back');
    const written: string[] = [];
    const subfolders = new Set<string>();
    progress(0, 1);
    await rm(aside, { force: true });
    for await (const [blob, bytes] of store.iterate(SMALL_BLOB_CONTENT_DB_NAMESPACE)) {
      const subfolder = join(blobs, blob.slice(-2));
      if (subfolders.size === 0) await createFoldersDurably(dirname(aside));
      if (!subfolders.has(subfolder)) await createFoldersDurably(subfolder);
      subfolders.add(subfolder);
      const file = join(subfolder, blob);
      if (!(await syncAndVerifyFile(file, { blob, size: bytes.length })))
        await recreateBlobFile(systemDisk, { file, aside, bytes });
      written.push(blob);
    }
    for (const subfolder of subfolders) await fsyncPath(subfolder);
    while (written.length > 0) {
      await store.commit(
        written.splice(0, DELETE_BATCH_SIZE).map((key) => ({ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key, delete: true })),
      );
    }
    progress(1, 1);
  },
};
