/** Builds the tabix index of a block-compressed table, and the CSI index of a BCF file, after their specifications. */
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BGZF_BLOCK_BYTES, BgzfReader, compressBgzfFile, type RecordLayout } from './bgzf-reader.js';
import { BinningIndex, encodeIntegers, INDEX_ENTRIES_MAX } from './binning-index.js';
import { LineStartSplitter } from './line-starts.js';
import { readGzipPrefix, readLeadingFileBytes } from './prefix.js';
import { UnindexableFileError, withIndexableBlocks } from './unindexable.js';
import { getVcfRecordEnd, mayHaveImpliedEnds } from './vcf-extent.js';

/** The format and the one-based columns, as the header of a tabix index has them. */
export type TabixColumns = readonly [format: number, sequence: number, start: number, end: number];

export const TABIX_GENERIC_FORMAT = 0;
export const TABIX_VCF_COLUMNS: TabixColumns = [2, 1, 2, 0];

const LINE_BYTES_MAX = 16 * 1024 ** 2;
const NAMES_BYTES_MAX = 32 * 1024 ** 2;
const HEADER_BYTES_MAX = 64 * 1024 ** 2;
/** A BCF record starts with the lengths of its two parts, its contig, its position and its length on the contig. */
const BCF_RECORDS: RecordLayout = {
  headBytes: 20,
  readBytesMax: 20,
  measure: (data, at) => 8 + data.readUInt32LE(at) + data.readUInt32LE(at + 4),
};

/** The end of a BCF record whose length is invalid, which readers work out from its fields. */
const POSITION_MAX = 2 ** 31 - 1;
/** Readers ignore the time in a gzip header. In a VCF index, this time says that SVLEN and LEN were considered. */
const EXTENTS_MARK = { at: 4, time: encodeIntegers(1) };

/**
 * Whether a tabix index was built from these columns, and can be trusted to have the whole extent of each record.
 * Releases up to 0.6.0 and htslib before 1.22 ignore the lengths of VCF records.
 * @param file The indexed file, unless it is a link that cannot be read
 */
export async function isTabixIndexFit(
  index: string,
  columns: TabixColumns,
  file: string | undefined,
): Promise<boolean> {
  if (!(await readGzipPrefix(index, 24))?.bytes.subarray(8, 24).equals(encodeIntegers(...columns))) return false;
  if (!isVcfFormat(columns)) return true;
  const { at, time } = EXTENTS_MARK;
  if ((await readLeadingFileBytes(index, at + time.length)).bytes.subarray(at).equals(time)) return true;
  return file !== undefined && !(await mayHaveImpliedEnds(file));
}

function isVcfFormat([format]: TabixColumns): boolean {
  return format === TABIX_VCF_COLUMNS[0];
}

/** @throws `UnindexableFileError` */
export function buildTabixIndex(file: AsyncIterable<Uint8Array>, columns: TabixColumns): Promise<Buffer> {
  return withIndexableBlocks(file, async (blocks) => {
    const index = new BinningIndex('linear', 'beyond-tabix');
    const splitter = new LineStartSplitter(LINE_BYTES_MAX);
    const references = new Map<string, number>();
    let [from, fileEnd, namesBytes] = [0, 0, 0];
    const add = (line: string, to: number) => {
      if (line !== '' && !line.startsWith('#')) {
        const { name, start, end } = locateLine(line, columns);
        // Copy the name, because a slice keeps its whole line in memory.
        if (!references.has(name)) {
          references.set(Buffer.from(name, 'latin1').toString('latin1'), references.size);
          namesBytes += name.length + 1;
        }
        if (namesBytes > NAMES_BYTES_MAX || references.size > INDEX_ENTRIES_MAX)
          throw new UnindexableFileError('too-large');
        index.add({ reference: references.get(name) ?? 0, start, end, from, to });
      }
      from = to;
    };
    const yielder = new EventLoopYielder('indexing a table');
    for await (const { data, start, end } of blocks) {
      await yielder.pause();
      if (data.length > 0) fileEnd = end * BGZF_BLOCK_BYTES;
      for (const [line, next] of splitter.split(data))
        add(line, next < data.length ? start * BGZF_BLOCK_BYTES + next : fileEnd);
    }
    add(splitter.end(), fileEnd);
    const names = Buffer.from([...references.keys()].map((name) => `${name}\0`).join(''), 'latin1');
    const header = encodeIntegers(references.size, ...columns, '#'.charCodeAt(0), 0, names.length);
    const bytes = await compressBgzfFile([Buffer.from('TBI\x01'), header, names, index.end(references.size)]);
    if (isVcfFormat(columns)) EXTENTS_MARK.time.copy(bytes, EXTENTS_MARK.at);
    return bytes;
  });
}

function locateLine(line: string, layout: TabixColumns) {
  const [, ...columns] = layout;
  const isVcf = isVcfFormat(layout);
  const wanted = isVcf ? 8 : Math.max(...columns);
  const cells = line.split('\t', wanted + 1);
  const [name, first = '', last = ''] = columns.map((column) => cells[column - 1]);
  const start = Math.max(0, Number.parseInt(first, 10) - 1);
  const isLong = line.length >= LINE_BYTES_MAX;
  const end = isVcf ? getVcfRecordEnd(start, cells, isLong ? undefined : line) : Number.parseInt(last, 10);
  const isCut = isLong && cells.length <= wanted;
  if (isCut || end === undefined) throw new UnindexableFileError('too-large');
  if (name === undefined || name.includes('\0') || !(end >= start)) throw new UnindexableFileError('damaged');
  return { name, start, end };
}

/** @throws `UnindexableFileError` */
export function buildBcfIndex(file: AsyncIterable<Uint8Array>): Promise<Buffer> {
  return withIndexableBlocks(file, async (blocks) => {
    const reader = new BgzfReader(blocks);
    const magic = await reader.read(9);
    if (magic.toString('latin1', 0, 4) !== 'BCF\x02') throw new UnindexableFileError('damaged');
    const headerBytes = magic.readUInt32LE(5);
    if (headerBytes > HEADER_BYTES_MAX) throw new UnindexableFileError('too-large');
    let references = (await reader.read(headerBytes)).toString('latin1').match(/^##contig=/gm)?.length ?? 0;
    const index = new BinningIndex('csi', 'damaged');
    await reader.visitRecords(BCF_RECORDS, (data, at, from, to) => {
      const reference = data.readInt32LE(at + 8);
      const start = Math.max(0, data.readInt32LE(at + 12));
      const length = data.readInt32LE(at + 16);
      if (reference < 0) throw new UnindexableFileError('damaged');
      // The header may number its contigs with gaps.
      references = Math.max(references, reference + 1);
      if (references > INDEX_ENTRIES_MAX) throw new UnindexableFileError('too-large');
      index.add({ reference, start, end: length < 0 ? POSITION_MAX : start + length, from, to });
    });
    return index.endCsi(references);
  });
}
