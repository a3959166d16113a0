/** What differs between PostgreSQL and SQLite, and the conversions of values that both need. */
import type { GalaxyColumnValue, GalaxyQuery, GalaxyQueryListener, GalaxyRow } from './database.js';

export interface GalaxyConnection {
  /** The columns of each table, with whether they contain integers. */
  tables: ReadonlyMap<string, ReadonlyMap<string, { isInteger: boolean }>>;
  /** Returns a condition that `column` has one of `values`, and its only parameter. */
  matchAny(column: string, values: readonly (string | number)[]): [sql: string, parameter: string];
  query(sql: string, parameters: readonly GalaxyColumnValue[]): Promise<GalaxyRow[]>;
  /** The digest is of exactly the returned rows, even while Galaxy writes. */
  queryWithDigest(query: GalaxyQuery): Promise<{ rows: GalaxyRow[]; digest: string }>;
  digest(queries: readonly GalaxyQuery[]): Promise<string[]>;
  snapshot<T>(read: () => Promise<T>): Promise<T>;
  close(): Promise<void>;
}

export function observeConnection(connection: GalaxyConnection, listener: GalaxyQueryListener): GalaxyConnection {
  const queryWithDigest: GalaxyConnection['queryWithDigest'] = async (query) => {
    const result = await connection.queryWithDigest(query).catch((error: unknown) => {
      listener(query, undefined);
      throw error;
    });
    listener(query, result.digest);
    return result;
  };
  return {
    tables: connection.tables,
    matchAny: (column, values) => connection.matchAny(column, values),
    query: async (sql, parameters) => (await queryWithDigest({ sql, parameters })).rows,
    queryWithDigest,
    digest: (queries) => connection.digest(queries),
    snapshot: (read) => connection.snapshot(read),
    close: () => connection.close(),
  };
}

/** Converts a time without a zone, which Galaxy writes in UTC. Text that is no time gives null. */
export function readUtcTime(text: string): number | null {
  const time = Date.parse(`${text.slice(0, 10)}T${text.slice(11, 23) || '00:00:00'}Z`);
  return Number.isNaN(time) ? null : time;
}

/** Undoes the hex encoding that old drivers left in binary columns under PostgreSQL 9, and that Galaxy still reads. */
export function withoutHexEncoding(text: string): string {
  const hex = /^\\?x([0-9a-f]+)$/.exec(text)?.[1];
  return hex === undefined ? text : Buffer.from(hex, 'hex').toString();
}

/** Builds `GalaxyConnection.tables` from rows with the columns `table_name`, `column_name` and `type`. */
export function groupColumnsByTable(columns: readonly GalaxyRow[]): GalaxyConnection['tables'] {
  const tables = new Map<string, Map<string, { isInteger: boolean }>>();
  for (const { table_name: table, column_name: column, type } of columns) {
    const known = tables.get(String(table)) ?? new Map();
    tables.set(String(table), known.set(String(column), { isInteger: /^int(?:eger|4)$/i.test(String(type)) }));
  }
  return tables;
}
