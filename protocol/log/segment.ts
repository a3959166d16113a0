/**
 * Segment encoding and its BLAKE3 hash chain: `hash 0 = H(header)`, `hash n = H(hash n-1 ‖ bytes of entry n)`. The
 * header holds the key, lease and base, so entries do not repeat them, and an entry moved to another segment breaks the
 * chain. The hashed bytes are stored and sent as they are, never re-encoded.
 */
import { z } from 'zod';
import {
  type AccountLogEntry,
  type AccountLogSegmentKey,
  formatSegmentKey,
  type HybridTime,
  type JsonObject,
} from '../account/entry.js';
import { blake3 } from '../runtime/blake3.js';
import { sanitiseForDisplay } from '../runtime/errors.js';
import { isWithinJsonLimits } from '../runtime/json-bounds.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX, LIBP2P_PROTOCOL_LIMITS } from '../wire/limits.js';
import { LogEntry, SegmentHeader as SegmentHeaderMessage } from '../wire/messages/log.pb.js';
import { parseHybridTime } from './hybrid-clock.js';
import { parseSegmentKey } from './namespaces.js';

/** Maximum size of an encoded entry: the payload plus its envelope. */
export const ACCOUNT_LOG_ENTRY_BYTES_MAX = ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX + 1024;
export const LOG_ENTRY_TYPE_LENGTH_MAX = 128;
export const LOG_ENTRY_PAYLOAD_DEPTH_MAX = 100;
/**
 * Maximum entry bytes per batch, so that it fits in one message as base64, together with the segment's header and
 * signature.
 */
export const ACCOUNT_LOG_BATCH_BYTES_MAX = (LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax / 8) * 5;
/** Maximum number of entries per batch, which limits batches of tiny entries. */
export const ACCOUNT_LOG_BATCH_ENTRIES_MAX = 100_000;
export const LOG_SEGMENT_PARENTS_MAX = 1000;
export const LOG_SEGMENT_TOKEN_LENGTH_MAX = 16 * 1024;

export interface AccountLogSegmentHeader {
  key: AccountLogSegmentKey;
  lease: string;
  base: VersionVector;
}

/** The payload of a signed `head` token: a segment's key, length and chain hash. */
export interface AccountLogSegmentHead extends AccountLogSegmentKey, AccountLogSegmentPosition {}

const hex16 = z.string().regex(/^[0-9a-f]{16}$/);
const hash = z.string().regex(/^[0-9a-f]{64}$/);

export const accountLogSegmentKeySchema = z.object({
  account: hex16,
  epoch: z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER),
  writer: hex16,
});

export const accountLogSegmentHeadSchema: z.ZodType<AccountLogSegmentHead> = accountLogSegmentKeySchema.extend({
  seq: z.number().int().positive(),
  hash,
});

export const versionVectorSchema: z.ZodType<VersionVector> = z.record(
  z.string().refine((text) => parseSegmentKey(text) !== undefined, 'not a segment key'),
  z.object({ seq: z.number().int().positive(), hash }),
);

export const logSegmentEntryBatchSchema: z.ZodType<LogSegmentEntryBatch> = z.object({
  key: accountLogSegmentKeySchema,
  lease: z.string().min(1).max(LOG_SEGMENT_TOKEN_LENGTH_MAX),
  base: versionVectorSchema.refine(
    (base) => Object.keys(base).length <= LOG_SEGMENT_PARENTS_MAX,
    'too many segments in the base',
  ),
  from: z.number().int().positive(),
  entries: z.array(z.instanceof(Uint8Array<ArrayBufferLike>)).max(ACCOUNT_LOG_BATCH_ENTRIES_MAX),
  head: z.string().min(1).max(LOG_SEGMENT_TOKEN_LENGTH_MAX),
});

export function hashSegmentHeader(header: AccountLogSegmentHeader): Uint8Array {
  const base = Object.keys(header.base)
    .sort()
    .map((segment) => ({ segment, ...(header.base[segment] as AccountLogSegmentPosition) }));
  return blake3(SegmentHeaderMessage.encode({ ...header.key, lease: header.lease, base }));
}

export function extendChainHash(previous: Uint8Array, entryBytes: Uint8Array): Uint8Array {
  return blake3(Buffer.concat([previous, entryBytes]));
}

export function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('hex');
}

/** Serialises a payload as JSON, so that no reference to the caller's object is retained. */
export function encodeLogEntryPayload(payload: JsonObject): Uint8Array {
  return Buffer.from(JSON.stringify(payload));
}

export function decodeLogEntryPayload(bytes: Uint8Array): unknown {
  const buffer = bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return JSON.parse(buffer.toString());
}

type EntryEnvelope = Omit<AccountLogEntry, keyof AccountLogSegmentKey | 'payload'>;

/** Assembles an entry field by field, so that all entries have one shape and no other fields. */
export function assembleLogEntry(
  { account, epoch, writer }: AccountLogSegmentKey,
  { seq, time, type, version }: EntryEnvelope,
  payload: JsonObject,
): AccountLogEntry {
  return { account, epoch, writer, seq, time, type, version, payload };
}

export function encodeAccountLogEntry(entry: EntryEnvelope, payload: Uint8Array): Uint8Array {
  return LogEntry.encode({
    seq: entry.seq,
    time: entry.time,
    type: entry.type,
    version: entry.version,
    payload: payload as Uint8Array<ArrayBuffer>,
  });
}

/**
 * Decodes and validates an entry.
 * @throws An `Error` that describes the problem
 */
export function decodeAccountLogEntry(key: AccountLogSegmentKey, bytes: Uint8Array): AccountLogEntry {
  if (bytes.byteLength > ACCOUNT_LOG_ENTRY_BYTES_MAX) throw new Error(`it is too large (${bytes.byteLength} bytes)`);
  const { seq, time, type, version, payload } = LogEntry.decode(bytes);
  if (!Number.isSafeInteger(seq) || seq < 1) throw new Error('its sequence number is not a positive integer');
  if (parseHybridTime(time) === undefined) throw new Error('its timestamp is invalid');
  if (type.length === 0 || type.length > LOG_ENTRY_TYPE_LENGTH_MAX) throw new Error('its type is empty or too long');
  const value = decodeLogEntryPayload(payload);
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Error('its payload is not an object');
  if (!isWithinDepthLimit(value))
    throw new Error(`its payload is nested more than ${LOG_ENTRY_PAYLOAD_DEPTH_MAX} levels deep`);
  return assembleLogEntry(key, { seq, time, type, version }, value as JsonObject);
}

/**
 * Whether a value is within the nesting limit. Entries are processed recursively, so deep nesting could overflow the
 * stack.
 */
export function isWithinDepthLimit(value: unknown, depthMax = LOG_ENTRY_PAYLOAD_DEPTH_MAX): boolean {
  return isWithinJsonLimits(value, { depthMax });
}

/** The current end of a hash chain, which the next entry must continue. */
export interface HashChainTip {
  seq: number;
  hash: Uint8Array;
  /** The time of the last entry; '' before the first. */
  time: HybridTime;
}

export interface HashChainedLogEntry {
  entry: AccountLogEntry;
  bytes: Uint8Array;
  hash: Uint8Array;
}

/**
 * Decodes entries and extends the hash chain from `state`. Returns a reason instead if an entry is undecodable,
 * misnumbered or not later than its predecessor (stamps must be unique).
 */
export function decodeChainedEntries(
  key: AccountLogSegmentKey,
  state: HashChainTip,
  list: readonly Uint8Array[],
): { entries: HashChainedLogEntry[] } | { reason: string } {
  const entries: HashChainedLogEntry[] = [];
  let { seq, hash: previous, time } = state;
  for (const bytes of list) {
    seq++;
    let entry: AccountLogEntry;
    try {
      entry = decodeAccountLogEntry(key, bytes);
    } catch (error) {
      return { reason: `entry ${seq} cannot be read: ${sanitiseForDisplay((error as Error).message)}` };
    }
    if (entry.seq !== seq) return { reason: `entry ${seq} is numbered ${entry.seq}` };
    if (entry.time <= time) return { reason: `entry ${seq} is not later than the one before it` };
    time = entry.time;
    previous = extendChainHash(previous, bytes);
    entries.push({ entry, bytes, hash: previous });
  }
  return { entries };
}

/**
 * Computes a new segment's base: the segment positions that no other segment's base already covers, like the parents of
 * a Git commit. Listing all segments would make the base grow with every restart.
 */
export function computeParentSegmentPositions(
  segments: Iterable<{ key: AccountLogSegmentKey; base: VersionVector; position: AccountLogSegmentPosition }>,
): VersionVector {
  const all = [...segments];
  const covered = new Map<string, number>();
  for (const { base } of all) {
    for (const [segment, { seq }] of Object.entries(base)) {
      if (seq > (covered.get(segment) ?? 0)) covered.set(segment, seq);
    }
  }
  const frontier: [string, AccountLogSegmentPosition][] = [];
  for (const { key, position } of all) {
    const text = formatSegmentKey(key);
    if (position.seq > (covered.get(text) ?? 0)) frontier.push([text, { seq: position.seq, hash: position.hash }]);
  }
  // Segment keys sort by epoch, so truncating the list of parent segments retains the newest ones.
  frontier.sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(frontier.slice(-LOG_SEGMENT_PARENTS_MAX));
}

export interface AccountLogSegmentPosition {
  seq: number;
  /** Hash of the chain at `seq`, 64 hex digits. */
  hash: string;
}

/** A version vector: maps each segment key to the position up to which its entries are contiguous and fsynced. */
export type VersionVector = Record<string, AccountLogSegmentPosition>;

/** A batch of consecutive entries of one segment, as sent between peers. The entries are exactly the hashed bytes. */
export interface LogSegmentEntryBatch {
  key: AccountLogSegmentKey;
  /** The segment's lease, signed by the coordinator or, for epoch 0, by the node itself. */
  lease: string;
  /** The positions of the earlier segments that the writer had when it opened this one. */
  base: VersionVector;
  /** The sequence number of the first entry in `entries`, at least 1. */
  from: number;
  entries: Uint8Array[];
  /**
   * The writer's signature over the key, seq and hash of the batch's last entry, or of the entry before `from` if it is
   * empty.
   */
  head: string;
}

/** Returns the number of entries in the copy of a log that a version vector describes. */
export function countVectorEntries(vector: VersionVector): number {
  return Object.values(vector).reduce((sum, { seq }) => sum + seq, 0);
}
