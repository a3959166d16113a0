/**
 * Roles, groups and quotas as rows of the node's store: id → JSON, in the namespaces `role`, `group` and `quota`. This
 * is the format of 0.2.0.
 */
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import {
  buildRoleGroupQuotaSnapshot,
  ROLE_GROUP_QUOTA_KINDS,
  ROLE_GROUP_QUOTA_SCHEMAS,
  type RoleGroupOrQuota,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaKind,
  type RoleGroupQuotaSnapshot,
} from './rights.js';

/** Reads all roles, groups and quotas from store rows. `prefix` is prepended to the three namespaces. */
export async function readRoleGroupQuotaRows(
  store: Pick<KeyValueStore, 'iterate'>,
  prefix = '',
): Promise<RoleGroupQuotaSnapshot> {
  const rows: Record<RoleGroupQuotaKind, RoleGroupOrQuota[]> = { role: [], group: [], quota: [] };
  for (const kind of ROLE_GROUP_QUOTA_KINDS) {
    for await (const [, value] of store.iterate(prefix + kind))
      rows[kind].push(ROLE_GROUP_QUOTA_SCHEMAS[kind].parse(parseStoredJson(value)));
  }
  return buildRoleGroupQuotaSnapshot((kind) => rows[kind]);
}

export function toRoleGroupQuotaStoreOp({ kind, id: key, after }: RoleGroupQuotaChange, prefix = ''): KeyValueWriteOp {
  const ns = prefix + kind;
  return after === undefined ? { ns, key, delete: true } : { ns, key, value: JSON.stringify(after) };
}
