/** Validates draft entries before they are appended, since entries are replicated and permanent. */
import { compiledSchemaOf, isEntryType } from '../account/entries.js';
import type { Draft, JsonObject } from '../account/entry.js';
import { printable } from '../runtime/errors.js';
import { ENTRY_PAYLOAD_BYTES_MAX } from '../wire/limits.js';
import { logErrors } from './errors.js';
import { isShallow, PAYLOAD_DEPTH_MAX, payloadBytes } from './segment.js';

export interface CheckedDraft {
  type: string;
  /** The payload encoded as JSON, which shares no memory with the caller's object. */
  bytes: Uint8Array;
}

/**
 * Validates and serialises a draft entry.
 * @throws `log/invalid-entry`, `log/too-large`
 */
export function checkDraft({ type, payload }: Draft): CheckedDraft {
  if (!isEntryType(type)) throw logErrors('invalid-entry', { type, reason: 'the entry type is unknown' });
  if (!isShallow(payload)) {
    throw logErrors('invalid-entry', { type, reason: `it is nested more than ${PAYLOAD_DEPTH_MAX} levels deep` });
  }
  const parsed = compiledSchemaOf(type).safeParse(payload);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    const where = issue && issue.path.length > 0 ? `${issue.path.join('.')}: ` : '';
    throw logErrors('invalid-entry', { type, reason: `${where}${printable(issue?.message ?? 'not valid')}` });
  }
  const data = parsed.data as JsonObject;
  // The schema strips unknown fields, so a misspelt field would otherwise be lost silently.
  const unknown = Object.keys(payload).find((field) => payload[field] !== undefined && !Object.hasOwn(data, field));
  if (unknown !== undefined) throw logErrors('invalid-entry', { type, reason: `the field "${unknown}" is unknown` });
  const bytes = payloadBytes(data);
  if (bytes.byteLength > ENTRY_PAYLOAD_BYTES_MAX) {
    throw logErrors('too-large', { type, bytes: bytes.byteLength, bytesMax: ENTRY_PAYLOAD_BYTES_MAX });
  }
  return { type, bytes };
}
