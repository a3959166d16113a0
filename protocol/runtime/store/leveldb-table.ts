/**
 * Verifies LevelDB's table files without opening the database. The Node.js binding cannot enable checksum verification,
 * so LevelDB would return corrupt data unnoticed. Format: LevelDB's doc/table_format.md and doc/impl.md; Snappy's
 * format_description.txt.
 */
import { crc32c, maskCrc } from './crc32c.js';
import { readLevelDbLogRecords } from './leveldb-log.js';

const FOOTER_BYTES = 48;
const HANDLES_BYTES = 40;
const MAGIC = 0xdb4775248b80fb57n;
const TRAILER_BYTES = 5;
const PLAIN = 0;
const SNAPPY = 1;
/** Maximum uncompressed block size. Real blocks are a few KiB, or a few MiB with a large value. */
const BLOCK_BYTES_MAX = 2 ** 30;

interface Handle {
  offset: number;
  size: number;
}

class CorruptTableError extends Error {
  constructor(readonly at: number) {
    super(`unreadable at byte ${at}`);
  }
}

/** Returns the offset of the first corrupt part of a table file, or undefined if it is intact. */
export function findLevelDbTableCorruptionOffset(table: Uint8Array): number | undefined {
  try {
    checkTable(table);
    return undefined;
  } catch (error) {
    if (error instanceof CorruptTableError) return error.at;
    throw error;
  }
}

/** Returns the decompressed data blocks of an intact table file. They include deleted rows that await a compaction. */
export function readLevelDbTableBlocks(table: Uint8Array): Uint8Array[] {
  const footerAt = table.length - FOOTER_BYTES;
  const footer = new Reader(table.subarray(footerAt), footerAt);
  footer.handle();
  const index = footer.handle();
  return readHandles(block(table, index, footerAt), index.offset).map((handle) => {
    const { bytes, kind } = block(table, handle, footerAt);
    return kind === SNAPPY ? unsnappy(bytes, handle.offset) : bytes;
  });
}

function checkTable(table: Uint8Array): void {
  const footerAt = table.length - FOOTER_BYTES;
  if (footerAt < 0) throw new CorruptTableError(0);
  const footer = new Reader(table.subarray(footerAt), footerAt);
  const metaIndex = footer.handle();
  const index = footer.handle();
  const view = new DataView(table.buffer, table.byteOffset + footerAt, FOOTER_BYTES);
  const isPadded = table.subarray(footerAt + footer.at, footerAt + HANDLES_BYTES).every((byte) => byte === 0);
  if (!isPadded || view.getBigUint64(HANDLES_BYTES, true) !== MAGIC) throw new CorruptTableError(footerAt);
  const handles = [
    ...readHandles(block(table, index, footerAt), index.offset),
    ...readHandles(block(table, metaIndex, footerAt), metaIndex.offset),
  ];
  for (const handle of handles) block(table, handle, footerAt);
  // The blocks must cover the file without gaps, since bytes in a gap would not be verified.
  let covered = 0;
  for (const { offset, size } of [...handles, metaIndex, index].sort((a, b) => a.offset - b.offset)) {
    if (offset !== covered) throw new CorruptTableError(covered);
    covered += size + TRAILER_BYTES;
  }
  if (covered !== footerAt) throw new CorruptTableError(covered);
}

/** Verifies a block's checksum and returns its stored bytes and compression type. */
function block(table: Uint8Array, { offset, size }: Handle, limit: number): { bytes: Uint8Array; kind: number } {
  const end = offset + size;
  // A handle that points outside the table is itself corrupt, so report an offset no later than the footer.
  if (end + TRAILER_BYTES > limit) throw new CorruptTableError(Math.min(offset, limit));
  const checksum = new DataView(table.buffer, table.byteOffset + end + 1, 4).getUint32(0, true);
  if (maskCrc(crc32c(table.subarray(offset, end + 1))) !== checksum) throw new CorruptTableError(offset);
  return { bytes: table.subarray(offset, end), kind: table[end] as number };
}

/** Parses the block handles from an index block whose checksum has been verified. */
function readHandles({ bytes, kind }: { bytes: Uint8Array; kind: number }, at: number): Handle[] {
  if (kind !== PLAIN && kind !== SNAPPY) throw new CorruptTableError(at);
  const plain = kind === SNAPPY ? unsnappy(bytes, at) : bytes;
  if (plain.length < 4) throw new CorruptTableError(at);
  const view = new DataView(plain.buffer, plain.byteOffset, plain.length);
  const end = plain.length - 4 - 4 * view.getUint32(plain.length - 4, true);
  if (end < 0) throw new CorruptTableError(at);
  const reader = new Reader(plain.subarray(0, end), at);
  const handles: Handle[] = [];
  while (!reader.ended) {
    reader.number();
    const key = reader.number();
    const value = reader.number();
    reader.skip(key);
    const next = reader.at + value;
    handles.push(reader.handle());
    if (reader.at !== next) throw new CorruptTableError(at);
  }
  return handles;
}

function unsnappy(bytes: Uint8Array, at: number): Uint8Array {
  const reader = new Reader(bytes, at);
  const size = reader.number();
  if (size > BLOCK_BYTES_MAX) throw new CorruptTableError(at);
  const plain = new Uint8Array(size);
  let written = 0;
  while (!reader.ended) {
    const tag = reader.byte();
    const kind = tag & 3;
    if (kind === 0) {
      const short = tag >>> 2;
      const length = (short < 60 ? short : reader.little(short - 59)) + 1;
      if (written + length > size) throw new CorruptTableError(at);
      plain.set(reader.bytes(length), written);
      written += length;
      continue;
    }
    const length = kind === 1 ? ((tag >>> 2) & 7) + 4 : (tag >>> 2) + 1;
    const back = kind === 1 ? ((tag >>> 5) << 8) | reader.byte() : reader.little(kind === 2 ? 2 : 4);
    if (back === 0 || back > written || written + length > size) throw new CorruptTableError(at);
    // Copy byte by byte, because the source and destination may overlap.
    for (let end = written + length; written < end; written++) plain[written] = plain[written - back] as number;
  }
  if (written !== size) throw new CorruptTableError(at);
  return plain;
}

/** Field tags of a LevelDB version edit. Only `deleted` and `added` are used; the others are skipped. */
const TAGS = { comparator: 1, log: 2, next: 3, last: 4, pointer: 5, deleted: 6, added: 7, previous: 9 } as const;

/**
 * Returns the sizes of a manifest's live tables by file number, or undefined if it cannot be parsed. Other table files
 * are leftovers of an interrupted compaction.
 */
export function readLiveLevelDbTableSizes(manifest: Uint8Array): Map<number, number> | undefined {
  return replayManifest(manifest)?.tables;
}

/** Returns the number of the oldest log whose changes are in no table yet, or 0 if the manifest names none. */
export function getOldestLiveLogNumber(manifest: Uint8Array): number {
  return replayManifest(manifest)?.log ?? 0;
}

function replayManifest(manifest: Uint8Array): { tables: Map<number, number>; log: number } | undefined {
  const tables = new Map<number, number>();
  let log = 0;
  try {
    for (const record of readLevelDbLogRecords(manifest)) {
      const reader = new Reader(record, 0);
      while (!reader.ended) {
        const tag = reader.number();
        if (tag === TAGS.comparator) reader.text();
        else if (tag === TAGS.log) log = reader.number();
        else if (tag === TAGS.next || tag === TAGS.last || tag === TAGS.previous) reader.number();
        else if (tag === TAGS.pointer) {
          reader.number();
          reader.text();
        } else if (tag === TAGS.deleted) {
          reader.number();
          tables.delete(reader.number());
        } else if (tag === TAGS.added) {
          reader.number();
          tables.set(reader.number(), reader.number());
          reader.text();
          reader.text();
        } else return undefined;
      }
    }
  } catch (error) {
    if (error instanceof CorruptTableError) return undefined;
    throw error;
  }
  return { tables, log };
}

/** A cursor over a byte array. `origin` is the array's offset in its file, for error reports. */
class Reader {
  at = 0;

  constructor(
    private readonly source: Uint8Array,
    private readonly origin: number,
  ) {}

  get ended(): boolean {
    return this.at >= this.source.length;
  }

  byte(): number {
    const byte = this.source[this.at];
    if (byte === undefined) throw new CorruptTableError(this.origin);
    this.at += 1;
    return byte;
  }

  bytes(length: number): Uint8Array {
    this.skip(length);
    return this.source.subarray(this.at - length, this.at);
  }

  skip(length: number): void {
    if (length > this.source.length - this.at) throw new CorruptTableError(this.origin);
    this.at += length;
  }

  /** Reads a little-endian integer of `length` bytes. */
  little(length: number): number {
    let number = 0;
    for (let place = 0; place < length; place++) number += this.byte() * 2 ** (8 * place);
    return number;
  }

  /** Reads a varint. Values are sizes and file numbers, far below 2^53. */
  number(): number {
    let number = 0;
    for (let scale = 1; scale < 2 ** 63; scale *= 128) {
      const byte = this.byte();
      number += (byte & 0x7f) * scale;
      if (byte >= 0x80) continue;
      // LevelDB writes minimal varints, so a trailing zero byte means corruption.
      if (byte === 0 && scale > 1) throw new CorruptTableError(this.origin);
      return number;
    }
    throw new CorruptTableError(this.origin);
  }

  text(): void {
    this.skip(this.number());
  }

  handle(): Handle {
    return { offset: this.number(), size: this.number() };
  }
}
