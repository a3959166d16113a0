/**
 * Generates large sequencing files quickly, by repeating a few megabytes of random records. The repeats are further
 * apart than gzip's window, so the files compress, and decompress, like real ones.
 */
import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import { constants, crc32, deflateRawSync } from 'node:zlib';
import { BenchRandom } from '../tools/seeded.js';

export const INGEST_FILE_KINDS = ['fastq', 'vcf', 'fastq_gz', 'bam'] as const;
export type IngestFileKind = (typeof INGEST_FILE_KINDS)[number];

export interface IngestFile {
  path: string;
  size: number;
  sha256: string;
  /** Fields that the dataset must have. */
  expected: { extension: string } & Record<string, unknown>;
}

type Content = Generator<Buffer, IngestFile['expected']>;

const RECORDS = 10_000;
const READ_BASES = 150;
/** The four quality levels of current Illumina machines, in typical shares. */
const QUALITIES = [...'FFFFFFFFFFFF::,#'];
const VCF_HEADER = '##fileformat=VCFv4.2\n#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\tFORMAT\tS1\tS2\tS3\n';
const BASES = [...'ACGT'];

export async function writeIngestFile(kind: IngestFileKind, path: string, sizeMin: number): Promise<IngestFile> {
  const content = { fastq, vcf, fastq_gz: gzippedFastq, bam }[kind](new BenchRandom(1), sizeMin);
  const hash = createHash('sha256');
  const file = await open(path, 'w');
  try {
    let next = content.next();
    for (; !next.done; next = content.next()) {
      hash.update(next.value);
      await file.writeFile(next.value);
    }
    await file.sync();
    return { path, size: (await file.stat()).size, sha256: hash.digest('hex'), expected: next.value };
  } finally {
    await file.close();
  }
}

const listOf = <T>(length: number, create: (index: number) => T) => Array.from({ length }, (_, index) => create(index));

const readName = (random: BenchRandom) =>
  `A00123:45:HXXXXDSXY:1:1101:${random.between(1000, 32_000)}:${random.between(1000, 37_000)}`;

function createReads(random: BenchRandom): Buffer {
  const draw = (letters: string[]) => listOf(READ_BASES, () => random.pick(letters)).join('');
  return Buffer.from(
    listOf(RECORDS, () => `@${readName(random)} 1:N:0:ACGTACGT\n${draw(BASES)}\n+\n${draw(QUALITIES)}\n`).join(''),
  );
}

/** Yields a block until it fills `size`, and returns how often. */
function* repeat(block: Buffer, size: number): Generator<Buffer, number> {
  const times = Math.ceil(size / block.length);
  for (let count = 0; count < times; count++) yield block;
  return times;
}

function* fastq(random: BenchRandom, size: number): Content {
  return { extension: 'fastqsanger', metadata_sequences: RECORDS * (yield* repeat(createReads(random), size)) };
}

function* vcf(random: BenchRandom, size: number): Content {
  yield Buffer.from(VCF_HEADER);
  return { extension: 'vcf', metadata_data_lines: RECORDS * (yield* repeat(createVariants(random, 0), size)) };
}

function createVariants(random: BenchRandom, block: number): Buffer {
  const number = () => random.between(1, 99);
  const lines = listOf(RECORDS, (index) => {
    const site = [
      'chr1',
      1_000_000 + 100 * (block * RECORDS + index) + number(),
      '.',
      ...random.shuffled(BASES).slice(2),
      number(),
      'PASS',
    ];
    const calls = listOf(3, () => `${random.pick(['0/0', '0/1', '1/1'])}:${number()}:${number()}`);
    return `${[...site, `DP=${number()};AF=0.${number()};MQ=60`, 'GT:DP:GQ', ...calls].join('\t')}\n`;
  });
  return Buffer.from(lines.join(''));
}

/** Yields at least `sizeMin` bytes of records that never repeat, because a compressor with a long window would find repeats. */
export function* generateUniqueText(kind: 'fastq' | 'vcf', sizeMin: number): Generator<Buffer> {
  const random = new BenchRandom(1);
  if (kind === 'vcf') yield Buffer.from(VCF_HEADER);
  for (let block = 0, size = 0; size < sizeMin; block++) {
    const bytes = kind === 'vcf' ? createVariants(random, block) : createReads(random);
    size += bytes.length;
    yield bytes;
  }
}

/** One gzip member at the default level, as `gzip` writes it. */
function* gzippedFastq(random: BenchRandom, size: number): Content {
  const reads = createReads(random);
  yield Buffer.from('1f8b0800000000000003', 'hex');
  const times = yield* repeat(deflateRawSync(reads, { finishFlush: constants.Z_FULL_FLUSH }), size);
  let checksum = 0;
  for (let count = 0; count < times; count++) checksum = crc32(reads, checksum);
  yield Buffer.concat([deflateRawSync(''), words(checksum, times * reads.length)]);
  return { extension: 'fastqsanger.gz', metadata_sequences: RECORDS * times };
}

/** Deep coverage of a few sites. The reads of a site share their position, so that repeating them keeps the order. */
function* bam(random: BenchRandom, size: number): Content {
  const sites = 32;
  const text = Buffer.from('@HD\tVN:1.6\tSO:coordinate\n@SQ\tSN:chr1\tLN:248956422\n');
  yield bgzfBlock([
    Buffer.from('BAM\x01'),
    words(text.length),
    text,
    words(1, 5),
    Buffer.from('chr1\0'),
    words(248_956_422),
  ]);
  for (let site = 0; site < sites; site++) {
    const blocks = listOf(8, () => bgzfBlock(listOf(200, () => alignment(random, site * 2 ** 22))));
    yield* repeat(Buffer.concat(blocks), size / sites);
  }
  yield bgzfBlock([]);
  return { extension: 'bam', metadata_sort_order: 'coordinate' };
}

/** A mapped read without a mate, after section 4.2 of the SAM specification. */
function alignment(random: BenchRandom, position: number): Buffer {
  const name = Buffer.from(`${readName(random)}\0`);
  const bin = 4681 + (position >> 14);
  const base = () => 1 << random.between(0, 3);
  const record = Buffer.concat([
    words(0, position, name.length | (60 << 8) | (bin << 16), 1, READ_BASES, -1, -1, 0),
    name,
    words(READ_BASES << 4),
    Buffer.from(listOf(READ_BASES / 2, () => (base() << 4) | base())),
    Buffer.from(listOf(READ_BASES, () => random.pick(QUALITIES).charCodeAt(0) - 33)),
  ]);
  return Buffer.concat([words(record.length), record]);
}

function bgzfBlock(parts: Buffer[]): Buffer {
  const data = Buffer.concat(parts);
  const header = Buffer.from('1f8b08040000000000ff0600424302000000', 'hex');
  const block = Buffer.concat([header, deflateRawSync(data), words(crc32(data), data.length)]);
  block.writeUInt16LE(block.length - 1, header.length - 2);
  return block;
}

function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [index, value] of values.entries()) bytes.writeUInt32LE(value >>> 0, 4 * index);
  return bytes;
}
