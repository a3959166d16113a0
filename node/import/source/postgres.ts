/**
 * Reads PostgreSQL through one connection. Every query runs in a read-only transaction, and every setting is local to
 * it: behind a pooler such as PgBouncer, a session's settings would pass to Galaxy's own connections.
 */
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import pg from 'pg';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { type GalaxyConnection, groupColumnsByTable, readUtcTime, withoutHexEncoding } from './connection.js';
import type { GalaxyColumnValue, GalaxyQuery, GalaxyRow } from './database.js';
import { galaxySourceErrors } from './errors.js';
import {
  findPostgresPassword,
  type PostgresAddress,
  type PostgresHost,
  type PostgresParameters,
  resolvePostgresAddress,
} from './postgres-address.js';

const CONNECT_TIMEOUT_MS = 30_000;
/** Totals over a hundred million rows take minutes. */
const STATEMENT_TIMEOUT_MS = 3_600_000;
/** The state of a server that is starting or stopping. */
const CANNOT_CONNECT_NOW = '57P03';

const { BOOL, BYTEA, INT2, INT4, INT8, FLOAT4, FLOAT8, NUMERIC, TIMESTAMP, TIMESTAMPTZ } = pg.types.builtins;
/** Any other type stays text, JSON included. */
const VALUE_READERS = new Map<number, (text: string) => GalaxyColumnValue>([
  [BOOL, (text) => text === 't'],
  [BYTEA, (text) => withoutHexEncoding(Buffer.from(text.slice(2), 'hex').toString())],
  [TIMESTAMP, readUtcTime],
  [TIMESTAMPTZ, (text) => readUtcTime(text.replace(/\+00$/, ''))],
  ...[INT2, INT4, INT8, FLOAT4, FLOAT8, NUMERIC].map((type) => [type, Number] as const),
]);

const BEGIN = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL statement_timeout = ${STATEMENT_TIMEOUT_MS};
  SET LOCAL datestyle = ISO; SET LOCAL timezone = UTC; SET LOCAL bytea_output = hex`;
/** A database without an encoding accepts any bytes, but fails the query that would send invalid ones as UTF-8. */
const SEND_BYTES_UNCHECKED = '; SET LOCAL client_encoding = SQL_ASCII';
/** The first version with `sha256` and with compiled queries. */
const POSTGRES_11 = 110_000;
/** Compiling a statement of a hundred small queries takes far longer than running it. */
const NEVER_COMPILE = '; SET LOCAL jit = off';
/** The order of rows counts only if a query asks for one. Otherwise it changes with the plan, or after a VACUUM. */
const ORDERED = /\bORDER\s+BY\b/i;
const COLUMNS = `SELECT relname AS table_name, attname AS column_name, typname AS type
  FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid JOIN pg_type ON pg_type.oid = atttypid
  WHERE relkind IN ('r', 'p', 'v') AND attnum > 0 AND NOT attisdropped AND pg_table_is_visible(pg_class.oid)
    AND relname NOT LIKE 'pg\\_%' ORDER BY attnum`;

/**
 * The errors after which other rows can still be read: damaged data or files, a value that is invalid or too large, a
 * standby's conflict with recovery, and the further queries of a transaction that one of these has aborted.
 */
const UNREADABLE_STATES = /^(XX...|58...|22...|54...|40001|40P01|25P02)$/;

export async function connectToPostgres(
  written: PostgresParameters,
  options: { environment: PostgresParameters; signal: AbortSignal | undefined },
): Promise<GalaxyConnection> {
  const connection = new PostgresConnection(await resolvePostgresAddress(written, options.environment), options.signal);
  try {
    await connection.readCatalogue();
    return connection;
  } catch (error) {
    await connection.close();
    throw error;
  }
}

interface Transaction {
  started: Promise<pg.Client>;
  readers: number;
}

class PostgresConnection implements GalaxyConnection {
  tables: GalaxyConnection['tables'] = new Map();
  private readonly name: string;
  private readonly statements = new Semaphore(1);
  private client: pg.Client | undefined;
  private transaction: Transaction | undefined;
  private begin = BEGIN;
  private algorithm: 'sha256' | 'md5' = 'sha256';
  private isClosed = false;
  private readonly onAbort = () => void this.close();

  constructor(
    private readonly address: PostgresAddress,
    private readonly signal: AbortSignal | undefined,
  ) {
    const places = new Set(address.hosts.map((host) => host.address));
    this.name = `"${address.parameters.dbname}" at ${[...places].join(' or ')}`;
    signal?.addEventListener('abort', this.onAbort);
  }

  async readCatalogue(): Promise<void> {
    const [settings] = await this.query('SHOW server_encoding', []);
    if (settings?.server_encoding === 'SQL_ASCII') this.begin += SEND_BYTES_UNCHECKED;
    const [version] = await this.query('SHOW server_version_num', []);
    if (Number(version?.server_version_num) < POSTGRES_11) this.algorithm = 'md5';
    else this.begin += NEVER_COMPILE;
    this.tables = groupColumnsByTable(await this.query(COLUMNS, []));
  }

  matchAny(column: string, values: readonly (string | number)[]): [string, string] {
    const items = values.map((value) => (typeof value === 'number' ? value : `"${value.replace(/["\\]/g, '\\$&')}"`));
    return [`${column} = ANY(?)`, `{${items.join(',')}}`];
  }

  query(sql: string, parameters: readonly GalaxyColumnValue[]): Promise<GalaxyRow[]> {
    let count = 0;
    const text = sql.replace(/'[^']*'|"[^"]*"|\?/g, (token) => (token === '?' ? `$${++count}` : token));
    // The extended protocol takes one statement only, so no query can end the read-only transaction and go on.
    const query = { text, values: [...parameters], queryMode: 'extended' };
    return this.inTransaction(async (client) => (await this.send(() => client.query<GalaxyRow>(query))).rows);
  }

  async queryWithDigest({ sql, parameters }: GalaxyQuery): Promise<{ rows: GalaxyRow[]; digest: string }> {
    const rows = await this.query(`SELECT *, ${this.hashRows(sql)}`, parameters);
    const digests = rows.map((row) => {
      const digest = String(row._digest);
      Reflect.deleteProperty(row, '_digest');
      return digest;
    });
    return { rows, digest: hash(this.algorithm, (ORDERED.test(sql) ? digests : digests.sort()).join('')) };
  }

  async digest(queries: readonly GalaxyQuery[]): Promise<string[]> {
    const columns = queries.map(({ sql }, at) => {
      const rows = `SELECT ${this.hashRows(sql)} ${ORDERED.test(sql) ? '' : 'ORDER BY 1'}`;
      return `${this.hashBytes(`textsend(array_to_string(ARRAY(${rows}), ''))`)} AS d${at}`;
    });
    const [row] = await this.query(
      `SELECT ${columns.join()}`,
      queries.flatMap(({ parameters }) => parameters),
    );
    return queries.map((_, at) => String(row?.[`d${at}`]));
  }

  snapshot<T>(read: () => Promise<T>): Promise<T> {
    return this.inTransaction(() => read());
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.signal?.removeEventListener('abort', this.onAbort);
    await this.disconnect(this.client);
  }

  /** Returns the end of a SELECT whose last column is a digest of each row of `sql`. */
  private hashRows(sql: string): string {
    return `${this.hashBytes('record_send(_row)')} COLLATE "C" AS _digest FROM (${sql}) _row`;
  }

  private hashBytes(bytes: string): string {
    return this.algorithm === 'md5' ? `md5(${bytes})` : `encode(sha256(${bytes}), 'hex')`;
  }

  /** Calls that overlap in time share one transaction. */
  private async inTransaction<T>(read: (client: pg.Client) => Promise<T>): Promise<T> {
    this.transaction ??= { started: this.start(), readers: 0 };
    const transaction = this.transaction;
    transaction.readers++;
    let client: pg.Client | undefined;
    try {
      client = await transaction.started;
      return await read(client);
    } finally {
      if (--transaction.readers === 0) {
        this.transaction = undefined;
        await this.statements.run(async () => client?.query('ROLLBACK').catch(() => this.disconnect(client)));
      }
    }
  }

  /** An import runs for days, so a connection that was lost between two transactions is replaced. */
  private start(): Promise<pg.Client> {
    return this.send(async () => {
      const idle = this.client;
      if (idle !== undefined) {
        try {
          await idle.query(this.begin);
          return idle;
        } catch {
          await this.disconnect(idle);
        }
      }
      const client = await this.connect();
      await client.query(this.begin);
      return client;
    });
  }

  private async send<T>(request: () => Promise<T>): Promise<T> {
    try {
      return await this.statements.run(request);
    } catch (cause) {
      this.signal?.throwIfAborted();
      // A refused connection to a name with several addresses has no message.
      const { message, code: reason } = cause as NodeJS.ErrnoException;
      const failure = UNREADABLE_STATES.test(String(reason)) ? 'unreadable' : 'query-failed';
      const code = this.tables.size === 0 ? 'unreachable' : failure;
      throw galaxySourceErrors(code, { database: this.name, reason: message || reason }, { cause });
    }
  }

  /** Takes the first server that is up and of the wanted kind. As in libpq, one that rejects the user ends the search. */
  private async connect(): Promise<pg.Client> {
    const reasons = new Set<string | undefined>();
    for (const host of this.address.hosts) {
      try {
        const client = await this.connectTo(host);
        if (!host.condition || (await client.query(`SELECT 1 WHERE ${host.condition}`)).rowCount) return client;
        reasons.add(`${host.name} does not match target_session_attrs`);
      } catch (error) {
        const { message, code } = error as NodeJS.ErrnoException;
        const isRejected = error instanceof pg.DatabaseError && code !== CANNOT_CONNECT_NOW;
        if (isRejected || this.address.hosts.length === 1) throw error;
        reasons.add(message || code);
      }
      await this.disconnect(this.client);
    }
    throw new Error([...reasons].join('; '));
  }

  private async connectTo(host: PostgresHost): Promise<pg.Client> {
    const { parameters } = this.address;
    const { user, dbname, options, sslmode = 'prefer' } = parameters;
    const attempt = async (ssl: ConnectionOptions | false) => {
      if (this.isClosed || this.signal?.aborted) throw new Error('the connection is closed');
      const client = new pg.Client({
        ...{ host: host.address, port: host.port, user, database: dbname, options, ssl },
        password: () => findPostgresPassword(this.address, host),
        application_name: 'galaxy-node import',
        keepAlive: true,
        connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
        query_timeout: STATEMENT_TIMEOUT_MS + CONNECT_TIMEOUT_MS,
        types: { getTypeParser: (type: number) => VALUE_READERS.get(type) ?? String } as pg.CustomTypesConfig,
      });
      // The next query reports a lost connection.
      client.on('error', () => {});
      this.client = client;
      await client.connect().catch(async (error: unknown) => {
        await this.disconnect(client);
        throw error;
      });
      return client;
    };
    if (host.address.startsWith('/') || sslmode === 'disable') return attempt(false);
    const ssl = await readTlsOptions(sslmode, host.name, parameters);
    if (sslmode !== 'prefer' && sslmode !== 'allow') return attempt(ssl);
    // Like libpq, these modes go without TLS if the server has none, or no rule for it (28000).
    return attempt(ssl).catch((error: NodeJS.ErrnoException) => {
      if (error.code === '28000' || /does not support SSL/.test(error.message)) return attempt(false);
      throw error;
    });
  }

  private async disconnect(client: pg.Client | undefined): Promise<void> {
    if (this.client === client) this.client = undefined;
    const ended = client?.end();
    // Do not wait for a server that no longer answers.
    client?.connection.stream.destroy();
    await ended;
  }
}

/** Verifies the server as far as libpq does in that `sslmode`. */
async function readTlsOptions(
  sslmode: string,
  host: string,
  parameters: PostgresParameters,
): Promise<ConnectionOptions> {
  const read = (path: string | undefined) => (path === undefined || path === 'system' ? undefined : readFile(path));
  const [ca, cert, key] = await Promise.all([parameters.sslrootcert, parameters.sslcert, parameters.sslkey].map(read));
  const isUnverified = ['allow', 'prefer'].includes(sslmode) || (sslmode === 'require' && ca === undefined);
  const ignoresName = sslmode === 'require' || sslmode === 'verify-ca';
  return {
    host,
    ...(!isIP(host) && { servername: host }),
    ca,
    cert,
    key,
    rejectUnauthorized: !isUnverified,
    ...(ignoresName && { checkServerIdentity: () => undefined }),
  };
}
