/** This folder reads the old Galaxy server, and never changes it. This file declares the interface to its database. */

/**
 * A column's value, which is the same for PostgreSQL and SQLite. Flags are booleans, times are milliseconds since 1970,
 * and binary columns are text, which `readJsonColumn` parses.
 */
export type GalaxyColumnValue = string | number | boolean | null;

/** A row with all its columns. One that the server's release lacks is undefined. */
export type GalaxyRow = { readonly id: number } & { readonly [column: string]: GalaxyColumnValue | undefined };

/** Selects rows by equality. A list matches any of its values and may have any length; null matches NULL. */
export type GalaxyRowFilter = Record<string, GalaxyColumnValue | readonly (string | number)[]>;

export interface GalaxyQuery {
  sql: string;
  parameters: readonly GalaxyColumnValue[];
}

/** Receives a query with the digest of its rows, or without one if it failed. */
export type GalaxyQueryListener = (query: GalaxyQuery, digest: string | undefined) => void;

export interface GalaxyDatabase {
  /** Whether the table exists, and has the column if one is given. */
  has(table: string, column?: string): boolean;
  /** Returns the names of a table's columns, or none if the table does not exist. */
  listColumns(table: string): string[];
  listTables(): string[];
  /** Returns the matching rows in the order of their ids, or none if the table does not exist. */
  select(table: string, filter: GalaxyRowFilter, columns?: readonly string[]): Promise<GalaxyRow[]>;
  /** Like `select`, but reads at most `pageRows` rows at a time. */
  scan(
    table: string,
    filter: GalaxyRowFilter,
    pageRows: number,
    columns?: readonly string[],
  ): AsyncIterable<GalaxyRow[]>;
  /** Runs SQL that both systems understand, with `?` for each parameter. For joins and totals. */
  query(sql: string, parameters?: readonly GalaxyColumnValue[]): Promise<GalaxyRow[]>;
  /** Runs `read`, whose queries all see the database at one moment. Calls may be nested. */
  snapshot<T>(read: () => Promise<T>): Promise<T>;
  /** Returns the same database, but reports every query that is made through the result. */
  observe(listener: GalaxyQueryListener): GalaxyDatabase;
  /** Returns the digests that `observe` would report for these queries now, without converting their rows. */
  digest(queries: readonly GalaxyQuery[]): Promise<string[]>;
  /** Returns a digest of the names of all tables and columns. */
  digestCatalogue(): string;
  close(): Promise<void>;
}

/**
 * Parses one of Galaxy's JSON columns. NULL and an absent column give null.
 * @throws SyntaxError
 */
export function readJsonColumn(value: GalaxyColumnValue | undefined): unknown {
  return typeof value === 'string' ? (value === '' ? null : JSON.parse(value)) : (value ?? null);
}
