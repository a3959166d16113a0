/**
 * Version 0.2.0 stores segments of an institution's log without checking their writer's credential. The upgrade makes
 * that check and deletes the segments that fail it, so that no member can plant roles at a holder before the holder is
 * upgraded.
 */
import { ACCOUNT_LOG_DB_NAMESPACES } from '../log/namespaces.js';
import { accountLogSegmentRowSchema } from '../log/rows.js';
import { isDomainError } from '../runtime/errors.js';
import type { MigrationStepDeps } from '../runtime/store/migrations/migration.js';
import { type KeyValueWriteOp, parseStoredJson } from '../runtime/store/store.js';
import {
  assertValidInstitutionLogLease,
  isRoleGroupQuotaLogId,
  isStandaloneRoleGroupQuotaLogId,
} from '../trust/institution.js';
import { checkLease } from '../trust/lease.js';
import { deleteAccountLog } from './log-rows.js';

/**
 * Deletes forged segments before the records are rebuilt. Also deletes obsolete standalone logs other than `ownLog`.
 */
export async function dropForgedAccountLogSegments(
  { store, log }: Pick<MigrationStepDeps, 'store' | 'log'>,
  { coordinator, ownLog }: { coordinator: string | undefined; ownLog?: string },
): Promise<void> {
  const { segment, position, entry, head } = ACCOUNT_LOG_DB_NAMESPACES;
  for await (const [name, bytes] of store.iterate(segment)) {
    const [id = ''] = name.split('/');
    if (isStandaloneRoleGroupQuotaLogId(id) && id !== ownLog) {
      await deleteAccountLog(store, id);
    } else if (
      isRoleGroupQuotaLogId(id) &&
      !isGenuine(accountLogSegmentRowSchema.parse(parseStoredJson(bytes)).lease, coordinator)
    ) {
      log.warn({ segment: name }, 'deleted an institution log segment written by a node outside the institution');
      const ops: KeyValueWriteOp[] = [];
      for (const ns of [segment, position, entry, head]) {
        for await (const [key] of store.iterate(ns, { gte: name, lt: `${name}0` })) ops.push({ ns, key, delete: true });
      }
      await store.commit(ops);
    }
  }
}

function isGenuine(lease: string, coordinator: string | undefined): boolean {
  try {
    assertValidInstitutionLogLease(checkLease(lease, { coordinator }), { coordinator });
    return true;
  } catch (error) {
    if (isDomainError(error)) return false;
    throw error;
  }
}
