/** This folder builds the folders and the database of a Galaxy server, with rows of the tests' own making. */
import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { stringify } from 'yaml';
import type { GalaxyDatabase } from '../../../node/import/source/database.js';
import { GalaxyIdCipher } from '../../../node/import/source/id-cipher.js';
import { openGalaxyDatabase } from '../../../node/import/source/open-database.js';
import { COLUMN_TYPES, type FixtureColumn, GALAXY_TABLES, parseColumns } from './tables.js';
import { type DatabaseSystem, type DatabaseWriter, openDatabaseWriter, toSqlLiteral } from './writer.js';

export { skipsPostgres } from './postgres.js';
export type { DatabaseSystem } from './writer.js';

export const FIXTURE_ID_SECRET = 'a test secret';
/** A row's default `create_time` and `update_time` are this time plus its id in seconds. */
export const FIXTURE_EPOCH = Date.UTC(2024, 0, 1);
const ROWS_PER_STATEMENT = 500;

/**
 * A time is in milliseconds or a `Date`. A JSON column takes a value, or a string or `Buffer` that is stored as it is.
 * An object in a text column is stored as JSON. A column that is left out gets its default from tables.ts.
 */
export type FixtureRow = Readonly<Record<string, unknown>>;

export interface GalaxyServerFixtureOptions {
  /** The default is SQLite. Starting PostgreSQL takes a second or two. */
  system?: DatabaseSystem;
  /** Galaxy's root. By default it is a temporary folder, which `close` removes. */
  folder?: string;
  /** More settings for `galaxy.yml`. */
  settings?: Record<string, unknown>;
  /** The default is `uuid`, in `database/objects`. With `id`, the files are in `database/files`. */
  storeBy?: 'id' | 'uuid';
  /** What an older release lacks, as `table` or `table.column`. */
  without?: readonly string[];
  /** Further tables, or further columns of a table, in the notation of tables.ts. */
  tables?: Record<string, string>;
}

export async function createGalaxyServerFixture(
  options: GalaxyServerFixtureOptions = {},
): Promise<GalaxyServerFixture> {
  const root = options.folder ?? (await mkdtemp(join(tmpdir(), 'galaxy-server-')));
  mkdirSync(join(root, 'database'), { recursive: true });
  const writer = await openDatabaseWriter(options.system ?? 'sqlite', join(root, 'database'));
  const fixture = new GalaxyServerFixture(root, writer, options);
  await fixture.create().catch(async (error: unknown) => {
    await fixture.close();
    throw error;
  });
  return fixture;
}

export class GalaxyServerFixture {
  readonly system: DatabaseSystem;
  /** The path of `galaxy.yml`. */
  readonly file: string;
  readonly databaseUrl: string;
  /** The object store's folder. */
  readonly filePath: string;
  readonly cipher: GalaxyIdCipher;
  private readonly tables = new Map<string, { columns: FixtureColumn[]; lastId: number; pending: string[] }>();
  private readonly opened: GalaxyDatabase[] = [];
  private readonly privateRoles = new Map<number, number>();
  private readonly lastHids = new Map<number, number>();
  private isBatching = false;

  constructor(
    readonly root: string,
    readonly writer: DatabaseWriter,
    private readonly options: GalaxyServerFixtureOptions,
  ) {
    this.system = options.system ?? 'sqlite';
    this.file = join(root, 'config/galaxy.yml');
    this.databaseUrl = writer.url;
    this.filePath = join(root, 'database', options.storeBy === 'id' ? 'files' : 'objects');
    this.cipher = new GalaxyIdCipher(String(options.settings?.id_secret ?? FIXTURE_ID_SECRET));
  }

  async create(): Promise<void> {
    const { without = [], tables = {} } = this.options;
    const statements = [
      'CREATE TABLE alembic_version (version_num VARCHAR(32) PRIMARY KEY)',
      // The heads of release 24.2, for Galaxy's own tables and for those of installed tools.
      `INSERT INTO alembic_version VALUES ('a4c3ef999ab5'), ('d4a650f47a3c')`,
    ];
    for (const table of Object.keys({ ...GALAXY_TABLES, ...tables }).filter((name) => !without.includes(name))) {
      const columns = parseColumns(`${GALAXY_TABLES[table] ?? ''} ${tables[table] ?? ''}`).filter(
        ({ name }) => !without.includes(`${table}.${name}`),
      );
      this.tables.set(table, { columns, lastId: 0, pending: [] });
      const declared = columns.map(({ name, type }) => `"${name}" ${COLUMN_TYPES[type][this.system]}`);
      statements.push(`CREATE TABLE "${table}" (${declared.join(', ')}, PRIMARY KEY (id))`);
      for (const { name } of columns.filter(({ name, type }) => type === 'int' && name.endsWith('_id')))
        statements.push(`CREATE INDEX ix_${statements.length} ON "${table}" ("${name}")`);
    }
    await this.execute(`BEGIN; ${statements.join(';')}; COMMIT`);
    mkdirSync(this.filePath, { recursive: true });
    this.writeSettings(this.options.settings);
  }

  /** Writes `galaxy.yml` anew. */
  writeSettings(settings: Record<string, unknown> = {}): void {
    const galaxy = { database_connection: this.databaseUrl, id_secret: FIXTURE_ID_SECRET, ...settings };
    this.writeFile('config/galaxy.yml', stringify({ galaxy }, { version: '1.1' }));
  }

  /** Writes a file at a path below the root, and returns its absolute path. */
  writeFile(path: string, content: string | Uint8Array): string {
    return writeWithFolders(join(this.root, path), content);
  }

  /** Opens the database as an import does, until `close`. With SQLite, later changes need another call. */
  async open(): Promise<GalaxyDatabase> {
    const database = await openGalaxyDatabase(this.databaseUrl, { scratch: tmpdir() });
    this.opened.push(database);
    return database;
  }

  /** Returns the new row's id. */
  async insert(table: string, row: FixtureRow = {}): Promise<number> {
    const known = this.getTable(table, row);
    const id = (row.id as number | undefined) ?? known.lastId + 1;
    known.lastId = Math.max(known.lastId, id);
    const values = known.columns.map((column) => {
      const { name, fallback } = column;
      let value = name === 'id' ? id : row[name];
      if (value === undefined && (name === 'create_time' || name === 'update_time')) value = FIXTURE_EPOCH + id * 1000;
      if (value === undefined && name === 'uuid') value = getFixtureUuid(table, id);
      return toSqlLiteral(this.system, column, value === undefined ? fallback : value);
    });
    known.pending.push(`(${values.join(',')})`);
    if (!this.isBatching || known.pending.length >= ROWS_PER_STATEMENT) await this.flush();
    return id;
  }

  /** Runs `fill`, whose inserts are then written hundreds at a time. */
  async batch<T>(fill: () => Promise<T>): Promise<T> {
    this.isBatching = true;
    try {
      return await fill();
    } finally {
      this.isBatching = false;
      await this.flush();
      await this.execute('ANALYZE');
    }
  }

  /** Changes the row with that id, or the rows with those values. `update_time` stays unless it is given. */
  async update(table: string, where: number | FixtureRow, changes: FixtureRow): Promise<void> {
    await this.execute(`UPDATE "${table}" SET ${this.equate(table, changes).join(', ')} ${this.where(table, where)}`);
  }

  async remove(table: string, where: number | FixtureRow): Promise<void> {
    await this.execute(`DELETE FROM "${table}" ${this.where(table, where)}`);
  }

  async execute(sql: string): Promise<void> {
    await this.flush();
    await this.writer.execute(sql);
  }

  /** Returns where the file of a `dataset` row belongs, if the row has its default UUID. */
  getDatasetPath(dataset: number): string {
    return this.locate('dataset', 'dataset', dataset, '');
  }

  /** Writes a dataset's file, or with `extraFile` one of its extra files, and returns the path. */
  writeDatasetFile(dataset: number, content: string | Uint8Array, extraFile?: string): string {
    const path = this.getDatasetPath(dataset);
    return writeWithFolders(
      extraFile === undefined ? path : join(path.replace(/\.dat$/, '_files'), extraFile),
      content,
    );
  }

  /** Writes the file of a `metadata_file` row, and returns the path. */
  writeMetadataFile(row: number, content: string | Uint8Array): string {
    return writeWithFolders(this.locate('metadata_file', 'metadata', row, '_metadata_files'), content);
  }

  /** Adds a user with a private role. By default the address is NAME@example.org and the password "password". */
  async addUser(name: string, row: FixtureRow = {}): Promise<{ id: number; role: number; email: string }> {
    const email = String(row.email ?? `${name}@example.org`);
    const password = createHash('sha1').update('password').digest('hex');
    const id = await this.insert('galaxy_user', { username: name, password, ...row, email });
    const role = await this.insert('role', { name: email, description: `Private Role for ${email}`, type: 'private' });
    await this.insert('user_role_association', { user_id: id, role_id: role });
    this.privateRoles.set(id, role);
    return { id, role, email };
  }

  addHistory(user: number | null, row: FixtureRow = {}): Promise<number> {
    return this.insert('history', { user_id: user, ...row });
  }

  /**
   * Adds a history item with the next number, its `dataset` row and its file. `content: null` writes no file. `dataset`
   * has columns of that row, `owner` may manage its permissions, and the other keys are the item's columns. The
   * history's `hid_counter` is left alone in a batch.
   */
  async addDataset(
    history: number,
    item: FixtureRow & { content?: string | Uint8Array | null; dataset?: FixtureRow; owner?: number } = {},
  ): Promise<{ id: number; dataset: number; hid: number }> {
    const { content = 'a line\n', dataset: columns, owner, ...row } = item;
    const size = content === null ? null : Buffer.byteLength(content);
    const dataset = await this.insert('dataset', { file_size: size, total_size: size, ...columns });
    if (content !== null) this.writeDatasetFile(dataset, content);
    if (owner !== undefined) {
      const permission = { dataset_id: dataset, action: 'manage permissions', role_id: this.privateRoles.get(owner) };
      await this.insert('dataset_permissions', permission);
    }
    const last = this.lastHids.get(history) ?? 0;
    const hid = (row.hid as number | undefined) ?? last + 1;
    this.lastHids.set(history, Math.max(last, hid));
    const id = await this.insert('history_dataset_association', {
      history_id: history,
      dataset_id: dataset,
      hid,
      ...row,
    });
    if (!this.isBatching && hid > last) await this.update('history', history, { hid_counter: hid + 1 });
    return { id, dataset, hid };
  }

  async close(): Promise<void> {
    for (const database of this.opened) await database.close();
    await this.writer.close();
    if (this.options.folder === undefined) await rm(this.root, { recursive: true, force: true });
  }

  private async flush(): Promise<void> {
    const statements = [...this.tables]
      .filter(([, { pending }]) => pending.length > 0)
      .map(([table, { pending }]) => `INSERT INTO "${table}" VALUES ${pending.splice(0).join(',')}`);
    if (statements.length > 0) await this.writer.execute(statements.join(';'));
  }

  private getTable(table: string, row: FixtureRow) {
    const known = this.tables.get(table);
    if (known === undefined) throw new Error(`the fixture has no table ${table}`);
    const unknown = Object.keys(row).find((key) => !known.columns.some(({ name }) => name === key));
    if (unknown !== undefined) throw new Error(`the fixture's table ${table} has no column ${unknown}`);
    return known;
  }

  private equate(table: string, row: FixtureRow): string[] {
    return this.getTable(table, row)
      .columns.filter(({ name }) => name in row)
      .map((column) => `"${column.name}" = ${toSqlLiteral(this.system, column, row[column.name])}`);
  }

  private where(table: string, where: number | FixtureRow): string {
    const conditions = this.equate(table, typeof where === 'number' ? { id: where } : where);
    return `WHERE ${['1 = 1', ...conditions.map((one) => one.replace(/= NULL$/, 'IS NULL'))].join(' AND ')}`;
  }

  private locate(table: string, prefix: string, row: number, folder: string): string {
    const isById = this.options.storeBy === 'id';
    const key = isById ? String(row) : getFixtureUuid(table, row);
    const padded = '0'.repeat(3 - (key.length % 3)) + key;
    const folders = !isById ? [...key.slice(0, 3)] : row < 1000 ? ['000'] : (padded.slice(0, -3).match(/.../g) ?? []);
    return join(this.filePath, folder, ...folders, `${prefix}_${key}.dat`);
  }
}

/** Returns a row's default UUID, with dashes. */
export function getFixtureUuid(table: string, row: number): string {
  const hex = createHash('md5').update(`${table} ${row}`).digest('hex');
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})/, (_, a, b, c, d) => `${a}-${b}-4${c}-8${d}-`);
}

function writeWithFolders(path: string, content: string | Uint8Array): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
  return path;
}
