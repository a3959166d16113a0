/** Entry types that a temporary home must not write: changes to account access, and final item numbers. */
import type { DraftEntry } from './entry.js';

const TYPES = new Set(['account.created', 'account.purged', 'key.created', 'identity.linked', 'item.hid']);
const ACCOUNT_FIELDS = ['email', 'username', 'passwordHash', 'deleted'];

export function requiresHomeNode({ type, payload }: DraftEntry): boolean {
  if (type === 'account.updated') return ACCOUNT_FIELDS.some((field) => payload[field] !== undefined);
  return TYPES.has(type);
}
