/**
 * Extracts the references, read groups and sort order from a BAM header, for tools to read. The decompressed header is
 * "BAM\1", a length-prefixed text, the number of references, and each reference's name and length.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';

/** Number of bytes to decompress when reading a BAM header. */
export const BAM_HEADER_READ_BYTES = 1024 * 1024;
/** Maximum JSON size of each metadata list, because metadata is replicated in the account log. */
const LIST_BYTES_MAX = 8 * 1024;
const MAGIC = Buffer.from('BAM\u0001', 'latin1');

/**
 * Parses metadata from the decompressed start of a BAM file. A truncated or corrupt header gives none rather than a
 * partial list.
 */
export function bamMetadata(bytes: Buffer): JsonObject {
  const sequences = parseReferences(bytes);
  if (sequences === undefined) return {};
  const names = sequences.map(({ name }) => name);
  const lengths = sequences.map(({ length }) => length);
  const lines = bytes.toString('utf8', 8, 8 + bytes.readUInt32LE(4)).split(/\r?\n/);
  const values = (record: string, tag: string) =>
    lines
      .filter((line) => line.startsWith(record))
      .flatMap((line) => /^[ -~]{1,255}/.exec(line.split(`\t${tag}:`)[1] ?? '')?.[0] ?? []);
  const [[version], [order], groups] = [values('@HD', 'VN'), values('@HD', 'SO'), values('@RG', 'ID')];
  return {
    ...omitIfTooLarge('reference_names', names),
    ...omitIfTooLarge('reference_lengths', lengths),
    ...(groups.length > 0 ? omitIfTooLarge('read_groups', groups) : {}),
    ...(version ? { bam_version: version } : {}),
    ...(order ? { sort_order: order } : {}),
  };
}

function parseReferences(bytes: Buffer): { name: string; length: number }[] | undefined {
  const has = (at: number, count: number) => at + count <= bytes.length;
  if (!has(0, 8) || !bytes.subarray(0, 4).equals(MAGIC)) return undefined;
  let at = 8 + bytes.readUInt32LE(4);
  if (!has(at, 4)) return undefined;
  const count = bytes.readUInt32LE(at);
  at += 4;
  const sequences: { name: string; length: number }[] = [];
  while (sequences.length < count) {
    if (!has(at, 4)) return undefined;
    const size = bytes.readUInt32LE(at);
    if (size === 0 || !has(at + 4, size + 4)) return undefined;
    // Exclude the name's NUL terminator.
    const name = bytes.toString('utf8', at + 4, at + 3 + size);
    sequences.push({ name: replaceControlCharacters(name, '?', ''), length: bytes.readUInt32LE(at + 4 + size) });
    at += 8 + size;
  }
  return sequences;
}

function omitIfTooLarge(field: string, list: readonly (string | number)[]): JsonObject {
  return Buffer.byteLength(JSON.stringify(list)) > LIST_BYTES_MAX ? {} : { [field]: [...list] };
}
