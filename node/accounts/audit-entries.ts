/**
 * Derives audit events from the entries that this node writes to account logs. Every change of a permission or a
 * credential is such an entry, so a new route or record kind is audited without code of its own. Pure.
 */

import { logEntrySchemas } from '../../protocol/account/entries.js';
import type { AccountLogEntry, JsonObject } from '../../protocol/account/entry.js';
import type { AuditEvent } from './audit-log.js';
import { formatCleanupPeriod } from './cleanup/rules.js';

/** Payload fields that hold permissions, as flags or lists of ids. */
const PERMISSION_FIELDS = ['published', 'importable', 'access', 'grants', 'newAccess', 'manage', 'modify', 'add'];
/** Account fields whose changes are audited. Only the field names are recorded, never the values. */
const ACCOUNT_FIELDS = ['email', 'username', 'passwordHash', 'deleted', 'sessionsNotBefore'];
const CREDENTIAL_KINDS = ['key', 'identity', 'impersonation', 'file_source'];

export function deriveAuditEvent({
  account,
  type,
  payload,
}: Pick<AccountLogEntry, 'account' | 'type' | 'payload'>): AuditEvent | undefined {
  if (type === 'cleanup.applied') return describeCleanup(account, payload);
  const [kind = '', verb] = type.split('.');
  const subject = { action: type, owner: account, kind, id: typeof payload.id === 'string' ? payload.id : undefined };
  if (CREDENTIAL_KINDS.includes(kind) || type === 'account.purged') return { type: 'account', ...subject };
  const changed = type === 'account.updated' ? ACCOUNT_FIELDS.filter((field) => payload[field] !== undefined) : [];
  if (changed.length > 0) return { type: 'account', ...subject, details: { changed } };
  const details = kind === 'role' ? { users: extractEntityIds(payload.users) } : extractPermissions(verb, payload);
  return details && { type: 'permission', ...subject, details };
}

function describeCleanup(owner: string, payload: JsonObject): AuditEvent | undefined {
  const applied = logEntrySchemas['cleanup.applied'].safeParse(payload).data;
  if (applied === undefined) return undefined;
  const { rule, periodMs, histories, datasets } = applied;
  return {
    type: 'cleanup',
    action: rule,
    owner,
    details: { period: formatCleanupPeriod(periodMs), histories, datasets },
  };
}

/** The entity ids in a value or a list of values. */
export function extractEntityIds(value: unknown): string[] {
  return [value].flat().filter((one): one is string => typeof one === 'string' && /^[0-9a-f]{16}$/.test(one));
}

function extractPermissions(verb: string | undefined, payload: JsonObject): AuditEvent['details'] {
  if (verb === 'controlled') return { released: payload.control === null };
  if (verb === 'shared') {
    const users = payload.with as JsonObject;
    const ids = Object.keys(users);
    return { granted: ids.filter((id) => users[id] !== null), revoked: ids.filter((id) => users[id] === null) };
  }
  let details: AuditEvent['details'];
  for (const field of PERMISSION_FIELDS) {
    const value = payload[field];
    // A new record's roles are only defaults, so audit its creation only if it is published or importable from the
    // start.
    if (value === undefined || (verb === 'created' && value !== true)) continue;
    details ??= {};
    details[field] = typeof value === 'boolean' ? value : extractEntityIds(value);
  }
  return details;
}
