/**
 * Log entry types that only the account's home node may write, and not a temporary home: changes to account access, and
 * final history item numbers (hids).
 */
import type { DraftLogEntry } from './entry.js';

const TYPES = new Set(['account.created', 'account.purged', 'key.created', 'identity.linked', 'item.hid']);
const ACCOUNT_FIELDS = ['email', 'username', 'passwordHash', 'deleted'];

export function requiresHomeNode({ type, payload }: DraftLogEntry): boolean {
  if (type === 'account.updated') return ACCOUNT_FIELDS.some((field) => payload[field] !== undefined);
  return TYPES.has(type);
}
