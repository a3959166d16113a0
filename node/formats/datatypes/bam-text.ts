/** Renders a part of a BAM file as SAM lines for previews and the table viewer, after section 4.2 of the SAM specification. */
import { BGZF_BLOCK_BYTES, BgzfReader, readBgzfBlocks, UnreadableBamError } from './bgzf-reader.js';

export interface RangedFile {
  size: number;
  stream(range: { start: number; end: number }): AsyncIterable<Uint8Array>;
}

/** Maximum size of the header text, of all reference names, and of one alignment. */
const FIELD_BYTES_MAX = 8 * 2 ** 20;
const CHUNK_CHARS_MAX = 500_000;
/** Empty blocks give no text, so the limits on the output do not bound the work. The largest header fills 260 blocks. */
const BLOCKS_MAX = 4096;
const NUMBER_BYTES: Record<string, number> = { c: 1, s: 2, i: 4, f: 4 };

/**
 * Reads lines from a virtual file offset. Offset 0 starts with the whole header. `next` is undefined at the end of the
 * file. Returns undefined if the data cannot be read.
 */
export async function readBamAsText(
  file: RangedFile,
  offset: number,
  linesMax: number,
): Promise<{ lines: string[]; next: number | undefined } | undefined> {
  try {
    const header = await readAt(file, 0, readHeader);
    // Without tabs, a header line fills one cell of the viewer.
    const lines = offset === 0 ? header.lines.map((line) => line.replaceAll('\t', ' ')) : [];
    const start = offset || header.end;
    return await readAt(file, start, async (reader) => {
      for (let chars = 0; lines.length < linesMax && chars < CHUNK_CHARS_MAX && (await reader.hasMore());) {
        // All tags share the viewer's last column.
        const line = formatAlignment(await readField(reader), header.references, ' ');
        lines.push(line);
        chars += line.length;
      }
      return { lines, next: (await reader.hasMore()) ? start - (start % BGZF_BLOCK_BYTES) + reader.offset : undefined };
    });
  } catch (error) {
    if (isUnreadable(error)) return undefined;
    throw error;
  }
}

/** Reads the start of a file as SAM text. A long header is shortened, so that it leaves space for alignments. */
export async function readBamAsSam(
  file: RangedFile,
  charsMax: number,
): Promise<{ text: string; cut?: 'limit' | 'damage' | undefined }> {
  let text = '';
  if (file.size === 0) return { text };
  try {
    return await readAt(file, 0, async (reader) => {
      const { lines, references } = await readHeader(reader);
      let shown = 0;
      for (const line of lines) {
        if (text.length + line.length > charsMax / 2) break;
        text += `${line}\n`;
        shown++;
      }
      if (shown < lines.length) text += `@CO\tThis preview omits ${lines.length - shown} more header lines.\n`;
      while (text.length <= charsMax && (await reader.hasMore()))
        text += `${formatAlignment(await readField(reader), references, '\t')}\n`;
      if (text.length <= charsMax) return { text, cut: shown < lines.length ? 'limit' : undefined };
      return { text: text.slice(0, charsMax), cut: 'limit' };
    });
  } catch (error) {
    if (isUnreadable(error)) return { text, cut: 'damage' };
    throw error;
  }
}

function isUnreadable(error: unknown): boolean {
  // A buffer throws a RangeError if a record's lengths point beyond its end.
  return error instanceof UnreadableBamError || error instanceof RangeError;
}

async function readAt<T>(file: RangedFile, offset: number, read: (reader: BgzfReader) => Promise<T>): Promise<T> {
  const start = Math.floor(offset / BGZF_BLOCK_BYTES);
  if (start >= file.size) throw new UnreadableBamError();
  const blocks = readBgzfBlocks(file.stream({ start, end: file.size }));
  try {
    const reader = new BgzfReader(blocks, BLOCKS_MAX);
    await reader.skip(offset % BGZF_BLOCK_BYTES);
    return await read(reader);
  } finally {
    await blocks.return();
  }
}

/** Reads bytes that are preceded by their length. */
async function readField(reader: BgzfReader, bytesMax = FIELD_BYTES_MAX): Promise<Buffer> {
  const length = (await reader.read(4)).readUInt32LE();
  if (length > bytesMax) throw new UnreadableBamError();
  return reader.read(length);
}

async function readHeader(reader: BgzfReader) {
  if ((await reader.read(4)).toString('latin1') !== 'BAM\x01') throw new UnreadableBamError();
  const [text = ''] = (await readField(reader)).toString().split('\0', 1);
  const count = (await reader.read(4)).readUInt32LE();
  const references: string[] = [];
  for (let left = FIELD_BYTES_MAX; references.length < count;) {
    const name = await readField(reader, left);
    left -= name.length + 8;
    references.push(name.subarray(0, -1).toString());
    await reader.skip(4);
  }
  return { lines: text.split('\n').filter(Boolean), references, end: reader.offset };
}

function formatAlignment(record: Buffer, references: readonly string[], tagSeparator: string): string {
  const [reference, mate, length] = [record.readInt32LE(0), record.readInt32LE(20), record.readUInt32LE(16)];
  const cigarAt = 32 + record.readUInt8(8);
  const basesAt = cigarAt + 4 * record.readUInt16LE(12);
  const qualitiesAt = basesAt + Math.ceil(length / 2);
  if (qualitiesAt + length > record.length) throw new UnreadableBamError();
  let cigar = '';
  for (let at = cigarAt; at < basesAt; at += 4)
    cigar += (record.readUInt32LE(at) >>> 4) + 'MIDNSHP=X'.charAt(record.readUInt8(at) & 15);
  const qualities = record.subarray(qualitiesAt, qualitiesAt + length);
  const bases = qualities.map((_, at) =>
    '=ACMGRSVTWYHKDBN'.charCodeAt((record.readUInt8(basesAt + (at >> 1)) >> (at % 2 ? 0 : 4)) & 15),
  );
  const tags = formatTags(record.subarray(qualitiesAt + length));
  return [
    record.toString('latin1', 32, cigarAt - 1),
    record.readUInt16LE(14),
    references[reference] ?? '*',
    record.readInt32LE(4) + 1,
    record.readUInt8(9),
    cigar || '*',
    mate >= 0 && mate === reference ? '=' : (references[mate] ?? '*'),
    record.readInt32LE(24) + 1,
    record.readInt32LE(28),
    Buffer.from(bases).toString('latin1') || '*',
    length === 0 || qualities[0] === 0xff ? '*' : Buffer.from(qualities.map((score) => score + 33)).toString('latin1'),
    ...(tags.length > 0 ? [tags.join(tagSeparator)] : []),
  ].join('\t');
}

function formatTags(bytes: Buffer): string[] {
  let at = 0;
  const text = (length: number) => {
    at += length;
    if (length < 0 || at > bytes.length) throw new UnreadableBamError();
    return bytes.toString('latin1', at - length, at);
  };
  const number = (type: string) => {
    const size = NUMBER_BYTES[type.toLowerCase()];
    if (size === undefined) throw new UnreadableBamError();
    at += size;
    if (type === 'f') return Number(bytes.readFloatLE(at - size).toPrecision(6));
    return type in NUMBER_BYTES ? bytes.readIntLE(at - size, size) : bytes.readUIntLE(at - size, size);
  };
  const value = (type: string) => {
    if (type === 'A') return `A:${text(1)}`;
    if (type === 'Z' || type === 'H') return `${type}:${text(bytes.indexOf(0, at) + 1 - at).slice(0, -1)}`;
    if (type !== 'B') return `${type === 'f' ? 'f' : 'i'}:${number(type)}`;
    const element = text(1);
    let list = `B:${element}`;
    for (let left = number('I'); left > 0; left--) list += `,${number(element)}`;
    return list;
  };
  const tags: string[] = [];
  while (at < bytes.length) tags.push(`${text(2)}:${value(text(1))}`);
  return tags;
}
