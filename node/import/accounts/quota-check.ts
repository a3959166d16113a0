/**
 * Keeps every user who was within the quota in Galaxy within it here, and reports those who are not. A node counts more
 * than Galaxy if Galaxy's counter has drifted, if datasets have indexes, or if the account had data before the import.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import {
  buildRoleGroupQuotaSnapshot,
  PERSONAL_QUOTA_DESCRIPTION,
  type RoleGroupOrQuota,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaSnapshot,
} from '../../accounts/institution/rights.js';
import { computeQuotaLimit } from '../../accounts/quotas.js';
import { ROLES_MAX } from '../../accounts/roles.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { getStoreQuotaSource } from '../files/store-config.js';
import { planRights, type RightsImportDeps } from './rights.js';
import { createFinding } from './rules.js';
import type { ImportedUserPlan } from './user-plan.js';

const USERS_PER_PAGE = 500;

/** The sizes of a user's files that are in no library, by object store. */
const USAGE_BY_STORE = `SELECT 0 AS id, d.object_store_id AS store, SUM(COALESCE(d.total_size, d.file_size, 0)) AS bytes
  FROM dataset d WHERE NOT COALESCE(d.purged, FALSE) AND d.id IN (
    SELECT i.dataset_id FROM history h JOIN history_dataset_association i ON i.history_id = h.id
    WHERE h.user_id = ? AND NOT COALESCE(h.purged, FALSE) AND NOT COALESCE(i.purged, FALSE))
  AND NOT EXISTS (SELECT 1 FROM library_dataset_dataset_association v WHERE v.dataset_id = d.id)
  GROUP BY d.object_store_id`;

/** Call it after the users' data has arrived. A dry run estimates from the sizes in Galaxy's database. */
export async function checkQuotas(
  deps: RightsImportDeps & { log: Pick<AccountLog, 'census' | 'view'> },
  context: GalaxyImportContext,
  plan: ImportedUserPlan,
  { report, isDryRun }: { report: (finding: ImportFinding) => void; isDryRun: boolean },
): Promise<void> {
  const {
    log,
    accounts: { rights },
  } = deps;
  const { read, wanted } = await planRights(deps, context, plan, () => {});
  const ofKind = (kind: string, list: typeof wanted) => list.flatMap((one) => (one.kind === kind ? one.record : []));
  const old = buildRoleGroupQuotaSnapshot((kind) => ofKind(kind, [...read.groups, ...read.quotas]));
  const here = buildRoleGroupQuotaSnapshot((kind) => {
    const records = [...rights.own()[kind].values(), ...ofKind(kind, isDryRun ? wanted : [])];
    // Galaxy applies the quotas of a deleted group, and a node does not.
    return [...new Map(records.map((one) => [one.id, one])).values()].filter(({ deleted }) => !deleted);
  });
  const measureOld = async (user: number) =>
    (await context.database.query(USAGE_BY_STORE, [user]))
      .filter(({ store }) => getStoreQuotaSource(context.quotaSources, store) === undefined)
      .reduce((sum, { bytes }) => sum + Number(bytes), 0);
  const measureHere = async (account: string) =>
    (await log.census.of(account)).tally?.bytes ?? (await log.view(account, { inPassing: true })).usage().bytes;

  for await (const rows of context.database.scan('galaxy_user', {}, USERS_PER_PAGE, ['id', 'disk_usage', 'deleted'])) {
    const changes: RoleGroupQuotaChange[] = [];
    for (const row of rows) {
      context.signal.throwIfAborted();
      const { account, isMerged, state } = plan.users.get(row.id) ?? {};
      if (account === undefined) continue;
      const id = deriveEntityId(context.server, 'quota', account);
      const before = rights.own().quota.get(id);
      const limit = findLimit(here, account, id);
      let used = limit !== undefined && (!isDryRun || isMerged) ? await measureHere(account) : 0;
      if (limit !== undefined && isDryRun) {
        const arriving = await measureOld(row.id);
        used = state?.account === undefined ? used + arriving : Math.max(used, arriving);
      }
      let amount = 0;
      if (limit !== undefined && used >= limit) {
        const [oldLimit, oldUsed] = [
          findLimit(old, account),
          Math.max(0, Number(row.disk_usage ?? (await measureOld(row.id)))),
        ];
        const hasPlace = before !== undefined || rights.own().quota.size + changes.length < ROLES_MAX;
        // A user who had no limit gets the whole of this institution's as free space.
        if (oldLimit === undefined && hasPlace) amount = used;
        // Galaxy blocks a user above the limit, and a node at the limit.
        if (oldLimit && oldUsed <= oldLimit && hasPlace)
          amount = used - limit + Math.max(1, Math.ceil(oldLimit - oldUsed));
        const detail = `uses ${formatUsage(used, limit)}; in Galaxy, ${formatUsage(oldUsed, oldLimit)}`;
        if (amount > 0 || !row.deleted)
          report(createFinding(amount > 0 ? 'quota-raised' : 'quota-exceeded', 'galaxy_user', row.id, detail));
      }
      if (amount !== (before?.amount ?? 0))
        changes.push({ kind: 'quota', id, before, after: buildAddition(id, account, amount) });
    }
    if (!isDryRun && changes.length > 0) await rights.update(() => changes);
  }
}

function findLimit({ quota, group }: RoleGroupQuotaSnapshot, account: string, except?: string): number | undefined {
  const byGroups = group.find('users', account).flatMap(({ id }) => quota.find('groups', id));
  const assigned = [...new Set([...quota.find('users', account), ...byGroups])];
  const applies = ({ id, deleted }: RoleGroupOrQuota) => !deleted && id !== except;
  return computeQuotaLimit(assigned.filter(applies), quota.find('defaultFor', 'registered').find(applies));
}

function buildAddition(id: string, account: string, amount: number): RoleGroupOrQuota<'quota'> {
  return {
    ...{ id, name: `Added by the import (${id})`, description: PERSONAL_QUOTA_DESCRIPTION, deleted: amount === 0 },
    ...{ amount, operation: '+', defaultFor: null, users: [account], groups: [] },
  };
}

function formatUsage(used: number, limit: number | undefined): string {
  return `${formatGalaxySize(used)} ${limit === undefined ? 'without a limit' : `of ${formatGalaxySize(limit)}`}`;
}
