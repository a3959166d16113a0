/** Tests the indexes that the node builds after an edit against those of htslib's programs. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { compressBgzfBlock } from '../../../../../node/formats/datatypes/bgzf-reader.js';
import { findMetadataFile } from '../../../../../node/formats/datatypes/metadata/metadata-files.js';

const folder = mkdtempSync(join(tmpdir(), 'galaxy-indexes-'));
afterAll(() => rmSync(folder, { recursive: true }));

const isSkipped =
  process.env.CI !== 'true' && ['samtools', 'bcftools', 'tabix'].some((one) => spawnSync(one, ['--version']).error);
const run = (line: string, input = '') =>
  execFileSync('sh', ['-c', line], { cwd: folder, input, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 26 });

function build(name: string, extension: string) {
  const path = join(folder, name);
  return findMetadataFile(extension, () => ({}))?.build({ path, read: () => createReadStream(path) });
}

/** Sorted features that fill many blocks. Every fiftieth is long enough for a higher bin. */
function listFeatures(step: number, format: (name: string, start: number, end: number) => string): string {
  const linesOf = (name: string) =>
    Array.from({ length: 4000 }, (_, at) => format(name, 1 + at * step, 1 + at * step + (at % 50 ? 0 : 60 * step)));
  return `${['b', 'a'].flatMap(linesOf).join('\n')}\n`;
}

const vcf = (step: number) =>
  '##fileformat=VCFv4.2\n##INFO=<ID=END,Number=1,Type=Integer,Description="">\n' +
  ['b', 'unused', 'a', 'last'].map((name) => `##contig=<ID=${name},length=2000000000>\n`).join('') +
  '#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\n' +
  listFeatures(step, (name, start, end) => `${name}\t${start}\t.\tAC\tA\t.\t.\t${end > start ? `END=${end}` : '.'}`);
const gff = listFeatures(1000, (name, start, end) => `${name}\t.\tgene\t${start}\t${end}\t.\t+\t.\t.`);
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
  ])('%s', async (extension, text, create, index, query) => {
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

  it.each(['2.1', '3.0', '3.1'])('CRAM %s, unless a slice has several references', async (version) => {
    const reads = listFeatures(100_000, (name, start) => `r\t0\t${name}\t${start}\t9\t2M\t*\t0\t0\tAC\t*`);
    const sam = `@SQ\tSN:b\tLN:500000000\n@SQ\tSN:a\tLN:500000000\n${reads}r\t4\t*\t0\t0\t*\t*\t0\t0\tAC\t*\n`;
    const options = `cram,version=${version},no_ref,seqs_per_slice=300,slices_per_container=2`;
    run(`samtools view -O ${options},multi_seq_per_slice=0 -o c && samtools index c`, sam);
    const expected = gunzipSync(readFileSync(join(folder, 'c.crai'))).toString();
    expect(gunzipSync((await build('c', 'cram')) ?? '').toString()).toBe(expected);
    run(`samtools view -O ${options},multi_seq_per_slice=1 -o c`, sam);
    expect(await build('c', 'cram')).toBeUndefined();
  });
});

it.each([
  ['unsorted positions', compressBgzfBlock(Buffer.from('a\t5\t6\na\t1\t2\n'))],
  ['a sequence in two places', compressBgzfBlock(Buffer.from('a\t1\t2\nb\t1\t2\na\t3\t4\n'))],
  ['a missing column', compressBgzfBlock(Buffer.from('a\t1\n'))],
  ['a position that is too large', compressBgzfBlock(Buffer.from('a\t1\t600000000\n'))],
  ['plain gzip', gzipSync('a\t1\t2\n')],
])('builds no tabix index for %s', async (_what, bytes) => {
  writeFileSync(join(folder, 'bad'), bytes);
  expect(await build('bad', 'bed_tabix.gz')).toBeUndefined();
});
