import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { parseVcfHeaderMetadata } from '../../../../../node/formats/datatypes/vcf-header.js';

const HEADER = [
  '##fileformat=VCFv4.2',
  '##contig=<ID=chr1,length=100>',
  '##contig=<length=5,ID=chr2>',
  '##INFO=<ID=DP,Number=1,Type=Integer,Description="Depth">',
].join('\n');
const FIXED = '#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\tFORMAT';
const RECORD = 'chr1\t5\t.\tA\tC\t50\t.\tDP=4\tGT\t1\t0';

describe('the header of a VCF file', () => {
  it('yields the sample names and contigs', () => {
    expect(parseVcfHeaderMetadata(`${HEADER}\n${FIXED}\tmother\ta child\n${RECORD}\n`)).toEqual({
      sample_names: ['mother', 'a child'],
      contigs: ['chr1', 'chr2'],
    });
  });

  it('yields no samples without genotypes, and no contigs if none are declared', () => {
    expect(parseVcfHeaderMetadata('##fileformat=VCFv4.2\n#CHROM\tPOS\tID\tREF\tALT\tQUAL\tFILTER\tINFO\n')).toEqual({
      sample_names: [],
    });
  });

  it('yields nothing if it is truncated, and no samples if it is missing', () => {
    expect(parseVcfHeaderMetadata(`${HEADER}\n${FIXED}\tmoth`)).toEqual({});
    expect(parseVcfHeaderMetadata(`${RECORD}\n${FIXED}\tlate\n`)).toEqual({ sample_names: [] });
    expect(parseVcfHeaderMetadata('')).toEqual({});
  });

  it('yields any number of samples, and replaces control characters', () => {
    const many = Array.from({ length: 251 }, (_, index) => `s${index}`.padEnd(120, 'x'));
    expect(parseVcfHeaderMetadata(`${HEADER}\n${FIXED}\t${many.join('\t')}\n`).sample_names).toEqual(many);
    expect(parseVcfHeaderMetadata(`${FIXED}\ta\u0007b\n`)).toEqual({ sample_names: ['a?b'] });
  });

  it('becomes dataset metadata, whether compressed or not', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'vcf-'));
    try {
      const text = `${HEADER}\n${FIXED}\tmother\n${RECORD}\n`;
      await writeFile(join(folder, 'plain'), text);
      await writeFile(join(folder, 'packed'), gzipSync(text));
      for (const [name, extension] of [
        ['plain', 'vcf'],
        ['packed', 'vcf_bgzip'],
      ] as const) {
        const { metadata } = await createDatatypes().inspect(join(folder, name), extension);
        expect(metadata).toMatchObject({ sample_names: ['mother'], contigs: ['chr1', 'chr2'] });
      }
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  });
});
