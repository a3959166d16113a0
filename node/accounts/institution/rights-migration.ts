/**
 * Moves roles, groups and quotas between the rows of 0.2.0 and the institution's log.
 *
 * `upgrade --undo` leaves the log in place, and writes each row twice. The second copy is a baseline: the next upgrade
 * imports only what changed under the older version, and so does not revert what other nodes of the institution did
 * meanwhile.
 */
import type { StampedAccountRecord } from '../../../protocol/account/patch.js';
import type { AccountRecordsByKind } from '../../../protocol/account/records.js';
import { toPlainRecord } from '../../../protocol/log/merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../../../protocol/log/namespaces.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';
import { pickDefaultQuota } from './quota-choice.js';
import {
  getPersonalQuotaName,
  PERSONAL_QUOTA_DESCRIPTION,
  ROLE_GROUP_QUOTA_KINDS,
  type RoleGroupOrQuota,
  type RoleGroupQuotaSnapshot,
} from './rights.js';
import {
  buildRoleGroupQuotaEntries,
  ROLE_GROUP_QUOTA_RECORD_KINDS,
  type RoleGroupQuotaRecordKind,
  readRoleGroupQuotaRecords,
} from './rights-entries.js';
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

/** Writes the roles, groups and quotas in these logs as store rows, for a downgrade of the node `self`. */
export async function exportLegacyRoleGroupQuotaRows(
  store: KeyValueStore,
  logs: readonly string[],
  self: string,
): Promise<void> {
  const baseline = await readRoleGroupQuotaRows(store, BASELINE);
  // A baseline means that the node has not started since an earlier export. The stored roles, groups and quotas are
  // then newer than the log, so do not overwrite them.
  if (ROLE_GROUP_QUOTA_KINDS.some((kind) => baseline[kind].size > 0)) return;
  const rights = await storedRights(store, logs, self);
  const rows = { role: rights.role.values(), group: rights.group.values(), quota: quotasOfNode(rights, self) };
  const ops: KeyValueWriteOp[] = [];
  for (const kind of ROLE_GROUP_QUOTA_KINDS) {
    for (const { importedFrom: _, ...after } of rows[kind]) {
      const change = { kind, id: after.id, after };
      ops.push(toRoleGroupQuotaStoreOp(change), toRoleGroupQuotaStoreOp(change, BASELINE));
    }
  }
  await store.commit(ops);
}

/**
 * Selects the quotas to export when downgrading this node. Omits quotas imported from other nodes, which the older
 * version would add up, and leaves only one default quota per kind of user, as that version requires.
 */
function quotasOfNode(rights: RoleGroupQuotaSnapshot, self: string): RoleGroupOrQuota<'quota'>[] {
  const active = [...rights.quota.values()].filter(({ deleted }) => !deleted);
  return [...rights.quota.values()].flatMap((quota) => {
    if (quota.defaultFor !== null && quota === pickDefaultQuota(active, quota.defaultFor, self)) return [quota];
    if ((quota.importedFrom ?? self) !== self) return [];
    return [quota.deleted ? quota : { ...quota, defaultFor: null }];
  });
}

async function storedRights(
  store: KeyValueStore,
  logs: readonly string[],
  self: string,
): Promise<RoleGroupQuotaSnapshot> {
  const records = new Map<string, StampedAccountRecord>();
  for (const prefix of logs.flatMap((id) =>
    Object.values(ROLE_GROUP_QUOTA_RECORD_KINDS).map((kind) => `${id}/${kind}`),
  )) {
    for await (const [, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record, keyRangeUnder(prefix))) {
      const record = parseStoredJson(bytes) as StampedAccountRecord;
      records.set(record.id, record);
    }
  }
  const list = (kind: string): unknown[] =>
    [...records.values()].flatMap((one) => (one.kind === kind && toPlainRecord(one)) || []);
  return readRoleGroupQuotaRecords((kind) => list(kind) as AccountRecordsByKind[RoleGroupQuotaRecordKind][], self);
}
