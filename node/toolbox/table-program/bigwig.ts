/**
 * Writes bigWig (Kent et al. 2010, doi:10.1093/bioinformatics/btq351) from a sorted bedGraph file in two passes, so
 * that a node needs none of UCSC's programs. Temporary files are made beside the input, in the job's working folder.
 */
import {
  BigWigDataLevel,
  type BigWigItem,
  type BigWigLevel,
  type BigWigSettings,
  BigWigStatistics,
  BigWigZoomLevel,
} from './bigwig-levels.js';
import { encodeBigWigChromosomeTree, encodeBlockRTree, encodeUintsLE, type GenomicRegion } from './bigwig-trees.js';
import { eachLine, type LineWriter, quoteExcerptForMessage, readLineChunks } from './lines.js';

const MAGIC = 0x888ffc26;
const VERSION = 4;
const HEADER_BYTES = 64;
const ZOOM_HEADER_BYTES = 24;
const TOTAL_BYTES = 40;
const ZOOM_LEVELS_MAX = 10;
const ZOOM_FACTOR = 4;
const ITEMS_PER_FINEST_SUMMARY = 10;
const REDUCTION_MAX = 1e9;

/** The parts of a bigWig or bigBed file. */
interface BigFileContent {
  magic: number;
  /** The chromosomes that have items, in sorted order. */
  names: string[];
  items: BigWigLevel<GenomicRegion>;
  /** The number of blocks in bigWig, and of items in bigBed. */
  count: number;
  zooms: BigWigZoomLevel[];
  total: BigWigStatistics;
  /** The columns of bigBed. */
  fields?: { count: number; standardCount: number; autoSql: string };
}

export function writeBigWig(
  sorted: string,
  out: LineWriter,
  lengths: ReadonlyMap<string, number>,
  settings: BigWigSettings & { mayBeEmpty?: boolean },
): string {
  const total = new BigWigStatistics();
  const items = new BigWigDataLevel(`${sorted}.items`, settings);
  const names = eachItem(sorted, (item) => {
    total.add(item.value, item.end - item.start);
    items.push(item);
  });
  items.close();
  if (names.length === 0 && !settings.mayBeEmpty)
    throw new Error('There are no values within the chromosomes. Check the dataset and its genome build.');
  const zooms = summarize(sorted, (visit) => eachItem(sorted, visit), items.recordCount, total.bases, settings);
  writeBigFile(out, { magic: MAGIC, names, items, count: items.blocks.length, zooms, total }, lengths, settings);
  return '';
}

export function writeBigFile(
  out: LineWriter,
  { magic, names, items, count: dataCount, zooms, total, fields }: BigFileContent,
  lengths: ReadonlyMap<string, number>,
  settings: BigWigSettings,
): void {
  const autoSql = Buffer.from(fields ? `${fields.autoSql}\0` : '');
  const autoSqlOffset = HEADER_BYTES + zooms.length * ZOOM_HEADER_BYTES;
  const totalOffset = autoSqlOffset + autoSql.length;
  const treeOffset = totalOffset + TOTAL_BYTES;
  // Readers need at least one chromosome.
  const chromosomes = (names.length === 0 ? [...lengths.keys()].sort() : names).map((name) => ({
    name,
    length: lengths.get(name) ?? 0,
  }));
  const tree = encodeBigWigChromosomeTree(chromosomes, settings.blockSize, treeOffset);
  let end = treeOffset + tree.length;
  // Writes one level of the file (the data or a zoom level): a count, its blocks and their index.
  const place = ({ path, blocks, bytes }: BigWigLevel<GenomicRegion>, count: Buffer) => {
    const dataOffset = end;
    const indexOffset = dataOffset + count.length + bytes;
    const moved = blocks.map((block) => ({ ...block, offset: dataOffset + count.length + block.offset }));
    const index = encodeBlockRTree(moved, settings.blockSize, indexOffset);
    end = indexOffset + index.length;
    return { path, count, index, offsets: encodeUintsLE(8, dataOffset, indexOffset) };
  };
  const data = place(items, encodeUintsLE(8, dataCount));
  const summaries = zooms.map((zoom) => ({
    ...place(zoom, encodeUintsLE(4, zoom.recordCount)),
    reduction: zoom.reduction,
  }));
  const bufferBytes = settings.compresses ? Math.max(...[items, ...zooms].map((level) => level.blockBytesMax)) : 0;
  const figures = Buffer.alloc(TOTAL_BYTES - 8);
  if (total.bases > 0)
    for (const [index, figure] of total.figures().entries()) figures.writeDoubleLE(figure, index * 8);

  const write = (...parts: Buffer[]) => out.write(Buffer.concat(parts).toString('latin1'), '');
  write(encodeUintsLE(4, magic), encodeUintsLE(2, VERSION, zooms.length), encodeUintsLE(8, treeOffset), data.offsets);
  write(encodeUintsLE(2, fields?.count ?? 0, fields?.standardCount ?? 0), encodeUintsLE(8, fields ? autoSqlOffset : 0));
  write(encodeUintsLE(8, totalOffset), encodeUintsLE(4, bufferBytes), encodeUintsLE(8, 0));
  for (const { reduction, offsets } of summaries) write(encodeUintsLE(4, reduction, 0), offsets);
  write(autoSql, encodeUintsLE(8, total.bases), figures, tree);
  for (const { count, path, index } of [data, ...summaries]) {
    write(count);
    for (const chunk of readLineChunks(path)) out.write(chunk, '');
    write(index);
  }
  write(encodeUintsLE(4, magic));
}

/** Visits each item of a sorted bedGraph file, and returns the names of the chromosomes that have items. */
function eachItem(sorted: string, visit: (item: BigWigItem) => void): string[] {
  const names: string[] = [];
  let previousEnd = 0;
  eachLine(sorted, (line) => {
    const [name = '', from, to, value] = line.split('\t');
    const [start, end] = [Number(from), Number(to)];
    if (start === end) return;
    if (name !== names.at(-1)) names.push(name);
    else if (start < previousEnd) {
      throw new Error(
        `Base ${start + 1} of ${quoteExcerptForMessage(name)} has more than one value. Remove or merge the overlaps.`,
      );
    }
    previousEnd = end;
    visit({ chrom: names.length - 1, start, end, value: Math.fround(Number(value)) });
  });
  return names;
}

/**
 * Builds the zoom levels that at least halve the record count. If any base has a value, there is at least one,
 * which some readers need. The names of their temporary files start with `path`.
 */
export function summarize(
  path: string,
  eachValue: (visit: (item: BigWigItem) => void) => void,
  itemCount: number,
  bases: number,
  settings: BigWigSettings,
): BigWigZoomLevel[] {
  if (bases === 0) return [];
  const finest = Math.min(Math.ceil(bases / itemCount) * ITEMS_PER_FINEST_SUMMARY, REDUCTION_MAX);
  const levels = Array.from({ length: ZOOM_LEVELS_MAX }, (_, level) => finest * ZOOM_FACTOR ** level)
    .filter((reduction) => reduction <= REDUCTION_MAX)
    .map((reduction) => new BigWigZoomLevel(`${path}.${reduction}`, settings, reduction));
  eachValue((item) => {
    for (const level of levels) level.add(item);
  });
  const kept: BigWigZoomLevel[] = [];
  for (const level of levels) {
    level.close();
    if (2 * level.recordCount <= (kept.at(-1)?.recordCount ?? itemCount)) kept.push(level);
  }
  return kept.length > 0 ? kept : levels.slice(0, 1);
}
