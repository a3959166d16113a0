import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { bamMetadata } from '../../../../../node/formats/datatypes/bam-header.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';

type Sequence = [name: string, length: number];

function header(sequences: Sequence[], text = '@HD\tVN:1.6\n'): Buffer {
  const number = (value: number) => {
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32LE(value);
    return bytes;
  };
  return Buffer.concat([
    Buffer.from('BAM\u0001', 'latin1'),
    number(text.length),
    Buffer.from(text),
    number(sequences.length),
    ...sequences.flatMap(([name, length]) => [number(name.length + 1), Buffer.from(`${name}\0`), number(length)]),
  ]);
}

const TWO: Sequence[] = [
  ['chr1', 248_956_422],
  ['chrM', 16_569],
];
const KNOWN = {
  bam_version: '1.6',
  read_groups: [],
  reference_names: ['chr1', 'chrM'],
  reference_lengths: [248_956_422, 16_569],
};

describe('the header of a BAM file', () => {
  it('yields the reference names and lengths', () => {
    expect(bamMetadata(header(TWO))).toEqual(KNOWN);
    expect(bamMetadata(header([]))).toEqual({ ...KNOWN, reference_names: [], reference_lengths: [] });
  });

  it('yields no metadata if truncated or invalid', () => {
    const whole = header(TWO);
    for (let length = 0; length < whole.length; length++) expect(bamMetadata(whole.subarray(0, length))).toEqual({});
    expect(bamMetadata(Buffer.from('CRAM and more of it'))).toEqual({});
    const endless = header(TWO);
    endless.writeUInt32LE(0xffffffff, 4);
    expect(bamMetadata(endless)).toEqual({});
    const many = header([]);
    many.writeUInt32LE(0xffffffff, many.length - 4);
    expect(bamMetadata(many)).toEqual({});
  });

  it.each([455, 200_000])('yields all %i references, as does that of a SAM or VCF file', async (count) => {
    const names = Array.from({ length: count }, (_, index) => `chrUn_KI${270_000 + index}v1_random`);
    const lines = (format: (name: string) => string) => names.map(format).join('');
    const files = [
      ['bam', 'reference_names', gzipSync(header(names.map((name) => [name, 9])))],
      ['sam', 'reference_names', lines((name) => `@SQ\tSN:${name}\tLN:9\n`)],
      ['vcf', 'contigs', `${lines((name) => `##contig=<ID=${name}>\n`)}#CHROM\tPOS`],
    ] as const;
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-bam-'));
    try {
      for (const [extension, field, bytes] of files) {
        writeFileSync(join(folder, extension), bytes);
        const { metadata, largeMetadata } = await createDatatypes().inspect(join(folder, extension), extension);
        expect(metadata[field]).toBeUndefined();
        expect(String(largeMetadata?.[field]) === String(names), extension).toBe(true);
      }
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it.each([
    ['bam', KNOWN],
    ['qname_sorted.bam', KNOWN],
    ['data', {}],
  ])('is read across gzip blocks as applicable when a %s file is inspected', async (extension, metadata) => {
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-bam-'));
    try {
      const bytes = header(TWO);
      const file = join(folder, 'a.bam');
      writeFileSync(file, Buffer.concat([gzipSync(bytes.subarray(0, 20)), gzipSync(bytes.subarray(20))]));
      expect(await createDatatypes().inspect(file, extension)).toMatchObject({ state: 'ok', extension, metadata });
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
