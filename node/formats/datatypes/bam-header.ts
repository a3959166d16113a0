/**
 * Extracts the references, read groups and sort order from a BAM or SAM header, for tools to read. A decompressed BAM
 * header is "BAM\1", a length-prefixed text, the number of references, and each reference's name and length.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';

const MAGIC = Buffer.from('BAM\u0001', 'latin1');

/**
 * Parses metadata from the decompressed start of a BAM file. A truncated or corrupt header gives none rather than a
 * partial list.
 */
export function bamMetadata(bytes: Buffer): JsonObject {
  const sequences = parseReferences(bytes);
  if (sequences === undefined) return {};
  return {
    reference_names: sequences.map(({ name }) => name),
    reference_lengths: sequences.map(({ length }) => length),
    ...describeHeaderLines(bytes.toString('utf8', 8, 8 + bytes.readUInt32LE(4)).split(/\r?\n|\0/)),
  };
}

/** Parses metadata from the start of a SAM file. Gives none unless the text goes on after the header. */
export function parseSamHeaderMetadata(text: string): JsonObject {
  const end = text.search(/(?:^|\n)[^@]/);
  if (end < 0) return {};
  const lines = text.slice(0, end).split(/\r?\n|\r$/);
  const references = lines.filter((line) => line.startsWith('@SQ\t'));
  return {
    reference_names: references.map((line) => getTagValue(line, 'SN') ?? ''),
    reference_lengths: references.map((line) => Number(getTagValue(line, 'LN')) || 0),
    ...describeHeaderLines(lines),
  };
}

function describeHeaderLines(lines: readonly string[]): JsonObject {
  const values = (record: string, tag: string) =>
    lines.flatMap((line) => (line.startsWith(record) && getTagValue(line, tag)) || []);
  const [[version], [order]] = [values('@HD', 'VN'), values('@HD', 'SO')];
  return {
    read_groups: values('@RG', 'ID'),
    ...(version ? { bam_version: version } : {}),
    ...(order ? { sort_order: order } : {}),
  };
}

function getTagValue(line: string, tag: string): string | undefined {
  const field = line.split('\t').find((one) => one.startsWith(`${tag}:`));
  return field && replaceControlCharacters(field.slice(tag.length + 1), '?', '');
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
