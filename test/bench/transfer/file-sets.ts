/** Creates the files to transfer, and the digests that verify their arrival. */
import { createHash, randomFillSync } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { generateUniqueText } from '../ingest/files.js';

export interface TransferFileSet {
  name: 'large' | 'text' | 'small';
  folder: string;
  files: number;
  bytes: number;
  digest: string;
}

const SMALL_BYTES = 2048;
const MiB = 1024 * 1024;
/** Names of the programs' internal folders, which the digest ignores. */
const NOT_CONTENT = new Set(['tmp', 'partial', 'quarantine', '.stfolder', '.stversions']);

/** Creates one large file of random bytes, which cannot be compressed or deduplicated. */
export async function createLargeFileSet(folder: string, mib: number): Promise<TransferFileSet> {
  await mkdir(folder, { recursive: true });
  const file = await open(join(folder, 'random.bin'), 'w');
  try {
    const block = Buffer.allocUnsafe(MiB);
    for (let written = 0; written < mib; written++) await file.write(randomFillSync(block));
    await file.sync();
  } finally {
    await file.close();
  }
  return { name: 'large', folder, files: 1, bytes: mib * MiB, digest: await hashFolderContents(folder) };
}

/** Creates one large file of plain text. */
export async function createTextFileSet(folder: string, mib: number, kind: 'fastq' | 'vcf'): Promise<TransferFileSet> {
  await mkdir(folder, { recursive: true });
  const path = join(folder, kind);
  await writeFile(path, generateUniqueText(kind, mib * MiB), { flush: true });
  return { name: 'text', folder, files: 1, bytes: (await stat(path)).size, digest: await hashFolderContents(folder) };
}

export async function createSmallFileSet(folder: string, count: number): Promise<TransferFileSet> {
  await mkdir(folder, { recursive: true });
  const block = Buffer.allocUnsafe(SMALL_BYTES);
  for (let index = 0; index < count; index++) {
    await writeFile(join(folder, `${String(index).padStart(6, '0')}.bin`), randomFillSync(block));
  }
  return { name: 'small', folder, files: count, bytes: count * SMALL_BYTES, digest: await hashFolderContents(folder) };
}

/** Hashes the contents of all files under a folder, ignoring their names. */
export async function hashFolderContents(folder: string): Promise<string> {
  const hashes: string[] = [];
  const walk = async (path: string): Promise<void> => {
    for (const entry of await readdir(path, { withFileTypes: true })) {
      const inner = join(path, entry.name);
      if (NOT_CONTENT.has(entry.name)) continue;
      if (entry.isDirectory()) await walk(inner);
      else hashes.push(await hashOf(inner));
    }
  };
  await walk(folder);
  return createHash('sha256').update(hashes.sort().join('\n')).digest('hex');
}

async function hashOf(file: string): Promise<string> {
  const hash = createHash('sha256');
  await pipeline(createReadStream(file, { highWaterMark: MiB }), hash);
  return hash.digest('hex');
}
