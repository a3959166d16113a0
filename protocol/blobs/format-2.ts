/** What the blobs of format 2 have that version 0.1.0 does not know. */
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { makeFolders, syncPath } from '../runtime/folders.js';
import type { Step } from '../runtime/store/migrations/migration.js';
import { remake, syncIfWhole } from './backlog.js';
import { BYTES_NAMESPACE } from './blob-index.js';
import { systemDisk } from './disk.js';

const DROPPED_AT_ONCE = 1000;

/** After a crash the store may have the only bytes of small blobs, where the older program would not look. */
export const writeOutSmallBlobs: Step = {
  doing: 'writing out small files',
  async run({ store, folder, progress }) {
    const blobs = folder.file('blobs');
    const aside = join(blobs, 'tmp', 'going-back');
    const written: string[] = [];
    const fans = new Set<string>();
    progress(0, 1);
    await rm(aside, { force: true });
    for await (const [blob, bytes] of store.iterate(BYTES_NAMESPACE)) {
      const fan = join(blobs, blob.slice(-2));
      if (fans.size === 0) await makeFolders(dirname(aside));
      if (!fans.has(fan)) await makeFolders(fan);
      fans.add(fan);
      const file = join(fan, blob);
      if (!(await syncIfWhole(file, { blob, size: bytes.length }))) await remake(systemDisk, { file, aside, bytes });
      written.push(blob);
    }
    for (const fan of fans) await syncPath(fan);
    while (written.length > 0) {
      await store.commit(written.splice(0, DROPPED_AT_ONCE).map((key) => ({ ns: BYTES_NAMESPACE, key, delete: true })));
    }
    progress(1, 1);
  },
};
