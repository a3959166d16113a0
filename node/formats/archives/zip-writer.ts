/**
 * A zip archive written as it is sent: nothing of it is kept, whatever its size. Files are stored as they are, because
 * what is large is packed already, and their checksums follow them. https://pkware.cachefly.net/webdocs/casestudies/APPNOTE.TXT
 * Rejected: `yazl`, which needs about five times the CPU time and omits ZIP64 fields from local headers. See
 * docs/decisions/057-archive-libraries.md.
 */

import { crc32 } from 'node:zlib';
import { safeMemberPath } from './member-path.js';

export interface ZipMember {
  /** With slashes between folders. */
  path: string;
  size: number;
  /** Asked when it is its turn. */
  open(): AsyncIterable<Uint8Array> | Promise<AsyncIterable<Uint8Array>>;
}

const LOCAL = 0x04034b50;
const DESCRIPTOR = 0x08074b50;
const CENTRAL = 0x02014b50;
const END = 0x06054b50;
const END_64 = 0x06064b50;
const LOCATOR_64 = 0x07064b50;
/** Sizes and checksum follow the file; the name is UTF-8. */
const FLAGS = 0x0808;
const FULL = 0xffffffff;
const COUNT_FULL = 0xffff;
/** 1 January 1980, as far back as the format goes: an archive of the same files is the same. */
const DATE = 0x21;

interface Written {
  name: Buffer;
  crc: number;
  size: number;
  offset: number;
}

/** `members` may be made while the archive is sent. */
export async function* zipOf(
  members: Iterable<ZipMember> | AsyncIterable<ZipMember>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const written: Written[] = [];
  let offset = 0;
  for await (const { path, size: expected, open } of members) {
    const name = Buffer.from(safeMemberPath(path), 'utf8');
    // Whether sizes take eight bytes is said before the file.
    const isLong = expected >= FULL;
    const header = localHeader(name, isLong);
    yield header;
    let crc = 0;
    let size = 0;
    for await (const chunk of await open()) {
      crc = crc32(chunk, crc);
      size += chunk.length;
      yield chunk;
    }
    if (size >= FULL && !isLong) throw new Error('a file of an archive is longer than it was said to be');
    const descriptor = descriptorOf(crc, size, isLong);
    yield descriptor;
    written.push({ name, crc, size, offset });
    offset += header.length + size + descriptor.length;
  }
  let length = 0;
  for (const one of written) {
    const entry = centralHeader(one);
    length += entry.length;
    yield entry;
  }
  yield endOf(written.length, length, offset);
}

function localHeader(name: Buffer, isLong: boolean): Buffer {
  const header = Buffer.alloc(30);
  header.writeUInt32LE(LOCAL, 0);
  header.writeUInt16LE(isLong ? 45 : 20, 4);
  header.writeUInt16LE(FLAGS, 6);
  header.writeUInt16LE(DATE, 12);
  if (isLong) header.fill(0xff, 18, 26);
  header.writeUInt16LE(name.length, 26);
  const extra = isLong ? longExtra([0, 0]) : Buffer.alloc(0);
  header.writeUInt16LE(extra.length, 28);
  return Buffer.concat([header, name, extra]);
}

function descriptorOf(crc: number, size: number, isLong: boolean): Buffer {
  const descriptor = Buffer.alloc(isLong ? 24 : 16);
  descriptor.writeUInt32LE(DESCRIPTOR, 0);
  descriptor.writeUInt32LE(crc, 4);
  for (const at of [0, 1]) {
    if (isLong) descriptor.writeBigUInt64LE(BigInt(size), 8 + 8 * at);
    else descriptor.writeUInt32LE(size, 8 + 4 * at);
  }
  return descriptor;
}

function centralHeader({ name, crc, size, offset }: Written): Buffer {
  const long = [...(size >= FULL ? [size, size] : []), ...(offset >= FULL ? [offset] : [])];
  const extra = long.length > 0 ? longExtra(long) : Buffer.alloc(0);
  const header = Buffer.alloc(46);
  header.writeUInt32LE(CENTRAL, 0);
  // Made on a system whose files have permissions.
  header.writeUInt16LE((3 << 8) | 45, 4);
  header.writeUInt16LE(long.length > 0 ? 45 : 20, 6);
  header.writeUInt16LE(FLAGS, 8);
  header.writeUInt16LE(DATE, 14);
  header.writeUInt32LE(crc, 16);
  header.writeUInt32LE(Math.min(size, FULL), 20);
  header.writeUInt32LE(Math.min(size, FULL), 24);
  header.writeUInt16LE(name.length, 28);
  header.writeUInt16LE(extra.length, 30);
  header.writeUInt32LE(0o100644 * 2 ** 16, 38);
  header.writeUInt32LE(Math.min(offset, FULL), 42);
  return Buffer.concat([header, name, extra]);
}

function longExtra(values: readonly number[]): Buffer {
  const extra = Buffer.alloc(4 + 8 * values.length);
  extra.writeUInt16LE(1, 0);
  extra.writeUInt16LE(8 * values.length, 2);
  for (const [index, value] of values.entries()) extra.writeBigUInt64LE(BigInt(value), 4 + 8 * index);
  return extra;
}

function endOf(count: number, length: number, offset: number): Buffer {
  const end = Buffer.alloc(22);
  end.writeUInt32LE(END, 0);
  end.writeUInt16LE(Math.min(count, COUNT_FULL), 8);
  end.writeUInt16LE(Math.min(count, COUNT_FULL), 10);
  end.writeUInt32LE(Math.min(length, FULL), 12);
  end.writeUInt32LE(Math.min(offset, FULL), 16);
  if (count < COUNT_FULL && length < FULL && offset < FULL) return end;
  const long = Buffer.alloc(56 + 20);
  long.writeUInt32LE(END_64, 0);
  long.writeBigUInt64LE(44n, 4);
  long.writeUInt16LE(45, 12);
  long.writeUInt16LE(45, 14);
  long.writeBigUInt64LE(BigInt(count), 24);
  long.writeBigUInt64LE(BigInt(count), 32);
  long.writeBigUInt64LE(BigInt(length), 40);
  long.writeBigUInt64LE(BigInt(offset), 48);
  long.writeUInt32LE(LOCATOR_64, 56);
  long.writeBigUInt64LE(BigInt(offset + length), 64);
  long.writeUInt32LE(1, 72);
  return Buffer.concat([long, end]);
}
