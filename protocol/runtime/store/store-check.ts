/**
 * Read-only integrity checks of a LevelDB folder before it is opened. LevelDB skips unreadable log records and treats a
 * missing log as empty, which would silently lose acknowledged changes. A store is therefore rejected unless its damage
 * can be a torn final write.
 * A cleanly closed store has a SEAL file with the size and hash of its files, and nothing may differ. After a crash
 * there is no seal. The newest log may then end in a torn record, but nothing may follow it, and table blocks must
 * match their checksums.
 * Only the newest tables are hashed or checked, because reading gigabytes would add minutes to each start.
 */
import { createHash } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../data-folder.js';
import { findLevelDbLogCorruptionOffset, isLevelDbLogComplete } from './leveldb-log.js';
import {
  findLevelDbTableCorruptionOffset,
  getOldestLiveLogNumber,
  readLiveLevelDbTableSizes,
} from './leveldb-table.js';

const SEAL = 'SEAL';
/** Maximum table data hashed at each close and open, which takes about 0.1 s. */
const TABLE_BYTES_HASHED_MAX = 64 * 2 ** 20;
/** Maximum table data whose checksums are verified after a crash, which takes about 0.5 s. */
const TABLE_BYTES_CHECKED_MAX = 64 * 2 ** 20;
const HASH_BUFFER_BYTES = 64 * 1024;
const LOG = /^\d+\.log$/;
const TABLE = /^\d+\.(?:ldb|sst)$/;
const MANIFEST = /^MANIFEST-\d+$/;

const sealFile = z.object({
  files: z.record(z.string(), z.object({ bytes: z.number(), sha256: z.string().optional() })),
});

export interface LevelDbIntegrityCheckOptions {
  mustExist?: boolean;
  /** Whether to verify table checksums. Pass false if they have already been checked. */
  tables?: boolean;
}

/** Returns a description of the store's damage, for use in a sentence, or undefined if none is found. */
export function findLevelDbDamage(folder: string, options: LevelDbIntegrityCheckOptions = {}): string | undefined {
  const names = existsSync(folder) ? readdirSync(folder) : [];
  if (!names.some((name) => LOG.test(name) || TABLE.test(name) || MANIFEST.test(name))) {
    return options.mustExist ? 'its files are missing' : undefined;
  }
  const current = readIfExists(join(folder, 'CURRENT'))?.toString('latin1');
  if (current === undefined) return 'the file CURRENT is missing';
  const manifest = current.slice(0, -1);
  if (!current.endsWith('\n') || !MANIFEST.test(manifest)) return 'the file CURRENT is damaged';
  if (!names.includes(manifest)) return `the file ${manifest} is missing`;
  const logs = names.filter((name) => LOG.test(name));
  if (logs.length === 0) return 'its log file is missing';
  const seal = readSeal(folder);
  if (seal !== undefined) return findSealMismatch(folder, seal);
  const logDamage = findLogDamage(folder, manifest, logs);
  if (logDamage !== undefined) return logDamage;
  if (options.tables === false) return undefined;
  for (const damage of scanLevelDbTablesForDamage(folder, TABLE_BYTES_CHECKED_MAX))
    if (damage !== undefined) return damage;
  return undefined;
}

/** Checks the manifest and the logs that it leaves to be replayed. Only the last write of the newest may be torn. */
function findLogDamage(folder: string, manifest: string, logs: readonly string[]): string | undefined {
  const corrupt = (name: string, at: number) =>
    `the file ${name} is corrupt at byte ${at}, and has further changes after that point`;
  const edits = readFileSync(join(folder, manifest));
  const editAt = findLevelDbLogCorruptionOffset(edits, 'manifest');
  if (editAt !== undefined) return corrupt(manifest, editAt);
  const oldest = getOldestLiveLogNumber(edits);
  const numberOf = (name: string) => Number.parseInt(name, 10);
  const live = logs.filter((name) => numberOf(name) >= oldest).sort((a, b) => numberOf(a) - numberOf(b));
  // LevelDB deletes a log only after the manifest says so. Either the log or that part of the manifest was lost.
  if (oldest > 0 && numberOf(live[0] ?? '') !== oldest) return `the log ${oldest}, which ${manifest} names, is missing`;
  let cut: string | undefined;
  for (const name of live) {
    const log = readFileSync(join(folder, name));
    if (cut !== undefined && log.length > 0) return `the file ${cut} is cut short, and ${name} has further changes`;
    const at = findLevelDbLogCorruptionOffset(log);
    if (at !== undefined) return corrupt(name, at);
    if (name !== live.at(-1) && !isLevelDbLogComplete(log)) cut ??= name;
  }
  return undefined;
}

/**
 * Writes the SEAL file, with the sizes and hashes of the store's files, after a clean close. If that fails, the next
 * start checks the store as after a crash.
 */
export function writeLevelDbChecksumFile(folder: string): void {
  const files: z.output<typeof sealFile>['files'] = {};
  let tableBytes = 0;
  try {
    // File numbers increase over time, so this visits the newest tables first.
    for (const name of readdirSync(folder).sort().reverse()) {
      const isTable = TABLE.test(name);
      if (!isTable && !LOG.test(name) && !MANIFEST.test(name) && name !== 'CURRENT') continue;
      const path = join(folder, name);
      const bytes = statSync(path).size;
      if (isTable) tableBytes += bytes;
      const hashed = !isTable || tableBytes <= TABLE_BYTES_HASHED_MAX;
      files[name] = { bytes, ...(hashed ? { sha256: hashFile(path) } : {}) };
    }
    writeDurably(folder, SEAL, JSON.stringify({ files }));
  } catch {
    rmSync(join(folder, SEAL), { force: true });
  }
}

/**
 * Removes the store's checksum file (SEAL). Call before any write, since stale checksums would make an intact store
 * look damaged.
 */
export function removeLevelDbChecksumFile(folder: string): void {
  const path = join(folder, SEAL);
  if (!existsSync(path)) return;
  rmSync(path, { force: true });
  const directory = openSync(folder, 'r');
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

function readSeal(folder: string): z.output<typeof sealFile> | undefined {
  try {
    return sealFile.parse(JSON.parse(readFileSync(join(folder, SEAL), 'utf8')));
  } catch {
    return undefined;
  }
}

function findSealMismatch(folder: string, seal: z.output<typeof sealFile>): string | undefined {
  for (const [name, { bytes, sha256: hash }] of Object.entries(seal.files)) {
    const path = join(folder, name);
    if (!existsSync(path)) return `the file ${name} is missing`;
    const { size } = statSync(path);
    if (size !== bytes) return `the file ${name} has ${size} bytes, and had ${bytes} when it was closed`;
    if (hash !== undefined && hashFile(path) !== hash) {
      return `the file ${name} has changed since it was closed`;
    }
  }
  return undefined;
}

/**
 * Yields a problem for each live table that is missing, has the wrong size or fails its checksums (newest `bytesMax`
 * bytes only). Yields nothing if the manifest cannot be parsed.
 */
export function* scanLevelDbTablesForDamage(folder: string, bytesMax: number): Generator<string | undefined> {
  const current = readIfExists(join(folder, 'CURRENT'))?.toString('latin1').trim() ?? '';
  const manifest = MANIFEST.test(current) ? readIfExists(join(folder, current)) : undefined;
  const tables = manifest && readLiveLevelDbTableSizes(manifest);
  let bytes = 0;
  for (const [number, size] of [...(tables ?? [])].sort(([a], [b]) => b - a)) {
    const name = ['ldb', 'sst']
      .map((ending) => `${String(number).padStart(6, '0')}.${ending}`)
      .find((candidate) => existsSync(join(folder, candidate)));
    if (name === undefined) {
      yield `the table ${number} is missing`;
      continue;
    }
    const path = join(folder, name);
    const found = statSync(path).size;
    bytes += found;
    if (found !== size) yield `the file ${name} has ${found} bytes, and should have ${size}`;
    else if (bytes <= bytesMax) {
      const at = findLevelDbTableCorruptionOffset(readFileSync(path));
      yield at === undefined ? undefined : `the file ${name} is damaged at byte ${at}`;
    }
  }
}

/**
 * Verifies the checksums of all live tables and returns the first problem. The store may be open elsewhere, so tables
 * that disappear are skipped. `isDue` selects tables by their number.
 */
export async function verifyLevelDbTableChecksums(
  folder: string,
  signal: AbortSignal,
  onBytes: (bytes: number) => void,
  isDue: (table: number) => boolean = () => true,
): Promise<string | undefined> {
  const read = (name: string) =>
    readFile(join(folder, name)).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined;
      throw error;
    });
  const current = (await read('CURRENT'))?.toString('latin1').trim() ?? '';
  const manifest = MANIFEST.test(current) ? await read(current) : undefined;
  for (const number of (manifest && readLiveLevelDbTableSizes(manifest))?.keys() ?? []) {
    signal.throwIfAborted();
    if (!isDue(number)) continue;
    const name = `${String(number).padStart(6, '0')}.ldb`;
    const table = await read(name);
    const at = table && findLevelDbTableCorruptionOffset(table);
    if (at !== undefined) return `the file ${name} is damaged at byte ${at}`;
    onBytes(table?.length ?? 0);
  }
  return undefined;
}

function readIfExists(path: string): Buffer | undefined {
  return existsSync(path) ? readFileSync(path) : undefined;
}

/** Reads through a small buffer. Whole files would stay in memory until the next garbage collection. */
function hashFile(path: string): string {
  const [hash, buffer] = [createHash('sha256'), Buffer.allocUnsafe(HASH_BUFFER_BYTES)];
  const file = openSync(path, 'r');
  try {
    for (let size = readSync(file, buffer); size > 0; size = readSync(file, buffer))
      hash.update(buffer.subarray(0, size));
  } finally {
    closeSync(file);
  }
  return hash.digest('hex');
}
