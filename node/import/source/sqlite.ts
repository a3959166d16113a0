/**
 * Reads a private copy of an SQLite database. Opening the original would lock out Galaxy's writers, or in WAL mode
 * create files beside it that Galaxy's user cannot write.
 */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { chmod, copyFile, type FileHandle, mkdir, mkdtemp, open, realpath, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import Database from 'libsql';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { type GalaxyConnection, groupColumnsByTable, readUtcTime, withoutHexEncoding } from './connection.js';
import type { GalaxyColumnValue, GalaxyQuery, GalaxyRow } from './database.js';
import { galaxySourceErrors } from './errors.js';

/** A small database is copied in a moment, and gets more attempts, so that they outlast a burst of writes. */
const COPY_ATTEMPTS = { min: 10, max: 2000, totalBytes: 20 * 2 ** 30 };
const WAL_HEADER_BYTES = 32;
const STATEMENTS_MAX = 500;
const COLUMNS = `SELECT t.name AS table_name, c.name AS column_name, c.type
  FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table'`;

export async function connectToSqlite(
  path: string,
  options: { scratch: string; signal: AbortSignal | undefined },
): Promise<GalaxyConnection> {
  await mkdir(options.scratch, { recursive: true });
  const folder = await mkdtemp(join(options.scratch, 'galaxy-database-'));
  let connection: SqliteConnection | undefined;
  try {
    const copy = join(folder, 'copy.sqlite');
    await copyBetweenWrites(await realpath(path), copy, options.signal);
    connection = new SqliteConnection(path, new Database(copy), await open(copy, 'r+'), options.signal);
    await connection.readCatalogue();
    return connection;
  } catch (cause) {
    await connection?.close();
    options.signal?.throwIfAborted();
    if (isDomainError(cause)) throw cause;
    throw galaxySourceErrors('unreachable', { database: path, reason: (cause as Error).message }, { cause });
  } finally {
    // The open copy stays readable without a name, so not even a killed import leaves password hashes behind.
    await rm(folder, { recursive: true, force: true });
  }
}

/** Copies the files as a crash could have left them, from which SQLite recovers the last commit. */
async function copyBetweenWrites(path: string, copy: string, signal: AbortSignal | undefined): Promise<void> {
  const { min, max, totalBytes } = COPY_ATTEMPTS;
  const attempts = Math.min(max, Math.max(min, Math.floor(totalBytes / (await stat(path)).size)));
  for (let attempt = 0; attempt < attempts; attempt++) {
    signal?.throwIfAborted();
    const before = await readWriteMark(path);
    for (const suffix of ['', '-journal', '-wal']) {
      await rm(copy + suffix, { force: true });
      await copyFile(path + suffix, copy + suffix, constants.COPYFILE_FICLONE).then(
        () => chmod(copy + suffix, 0o600),
        (error: NodeJS.ErrnoException) => {
          if (suffix === '' || error.code !== 'ENOENT') throw error;
        },
      );
    }
    if (before === (await readWriteMark(path))) return;
  }
  throw galaxySourceErrors('always-changing', { database: path, attempts });
}

/** Returns a text that changes with every write that could spoil a copy. */
async function readWriteMark(path: string): Promise<string> {
  // Until the write-ahead log starts again under a new header, it has every page that changes in the main file.
  const wal = await readFileStart(`${path}-wal`);
  if (wal !== undefined && wal.size >= WAL_HEADER_BYTES) return wal.header;
  return JSON.stringify([await readFileStart(path), await readFileStart(`${path}-journal`)]);
}

/** The first bytes of a main file include its count of commits. */
async function readFileStart(path: string): Promise<{ header: string; size: number; mtimeMs: number } | undefined> {
  const file = await open(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
  if (file === undefined) return undefined;
  try {
    const { buffer } = await file.read(Buffer.alloc(WAL_HEADER_BYTES), 0, WAL_HEADER_BYTES, 0);
    const { size, mtimeMs } = await file.stat();
    return { header: buffer.toString('hex'), size, mtimeMs };
  } finally {
    await file.close();
  }
}

type ValueReader = (value: string | number) => GalaxyColumnValue;

/** SQLite has no flags or times, so the declared type tells what a value means. A computed column has none. */
function getValueReader(type: string | null): ValueReader {
  if (type === null)
    return (value) => (/^[\d-]{10} [\d:]{8}\.\d{6}$/.test(`${value}`) ? readUtcTime(`${value}`) : value);
  if (/^bool/i.test(type)) return (value) => value === 1 || /^t(?:rue)?$/i.test(`${value}`);
  if (/^(?:datetime|timestamp)/i.test(type)) return (value) => readUtcTime(`${value}`);
  if (/^(?:blob|json)/i.test(type)) return (value) => withoutHexEncoding(`${value}`);
  return (value) => value;
}

/** Each row is fetched as the bytes of a JSON list, because the library aborts the process on text that is not UTF-8. */
interface PreparedQuery {
  /** Returns the bytes of each row. */
  each: Database.Statement;
  /** Returns the bytes of all rows as one. */
  joined: Database.Statement;
  parse(fetched: [Buffer]): GalaxyRow;
}

function digestRows(fetched: readonly [Buffer | null][]): string {
  const digest = createHash('sha256');
  for (const [bytes] of fetched) digest.update(bytes ?? '');
  return digest.digest('hex');
}

class SqliteConnection implements GalaxyConnection {
  tables: GalaxyConnection['tables'] = new Map();
  private readonly statements = new LruCache<string, PreparedQuery>(STATEMENTS_MAX);

  constructor(
    private readonly name: string,
    private readonly database: Database.Database,
    private readonly file: FileHandle,
    private readonly signal: AbortSignal | undefined,
  ) {}

  async readCatalogue(): Promise<void> {
    // Leaving WAL mode moves all commits into the main file.
    this.database.exec('PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = MEMORY; PRAGMA query_only = ON');
    this.tables = groupColumnsByTable(await this.query(COLUMNS, []));
  }

  matchAny(column: string, values: readonly (string | number)[]): [string, string] {
    return [`${column} IN (SELECT value FROM json_each(?))`, JSON.stringify(values)];
  }

  async query(sql: string, parameters: readonly GalaxyColumnValue[]): Promise<GalaxyRow[]> {
    const { fetched, parse } = await this.fetch({ sql, parameters }, 'each');
    return fetched.map(parse);
  }

  async queryWithDigest(query: GalaxyQuery): Promise<{ rows: GalaxyRow[]; digest: string }> {
    const { fetched, parse } = await this.fetch(query, 'each');
    return { rows: fetched.map(parse), digest: digestRows(fetched) };
  }

  async digest(queries: readonly GalaxyQuery[]): Promise<string[]> {
    const digests: string[] = [];
    for (const query of queries) digests.push(digestRows((await this.fetch(query, 'joined')).fetched));
    return digests;
  }

  private async fetch({ sql, parameters }: GalaxyQuery, form: 'each' | 'joined') {
    // The library is synchronous, and the node serves its users between queries.
    await yieldToEventLoop();
    this.signal?.throwIfAborted();
    try {
      if (!this.database.open) throw new Error('the connection is closed');
      const prepared = this.statements.get(sql) ?? this.prepare(sql);
      // The library binds every number as a float, and cannot bind a boolean.
      const bound = parameters.map((value) =>
        typeof value === 'boolean' || Number.isInteger(value) ? BigInt(value ?? 0) : value,
      );
      return { fetched: prepared[form].all(bound) as [Buffer][], parse: prepared.parse };
    } catch (cause) {
      const reason = (cause as Error).message;
      const code = /malformed|too big/.test(reason) ? 'unreadable' : 'query-failed';
      throw galaxySourceErrors(code, { database: this.name, reason }, { cause });
    }
  }

  /** The copy never changes. */
  snapshot<T>(read: () => Promise<T>): Promise<T> {
    return read();
  }

  async close(): Promise<void> {
    if (!this.database.open) return;
    this.statements.clear();
    this.database.close();
    // The library holds the file until its statements are garbage-collected, so free the space now.
    await this.file.truncate().finally(() => this.file.close());
  }

  private prepare(sql: string): PreparedQuery {
    const columns = this.database.prepare(sql).columns();
    const readers = columns.map(({ name, type }, at) => ({ name, at, read: getValueReader(type) }));
    const names = columns.map((_, at) => `c${at}`);
    const values = names.map((name) => `iif(typeof(${name}) = 'blob', CAST(${name} AS TEXT), ${name})`);
    const select = (text: string) =>
      this.database.prepare(`WITH answer(${names}) AS (${sql}) SELECT CAST(${text} AS BLOB) FROM answer`).raw();
    const prepared: PreparedQuery = {
      each: select(`json_array(${values})`),
      joined: select(`group_concat(json_array(${values}), '')`),
      parse([bytes]) {
        const stored: (string | number | null)[] = JSON.parse(bytes.toString());
        const row: Record<string, GalaxyColumnValue> = {};
        for (const { name, at, read } of readers) {
          const value = stored[at] ?? null;
          row[name] = value === null ? null : read(value);
        }
        return row as GalaxyRow;
      },
    };
    this.statements.set(sql, prepared);
    return prepared;
  }
}
