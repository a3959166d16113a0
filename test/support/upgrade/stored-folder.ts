/**
 * A stand-alone node's data folder as version 0.1.0 wrote it, kept as one file: its files, the rows of its store, and what its
 * user saw. Its key was made for this file and opens nothing else. `UPDATE_FIXTURE=1` has the upgrade drill write it anew.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { openLevel } from '../../../protocol/runtime/store/store.js';
import type { Belongings } from './user.js';

const FILE = join(packageRoot(), 'test/data/folder-of-format-1.json');
const KEPT = /^(folder\.json|node\.key|sealing\.key|blobs\/.*)$/;

interface StoredFolder {
  user: { name: string; key: string };
  belongings: Belongings;
  /** Both as base64. */
  files: Record<string, string>;
  rows: Record<string, string>;
}

/** Key, with its namespace → value as base64. The store is closed. */
export async function rowsOf(folder: string): Promise<Record<string, string>> {
  const db = await openLevel(join(folder, 'store'));
  try {
    const rows = await db.iterator().all();
    return Object.fromEntries(rows.map(([key, value]) => [key, Buffer.from(value).toString('base64')]));
  } finally {
    await db.close();
  }
}

export async function storeFolder(folder: string, seen: Pick<StoredFolder, 'user' | 'belongings'>): Promise<void> {
  const names = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .filter((name) => KEPT.test(name));
  const files = Object.fromEntries(names.map((name) => [name, readFileSync(join(folder, name), 'base64')]));
  const stored: StoredFolder = { ...seen, files, rows: await rowsOf(folder) };
  writeFileSync(FILE, `${JSON.stringify(stored, null, 1)}\n`);
}

export async function unpackFolder(folder: string): Promise<StoredFolder> {
  const stored = JSON.parse(readFileSync(FILE, 'utf8')) as StoredFolder;
  for (const [name, bytes] of Object.entries(stored.files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), Buffer.from(bytes, 'base64'), { mode: 0o600 });
  }
  const db = await openLevel(join(folder, 'store'));
  const rows = Object.entries(stored.rows);
  await db.batch(rows.map(([key, value]) => ({ type: 'put', key, value: Buffer.from(value, 'base64') })));
  await db.close();
  return stored;
}
