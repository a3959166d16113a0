/**
 * Streams a zip archive of any size without buffering it. Files are stored uncompressed, because large ones are usually
 * compressed already, and each is followed by its checksum. https://pkware.cachefly.net/webdocs/casestudies/APPNOTE.TXT
 * `yazl` is not used: it needs about five times the CPU time and omits ZIP64 fields from local headers. See
 * docs/design/decisions/057-archive-libraries.md.
 */

import { crc32 } from 'node:zlib';
import { sanitizeArchivePath } from './member-path.js';

export interface ZipEntryToWrite {
  /** Path inside the archive, with forward slashes. */
  path: string;
  size: number;
  /** Opens the file's content. Called only when the zip writer reaches this file. */
  open(): AsyncIterable<Uint8Array> | Promise<AsyncIterable<Uint8Array>>;
}

const LOCAL = 0x04034b50;
const DESCRIPTOR = 0x08074b50;
const CENTRAL = 0x02014b50;
const END = 0x06054b50;
const END_64 = 0x06064b50;
const LOCATOR_64 = 0x07064b50;
/** General-purpose flags: sizes and checksum follow the file's data, and the name is UTF-8. */
const FLAGS = 0x0808;
const FULL = 0xffffffff;
const COUNT_FULL = 0xffff;
/**
 * Fixed date of 1 January 1980, the earliest that zip allows, so that the same files always produce the same archive.
 */
const DATE = 0x21;

interface Written {
  name: Buffer;
  crc: number;
  size: number;
  offset: number;
}

/** Streams a zip archive. `members` may be generated while the archive is being sent. */
export async function* streamZipArchive(
  members: Iterable<ZipEntryToWrite> | AsyncIterable<ZipEntryToWrite>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const written: Written[] = [];
  let offset = 0;
  for await (const { path, size: expected, open } of members) {
    const name = Buffer.from(sanitizeArchivePath(path), 'utf8');
    // The local header must declare ZIP64 sizes before the file's data is written.
    const isZip64 = expected >= FULL;
    const header = localHeader(name, isZip64);
    yield header;
    let crc = 0;
    let size = 0;
    for await (const chunk of await open()) {
      crc = crc32(chunk, crc);
      size += chunk.length;
      yield chunk;
    }
    if (size >= FULL && !isZip64) throw new Error('an archive member is larger than its declared size');
    const descriptor = descriptorOf(crc, size, isZip64);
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

/** The number of bytes that `streamZipArchive` yields for these members. */
export function computeZipLength(members: Iterable<Pick<ZipEntryToWrite, 'path' | 'size'>>): number {
  let [count, length, offset] = [0, 0, 0];
  for (const { path, size } of members) {
    const name = Buffer.from(sanitizeArchivePath(path), 'utf8');
    count += 1;
    length += centralHeader({ name, crc: 0, size, offset }).length;
    offset += localHeader(name, size >= FULL).length + size + descriptorOf(0, size, size >= FULL).length;
  }
  return offset + length + endOf(count, length, offset).length;
}

function localHeader(name: Buffer, isZip64: boolean): Buffer {
  const header = Buffer.alloc(30);
  header.writeUInt32LE(LOCAL, 0);
  header.writeUInt16LE(isZip64 ? 45 : 20, 4);
  header.writeUInt16LE(FLAGS, 6);
  header.writeUInt16LE(DATE, 12);
  if (isZip64) header.fill(0xff, 18, 26);
  header.writeUInt16LE(name.length, 26);
  const extra = isZip64 ? zip64Extra([0, 0]) : Buffer.alloc(0);
  header.writeUInt16LE(extra.length, 28);
  return Buffer.concat([header, name, extra]);
}

function descriptorOf(crc: number, size: number, isZip64: boolean): Buffer {
  const descriptor = Buffer.alloc(isZip64 ? 24 : 16);
  descriptor.writeUInt32LE(DESCRIPTOR, 0);
  descriptor.writeUInt32LE(crc, 4);
  for (const at of [0, 1]) {
    if (isZip64) descriptor.writeBigUInt64LE(BigInt(size), 8 + 8 * at);
    else descriptor.writeUInt32LE(size, 8 + 4 * at);
  }
  return descriptor;
}

function centralHeader({ name, crc, size, offset }: Written): Buffer {
  const long = [...(size >= FULL ? [size, size] : []), ...(offset >= FULL ? [offset] : [])];
  const extra = long.length > 0 ? zip64Extra(long) : Buffer.alloc(0);
  const header = Buffer.alloc(46);
  header.writeUInt32LE(CENTRAL, 0);
  // Set "version made by" to Unix, so that readers apply the file permissions.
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

function zip64Extra(values: readonly number[]): Buffer {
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
