/** Reads and writes the claim in a folder or a bucket. */
import { open, readdir, readFile, rename, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { wasCopied } from '../../runtime/data-folder.js';
import { fsyncPath } from '../../runtime/folders.js';
import type { ObjectStorageClient } from '../bucket-storage.js';
import { getErrnoCode } from '../disk.js';
import { STORAGE_CLAIM_FILE } from './storage-claim.js';

export interface ClaimSite {
  /** Identifies the storage in the data folder, wherever it is mounted. */
  key: string;
  read(): Promise<string | undefined>;
  write(text: string): Promise<void>;
  /** Whether a data folder that last ran at `time` cannot be using the storage, which has no claim. */
  isUnusedSince(time: number): Promise<boolean>;
  /** The time that a running owner keeps changing. A bucket has none, because it may keep every version of an object. */
  pulse?: { read(): Promise<number>; write(time: number): Promise<void> };
}

export function createFolderClaimSite(root: string): ClaimSite {
  const file = join(root, STORAGE_CLAIM_FILE);
  return {
    key: basename(root),
    read: () =>
      readFile(file, 'utf8').catch((error: unknown) => {
        if (getErrnoCode(error) !== 'ENOENT') throw error;
        return undefined;
      }),
    async write(text) {
      const draft = `${file}.tmp`;
      await rm(draft, { force: true });
      await writeFile(draft, text, { flag: 'wx', mode: 0o644 });
      await utimes(draft, 0, 0);
      await fsyncPath(draft);
      await rename(draft, file);
      await fsyncPath(root);
    },
    async isUnusedSince(time) {
      const found = await stat(root);
      const isCopiedAlong = wasCopied(found) && found.birthtimeMs > time;
      return isCopiedAlong || (await readdir(root)).length === 0;
    },
    pulse: {
      async read() {
        // Opening the file makes NFS ask its server instead of its cache.
        const opened = await open(file, 'r');
        return (await opened.stat().finally(() => opened.close())).mtimeMs;
      },
      write: (time) => utimes(file, time / 1000, time / 1000),
    },
  };
}

export function createBucketClaimSite(bucket: ObjectStorageClient, dataFolder: string, signal: AbortSignal): ClaimSite {
  return {
    key: 'bucket',
    async read() {
      if (!(await bucket.has(STORAGE_CLAIM_FILE, signal))) return undefined;
      const end = (await bucket.size?.(STORAGE_CLAIM_FILE, signal)) ?? 0;
      return Buffer.from(await bucket.read(STORAGE_CLAIM_FILE, { start: 0, end }, signal)).toString('utf8');
    },
    async write(text) {
      const draft = join(dataFolder, `${STORAGE_CLAIM_FILE}.tmp`);
      await writeFile(draft, text);
      await bucket.put(STORAGE_CLAIM_FILE, draft, Buffer.byteLength(text), signal).finally(() => rm(draft));
    },
    async isUnusedSince() {
      for await (const _ of bucket.list(signal)) return false;
      return true;
    },
  };
}
