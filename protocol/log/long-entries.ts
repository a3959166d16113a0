/**
 * Long entries: payloads that exceed the limit of one entry, such as a job that reads a whole study. The writer stores
 * the payload's JSON in consecutive `log.part` entries, followed by a `log.joined` entry. Readers get the whole entry in
 * place of that last one, so only the log knows about parts.
 *
 * A copy of a segment is always a prefix of it, so a long entry takes effect whole or not at all, on every node.
 * Rejected: a blob, which can arrive after its entry, while views are built synchronously; and a list field in parts for
 * each kind of record, of which readers would see the beginning alone.
 */
import { z } from 'zod';
import type { AccountLogEntry, JsonObject } from '../account/entry.js';
import { requiresHomeNode } from '../account/home-only.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX, LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../wire/limits.js';
import { encodeLogEntryPayload, isWithinDepthLimit, LOG_ENTRY_TYPE_LENGTH_MAX } from './segment.js';

export const LOG_PART_TYPE = 'log.part';
export const LOG_JOINED_TYPE = 'log.joined';

/** A part fits into an entry even if each of its bytes has to be escaped. */
const PART_BYTES_MAX = 31 * 1024;
/** Two consecutive parts hold at least `PART_BYTES_MAX` bytes. */
const PARTS_MAX = 2 * Math.ceil(LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX / PART_BYTES_MAX) + 1;
const COMMA = 0x2c;

const joinedSchema = z.object({
  type: z.string().min(1).max(LOG_ENTRY_TYPE_LENGTH_MAX),
  parts: z.number().int().positive().max(PARTS_MAX),
});

interface EncodedEntry {
  type: string;
  bytes: Uint8Array;
}

/** Returns the present limit of a payload that may be long, which depends on the release gate. */
export function getLongPayloadBytesMax({ acceptsLongEntries }: { acceptsLongEntries: boolean }): number {
  return acceptsLongEntries ? LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX : ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX;
}

/** Returns the entries in which a long entry is stored. */
export function splitLongEntry({ type, bytes }: EncodedEntry): EncodedEntry[] {
  const json = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const parts: EncodedEntry[] = [];
  for (let start = 0; start < json.length;) {
    const end = findPartEnd(json, start);
    parts.push({ type: LOG_PART_TYPE, bytes: encodeLogEntryPayload({ text: json.toString('utf8', start, end) }) });
    start = end;
  }
  return [...parts, { type: LOG_JOINED_TYPE, bytes: encodeLogEntryPayload({ type, parts: parts.length }) }];
}

/** A part ends after a comma if it has one, because an erasure finds blob ids by searching each stored entry. */
function findPartEnd(json: Buffer, start: number): number {
  let end = start + PART_BYTES_MAX;
  if (end >= json.length) return json.length;
  const comma = json.subarray(start, end).lastIndexOf(COMMA);
  if (comma >= 0) return start + comma + 1;
  // Step back to the first byte of a UTF-8 sequence.
  while (((json[end] as number) & 0xc0) === 0x80) end -= 1;
  return end;
}

/** Returns the number of directly preceding entries that `joinLongEntry` needs. It is 0 for an ordinary entry. */
export function countEntryParts({ type, payload, seq }: AccountLogEntry): number {
  const parts = type === LOG_JOINED_TYPE ? (joinedSchema.safeParse(payload).data?.parts ?? 0) : 0;
  return parts < seq ? parts : 0;
}

/**
 * Returns the whole entry that a `log.joined` entry stands for. `entryAt` returns earlier entries of its segment. Any
 * other entry is returned as it is, and so is a faulty one, which then has no effect on any node.
 */
export function joinLongEntry(
  entry: AccountLogEntry,
  entryAt: (seq: number) => AccountLogEntry | undefined,
): AccountLogEntry {
  const count = countEntryParts(entry);
  if (count === 0) return entry;
  const texts: string[] = [];
  let bytes = 0;
  for (let seq = entry.seq - count; seq < entry.seq; seq++) {
    const part = entryAt(seq);
    if (part?.type !== LOG_PART_TYPE || typeof part.payload.text !== 'string') return entry;
    bytes += Buffer.byteLength(part.payload.text);
    if (bytes > LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX) return entry;
    texts.push(part.payload.text);
  }
  const payload = parsePayload(texts.join(''));
  const whole = payload && { ...entry, type: String(entry.payload.type), payload };
  // The check of a temporary home's entries sees only the parts.
  return whole === undefined || requiresHomeNode(whole) ? entry : whole;
}

function parsePayload(text: string): JsonObject | undefined {
  try {
    const value: unknown = JSON.parse(text);
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isObject && isWithinDepthLimit(value) ? (value as JsonObject) : undefined;
  } catch {
    return undefined;
  }
}

/** Joins the long entries among consecutive entries of one segment. `readEarlier` supplies the parts before the first. */
export function joinLongEntries(
  entries: readonly AccountLogEntry[],
  readEarlier: (seq: number) => AccountLogEntry | undefined,
): AccountLogEntry[] {
  const first = entries[0]?.seq ?? 0;
  const entryAt = (seq: number) => (seq < first ? readEarlier(seq) : entries[seq - first]);
  return entries.map((entry) => joinLongEntry(entry, entryAt));
}

/** Whether consecutive entries complete a long entry that began before them. */
export function needsEarlierParts(entries: readonly AccountLogEntry[]): boolean {
  return entries.some((entry, index) => countEntryParts(entry) > index);
}
