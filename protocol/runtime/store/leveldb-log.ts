/** Parses LevelDB's logs and manifests without opening the database. Format: LevelDB's doc/log_format.md. */
import { crc32c, maskCrc } from './crc32c.js';

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const [FULL, FIRST, MIDDLE, LAST] = [1, 2, 3, 4];

/**
 * Returns the offset of the first corrupt record, unless it can be a torn final write. A record starts only after all
 * earlier ones were synced, so any trace of a later record shows that the damage is not one.
 */
export function findLevelDbLogCorruptionOffset(
  log: Uint8Array,
  kind: 'batches' | 'manifest' = 'batches',
): number | undefined {
  let isInRecord = false;
  let last: Fragment | undefined;
  for (const fragment of fragments(log)) {
    const { at, valid, type } = fragment;
    if (!valid) {
      const isLater = (found: Fragment) => kind === 'manifest' || mayFollowBatch(last, found);
      return hasDataAfterRecord(log, fragment) || hasLaterRecord(log, at, isLater) ? at : undefined;
    }
    // LevelDB drops a record whose fragments are out of order, as after the loss of a whole block.
    if (isInRecord === (type === FULL || type === FIRST)) return at;
    if (!isInRecord && fragment.bytes.length >= BATCH_HEADER_BYTES) last = fragment;
    isInRecord = type === FIRST || type === MIDDLE;
  }
  return undefined;
}

/** Whether the log ends with a complete record, as it must once LevelDB has written to the next log. */
export function isLevelDbLogComplete(log: Uint8Array): boolean {
  let end = 0;
  for (const fragment of fragments(log)) {
    if (!fragment.valid) return false;
    if (fragment.type === FULL || fragment.type === LAST) end = fragment.end;
  }
  return end === log.length;
}

/** Whether a corrupt fragment's header says that its record ends, and more was written after it. */
function hasDataAfterRecord(log: Uint8Array, { at, type, end }: Fragment): boolean {
  // A lost sector that ends within the header zeroes the checksum, and possibly the length.
  const isHeaderWritten = log.subarray(at, at + 4).some(Boolean);
  return isHeaderWritten && (type === FULL || type === LAST) && log.subarray(end).some(Boolean);
}

/** Searches every offset after a corrupt header for the start of a record, because its length cannot be trusted. */
function hasLaterRecord(log: Uint8Array, corruptAt: number, isLater: (found: Fragment) => boolean): boolean {
  for (let at = corruptAt + HEADER_BYTES; at + HEADER_BYTES <= log.length; at++) {
    const type = log[at + HEADER_BYTES - 1];
    if (type !== FULL && type !== FIRST) continue;
    const { length, matches } = readHeader(log, at);
    const start = at + HEADER_BYTES;
    const found = { at, valid: true, type, end: start + length, bytes: log.subarray(start, start + length) };
    const isPlaced = type === FULL ? length > 0 : found.end % BLOCK_BYTES === 0;
    // No user's data can imitate a record at the start of a block, where LevelDB always writes a header.
    if (isPlaced && (at % BLOCK_BYTES === 0 || isLater(found)) && matches(length)) return true;
  }
  return false;
}

/**
 * Whether the sequence number of `found` fits a batch written after `last`. A torn batch may contain a user's file that
 * is itself such a log. Each operation takes one number and at least one byte.
 */
function mayFollowBatch(last: Fragment | undefined, found: Fragment): boolean {
  if (last === undefined || found.bytes.length < BATCH_HEADER_BYTES) return true;
  const sequenceOf = ({ bytes }: Fragment) => new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0, true);
  const step = sequenceOf(found) - sequenceOf(last);
  return step > 0 && step <= found.at - last.at;
}

/** Yields a log's complete records in order, stopping at the first invalid one. */
export function* readLevelDbLogRecords(log: Uint8Array): Generator<Uint8Array> {
  let parts: Uint8Array[] = [];
  for (const { valid, type, bytes } of fragments(log)) {
    if (!valid) return;
    if (type === FULL || type === FIRST) parts = [];
    parts.push(bytes);
    if (type === FULL || type === LAST) yield parts.length === 1 ? bytes : Buffer.concat(parts);
  }
}

const BATCH_HEADER_BYTES = 12;
const PUT = 1;

/**
 * Yields the keys that a write-ahead log record puts or deletes. Each operation is a tag, a key and, for a put, a
 * value.
 */
export function* readWriteBatchKeys(record: Uint8Array): Generator<{ key: string; isDeleted: boolean }> {
  let at = BATCH_HEADER_BYTES;
  const take = (): Uint8Array => {
    let length = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = record[at++] ?? 0;
      length += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) break;
    }
    at += length;
    return record.subarray(at - length, at);
  };
  while (at < record.length) {
    const tag = record[at++];
    yield { key: Buffer.from(take()).toString('utf8'), isDeleted: tag !== PUT };
    if (tag === PUT) take();
  }
}

interface Fragment {
  at: number;
  end: number;
  valid: boolean;
  type: number;
  bytes: Uint8Array;
}

/** Yields a log's fragments, up to and including the first invalid one. */
function* fragments(log: Uint8Array): Generator<Fragment> {
  for (let block = 0; block < log.length; block += BLOCK_BYTES) {
    for (let at = block; Math.min(block + BLOCK_BYTES, log.length) - at >= HEADER_BYTES;) {
      const { length, type, matches } = readHeader(log, at);
      const start = at + HEADER_BYTES;
      const isKnown = type === FULL || type === FIRST || type === MIDDLE || type === LAST;
      if (!isKnown || !matches(length)) {
        // The checksum does not cover the length, so it can identify the original of a corrupt one.
        const end = start + (withOneByteChanged(length).find(matches) ?? length);
        return yield { at, end, valid: false, type, bytes: new Uint8Array() };
      }
      yield { at, end: start + length, valid: true, type, bytes: log.subarray(start, start + length) };
      at = start + length;
    }
  }
}

/** Reads a fragment's header. `matches` tests whether its checksum fits a payload of the given size. */
function readHeader(log: Uint8Array, at: number): { length: number; type: number; matches(size: number): boolean } {
  const view = new DataView(log.buffer, log.byteOffset + at, HEADER_BYTES);
  const start = at + HEADER_BYTES;
  const blockEnd = Math.min(at - (at % BLOCK_BYTES) + BLOCK_BYTES, log.length);
  return {
    length: view.getUint16(4, true),
    type: view.getUint8(6),
    matches: (size) =>
      start + size <= blockEnd && maskCrc(crc32c(log.subarray(start - 1, start + size))) === view.getUint32(0, true),
  };
}

/** Lists the 16-bit values that share at least one byte with `value`. */
function withOneByteChanged(value: number): number[] {
  return Array.from({ length: 256 }, (_, byte) => [(value & 0xff00) | byte, (value & 0xff) | (byte << 8)]).flat();
}
