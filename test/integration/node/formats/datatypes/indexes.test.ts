/** Tests the indexes that the node builds after an edit against those of htslib's programs. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { compressBgzfBlock } from '../../../../../node/formats/datatypes/bgzf-reader.js';
import type * as CramIndex from '../../../../../node/formats/datatypes/cram-index.js';
import { findMetadataFile } from '../../../../../node/formats/datatypes/metadata/metadata-files.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { compileEntry } from '../../../../fixtures/compile.js';

const folder = mkdtempSync(join(tmpdir(), 'galaxy-indexes-'));
afterAll(() => rmSync(folder, { recursive: true }));

const isSkipped =
  process.env.CI !== 'true' && ['samtools', 'bcftools', 'tabix'].some((one) => spawnSync(one, ['--version']).error);
const run = (line: string, input = '') =>
  execFileSync('sh', ['-c', line], { cwd: folder, input, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 26 });

function build(name: string, extension: string) {
  const path = join(folder, name);
  return findMetadataFile(extension, () => ({}))?.build({
    path,
    clock: systemClock,
    read: () => createReadStream(path),
  });
}

/** Sorted features that fill many blocks. Every fiftieth is long enough for a higher bin. */
function listFeatures(step: number, format: (name: string, start: number, end: number) => string): string {
  const linesOf = (name: string) =>
    Array.from({ length: 4000 }, (_, at) => format(name, 1 + at * step, 1 + at * step + (at % 50 ? 0 : 60 * step)));
  return `${['b', 'a'].flatMap(linesOf).join('\n')}\n`;
}

const vcf = (step: number, contigs = ['b', 'unused', 'a', 'last']) =>
  '##fileformat=VCFv4.2\n##INFO=<ID=END,Number=1,Type=Integer,Description="">\n' +
  contigs.map((name) => `##contig=<ID=${name},length=2000000000>\n`).join('') +
  '#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\n' +
  listFeatures(step, (name, start, end) => `${name}\t${start}\t.\tAC\tA\t.\t.\t${end > start ? `END=${end}` : '.'}`);
const gff = listFeatures(1000, (name, start, end) => `${name}\t.\tgene\t${start}\t${end}\t.\t+\t.\t.`);
/** The header's order is not that of the reads. The longer reads are spliced. */
const sam = (step: number, length: number) =>
  ['a', 'unused', 'b'].map((name) => `@SQ\tSN:${name}\tLN:${length}\n`).join('') +
  listFeatures(step, (name, start, end) => `r\t0\t${name}\t${start}\t9\t1M${end - start + 1}N1M\t*\t0\t0\tAC\t*`) +
  'r\t4\t*\t0\t0\t*\t*\t0\t0\tAC\t*\n';
const REGIONS = 'b:1-1 a:2-2 a:16384-16385 b:1055500-1055600 a:2000001-2100000 b:3999001 a:1500000000-1600000000';

describe.skipIf(isSkipped)('an index finds the same records as that of htslib', () => {
  it.each([
    [
      'vcf_bgzip',
      vcf(1000),
      'bgzip > f.vcf.gz; tabix f.vcf.gz',
      'f.vcf.gz.tbi',
      `tabix f.vcf.gz ${REGIONS}; bcftools index -n f.vcf.gz`,
    ],
    [
      'gff_tabix.gz',
      `#x\n${gff.trim()}`,
      'bgzip > f; tabix -f -s1 -b4 -e5 f',
      'f.tbi',
      `tabix f ${REGIONS} a; tabix -l f`,
    ],
    [
      'bcf',
      vcf(400_000),
      'bcftools view -Ob -o v; bcftools index v',
      'v.csi',
      `for r in ${REGIONS} unused last; do bcftools view -H v $r; done; bcftools index -s v`,
    ],
    [
      'bcf',
      vcf(400_000, ['last', 'a', 'unused', 'b']),
      'bcftools view -Ob -o w; bcftools index w',
      'w.csi',
      `for r in ${REGIONS} unused last; do bcftools view -H w $r; done; bcftools index -s w`,
    ],
    [
      'bam',
      sam(1000, 2 ** 29 - 1),
      'samtools view -b -o x; samtools index x',
      'x.bai',
      `samtools view x ${REGIONS} '*'; samtools idxstats x`,
    ],
    [
      'bam',
      sam(400_000, 2 ** 31 - 1),
      'samtools view -b -o y; samtools index -c y',
      'y.csi',
      `samtools view y ${REGIONS} '*'; samtools idxstats y`,
    ],
  ])('%s (%#)', async (extension, text, create, index, query) => {
    run(create, text);
    const expected = run(query);
    expect(expected.length).toBeGreaterThan(1000);
    writeFileSync(join(folder, index), (await build(index.slice(0, -4), extension)) ?? '');
    expect(run(query)).toBe(expected);
  });

  // htslib reads SVLEN and LEN only from 1.22 on. The index is therefore built from a file that has them, and queried
  // with a file of the same layout that gives the end which the VCF specification derives from them.
  it.each([
    ['<DEL>\t.\t.\tSVLEN=-90000', 90_100],
    ['T,<DUP:TANDEM>\t.\t.\tEND=200;SVLEN=.,90000', 90_100],
    ['<*>\t.\t.\tDP=1234567\tGT:LEN\t0:5\t0:90000', 90_099],
  ])('a VCF record whose end is implied: %j', async (rest, end) => {
    const write = (cells: string) => {
      const text = `##fileformat=VCFv4.5\n#CHROM\nc\t100\t.\tA\t${cells}\n`;
      writeFileSync(
        join(folder, 'sv.vcf.gz'),
        Buffer.concat([text, ''].map((one) => compressBgzfBlock(Buffer.from(one)))),
      );
    };
    // Another record follows, so that the first one's chunk ends inside the block.
    const next = '\nc\t200\t.\tA\tC\t.\t.\t.';
    write(rest + next);
    const index = (await build('sv.vcf.gz', 'vcf_bgzip')) ?? '';
    write(`N\t.\t.\tEND=${end};`.padEnd(rest.length, 'X') + next);
    writeFileSync(join(folder, 'sv.vcf.gz.tbi'), index);
    expect(run(`tabix sv.vcf.gz c:${end}-${end}`)).toMatch(/^c\t100\t/);
  });

  // Galaxy chooses CSI from 2^29 bases on.
  it.each([
    [2 ** 29 - 1, 'bam_index'],
    [2 ** 29, 'bam_csi_index'],
  ])('a BAM file with a sequence of %i bases gets a %s', async (length, name) => {
    run('samtools view -b -o z', `@SQ\tSN:a\tLN:${length}\n`);
    expect(findMetadataFile('bam', () => ({}))?.nameOf?.((await build('z', 'bam')) ?? Buffer.alloc(0))).toBe(name);
  });

  it('a BAM file of identical reads, which compresses several hundred times', async () => {
    const read = `r\t0\ta\t1\t9\t250M\t*\t0\t0\t${'A'.repeat(250)}\t*\n`;
    run('samtools view -b -o same', `@SQ\tSN:a\tLN:900\n${read.repeat(30_000)}`);
    writeFileSync(join(folder, 'same.bai'), (await build('same', 'bam')) ?? '');
    expect(run('samtools view -c same a:250-300')).toBe('30000\n');
  });

  async function buildCram(name: string) {
    compileEntry('node/formats/datatypes/cram-main.ts');
    const { buildCramIndex }: typeof CramIndex = await import(compileEntry('node/formats/datatypes/cram-index.ts'));
    return gunzipSync(await buildCramIndex({ path: join(folder, name), clock: systemClock })).toString();
  }

  it.each([
    'version=2.1,multi_seq_per_slice=0',
    'version=3.1,multi_seq_per_slice=0',
    'version=2.1,multi_seq_per_slice=1',
    'version=3.0,multi_seq_per_slice=1',
    'version=3.0,multi_seq_per_slice=1,use_bzip2,use_lzma,level=9',
    'version=3.1,multi_seq_per_slice=1',
    'version=3.1,multi_seq_per_slice=1,archive',
  ])('CRAM with %s', async (options) => {
    const format = `cram,no_ref,${options},seqs_per_slice=1500,slices_per_container=2`;
    run(`samtools view -O ${format} -o c && samtools index c`, sam(100_000, 5e8));
    expect(await buildCram('c')).toBe(gunzipSync(readFileSync(join(folder, 'c.crai'))).toString());
  });

  it('but a CRAM file that is unsorted within a slice, or cut off, gets none', async () => {
    const reads = ['a\t9', 'a\t5', 'b\t1'].map((place) => `r\t0\t${place}\t9\t2M\t*\t0\t0\tAC\t*\n`);
    const text = `@SQ\tSN:a\tLN:90\n@SQ\tSN:b\tLN:90\n${reads.join('')}`;
    run('samtools view -O cram,no_ref,multi_seq_per_slice=1 -o u; head -c -50 u > cut', text);
    await expect(buildCram('u')).rejects.toMatchObject({ reason: 'unsorted' });
    await expect(buildCram('cut')).rejects.toMatchObject({ reason: 'damaged' });
  });
});

it.each([
  ['unsorted positions', 'unsorted', compressBgzfBlock(Buffer.from('a\t5\t6\na\t1\t2\n'))],
  ['a sequence in two places', 'unsorted', compressBgzfBlock(Buffer.from('a\t1\t2\nb\t1\t2\na\t3\t4\n'))],
  ['a missing column', 'damaged', compressBgzfBlock(Buffer.from('a\t1\n'))],
  ['half a block', 'damaged', compressBgzfBlock(Buffer.from('a\t1\t2\n')).subarray(0, 25)],
  ['a position that is too large', 'beyond-tabix', compressBgzfBlock(Buffer.from('a\t1\t600000000\n'))],
  ['plain gzip', 'not-bgzf', gzipSync('a\t1\t2\n')],
])('builds no tabix index for %s, and gives the reason %s', async (_what, reason, bytes) => {
  writeFileSync(join(folder, 'bad'), bytes);
  await expect(build('bad', 'bed_tabix.gz')).rejects.toMatchObject({ reason });
});
