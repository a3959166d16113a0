/**
 * Reads the members of a zip or tar output in memory, within size limits. The zip directory is parsed in this file
 * because assertions are checked synchronously, and `yauzl` is asynchronous.
 */
import { inflateRawSync } from 'node:zlib';
import { IncrementalTarHeaderParser, TAR_BLOCK_BYTES } from '../../formats/archives/tar.js';
import { gunzipToolTestFile, UnreadableToolTestFileError } from './test-file.js';

export interface ArchiveMember {
  name: string;
  bytes(): Buffer;
}

const MEMBERS_MAX = 100_000;
const MEMBER_BYTES_MAX = 256 * 2 ** 20;
const END_OF_ZIP = 0x06054b50;
const ENTRY_OF_ZIP = 0x02014b50;

/**
 * Lists the members of a zip or tar archive, or returns undefined for any other format.
 * @throws `UnreadableToolTestFileError` if the archive is damaged
 */
export function listArchiveMembersSync(bytes: Buffer, name: string): ArchiveMember[] | undefined {
  if (bytes.subarray(0, 2).toString('latin1') === 'PK') return zipMembers(bytes, name);
  const plain = gunzipToolTestFile(bytes, name);
  if (plain.length >= TAR_BLOCK_BYTES && plain.subarray(257, 262).toString('latin1') === 'ustar')
    return tarMembers(plain, name);
  return undefined;
}

function zipMembers(bytes: Buffer, archive: string): ArchiveMember[] {
  let end = bytes.length - 22;
  while (end >= 0 && bytes.readUInt32LE(end) !== END_OF_ZIP) end -= 1;
  if (end < 0) throw new UnreadableToolTestFileError(`${archive} is a damaged zip archive`);
  const count = bytes.readUInt16LE(end + 10);
  let at = bytes.readUInt32LE(end + 16);
  const members: ArchiveMember[] = [];
  for (let i = 0; i < count && i < MEMBERS_MAX; i++) {
    if (at + 46 > bytes.length || bytes.readUInt32LE(at) !== ENTRY_OF_ZIP) {
      throw new UnreadableToolTestFileError(`${archive} is a damaged zip archive`);
    }
    const method = bytes.readUInt16LE(at + 10);
    const packed = bytes.readUInt32LE(at + 20);
    const nameBytes = bytes.readUInt16LE(at + 28);
    const skip = bytes.readUInt16LE(at + 30) + bytes.readUInt16LE(at + 32);
    const local = bytes.readUInt32LE(at + 42);
    const name = bytes.subarray(at + 46, at + 46 + nameBytes).toString('utf8');
    members.push({ name, bytes: () => unzip(bytes, { local, packed, method }, `${name} in ${archive}`) });
    at += 46 + nameBytes + skip;
  }
  return members;
}

function unzip(
  bytes: Buffer,
  { local, packed, method }: { local: number; packed: number; method: number },
  name: string,
): Buffer {
  if (local + 30 > bytes.length) throw new UnreadableToolTestFileError(`${name} is damaged`);
  const start = local + 30 + bytes.readUInt16LE(local + 26) + bytes.readUInt16LE(local + 28);
  const held = bytes.subarray(start, start + packed);
  if (method === 0) return held;
  if (method !== 8)
    throw new UnreadableToolTestFileError(
      `${name} uses a compression method (${method}) that tool tests do not support`,
    );
  try {
    return inflateRawSync(held, { maxOutputLength: MEMBER_BYTES_MAX });
  } catch (error) {
    throw new UnreadableToolTestFileError(`${name} cannot be unpacked: ${(error as Error).message}`);
  }
}

function tarMembers(bytes: Buffer, archive: string): ArchiveMember[] {
  const members: ArchiveMember[] = [];
  const cursor = new IncrementalTarHeaderParser();
  try {
    while (!cursor.isDone && cursor.offset + cursor.length <= bytes.length && members.length < MEMBERS_MAX) {
      const header = cursor.advance(bytes.subarray(cursor.offset, cursor.offset + cursor.length));
      if (header === undefined) continue;
      const { path, start, size } = header;
      members.push({ name: path.replace(/\/+$/, '') || path, bytes: () => bytes.subarray(start, start + size) });
    }
  } catch {
    throw new UnreadableToolTestFileError(`${archive} is a damaged tar archive`);
  }
  return members;
}
