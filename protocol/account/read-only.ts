/** Decides what may be written to an imported account while the old server is still the source of its changes. */
import { DISABLED_BY_ADMIN } from './deletion.js';
import type { DraftLogEntry } from './entry.js';
import type { AccountView } from './records.js';

/** Entries that withdraw access, or that keep state which the old server does not have. */
const PERMITTED_TYPES = new Set([
  'account.purged',
  'session.revoked',
  'key.revoked',
  'identity.unlinked',
  'impersonation.begun',
  'impersonation.ended',
  'notification.received',
  'notification.updated',
  'item.hid',
]);
const PERMITTED_ACCOUNT_FIELDS = new Set(['id', 'currentHistory', 'sessionsNotBefore']);

/** Returns the ids of the Galaxy servers from which an account was imported. */
export function listImportedServers(view: Pick<AccountView, 'account' | 'get'>): string[] {
  return Object.keys(view.get('account', view.account)?.importedFrom ?? {});
}

/** Whether the import of an account is unfinished. A purged account is not, so that its data can be removed. */
export function isAccountReadOnly(view: Pick<AccountView, 'account' | 'get'>): boolean {
  const record = view.get('account', view.account);
  return (
    record?.importedFrom !== undefined && !record.purged && Object.values(record.importedFrom).includes('read-only')
  );
}

export function isPermittedWhileReadOnly({ type, payload }: DraftLogEntry): boolean {
  if (type === 'account.updated') {
    // An administrator's deletion carries a mark.
    const { preferences, ...fields } = payload;
    if (preferences !== undefined && !(fields.deleted && Object.keys(preferences ?? {}).join() === DISABLED_BY_ADMIN))
      return false;
    return Object.entries(fields).every(
      ([field, value]) => value === undefined || PERMITTED_ACCOUNT_FIELDS.has(field) || (field === 'deleted' && value),
    );
  }
  return PERMITTED_TYPES.has(type);
}
