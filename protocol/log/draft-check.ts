/** Validates draft entries before they are appended, since entries are replicated and permanent. */
import { getCompiledEntrySchema, getLogEntryDefinition, isLogEntryType } from '../account/entries.js';
import type { DraftLogEntry, JsonObject } from '../account/entry.js';
import { isAccountReadOnly } from '../account/read-only.js';
import type { AccountView } from '../account/records.js';
import { sanitiseForDisplay } from '../runtime/errors.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX, LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../wire/limits.js';
import { accountLogErrors } from './errors.js';
import { encodeLogEntryPayload, isWithinDepthLimit, LOG_ENTRY_PAYLOAD_DEPTH_MAX } from './segment.js';

export interface ValidatedDraftLogEntry {
  type: string;
  /** The payload encoded as JSON, which shares no memory with the caller's object. */
  bytes: Uint8Array;
}

/**
 * Validates and serialises a draft entry.
 * @throws `log/invalid-entry`, `log/too-large`
 */
export function validateDraftEntry({ type, payload }: DraftLogEntry): ValidatedDraftLogEntry {
  if (!isLogEntryType(type)) throw accountLogErrors('invalid-entry', { type, reason: 'the entry type is unknown' });
  if (!isWithinDepthLimit(payload)) {
    throw accountLogErrors('invalid-entry', {
      type,
      reason: `it is nested more than ${LOG_ENTRY_PAYLOAD_DEPTH_MAX} levels deep`,
    });
  }
  const parsed = getCompiledEntrySchema(type).safeParse(payload);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    const where = issue && issue.path.length > 0 ? `${issue.path.join('.')}: ` : '';
    throw accountLogErrors('invalid-entry', {
      type,
      reason: `${where}${sanitiseForDisplay(issue?.message ?? 'not valid')}`,
    });
  }
  const data = parsed.data as JsonObject;
  // The schema strips unknown fields, so a misspelt field would otherwise be lost silently.
  const unknown = Object.keys(payload).find((field) => payload[field] !== undefined && !Object.hasOwn(data, field));
  if (unknown !== undefined)
    throw accountLogErrors('invalid-entry', { type, reason: `the field "${unknown}" is unknown` });
  const bytes = encodeLogEntryPayload(data);
  const bytesMax = getLogEntryDefinition(type)?.mayBeLong
    ? LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX
    : ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX;
  if (bytes.byteLength > bytesMax) throw accountLogErrors('too-large', { type, bytes: bytes.byteLength, bytesMax });
  return { type, bytes };
}

export function isLongEntry({ bytes }: ValidatedDraftLogEntry): boolean {
  return bytes.byteLength > ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX;
}

/**
 * Rejects a change to a read-only account before its first effect. The log would reject only the entry that follows.
 * @throws `log/read-only`
 */
export function assertAccountWritable(view: AccountView): void {
  if (isAccountReadOnly(view)) throw accountLogErrors('read-only');
}
