/**
 * Finds what a history's datasets owe to others that have the same file. In Galaxy, permissions and quotas apply to the
 * `dataset` row that all copies share, so this goes by that row and not by the links between copies.
 */
import type { CopyControl } from '../../../protocol/account/copy-control.js';
import { NO_QUOTA_SOURCE } from '../../../protocol/account/kinds/dataset.js';
import { buildCopyControl } from '../../data/sharing/copy-control.js';
import { LIBRARY_ACCOUNT_ROW } from '../accounts/user-plan.js';
import type { GalaxyImportContext, ImportedUser } from '../context.js';
import { getStoreQuotaSource } from '../files/store-config.js';
import { type GalaxyDatasetItem, readDatasetRoles } from './dataset-rows.js';
import { HDA, LDDA, selectByIds } from './history-outline.js';
import { getNumber, groupRows, indexRows, listNumbers } from './row-values.js';

export interface SharedFileFields {
  control: CopyControl | undefined;
  quotaSource: string | undefined;
}

/** `parentOf` returns the row of the dataset that an item is a conversion of, whose control it shares. */
export async function readSharedFileFields(
  context: GalaxyImportContext,
  user: ImportedUser,
  items: readonly GalaxyDatasetItem[],
  parentOf: (item: GalaxyDatasetItem) => number | undefined,
): Promise<(item: GalaxyDatasetItem) => SharedFileFields> {
  const { database, idOf } = context;
  const parents = await selectByIds(
    database,
    HDA,
    items.flatMap((item) => parentOf(item) ?? []),
    ['id', 'dataset_id'],
  );
  const permissions = new Map<number, Pick<GalaxyDatasetItem, 'access' | 'manage'>>();
  for (const item of items) if (item.dataset) permissions.set(item.dataset.id, item);
  const parentFiles = listNumbers(parents, 'dataset_id');
  if (parentFiles.length > 0) {
    const rolesOf = await readDatasetRoles(database, parentFiles);
    for (const file of parentFiles) permissions.set(file, rolesOf(file));
  }
  const versions = await selectByIds(database, LDDA, [...permissions.keys()], ['id', 'dataset_id'], 'dataset_id');
  const versionsOf = groupRows(versions, 'dataset_id');

  const translate = (roles: readonly number[]) => context.roles.translate(roles, user.account);
  const managedByOthers = [];
  for (const [file, { access, manage }] of permissions) {
    const managers = access.length > 0 && (await translate(manage));
    if (managers && !managers.ids.includes(user.account))
      managedByOthers.push({ file, managers, readers: await translate(access) });
  }
  const firsts = await readFirstItems(
    context,
    managedByOthers.flatMap(({ file }) => (versionsOf(file).length > 0 ? [] : file)),
  );
  const controls = new Map<unknown, CopyControl>();
  for (const { file, managers, readers } of managedByOthers) {
    const [version, first] = [versionsOf(file)[0], firsts.get(file)];
    if (version === undefined && (first === undefined || getNumber(first.holder) === user.row.id)) continue;
    // The owner counts as a manager, so a user who had the original without managing it must not be named.
    const owner = (Number(first?.manages) > 0 && getNumber(first?.holder)) || LIBRARY_ACCOUNT_ROW;
    const roles = {
      original: version ? idOf(LDDA, version.id) : idOf(HDA, Number(first?.item)),
      owner: context.accountOf(owner) ?? idOf('galaxy_user', owner),
      ...{ access: readers.ids, manage: managers.ids, node: context.node },
    };
    const drafts = [...readers.drafts, ...managers.drafts];
    const usersOf = (role: string) =>
      drafts.find(({ payload }) => payload.id === role)?.payload.users as string[] | undefined;
    controls.set(file, buildCopyControl(roles, user.account, usersOf));
  }

  const parentRows = indexRows(parents);
  return (item) => ({
    control: controls.get(item.row.dataset_id) ?? controls.get(parentRows.get(parentOf(item) ?? 0)?.dataset_id),
    quotaSource:
      versionsOf(item.row.dataset_id).length > 0
        ? NO_QUOTA_SOURCE
        : getStoreQuotaSource(context.quotaSources, item.dataset?.object_store_id),
  });
}

/** Returns the oldest history dataset (`item`) of each `dataset` row, with the user who has it (`holder`) and may manage it. */
async function readFirstItems({ database }: GalaxyImportContext, files: readonly number[]) {
  if (files.length === 0) return indexRows([]);
  return indexRows(
    await database.query(`SELECT i.dataset_id AS id, i.id AS item, h.user_id AS holder,
        (SELECT COUNT(*) FROM dataset_permissions p WHERE p.dataset_id = i.dataset_id AND p.action = 'manage permissions'
          AND p.role_id IN (SELECT role_id FROM user_role_association WHERE user_id = h.user_id
            UNION SELECT granted.role_id FROM group_role_association granted
            JOIN user_group_association joined ON joined.group_id = granted.group_id WHERE joined.user_id = h.user_id)) AS manages
      FROM ${HDA} i LEFT JOIN history h ON h.id = i.history_id
      WHERE i.id IN (SELECT MIN(id) FROM ${HDA} WHERE dataset_id IN (${files.join()}) GROUP BY dataset_id) ORDER BY i.id`),
  );
}
