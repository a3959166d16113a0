/** Searches a stopped program's data folder for texts, in its files and in its decoded store. */
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { openOfflineStoreSnapshot, splitStoreRowKey } from '../../protocol/runtime/store/store-snapshots.js';

export function findTextsInFiles(folder: string, texts: readonly string[]): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true }).flatMap((entry) => {
    if (!entry.isFile()) return [];
    const path = join(entry.parentPath, entry.name);
    const bytes = Buffer.concat([Buffer.from(path), readFileSync(path)]);
    return texts.filter((text) => bytes.includes(text)).map((text) => `${text} in ${relative(folder, path)}`);
  });
}

export async function findTextsInDataFolder(folder: string, texts: readonly string[]): Promise<string[]> {
  const traces = findTextsInFiles(folder, texts);
  // Opening a store rewrites files, so a copy is opened.
  const copy = `${folder}.store-copy`;
  cpSync(join(folder, 'store'), copy, { recursive: true });
  const snapshot = await openOfflineStoreSnapshot(copy);
  for (let rows = await snapshot.next(); rows.length > 0; rows = await snapshot.next()) {
    for (const row of rows) {
      const found = texts.filter((text) => Buffer.concat(row).includes(text));
      traces.push(...found.map((text) => `${text} in a row of ${splitStoreRowKey(row).ns}`));
    }
  }
  await snapshot.close();
  rmSync(copy, { recursive: true });
  return traces;
}
