/** Writes to a fixture's database, in the formats in which Galaxy stores values. */
import { join } from 'node:path';
import Database from 'libsql';
import pg from 'pg';
import { type RunningPostgres, startPostgres } from './postgres.js';
import type { FixtureColumn } from './tables.js';

export type DatabaseSystem = 'sqlite' | 'postgres';

export interface DatabaseWriter {
  url: string;
  postgres?: RunningPostgres;
  execute(sql: string): Promise<void>;
  close(): Promise<void>;
}

export async function openDatabaseWriter(system: DatabaseSystem, folder: string): Promise<DatabaseWriter> {
  if (system === 'sqlite') {
    const path = join(folder, 'universe.sqlite');
    const database = new Database(path);
    database.exec('PRAGMA synchronous = OFF');
    return {
      url: `sqlite:///${path}?isolation_level=IMMEDIATE`,
      execute: async (sql) => void database.exec(sql),
      close: async () => void database.close(),
    };
  }
  const postgres = await startPostgres();
  const client = new pg.Client({ host: postgres.host, port: 5432, user: 'galaxy', database: 'postgres', ssl: false });
  await client.connect();
  return {
    url: `postgresql+psycopg2://galaxy@/postgres?host=${postgres.host}`,
    postgres,
    execute: async (sql) => void (await client.query(sql)),
    close: () => client.end().finally(postgres.stop),
  };
}

/** Returns a value as SQL. Literals make a bulk insert one statement, whatever its number of values. */
export function toSqlLiteral(system: DatabaseSystem, { type }: FixtureColumn, value: unknown): string {
  if (value === null || value === undefined) return 'NULL';
  if (type === 'json') {
    const bytes = Buffer.isBuffer(value)
      ? value
      : Buffer.from(typeof value === 'string' ? value : JSON.stringify(value));
    return system === 'sqlite' ? `x'${bytes.toString('hex')}'` : `'\\x${bytes.toString('hex')}'`;
  }
  if (type === 'time' && typeof value !== 'string')
    return `'${new Date(value as number).toISOString().replace('T', ' ').replace('Z', '000')}'`;
  if (typeof value === 'boolean' || (typeof value === 'number' && type !== 'text')) return String(value);
  const text = typeof value === 'object' ? JSON.stringify(value) : String(value);
  return `'${(type === 'uuid' ? text.replaceAll('-', '') : text).replaceAll("'", "''")}'`;
}
