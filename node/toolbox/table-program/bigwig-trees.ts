/** The two indexes of a bigWig file: a B+ tree of chromosome names and an R tree of data blocks. Pure. */

const CHROMOSOME_TREE_MAGIC = 0x78ca8c91;
const BLOCK_TREE_MAGIC = 0x2468ace0;
const NODE_HEADER_BYTES = 4;
const NO_REGION: GenomicRegion = { chrom: 0, start: 0, end: 0 };

/** A genomic interval. `chrom` is the chromosome's index in name order. */
export interface GenomicRegion {
  chrom: number;
  start: number;
  end: number;
}

export interface BigWigBlock extends GenomicRegion {
  offset: number;
  size: number;
}

/** Encodes unsigned little-endian integers of `bytes` bytes each. */
export function encodeUintsLE(bytes: 2 | 4 | 8, ...values: number[]): Buffer {
  const buffer = Buffer.alloc(bytes * values.length);
  for (const [index, value] of values.entries()) buffer.writeUIntLE(value, index * bytes, Math.min(bytes, 6));
  return buffer;
}

/** Returns the greatest end on the last chromosome of sorted regions. In bigBed, any of them may reach furthest. */
export function findLastEnd(regions: readonly GenomicRegion[]): number {
  const lastChrom = regions.at(-1)?.chrom;
  return regions.reduce((greatest, { chrom, end }) => (chrom === lastChrom ? Math.max(greatest, end) : greatest), 0);
}

/** Encodes the B+ tree of chromosomes, which must be sorted by name. `offset` is the tree's position in the file. */
export function encodeBigWigChromosomeTree(
  chromosomes: { name: string; length: number }[],
  blockSize: number,
  offset: number,
): Buffer {
  const keyBytes = chromosomes.reduce((longest, { name }) => Math.max(longest, name.length), 1);
  const fanOut = Math.min(blockSize, chromosomes.length);
  const header = Buffer.concat([
    encodeUintsLE(4, CHROMOSOME_TREE_MAGIC, fanOut, keyBytes, 8),
    encodeUintsLE(8, chromosomes.length, 0),
  ]);
  const key = (first: number) => Buffer.from((chromosomes[first]?.name ?? '').padEnd(keyBytes, '\0'), 'latin1');
  const values = chromosomes.map(({ length }, id) => encodeUintsLE(4, id, length));
  return Buffer.concat([header, nodes(values, key, fanOut, offset + header.length)]);
}

/**
 * Encodes the R-tree of data blocks, which must be sorted by start. `offset` is the tree's position, just after the
 * blocks.
 */
export function encodeBlockRTree(blocks: BigWigBlock[], blockSize: number, offset: number): Buffer {
  const key = (first: number, last: number) => {
    const [from = NO_REGION, to = NO_REGION] = [blocks[first], blocks[last]];
    return encodeUintsLE(4, from.chrom, from.start, to.chrom, findLastEnd(blocks.slice(first, last + 1)));
  };
  const header = Buffer.concat([
    encodeUintsLE(4, BLOCK_TREE_MAGIC, blockSize),
    encodeUintsLE(8, blocks.length),
    key(0, blocks.length - 1),
    encodeUintsLE(8, offset),
    encodeUintsLE(4, 1, 0),
  ]);
  const values = blocks.map((block) => encodeUintsLE(8, block.offset, block.size));
  return Buffer.concat([header, nodes(values, key, blockSize, offset + header.length)]);
}

/** Encodes a tree's nodes breadth-first, each padded to `fanOut` slots. `key` encodes the key of a range of values. */
function nodes(values: Buffer[], key: (first: number, last: number) => Buffer, fanOut: number, offset: number): Buffer {
  const count = values.length;
  // `width` is the number of leaf values under one slot of a tree node, so it is 1 in the leaves.
  const nodeBytes = (width: number) =>
    NODE_HEADER_BYTES + fanOut * (key(0, 0).length + (width === 1 ? (values[0]?.length ?? 0) : 8));
  const widths = [1];
  for (let width = fanOut; width < count; width *= fanOut) widths.unshift(width);
  const written: Buffer[] = [];
  let nextLevel = offset;
  for (const width of widths) {
    nextLevel += Math.ceil(count / (width * fanOut)) * nodeBytes(width);
    const slot = (index: number) => [
      key(index * width, Math.min((index + 1) * width, count) - 1),
      width === 1 ? (values[index] as Buffer) : encodeUintsLE(8, nextLevel + index * nodeBytes(width / fanOut)),
    ];
    const slotCount = Math.ceil(count / width);
    for (let first = 0; first < Math.max(1, slotCount); first += fanOut) {
      const slots = Array.from({ length: Math.min(fanOut, slotCount - first) }, (_, index) => slot(first + index));
      written.push(
        Buffer.concat([encodeUintsLE(2, width === 1 ? 1 : 0, slots.length), ...slots.flat()], nodeBytes(width)),
      );
    }
  }
  return Buffer.concat(written);
}
