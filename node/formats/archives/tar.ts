/**
 * Reads ustar, pax, GNU and v7 archives, and writes ustar and pax. `tar-stream` codes the headers; this module steps
 * from one header to the next. The library's `extract` stream is not used, because it cannot seek or run synchronously,
 * and it reads past the end-of-archive marker. See docs/design/decisions/057-archive-libraries.md.
 * https://pubs.opengroup.org/onlinepubs/9799919799/utilities/pax.html
 */

import { isAscii } from 'node:buffer';
import codec from 'tar-stream/headers.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { rejectPathTraversal, sanitizeArchivePath } from './member-path.js';
import { UnreadableArchiveError } from './unreadable-archive-error.js';

export interface TarRegularFileEntry {
  path: string;
  /** The file's content. Read or skip it before requesting the next file. */
  content: AsyncIterable<Buffer>;
}

export interface TarEntry extends TarRegularFileEntry {
  kind: 'file' | 'folder' | 'link' | 'hard link' | 'other';
  /** Target path, if the entry is a link. */
  link: string;
  mode: number;
}

export interface TarHeader extends Omit<TarEntry, 'content'> {
  typeflag: string;
  size: number;
}

export interface TarFileToWrite {
  path: string;
  size: number;
  open(): AsyncIterable<Uint8Array> | Promise<AsyncIterable<Uint8Array>>;
}

type Overrides = Partial<Pick<TarHeader, 'path' | 'link' | 'size'>>;

export const TAR_BLOCK_BYTES = 512;
const KINDS: Readonly<Record<string, TarEntry['kind']>> = {
  0: 'file',
  1: 'hard link',
  2: 'link',
  5: 'folder',
  7: 'file',
};
/** Maximum size of an extended header, which is held in memory. */
const EXTENSION_BYTES_MAX = 1024 * 1024;
const USTAR_NAME_BYTES_MAX = 100;
const USTAR_SIZE_MAX = 8 ** 11 - 1;
/** Fixed file attributes, so that the same files always produce the same archive. */
const ATTRIBUTES = { mode: 0o644, uid: 0, gid: 0, mtime: new Date(0) };

/**
 * Iterates over the regular files in a tar stream.
 * @throws `UnreadableArchiveError`, `input/over-limit`
 */
export async function* readTarFiles(source: AsyncIterable<Buffer>): AsyncGenerator<TarRegularFileEntry> {
  for await (const { kind, path, content } of readTarEntries(source)) {
    rejectPathTraversal(path);
    if (kind === 'file') yield { path, content };
  }
}

/**
 * Iterates over all entries in a tar stream, including folders and links.
 * @throws `UnreadableArchiveError`, `input/over-limit`
 */
export async function* readTarEntries(source: AsyncIterable<Buffer>): AsyncGenerator<TarEntry> {
  const reader = new ChunkStreamByteReader(source);
  const cursor = new IncrementalTarHeaderParser();
  const budget = new UntrustedInputLimitTracker('archive', 'The archive');
  try {
    while (!cursor.isDone) {
      await reader.skipTo(cursor.offset);
      const bytes = await reader.read(cursor.length);
      // GNU tar, too, accepts an archive without an end marker.
      if (bytes.length === 0 && cursor.length === TAR_BLOCK_BYTES) return;
      if (bytes.length < cursor.length) throw UnreadableArchiveError.cutOff('tar');
      const bodyStart = cursor.offset + TAR_BLOCK_BYTES;
      const header = cursor.advance(bytes);
      budget.spend('entries');
      // The caller limits the size of file content, but never sees the archive's remaining bytes, such as extended
      // headers, so limit those here.
      budget.spend('headerBytes', (header?.kind === 'file' ? header.start : cursor.offset) - bodyStart);
      if (header === undefined) continue;
      budget.check('nameLength', header.path.length);
      const { kind, path, link, mode, start, size } = header;
      yield { kind, path, link, mode, content: reader.streamTo(start + size) };
    }
  } finally {
    await reader.close();
  }
}

/** Streams an archive. A member is opened only when the consumer reaches it. */
export async function* streamTarArchive(
  members: Iterable<TarFileToWrite>,
): AsyncGenerator<Uint8Array, void, undefined> {
  for (const { path, size, open } of members) {
    yield encodeHeader(sanitizeArchivePath(path), size);
    let sent = 0;
    for await (const chunk of await open()) {
      sent += chunk.length;
      yield chunk;
    }
    if (sent !== size) throw new Error('the size of an archive member differs from its declared size');
    yield Buffer.alloc(roundUpToTarBlock(size) - size);
  }
  yield Buffer.alloc(2 * TAR_BLOCK_BYTES);
}

/** The number of bytes that `streamTarArchive` yields for these members. */
export function computeTarLength(members: Iterable<Pick<TarFileToWrite, 'path' | 'size'>>): number {
  let length = 2 * TAR_BLOCK_BYTES;
  for (const { path, size } of members) {
    const { records } = headerFields(sanitizeArchivePath(path), size);
    length +=
      (records ? TAR_BLOCK_BYTES + roundUpToTarBlock(records.length) : 0) + TAR_BLOCK_BYTES + roundUpToTarBlock(size);
  }
  return length;
}

/**
 * Steps through the headers of an archive without doing I/O, so that streams, files and buffers share one parser. Until
 * `isDone`, the caller reads `length` bytes at `offset` and passes them to `advance`.
 */
export class IncrementalTarHeaderParser {
  offset = 0;
  isDone = false;
  private extension: TarHeader | undefined;
  private sparse: TarHeader | undefined;
  private overrides: Overrides = {};

  /**
   * Number of bytes to read next. An extended header's body is read together with the following header, to save a read.
   */
  get length(): number {
    return roundUpToTarBlock(this.extension?.size ?? 0) + TAR_BLOCK_BYTES;
  }

  /**
   * Parses the bytes read at `offset`, and moves to the next header.
   * @returns A member and the offset of its content, or undefined after an extended header, a sparse map or the end
   * marker
   * @throws `UnreadableArchiveError`
   */
  advance(bytes: Buffer): (TarHeader & { start: number }) | undefined {
    this.offset += this.length;
    if (this.extension !== undefined) Object.assign(this.overrides, decodeExtension(this.extension, bytes));
    this.extension = undefined;
    const block = bytes.subarray(-TAR_BLOCK_BYTES);
    const header = this.sparse ?? decodeTarHeader(block);
    // The map of a GNU sparse file continues in further blocks for as long as their `isextended` byte is set.
    this.sparse = header?.typeflag === 'S' && block[this.sparse ? 504 : 482] ? header : undefined;
    if (this.sparse !== undefined) return undefined;
    if (header === undefined) {
      this.isDone = true;
    } else if (header.typeflag === 'g') {
      this.offset += roundUpToTarBlock(header.size);
    } else if ('xLK'.includes(header.typeflag)) {
      if (header.size > EXTENSION_BYTES_MAX) throw UnreadableArchiveError.damaged('tar');
      this.extension = header;
    } else {
      const member = { ...header, ...this.overrides, start: this.offset };
      if (['file', 'other'].includes(member.kind) && member.path.endsWith('/')) member.kind = 'folder';
      this.overrides = {};
      this.offset += roundUpToTarBlock(member.size);
      return member;
    }
    return undefined;
  }
}

/**
 * Decodes a tar header block. Returns undefined for the end-of-archive marker.
 * @throws `UnreadableArchiveError`
 */
export function decodeTarHeader(block: Buffer): TarHeader | undefined {
  if (block.every((byte) => byte === 0)) return undefined;
  let header: ReturnType<typeof codec.decode>;
  try {
    header = codec.decode(withUnsignedChecksum(block), 'utf8', true);
  } catch (cause) {
    throw UnreadableArchiveError.damaged('tar', { cause });
  }
  // The codec reports all unknown types as null, so the flag is read here.
  const typeflag = block[156] ? String.fromCharCode(block[156]) : '0';
  // Links, devices and folders have no content, whatever their size field says.
  const size = /[1-6]/.test(typeflag) ? 0 : (header?.size ?? -1);
  if (header === null || !Number.isSafeInteger(size) || size < 0) throw UnreadableArchiveError.damaged('tar');
  const kind = KINDS[typeflag] ?? 'other';
  return { kind, typeflag, size, path: header.name, link: header.linkname ?? '', mode: header.mode || 0 };
}

export function roundUpToTarBlock(size: number): number {
  return Math.ceil(size / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES;
}

/**
 * Rewrites a header checksum that an old program computed from signed bytes. GNU tar accepts those, but the codec does
 * not.
 */
function withUnsignedChecksum(block: Buffer): Buffer {
  if (isAscii(block)) return block;
  const copy = Buffer.from(block).fill(' ', 148, 156);
  const signed = Int8Array.from(copy).reduce((sum, byte) => sum + byte, 0);
  if (Number.parseInt(block.toString('latin1', 148, 156), 8) !== signed) return block;
  copy.write(copy.reduce((sum, byte) => sum + byte, 0).toString(8), 148);
  return copy;
}

/** Validates the lengths of pax records. The codec trusts them, so a wrong one would silently shorten a name. */
function checkPaxLengths(body: Buffer): void {
  for (let offset = 0; body[offset];) {
    const length = Number.parseInt(body.toString('latin1', offset, offset + 20), 10);
    if (!(length > 0) || body[offset + length - 1] !== 0x0a) throw UnreadableArchiveError.damaged('tar');
    offset += length;
  }
}

function decodeExtension(header: TarHeader, bytes: Buffer): Overrides {
  const body = bytes.subarray(0, header.size);
  if (header.typeflag === 'L') return { path: codec.decodeLongPath(body) };
  if (header.typeflag === 'K') return { link: codec.decodeLongPath(body) };
  checkPaxLengths(body);
  const { path, linkpath, size = '' } = codec.decodePax(body);
  const overrides: Overrides = {};
  if (path !== undefined) overrides.path = path;
  if (linkpath !== undefined) overrides.link = linkpath;
  if (/^\d{1,15}$/.test(size)) overrides.size = Number(size);
  return overrides;
}

/** Returns a member's ustar name, plus pax records if its name or size does not fit in a ustar header. */
function headerFields(path: string, size: number): { name: string; records?: Buffer } {
  // A shortened name must not end in a slash, which readers take for a folder, or in `/..`.
  const name = path.slice(0, USTAR_NAME_BYTES_MAX).replace(/[^ -~]|\/$|(?<=\/\.)\.$/g, '_');
  if (name === path && size <= USTAR_SIZE_MAX) return { name };
  return { name, records: codec.encodePax({ name: path, pax: { size: String(size) } }) };
}

function encodeHeader(path: string, size: number): Buffer {
  const { name, records } = headerFields(path, size);
  const header = codec.encode({ ...ATTRIBUTES, name, size, type: 'file' });
  if (records === undefined) return header;
  const pax = codec.encode({ ...ATTRIBUTES, name: 'pax', size: records.length, type: 'pax-header' });
  return Buffer.concat([pax, records, Buffer.alloc(roundUpToTarBlock(records.length) - records.length), header]);
}

/** Reads exact byte counts from chunks of any size. */
export class ChunkStreamByteReader {
  private offset = 0;
  private readonly chunks: AsyncIterator<Uint8Array>;
  private rest: Buffer = Buffer.alloc(0);

  constructor(source: AsyncIterable<Uint8Array>) {
    this.chunks = source[Symbol.asyncIterator]();
  }

  async *streamTo(end: number): AsyncGenerator<Buffer> {
    while (this.offset < end) {
      const chunk = await this.some(end - this.offset);
      if (chunk === undefined) throw UnreadableArchiveError.cutOff('tar');
      yield chunk;
    }
  }

  async skipTo(end: number): Promise<void> {
    for await (const _ of this.streamTo(end));
  }

  /** Reads `length` bytes, or fewer if the source ends. */
  async read(length: number): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (const end = this.offset + length; this.offset < end;) {
      const chunk = await this.some(end - this.offset);
      if (chunk === undefined) break;
      parts.push(chunk);
    }
    return Buffer.concat(parts);
  }

  async close(): Promise<void> {
    await this.chunks.return?.();
  }

  private async some(max: number): Promise<Buffer | undefined> {
    while (this.rest.length === 0) {
      const next = await this.chunks.next();
      if (next.done) return undefined;
      this.rest = Buffer.from(next.value.buffer, next.value.byteOffset, next.value.length);
    }
    const chunk = this.rest.subarray(0, max);
    this.rest = this.rest.subarray(chunk.length);
    this.offset += chunk.length;
    return chunk;
  }
}
