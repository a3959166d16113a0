/** Opens the old server for a run, and identifies it. */
import { hash } from 'node:crypto';
import { access, constants } from 'node:fs/promises';
import { deriveImportedId, type GalaxyTableWithIds } from '../../protocol/account/imported-ids.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { GalaxyImportContext } from './context.js';
import { importRunErrors } from './errors.js';
import type { GalaxyDatabase } from './source/database.js';
import { GalaxyIdCipher } from './source/id-cipher.js';
import type { GalaxyServerSettings } from './source/server.js';

export type GalaxyServerIds = Pick<GalaxyImportContext, 'server' | 'idOf' | 'encodeId' | 'decodeId'>;

/** For each table, its number of rows, the highest row number and the latest update. */
export type GalaxyTableMarks = Record<string, { rows: number; lastRow: number; updated: string }>;

/** Nearly everything that a user or job does changes one of these. */
const MARKED_TABLES = [
  ...['galaxy_user', 'api_keys', 'history', 'dataset', 'history_dataset_association', 'dataset_permissions', 'job'],
  ...['history_dataset_collection_association', 'stored_workflow', 'workflow', 'workflow_invocation'],
  ...['page', 'page_revision', 'visualization', 'visualization_revision', 'library', 'library_folder'],
  ...['library_dataset_dataset_association', 'library_permissions', 'user_role_association', 'user_group_association'],
  ...['history_user_share_association', 'stored_workflow_user_share_connection', 'page_user_share_association'],
  ...['visualization_user_share_association', 'history_tag_association', 'history_dataset_association_tag_association'],
];
/** Galaxy does not remove the rows of these, and never sets their times back. */
const GROWING_TABLES = ['galaxy_user', 'history', 'history_audit', 'dataset', 'job'];
const NO_PARENT = '0000000000000000';

/**
 * Derives the server's id from when its first user and role were created. Galaxy never removes or changes these, they
 * differ between installations, and they say nothing about `id_secret`.
 * An import that starts again with another secret gets an id of its own.
 * @throws `import/no-users`
 */
export async function identifyGalaxyServer(
  database: GalaxyDatabase,
  { idSecret }: Pick<GalaxyServerSettings, 'idSecret'>,
  { isStartedAgain = false } = {},
): Promise<GalaxyServerIds & { idCheck: string }> {
  const readFirst = async (table: string) => {
    const [first] = await database.query(`SELECT MIN(id) AS id FROM ${table}`);
    const [row] = await database.select(table, { id: first?.id ?? 0 }, ['id', 'create_time']);
    return row && [row.id, row.create_time];
  };
  const facts = [await readFirst('galaxy_user'), await readFirst('role')];
  if (facts[0] === undefined) throw importRunErrors('no-users');
  const cipher = new GalaxyIdCipher(idSecret);
  if (isStartedAgain) facts.push([cipher.encode(1)]);
  // The server's id is also that of a role.
  const server = deriveImportedId(NO_PARENT, 'role', JSON.stringify(facts));
  return {
    server,
    idOf: (table: GalaxyTableWithIds, row: number) => deriveImportedId(server, table, cipher.encode(row)),
    encodeId: (row) => cipher.encode(row),
    decodeId: (id) => cipher.decode(id),
    idCheck: hash('sha256', server + cipher.encode(1)),
  };
}

export async function readTableMarks(database: GalaxyDatabase): Promise<GalaxyTableMarks> {
  const marks: GalaxyTableMarks = {};
  for (const table of MARKED_TABLES.filter((name) => database.has(name))) {
    const updated = database.has(table, 'update_time') ? ', MAX(update_time) AS updated' : '';
    const [row] = await database
      .query(`SELECT MAX(id) AS id, COUNT(*) AS total${updated} FROM ${table}`)
      .catch((error: unknown) => {
        if (!isDomainError(error, 'galaxy-source/unreadable')) throw error;
        // This reads only the table's end. The units that need the damaged rows report them.
        return database.query(`SELECT MAX(id) AS id FROM ${table}`);
      });
    marks[table] = { rows: Number(row?.total ?? 0), lastRow: Number(row?.id ?? 0), updated: String(row?.updated) };
  }
  // Since Galaxy 21.05, a change to a history, such as a withdrawn link, is recorded here instead of in its row.
  if (database.has('history_audit')) {
    const [row] = await database.query('SELECT 0 AS id, MAX(update_time) AS updated FROM history_audit');
    marks.history_audit = { rows: 0, lastRow: 0, updated: String(row?.updated) };
  }
  return marks;
}

/**
 * Returns the numbers that only grow while a server is in use: some tables' highest rows, and their latest update.
 * @throws `import/older-database` if one is lower than `before`
 */
export function measureDatabaseAge(marks: GalaxyTableMarks, before: Record<string, number> = {}) {
  const times = GROWING_TABLES.map((table) => Number(marks[table]?.updated) || 0);
  const newest: Record<string, number> = { 'latest update': Math.max(...times) };
  for (const table of GROWING_TABLES) newest[`last row of ${table}`] = marks[table]?.lastRow ?? 0;
  const fallen = Object.entries(newest).flatMap(([name, value]) => (value < (before[name] ?? 0) ? name : []));
  if (fallen.length > 0) throw importRunErrors('older-database', { tables: fallen.join(', ') });
  return newest;
}

export function listChangedTables(before: GalaxyTableMarks, after: GalaxyTableMarks): string[] {
  return Object.keys(before).filter((table) => JSON.stringify(before[table]) !== JSON.stringify(after[table]));
}

/**
 * Explains that it is the node's user who lacks a permission. Other problems are left to the file's reader.
 * @throws `import/not-readable`
 */
export async function assertPermittedToRead(file: string): Promise<void> {
  await access(file, constants.R_OK).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EACCES') return;
    throw importRunErrors('not-readable', { file, user: describeProcessUser(), reason: 'permission denied' });
  });
}

export function describeProcessUser(): string {
  return `the user with id ${process.geteuid?.()}`;
}

/** Counts the items that are published, and the further ones that anybody with their link can open. */
export async function countOpenItems(database: GalaxyDatabase): Promise<{ published: number; byLink: number }> {
  const counts = { published: 0, byLink: 0 };
  for (const table of ['history', 'stored_workflow', 'page', 'visualization']) {
    const [row] =
      await database.query(`SELECT 0 AS id, COUNT(*) AS total, SUM(CASE WHEN published THEN 1 ELSE 0 END) AS listed
      FROM ${table} WHERE importable AND NOT COALESCE(deleted, FALSE)`);
    counts.published += Number(row?.listed ?? 0);
    counts.byLink += Number(row?.total) - Number(row?.listed ?? 0);
  }
  return counts;
}
