/** Tells an account that its owner has deleted from one that an administrator has disabled. All functions are pure. */
import { createDraftEntry } from './entries.js';
import type { DraftLogEntry } from './entry.js';
import type { AccountView } from './records.js';

/**
 * A reserved preference, which marks a deletion as an administrator's. It counts only if the same entry deleted the
 * account, so a later deletion, also by a release that does not know the mark, is the owner's.
 */
export const DISABLED_BY_ADMIN = 'admission:disabled';

/** Builds the entry that deletes an account. An administrator only blocks its user, whose items stay shared. */
export function buildAccountDeletionDraft(id: string, sessionsNotBefore: number, by: 'owner' | 'admin'): DraftLogEntry {
  const mark = by === 'admin' && { preferences: { [DISABLED_BY_ADMIN]: true } };
  return createDraftEntry('account.updated', { id, deleted: true, sessionsNotBefore, ...mark });
}

/** Whether the account was purged, or deleted by its owner. Releases up to 0.6.0 did not record who deleted one. */
export function isAccountWithdrawn(given: AccountView): boolean {
  const view = given.unfiltered ?? given;
  const record = view.get('account', view.account);
  if (!record?.deleted) return record?.purged ?? false;
  const disabledAt = view.stampOf?.('account', record.id, 'preferences', DISABLED_BY_ADMIN);
  return record.purged || disabledAt === undefined || disabledAt !== view.stampOf?.('account', record.id, 'deleted');
}
