/**
 * Reads one file of a remote ZIP archive by range requests. Galaxy's client lists the archive through `/api/proxy`, and
 * then names each chosen file as `zip://extract?source=URL&header_offset=N&compress_size=N&compression_method=N`.
 */
import { buffer } from 'node:stream/consumers';
import { crc32, createInflateRaw } from 'node:zlib';
import { parseDownloadUrl, parseHttpUrl } from './allowed-hosts.js';
import { pipeThroughDecoder } from './content-coding.js';

export interface RemoteZipEntryLocation {
  archive: URL;
  headerOffset: number;
  compressedSize: number;
}

/** Matches a zip member URL. The client does not encode `source`, which may have its own query. */
const MEMBER_URL =
  /^zip:\/\/extract\?source=(.+)&header_offset=(\d{1,15})&compress_size=(\d{1,15})&compression_method=\d+$/;

// These constants are from the ZIP specification (APPNOTE), 4.3.7 and 4.3.9.
const HEADER = {
  bytes: 30,
  signature: 0x04034b50,
  flagsAt: 6,
  methodAt: 8,
  crcAt: 14,
  nameLengthAt: 26,
  extraLengthAt: 28,
};
const DESCRIPTOR_SIGNATURE = 0x08074b50;
const FLAG = { encrypted: 1, hasDescriptor: 8 };
const METHOD = { stored: 0, deflated: 8 };

export function parseZipMemberUrl(text: string): RemoteZipEntryLocation | undefined {
  const [, source = '', offset, size] = MEMBER_URL.exec(text.trim()) ?? [];
  const archive = parseHttpUrl(source);
  return archive && { archive, headerOffset: Number(offset), compressedSize: Number(size) };
}

/** Returns the URL that a download of the link contacts first, or undefined if the link cannot be downloaded. */
export function resolveDownloadUrl(link: string): URL | undefined {
  return parseZipMemberUrl(link)?.archive ?? parseDownloadUrl(link);
}

/** Streams a zip member and verifies its checksum, which also detects a wrong size in the URL or a changed archive. */
export async function* readZipMember(
  { headerOffset, compressedSize }: RemoteZipEntryLocation,
  read: (from: number, length: number) => AsyncIterable<Buffer>,
): AsyncGenerator<Buffer> {
  const header = await buffer(read(headerOffset, HEADER.bytes));
  if (header.readUInt32LE(0) !== HEADER.signature) throw new Error('the ZIP archive has no file at the given offset');
  const flags = header.readUInt16LE(HEADER.flagsAt);
  const method = header.readUInt16LE(HEADER.methodAt);
  if (flags & FLAG.encrypted) throw new Error('the file in the archive is encrypted');
  if (method !== METHOD.stored && method !== METHOD.deflated) {
    throw new Error(`the file in the archive uses the unsupported compression method ${method}`);
  }
  const start =
    headerOffset + HEADER.bytes + header.readUInt16LE(HEADER.nameLengthAt) + header.readUInt16LE(HEADER.extraLengthAt);
  let expected = header.readUInt32LE(HEADER.crcAt);
  if (flags & FLAG.hasDescriptor) {
    const descriptor = await buffer(read(start + compressedSize, 8));
    expected = descriptor.readUInt32LE(descriptor.readUInt32LE(0) === DESCRIPTOR_SIGNATURE ? 4 : 0);
  }
  let checksum = 0;
  if (compressedSize > 0) {
    const stored = read(start, compressedSize);
    for await (const chunk of method === METHOD.stored ? stored : pipeThroughDecoder(stored, createInflateRaw())) {
      checksum = crc32(chunk, checksum);
      yield chunk;
    }
  }
  if (checksum !== expected) throw new Error('the file in the archive does not match its checksum');
}
