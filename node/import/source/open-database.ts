/** Opens Galaxy's database for reading, and turns filters into SQL. Only names from its catalogue enter the SQL's text. */
import { hash } from 'node:crypto';
import { type GalaxyConnection, observeConnection } from './connection.js';
import type {
  GalaxyColumnValue,
  GalaxyDatabase,
  GalaxyQuery,
  GalaxyQueryListener,
  GalaxyRow,
  GalaxyRowFilter,
} from './database.js';
import { parseGalaxyDatabaseUrl } from './database-url.js';

/** How many ids a scan lists at a time. */
const SCANNED_IDS_MAX = 200_000;

export interface OpenGalaxyDatabaseOptions {
  /** A folder with space for a copy of an SQLite database. */
  scratch: string;
  /** Translates the path of an SQLite database. */
  relocate?: (path: string) => string;
  /** Supplies `PGPASSWORD` and libpq's other variables. The default is this process's environment. */
  environment?: Record<string, string | undefined>;
  signal?: AbortSignal;
}

/**
 * `url` is in SQLAlchemy's form. An SQLite database is read as it was at this call.
 * @throws `galaxy-source/bad-database-url`, `galaxy-source/unreachable` or `galaxy-source/always-changing`
 */
export async function openGalaxyDatabase(url: string, options: OpenGalaxyDatabaseOptions): Promise<GalaxyDatabase> {
  const { scratch, relocate = (path) => path, environment = process.env, signal } = options;
  const address = parseGalaxyDatabaseUrl(url);
  if (address.system === 'sqlite') {
    const { connectToSqlite } = await import('./sqlite.js');
    return new ConnectedGalaxyDatabase(await connectToSqlite(relocate(address.path), { scratch, signal }));
  }
  const { connectToPostgres } = await import('./postgres.js');
  return new ConnectedGalaxyDatabase(await connectToPostgres(address.parameters, { environment, signal }));
}

const quote = (name: string) => `"${name.replaceAll('"', '""')}"`;
const byId = (a: GalaxyRow, b: GalaxyRow) => a.id - b.id;

/** Whether a column can contain the value. PostgreSQL fails a query with any other, which a damaged row may supply. */
function canContain(column: { isInteger: boolean }, value: string | number): boolean {
  if (!column.isInteger) return typeof value === 'number' || !value.includes('\0');
  return /^-?\d+$/.test(`${value}`) && Math.abs(Number(value)) < 2 ** 31;
}

interface Condition {
  sql: string;
  parameters: GalaxyColumnValue[];
}

class ConnectedGalaxyDatabase implements GalaxyDatabase {
  constructor(private readonly connection: GalaxyConnection) {}

  has(table: string, column?: string): boolean {
    const columns = this.connection.tables.get(table);
    return columns !== undefined && (column === undefined || columns.has(column));
  }

  listColumns(table: string): string[] {
    return [...(this.connection.tables.get(table)?.keys() ?? [])];
  }

  listTables(): string[] {
    return [...this.connection.tables.keys()];
  }

  async select(table: string, filter: GalaxyRowFilter, columns?: readonly string[]): Promise<GalaxyRow[]> {
    const where = this.buildCondition(table, filter);
    // Sorting here keeps the planner from walking the whole primary key instead of the filter's index.
    return where === undefined ? [] : (await this.read(table, columns, where)).sort(byId);
  }

  async *scan(
    table: string,
    filter: GalaxyRowFilter,
    pageRows: number,
    columns?: readonly string[],
  ): AsyncIterable<GalaxyRow[]> {
    const where = this.buildCondition(table, filter);
    if (where === undefined) return;
    if (Object.keys(filter).length === 0) return yield* this.readPages(table, columns, where, pageRows);
    const first = await this.read(table, columns, where, 'LIMIT ?', [pageRows + 1]);
    if (first.length <= pageRows) return yield* first.length === 0 ? [] : [first.sort(byId)];
    // Asking for each page by filter and order would make PostgreSQL find and sort all matching rows every time.
    for await (const listed of this.readPages(table, [], where, pageRows * Math.ceil(SCANNED_IDS_MAX / pageRows))) {
      for (let at = 0; at < listed.length; at += pageRows) {
        const ids = listed.slice(at, at + pageRows).map(({ id }) => id);
        const rows = await this.select(table, { id: ids }, columns);
        if (rows.length > 0) yield rows;
      }
    }
  }

  query(sql: string, parameters: readonly GalaxyColumnValue[] = []): Promise<GalaxyRow[]> {
    return this.connection.query(sql, parameters);
  }

  snapshot<T>(read: () => Promise<T>): Promise<T> {
    return this.connection.snapshot(read);
  }

  observe(listener: GalaxyQueryListener): GalaxyDatabase {
    return new ConnectedGalaxyDatabase(observeConnection(this.connection, listener));
  }

  async digest(queries: readonly GalaxyQuery[]): Promise<string[]> {
    return queries.length === 0 ? [] : this.connection.digest(queries);
  }

  digestCatalogue(): string {
    const tables = Array.from(this.connection.tables, ([table, columns]) => JSON.stringify([table, ...columns]));
    return hash('sha256', tables.sort().join());
  }

  close(): Promise<void> {
    return this.connection.close();
  }

  private async *readPages(table: string, columns: readonly string[] | undefined, where: Condition, pageRows: number) {
    let after: number | undefined = -1;
    while (after !== undefined) {
      const rows: GalaxyRow[] = await this.read(table, columns, where, 'AND id > ? ORDER BY id LIMIT ?', [
        after,
        pageRows,
      ]);
      after = rows[pageRows - 1]?.id;
      if (rows.length > 0) yield rows;
    }
  }

  private read(
    table: string,
    columns: readonly string[] | undefined,
    where: Condition,
    rest = '',
    more: number[] = [],
  ) {
    const present = columns && [...new Set(['id', ...columns])].filter((column) => this.has(table, column));
    const sql = `SELECT ${present?.map(quote).join(', ') ?? '*'} FROM ${quote(table)} WHERE ${where.sql} ${rest}`;
    return this.connection.query(sql, [...where.parameters, ...more]);
  }

  /** Returns undefined if no row can match. */
  private buildCondition(table: string, filter: GalaxyRowFilter): Condition | undefined {
    const columns = this.connection.tables.get(table);
    if (columns === undefined) return undefined;
    const conditions = ['1 = 1'];
    const parameters: GalaxyColumnValue[] = [];
    for (const [name, wanted] of Object.entries(filter)) {
      const column = columns.get(name);
      // Matching nothing instead would drop every row of an older release without a word.
      if (column === undefined) throw new Error(`the table ${table} has no column ${name} to filter by`);
      if (wanted === null) {
        conditions.push(`${quote(name)} IS NULL`);
        continue;
      }
      const values = [wanted]
        .flat()
        .filter((value) => typeof value === 'boolean' || (value != null && canContain(column, value)));
      const [only] = values;
      if (only === undefined) return undefined;
      const [sql, parameter] =
        values.length === 1
          ? [`${quote(name)} = ?`, only]
          : this.connection.matchAny(quote(name), values as (string | number)[]);
      conditions.push(sql);
      parameters.push(parameter);
    }
    return { sql: conditions.join(' AND '), parameters };
  }
}
