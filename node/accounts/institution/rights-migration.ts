import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';
import {
  getPersonalQuotaName,
  PERSONAL_QUOTA_DESCRIPTION,
  ROLE_GROUP_QUOTA_KINDS,
  type RoleGroupOrQuota,
} from './rights.js';
import { buildRoleGroupQuotaEntries } from './rights-entries.js';
import { readRoleGroupQuotaRows, toRoleGroupQuotaStoreOp } from './row-rights.js';

const BASELINE = 'exported.';
/** Maximum length of an imported text field. Three such fields fit a log entry even if every character is escaped. */
const TEXT_LENGTH_MAX = 3000;

/**
 * Atomically moves roles, groups and quotas from store rows into the institution's log. Runs at each start, because
 * only a running node can sign entries.
 */
export async function importLegacyRoleGroupQuotaRows(deps: {
  self: string;
  store: KeyValueStore;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'append'>;
}): Promise<void> {
  const rows = await readRoleGroupQuotaRows(deps.store);
  const baseline = await readRoleGroupQuotaRows(deps.store, BASELINE);
  const changes = ROLE_GROUP_QUOTA_KINDS.flatMap((kind) =>
    [...new Set([...rows[kind].keys(), ...baseline[kind].keys()])].map((id) => {
      const [before, after] = [baseline, rows].map((rights) => imported(rights[kind].get(id), deps.self));
      return { kind, id, before, after };
    }),
  );
  if (changes.length === 0) return;
  const also = changes.flatMap(({ kind, id }) => [
    toRoleGroupQuotaStoreOp({ kind, id }),
    toRoleGroupQuotaStoreOp({ kind, id }, BASELINE),
  ]);
  await deps.institutions.append((view) => ({
    drafts: changes.flatMap((change) => buildRoleGroupQuotaEntries(view, change)),
    also,
  }));
}

function imported(row: RoleGroupOrQuota | undefined, self: string): RoleGroupOrQuota | undefined {
  if (row === undefined) return undefined;
  const bounded = Object.entries(row).map(([field, value]) => [
    field,
    typeof value === 'string' ? value.slice(0, TEXT_LENGTH_MAX) : value,
  ]);
  const isOwnQuota = 'amount' in row && row.users.some((user) => row.name === getPersonalQuotaName(user));
  return {
    ...Object.fromEntries(bounded),
    ...(isOwnQuota && { description: PERSONAL_QUOTA_DESCRIPTION }),
    importedFrom: self,
  };
}
