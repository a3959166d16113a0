/** Parses LevelDB's logs and manifests without opening the database. Format: LevelDB's doc/log_format.md. */
import { crc32c, maskCrc } from './crc32c.js';

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const [FULL, FIRST, MIDDLE, LAST] = [1, 2, 3, 4];

/**
 * Returns the offset of the first corrupt record, if a valid one follows it. A torn final write does not count as
 * damage.
 */
export function findLevelDbLogCorruptionOffset(log: Uint8Array): number | undefined {
  let bad: number | undefined;
  for (const { at, valid, type } of fragments(log)) {
    // A new record starts only after all earlier ones were synced, so the earlier damage is not a torn write.
    if (valid && bad !== undefined && (type === FULL || type === FIRST)) return bad;
    if (!valid) bad ??= at;
  }
  return undefined;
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
  valid: boolean;
  type: number;
  bytes: Uint8Array;
}

function* fragments(log: Uint8Array): Generator<Fragment> {
  for (let block = 0; block < log.length; block += BLOCK_BYTES) {
    const end = Math.min(block + BLOCK_BYTES, log.length);
    let at = block;
    while (end - at >= HEADER_BYTES) {
      const view = new DataView(log.buffer, log.byteOffset + at, HEADER_BYTES);
      const [checksum, length, type] = [view.getUint32(0, true), view.getUint16(4, true), view.getUint8(6)];
      const start = at + HEADER_BYTES;
      const isKnown = type === FULL || type === FIRST || type === MIDDLE || type === LAST;
      const matchesChecksum = (size: number) =>
        start + size <= end && maskCrc(crc32c(log.subarray(start - 1, start + size))) === checksum;
      const valid = isKnown && matchesChecksum(length);
      yield { at, valid, type, bytes: valid ? log.subarray(start, start + length) : new Uint8Array() };
      // A corrupt length would hide the block's later records and look like a torn write. The checksum does not cover
      // the length, so it can identify the original one.
      const original = isKnown && !valid ? withOneByteChanged(length).find(matchesChecksum) : undefined;
      at = start + (original ?? length);
    }
  }
}

/** Lists the 16-bit values that share at least one byte with `value`. */
function withOneByteChanged(value: number): number[] {
  return Array.from({ length: 256 }, (_, byte) => [(value & 0xff00) | byte, (value & 0xff) | (byte << 8)]).flat();
}
