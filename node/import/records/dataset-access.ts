/** Applies Galaxy's dataset permissions for the owner of histories, and translates their roles for the owner's log. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { ROLES_PER_PERMISSION_MAX } from '../../../protocol/account/kind.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { GalaxyImportContext, ImportedUser } from '../context.js';

export const DATASET_ACCESS_IMPORT_RULES = {
  'copy-controlled':
    "A copy of restricted data stays under the control of the original's managers. Its holder cannot lift the restriction, and loses access with the role. New results of tools on it are restricted too, but their owner can open them.",
  'permissions-narrowed':
    "Other users lose the right to manage a dataset that its owner could not manage, or that its history does not show them. A history's default managers are left out. With over 100 access roles, only the owner has access.",
};

const HELD_ROLES = `SELECT role_id AS id FROM user_role_association WHERE user_id = ?
  UNION SELECT granted.role_id AS id FROM group_role_association granted
  JOIN user_group_association joined ON joined.group_id = granted.group_id WHERE joined.user_id = ?`;
const CACHED_TRANSLATIONS_MAX = 1000;

export interface TranslatedRoles {
  ids: string[];
  /** The entries that create the sharing roles among `ids`. */
  drafts: DraftLogEntry[];
  isNarrowed?: true;
}

export class HistoryOwnerAccess {
  private readonly translations = new LruCache<string, TranslatedRoles>(CACHED_TRANSLATIONS_MAX);

  private constructor(
    private readonly context: Pick<GalaxyImportContext, 'roles'>,
    private readonly account: string,
    private readonly held: ReadonlySet<number>,
    private readonly isAdmin: boolean,
  ) {}

  static async read(context: GalaxyImportContext, { row, account }: ImportedUser): Promise<HistoryOwnerAccess> {
    const roles = await context.database.query(HELD_ROLES, [row.id, row.id]);
    const admins = String(context.settings.value('admin_users') ?? '').split(',');
    const isAdmin = admins.some((email) => email.trim() !== '' && email.trim() === row.email);
    return new HistoryOwnerAccess(context, account, new Set(roles.map(({ id }) => id)), isAdmin);
  }

  /** Whether Galaxy lets the user read a dataset with these access roles. Owning a copy of it does not suffice. */
  mayRead(access: readonly number[]): boolean {
    return this.isAdmin || access.every((role) => this.held.has(role));
  }

  hasAnyRole(roles: readonly number[]): boolean {
    return roles.some((role) => this.held.has(role));
  }

  async translate(roles: readonly number[]): Promise<TranslatedRoles> {
    if (roles.length === 0) return { ids: [], drafts: [] };
    if (roles.length > ROLES_PER_PERMISSION_MAX) return { ids: [this.account], drafts: [], isNarrowed: true };
    const key = roles.join();
    const translated = this.translations.get(key) ?? (await this.context.roles.translate(roles, this.account));
    this.translations.set(key, translated);
    return translated;
  }
}

/** Returns those `dataset` rows that are in a library, or in a history of an imported user who has their access roles. */
export async function findDatasetsWithReader(
  { database, accountOf }: Pick<GalaxyImportContext, 'database' | 'accountOf'>,
  datasets: readonly number[],
): Promise<Set<number>> {
  if (datasets.length === 0) return new Set();
  const inLibraries =
    await database.query(`SELECT DISTINCT v.dataset_id AS id FROM library_dataset_dataset_association v
    JOIN library_dataset i ON i.id = v.library_dataset_id OR i.library_dataset_dataset_association_id = v.id
    WHERE v.dataset_id IN (${datasets.join()}) AND NOT COALESCE(i.purged, FALSE)`);
  const inHistories = await database.query(`SELECT DISTINCT i.dataset_id AS id, h.user_id AS holder
    FROM history_dataset_association i JOIN history h ON h.id = i.history_id
    WHERE i.dataset_id IN (${datasets.join()}) AND h.user_id IS NOT NULL
    AND NOT COALESCE(i.purged, FALSE) AND NOT COALESCE(h.purged, FALSE)
    AND NOT EXISTS (SELECT 1 FROM dataset_permissions p WHERE p.dataset_id = i.dataset_id AND p.action = 'access'
      AND NOT EXISTS (SELECT 1 FROM user_role_association held WHERE held.user_id = h.user_id AND held.role_id = p.role_id)
      AND NOT EXISTS (SELECT 1 FROM group_role_association granted
        JOIN user_group_association joined ON joined.group_id = granted.group_id
        WHERE joined.user_id = h.user_id AND granted.role_id = p.role_id))`);
  const imported = inHistories.filter(({ holder }) => accountOf(Number(holder)) !== undefined);
  return new Set([...inLibraries, ...imported].map(({ id }) => id));
}

/** Returns the entries that create the roles, each once. */
export function listRoleDrafts(translations: readonly TranslatedRoles[]): DraftLogEntry[] {
  return [...new Map(translations.flatMap(({ drafts }) => drafts).map((one) => [JSON.stringify(one), one])).values()];
}
