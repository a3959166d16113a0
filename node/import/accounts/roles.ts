/** Translates Galaxy's roles for the permissions of imported records. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { GalaxyImportContext, ImportedRoles } from '../context.js';
import { getTime, groupRows, listNumbers } from '../records/row-values.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';

const SHARING_ROLE_USERS_MAX = 1000;
const CACHED_ROLES_MAX = 200_000;

export interface GalaxyRole {
  row: GalaxyRow;
  /** The rows of the users who have the role directly. */
  users: number[];
  /**
   * What the role is here: a user's own id, a record in the log of each owner whose data requires it, or a role of the
   * institution. Only the last can have groups and any number of users.
   */
  form: 'private' | 'sharing' | 'institution';
}

/** Adds their holders to `role` rows. */
export async function readGalaxyRoles(database: GalaxyDatabase, rows: readonly GalaxyRow[]): Promise<GalaxyRole[]> {
  const filter = { role_id: rows.map(({ id }) => id) };
  const members = groupRows(
    await database.select('user_role_association', filter, ['id', 'role_id', 'user_id']),
    'role_id',
  );
  const groups = groupRows(await database.select('group_role_association', filter, ['id', 'role_id']), 'role_id');
  return rows.map((row) => {
    const users = listNumbers(members(row.id), 'user_id');
    const isOfUsers = (type: string, max: number) =>
      row.type === type && users.length <= max && groups(row.id).length === 0;
    if (isOfUsers('private', 1)) return { row, users, form: 'private' };
    return { row, users, form: isOfUsers('sharing', SHARING_ROLE_USERS_MAX) ? 'sharing' : 'institution' };
  });
}

/** Returns the accounts of the users who are imported. */
export function listImportedAccounts(
  { accountOf }: Pick<GalaxyImportContext, 'accountOf'>,
  users: readonly number[],
): string[] {
  return [...new Set(users.flatMap((user) => accountOf(user) ?? []))];
}

/** Create one for each run, because it remembers the roles that it has read. */
export function createImportedRoles(
  context: Pick<GalaxyImportContext, 'database' | 'idOf' | 'accountOf'>,
): ImportedRoles {
  const { database } = context;
  type Translated = { id: string; draft?: DraftLogEntry };
  const cache = new Map<number, Translated>();

  const translateOne = ({ row, users, form }: GalaxyRole): Translated => {
    const id = context.idOf('role', row.id);
    const holders = row.deleted === true ? [] : listImportedAccounts(context, users);
    if (form === 'private') return { id: holders[0] ?? id };
    if (row.type !== 'sharing') return { id };
    // A sharing role that became the institution's is emptied, because an earlier run may have written members.
    const members = form === 'sharing' ? holders.sort() : [];
    // Galaxy's name lists the members' addresses, which erasing a member could not remove from the owners' logs.
    const name = 'Sharing role';
    return {
      id,
      draft: createDraftEntry('role.created', { id, name, createdAt: getTime(row.create_time), users: members }),
    };
  };

  return {
    async translate(roles) {
      const found = new Map(roles.map((role) => [role, cache.get(role)]));
      const unknown = [...found.keys()].filter((role) => found.get(role) === undefined);
      if (unknown.length > 0) {
        const read = async () => readGalaxyRoles(database, await database.select('role', { id: unknown }));
        for (const role of await database.snapshot(read)) found.set(role.row.id, translateOne(role));
        if (cache.size + unknown.length > CACHED_ROLES_MAX) cache.clear();
      }
      const translated = Array.from(found, ([role, known]) => {
        const one = known ?? { id: context.idOf('role', role) };
        cache.set(role, one);
        return one;
      });
      return {
        ids: [...new Set(translated.map(({ id }) => id))],
        drafts: translated.flatMap(({ draft }) => draft ?? []),
      };
    },
  };
}
