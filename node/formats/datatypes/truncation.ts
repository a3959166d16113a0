/**
 * Recognises truncated files by the end markers of BGZF (BAM, BCF, bgzip) and CRAM. A file that was cut between two blocks
 * decompresses without an error, and programs then read part of the data and succeed.
 */
import { Readable } from 'node:stream';
import { gunzipStream, hasBgzfEndMarker, isBgzf } from '../archives/decompress.js';
import { UnreadableArchiveError } from '../archives/unreadable-archive-error.js';
import { detectCompression, readGzipPrefix, readLeadingFileBytes, readTrailingFileBytes } from './prefix.js';
import { type TextEnding, TextTailBuffer } from './text-lines.js';

const HEAD_BYTES = 8;
/** The length of CRAM's last container by format version. Older versions have none. CRAM specification, section 9. */
const CRAM_END_BYTES: Record<string, number> = { '2.1': 30, '3.0': 38, '3.1': 38 };
/** That container's start position spells "EOF". */
const CRAM_END_MARK = { offset: 9, text: '\xe0EOF' };
/** The start of a BGZF block, up to its size. */
const BGZF_HEADER = { magic: '\x1f\x8b\x08\x04', fieldOffset: 10, field: '\x06\0BC\x02\0' };
/** Enough for several blocks, and for a long read. */
const LAST_BLOCKS_BYTES = 256 * 1024;

/**
 * Checks the end of a file, without reading the rest.
 * @throws `UnreadableArchiveError`
 */
export async function assertEndMarker(file: string): Promise<void> {
  const { bytes } = await readLeadingFileBytes(file, HEAD_BYTES);
  if (bytes.toString('latin1', 0, 4) === 'CRAM') return assertCramEnd(file, `${bytes[4]}.${bytes[5]}`);
  if (detectCompression(bytes) !== 'gzip' || (await hasBgzfEndMarker(file))) return;
  const start = (await readGzipPrefix(file, HEAD_BYTES))?.bytes.toString('latin1') ?? '';
  if (start.startsWith('BAM\u0001')) throw createMissingMarkerError('BAM', 'samtools view -b');
  if (!(await isBgzf(file))) return;
  if (start.startsWith('BCF\u0002')) throw createMissingMarkerError('BCF', 'bcftools view -O b');
  const end = await readBgzfTextEnding(file);
  // Without such blocks, the file continues as ordinary gzip, which only decompression can check.
  if (end === undefined) return;
  // Some sequencers' software writes FASTQ without the marker, so a complete last read is accepted in its place.
  if (start.startsWith('@') && end.truncation.reads.length === 0) return;
  throw createMissingMarkerError('bgzip', 'bgzip');
}

/**
 * Reads the last blocks of a BGZF file. Returns undefined if the file does not end with such blocks.
 * @throws `UnreadableArchiveError`
 */
export async function readBgzfTextEnding(file: string): Promise<TextEnding | undefined> {
  const bytes = await readTrailingFileBytes(file, LAST_BLOCKS_BYTES);
  const { magic, fieldOffset, field } = BGZF_HEADER;
  const start = bytes.indexOf(field, fieldOffset, 'latin1') - fieldOffset;
  if (start < 0 || bytes.toString('latin1', start, start + magic.length) !== magic) return undefined;
  const tail = new TextTailBuffer(4 * LAST_BLOCKS_BYTES);
  for await (const text of gunzipStream(Readable.from([bytes.subarray(start)]))) tail.add(text);
  return tail.ending();
}

async function assertCramEnd(file: string, version: string): Promise<void> {
  const length = CRAM_END_BYTES[version];
  if (length === undefined) return;
  const { offset, text } = CRAM_END_MARK;
  const end = await readTrailingFileBytes(file, length);
  if (end.toString('latin1', offset, offset + text.length) !== text)
    throw createMissingMarkerError('CRAM', 'samtools view -C');
}

function createMissingMarkerError(format: string, command: string): UnreadableArchiveError {
  return new UnreadableArchiveError(
    `The ${format} file is truncated: it ends too early, without its end-of-file marker. Transfer the complete file, and upload it again. If the file is complete and comes from a program that writes no marker, write it anew with "${command}".`,
  );
}
