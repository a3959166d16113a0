/**
 * A standalone node's data folder from version 0.1.0, stored as one fixture file with its files, store rows and
 * expected user data. Its key is used nowhere else. With `UPDATE_FIXTURE=1` the upgrade test regenerates it.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { decodeAccountLogEntry } from '../../../protocol/log/segment.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { openLevel } from '../../../protocol/runtime/store/store.js';
import type { UserDataSnapshot } from './user.js';

const FILE = join(packageRoot(), 'test/data/folder-of-format-1.json');
const SAVED_FILES = /^(folder\.json|node\.key|sealing\.key|blobs\/.*)$/;
/** A stored log entry is preceded by its hash. */
const ENTRY_HASH_BYTES = 32;

interface StoredFolder {
  user: { name: string; key: string };
  belongings: UserDataSnapshot;
  /** File contents by path, in base64. `rows` is encoded the same way. */
  files: Record<string, string>;
  rows: Record<string, string>;
}

/** Reads all rows of a store that is not in use, as base64 values by namespaced key. */
export async function readAllStoreRows(folder: string): Promise<Record<string, string>> {
  const db = await openLevel(join(folder, 'store'));
  try {
    const rows = await db.iterator().all();
    return Object.fromEntries(rows.map(([key, value]) => [key, Buffer.from(value).toString('base64')]));
  } finally {
    await db.close();
  }
}

/** Reads the entries of all account logs in a store that is not in use. */
export async function readStoredEntries(folder: string): Promise<DraftLogEntry[]> {
  const anySegment = { account: '', epoch: 0, writer: '' };
  return Object.entries(await readAllStoreRows(folder))
    .filter(([key]) => key.startsWith(`${ACCOUNT_LOG_DB_NAMESPACES.entry}\0`))
    .map(([, row]) => decodeAccountLogEntry(anySegment, Buffer.from(row, 'base64').subarray(ENTRY_HASH_BYTES)));
}

export async function saveFolderFixture(
  folder: string,
  seen: Pick<StoredFolder, 'user' | 'belongings'>,
): Promise<void> {
  const names = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .filter((name) => SAVED_FILES.test(name));
  const files = Object.fromEntries(names.map((name) => [name, readFileSync(join(folder, name), 'base64')]));
  const stored: StoredFolder = { ...seen, files, rows: await readAllStoreRows(folder) };
  writeFileSync(FILE, `${JSON.stringify(stored, null, 1)}\n`);
}

export async function unpackFolderFixture(folder: string): Promise<StoredFolder> {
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
