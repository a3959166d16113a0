/** Entries that no guest segment may have: whatever lets somebody into the account, and numbers that are settled. */
import type { Draft } from './entry.js';

const TYPES = new Set(['account.created', 'account.purged', 'key.created', 'identity.linked', 'item.hid']);
const ACCOUNT_FIELDS = ['email', 'username', 'passwordHash', 'deleted'];

export function isHomeOnly({ type, payload }: Draft): boolean {
  if (type === 'account.updated') return ACCOUNT_FIELDS.some((field) => payload[field] !== undefined);
  return TYPES.has(type);
}
