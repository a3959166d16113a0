/** Searches a stopped program's data folder, or a backup, for texts: in every file and in every row of every store. */
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { readLevelDbLogRecords } from '../../protocol/runtime/store/leveldb-log.js';
import { readLevelDbTableBlocks } from '../../protocol/runtime/store/leveldb-table.js';
import { openOfflineStoreSnapshot, splitStoreRowKey } from '../../protocol/runtime/store/store-snapshots.js';

const ATTEMPTS_MAX = 20;

/** Searches the files' paths and bytes. Gzip files and LevelDB's files are also decoded, which reveals deleted rows. */
export function findTextsInFiles(folder: string, texts: readonly (string | Buffer)[]): string[] {
  for (let attempt = 1; ; attempt++) {
    try {
      return searchFiles(folder, texts);
    } catch (error) {
      // An open store has replaced a table. Its rows are in a file that was not listed, so the search starts again.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

function searchFiles(folder: string, texts: readonly (string | Buffer)[]): string[] {
  return listFiles(folder).flatMap((path) => {
    const stored = readFileSync(path);
    const bytes = Buffer.concat([Buffer.from(path), stored, ...decode(path, stored)]);
    return texts.filter((text) => bytes.includes(text)).map((text) => `${text} in ${relative(folder, path)}`);
  });
}

/** Searches the files, and the rows of all stores below the folder. */
export async function findTextsInDataFolder(folder: string, texts: readonly (string | Buffer)[]): Promise<string[]> {
  const traces = findTextsInFiles(folder, texts);
  for (const marker of listFiles(folder).filter((path) => path.endsWith('/CURRENT'))) {
    // Opening a store rewrites files, so a copy is opened.
    const copy = `${folder}.store-copy`;
    cpSync(dirname(marker), copy, { recursive: true });
    const snapshot = await openOfflineStoreSnapshot(copy);
    for (let rows = await snapshot.next(); rows.length > 0; rows = await snapshot.next()) {
      for (const row of rows) {
        const found = texts.filter((text) => Buffer.concat(row).includes(text));
        traces.push(...found.map((text) => `${text} in a row of ${splitStoreRowKey(row).ns}`));
      }
    }
    await snapshot.close();
    rmSync(copy, { recursive: true });
  }
  return traces;
}

function listFiles(folder: string): string[] {
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

function decode(path: string, bytes: Buffer): Uint8Array[] {
  try {
    if (path.endsWith('.ldb')) return readLevelDbTableBlocks(bytes);
    if (/\/\d+\.log$/.test(path)) return [...readLevelDbLogRecords(bytes)];
    return bytes[0] === 0x1f && bytes[1] === 0x8b ? [gunzipSync(bytes)] : [];
  } catch {
    // A killed program can leave an unfinished file, whose stored bytes are still searched.
    return [];
  }
}
