/**
 * Lists the files of a data table row and computes its content digest. The digest ignores file locations and the
 * display name, so a copy at another institution has the same digest.
 */
import { createHash, subtle } from 'node:crypto';
import { createReadStream, type Stats } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join, parse } from 'node:path';
import type { DataTable, DataTables } from './data-tables.js';

export type DataTableRow = readonly string[];
export type DataTableLookup = Pick<DataTables, 'table'> & Partial<Pick<DataTables, 'file'>>;

export interface ReferenceDataFileSystem {
  /** Stats a path, following symlinks. Undefined if the path does not exist or access is denied. */
  stat(path: string): Promise<Stats | undefined>;
  list(folder: string): Promise<string[]>;
  hash(file: string, signal: AbortSignal): Promise<string>;
}

export interface DataTableRowFile {
  /** Index of the data table column that contains the file's path. */
  column: number;
  path: string;
  /** The part of the file's path after the field value: empty, `.1.bt2` or `/SA`. `*.dict` replaces the extension. */
  suffix: string;
  size: number;
  mtimeMs: number;
  ctimeMs: number;
}

/** Maximum number of files and folders listed for a data table row. The listing is repeated before every run. */
export const DATA_TABLE_ROW_FILES_MAX = 20_000;
/** Name prefix of the pseudo-table for a `.loc` file that a legacy wrapper reads directly. */
export const LOC_FILE_TABLE_NAME_PREFIX = 'file:';
/**
 * Tables whose rows name a single file, with its companion suffixes. Other adjacent indexes must not affect the digest.
 */
const COMPANIONS = new Map([
  ['all_fasta', []],
  ['twobit', []],
  ['gene_sets', []],
  ['__dbkeys__', []],
  ['fasta_indexes', ['.fai', '.gzi']],
]);
const CHUNK_BYTES = 4 * 1024 ** 2;
const ABSENT = new Set(['ENOENT', 'ENOTDIR', 'EACCES', 'ELOOP', 'ENAMETOOLONG']);

function ignoreAbsent(error: NodeJS.ErrnoException): undefined {
  if (!ABSENT.has(error.code ?? '')) throw error;
}

export const realReferenceDataFileSystem: ReferenceDataFileSystem = {
  stat: (path) => stat(path).catch(ignoreAbsent),
  list: async (folder) => (await readdir(folder).catch(ignoreAbsent)) ?? [],
  /** Web Crypto hashes in the thread pool but cannot stream, so the result is the hash of the chunks' hashes. */
  async hash(file, signal) {
    const hash = createHash('sha256');
    let rest = Buffer.alloc(0);
    const add = async (chunk: Buffer<ArrayBuffer>) =>
      hash.update(new Uint8Array(await subtle.digest('SHA-256', chunk)));
    for await (const read of createReadStream(file, { highWaterMark: CHUNK_BYTES, signal })) {
      // A network file system may return short reads, which must not move the chunks' boundaries.
      rest = rest.length === 0 ? read : Buffer.concat([rest, read]);
      for (; rest.length >= CHUNK_BYTES; rest = rest.subarray(CHUNK_BYTES)) await add(rest.subarray(0, CHUNK_BYTES));
    }
    await add(rest);
    return hash.digest('base64url');
  },
};

export function findDataTable(tables: DataTableLookup, name: string): DataTable | undefined {
  if (!name.startsWith(LOC_FILE_TABLE_NAME_PREFIX)) return tables.table(name);
  const rows = tables.file?.(name.slice(LOC_FILE_TABLE_NAME_PREFIX.length), '\t');
  return rows && { name, columns: new Map(), rows };
}

export function getTableRowKey({ columns }: Pick<DataTable, 'columns'>, line: DataTableRow): string {
  return line[columns.get('value') ?? 0] ?? '';
}

const indexes = new WeakMap<DataTable['rows'], Map<string, DataTableRow[]>>();

/** Groups a table's rows by key. A key may have several rows, for example one per index version. */
export function groupRowsByKey(table: DataTable): ReadonlyMap<string, readonly DataTableRow[]> {
  let index = indexes.get(table.rows);
  if (index === undefined) {
    index = new Map();
    for (const line of table.rows) {
      const key = getTableRowKey(table, line);
      if (index.get(key)?.push(line) === undefined) index.set(key, [line]);
    }
    indexes.set(table.rows, index);
  }
  return index;
}

/**
 * Lists the files that a row refers to through absolute file paths, folders or index prefixes. Undefined if there are
 * too many.
 */
export async function listTableRowFiles(
  table: DataTable,
  line: DataTableRow,
  disk = realReferenceDataFileSystem,
): Promise<DataTableRowFile[] | undefined> {
  const files: DataTableRowFile[] = [];
  for (const [column, field] of line.entries()) {
    if (!/^\/+[^/]/.test(field)) continue;
    const roots = await rootsOf(table, column, field.replace(/\/$/, ''), disk);
    const entries = roots.map((root) => ({ ...root, parents: [] as string[] }));
    for (const { path, suffix, parents } of entries) {
      const stats = await disk.stat(path);
      if (stats === undefined) continue;
      const { size, mtimeMs, ctimeMs } = stats;
      if (stats.isFile()) files.push({ column, path, suffix, size, mtimeMs, ctimeMs });
      // Track parent folders by inode to avoid symlink cycles.
      const folder = `${stats.dev} ${stats.ino}`;
      if (!stats.isDirectory() || parents.includes(folder)) continue;
      const names = await disk.list(path);
      if (entries.length + names.length > DATA_TABLE_ROW_FILES_MAX) return undefined;
      for (const name of names.sort()) {
        entries.push({ path: join(path, name), suffix: `${suffix}/${name}`, parents: [...parents, folder] });
      }
    }
  }
  return files;
}

async function rootsOf(table: DataTable, column: number, path: string, disk: ReferenceDataFileSystem) {
  const itself = { path, suffix: '' };
  const stats = await disk.stat(path);
  const companions = stats?.isFile() && COMPANIONS.get(table.name);
  if (companions) return [itself, ...companions.map((suffix) => ({ path: path + suffix, suffix }))];
  if (stats?.isDirectory()) return [itself];
  const [folder, base] = [dirname(path), basename(path)];
  const names = (await disk.list(folder)).sort();
  const suffixes = names
    .filter((name) => name !== base && name.startsWith(base))
    .map((name) => name.slice(base.length));
  // The files of `hg38_female` and `hg38.p14` also begin with `hg38`, but belong to their own rows. A number or `rev`
  // after the dot always denotes a part of this index.
  const others = table.rows.flatMap(({ [column]: other }) =>
    other?.startsWith(path) ? [other.slice(path.length)] : [],
  );
  const isOfOtherLine = (suffix: string) =>
    others.some(
      (other) => /^(?:_|\.(?!(?:\d+|rev)$))/.test(other) && suffix.startsWith(other[0] === '.' ? `${other}.` : other),
    );
  const separated = suffixes.filter((suffix) => /^[._]/.test(suffix) && !isOfOtherLine(suffix));
  const own = stats === undefined && separated.length === 0 ? suffixes : separated;
  const roots = [itself, ...own.map((suffix) => ({ path: path + suffix, suffix }))];
  const dictionary = join(folder, `${parse(base.replace(/\.gz$/, '')).name}.dict`);
  return roots.some((root) => root.path === dictionary) ? roots : [...roots, { path: dictionary, suffix: '*.dict' }];
}

/**
 * Returns the row's fields that can affect a result: the display name is blanked, unless its column has another role.
 */
export function getDigestedRowFields({ columns }: Pick<DataTable, 'columns'>, line: DataTableRow): DataTableRow {
  const name = columns.get('name');
  const isOnlyName = [...columns.values()].filter((column) => column === name).length === 1;
  return line.map((field, column) => (isOnlyName && column === name ? '' : field));
}

/**
 * Computes the digest of all rows with one key. A path without files is hashed as text: it may exist only on a cluster.
 */
export function computeReferenceDataDigest(
  table: Pick<DataTable, 'columns'>,
  lines: readonly { line: DataTableRow; files: readonly DataTableRowFile[] }[],
  hashOf: (file: DataTableRowFile) => string | undefined,
): string {
  const described = lines.map(({ line, files }) =>
    getDigestedRowFields(table, line).map((field, column) => {
      const own = files.filter((file) => file.column === column);
      return own.length === 0 ? field : own.map((file) => `${file.suffix}\0${hashOf(file)}`).sort();
    }),
  );
  return digestOfJson([...new Set(described.map(digestOfJson))]);
}

export function digestOfJson(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url');
}
