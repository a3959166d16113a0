/** Inspects blob files on disk, so that checks do not rely on what a node reports about its copies. */
import { createHash, randomFillSync } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';

const UNFINISHED_FOLDERS = /\/(tmp|partial|quarantine)(\/|$)/;

export async function sha256OfFile(file: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}

/** Returns the SHA-256 of every complete blob in a data folder. */
export async function hashBlobFiles(dataFolder: string): Promise<Set<string>> {
  const found = new Set<string>();
  for (const path of await listBlobFiles(dataFolder)) found.add(await sha256OfFile(path));
  return found;
}

/** Deletes a blob's file to simulate disk failure. */
export async function simulateBlobFileLoss(dataFolder: string, sha256: string): Promise<void> {
  for (const path of await listBlobFiles(dataFolder))
    if ((await sha256OfFile(path)) === sha256) await rm(path, { force: true });
}

/**
 * Lists the blob files in a data folder. Temporary, partial and quarantined files are included only with `unfinished`.
 */
export async function listBlobFiles(dataFolder: string, { unfinished = false } = {}): Promise<string[]> {
  const blobs = join(dataFolder, 'blobs');
  const entries = await readdir(blobs, { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile() && (unfinished || !UNFINISHED_FOLDERS.test(entry.parentPath.slice(blobs.length))))
    .map((entry) => join(entry.parentPath, entry.name));
}

/** Writes a file of random bytes, which cannot be deduplicated or compressed. */
export async function writeRandomFile(file: string, bytes: number): Promise<void> {
  const chunk = Buffer.alloc(1 << 20);
  function* pieces() {
    for (let left = bytes; left > 0; left -= chunk.length) {
      randomFillSync(chunk);
      yield Buffer.from(chunk.subarray(0, Math.min(left, chunk.length)));
    }
  }
  await pipeline(Readable.from(pieces()), createWriteStream(file));
}
