import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { computePeek, getPeekSourceBytes } from '../../../../../node/formats/datatypes/peek.js';
import { writeCleanTable } from '../../../../../node/toolbox/table-program/clean-table.js';
import { LineWriter } from '../../../../../node/toolbox/table-program/lines.js';
import { formatGalaxySize } from '../../../../../protocol/runtime/text/amounts.js';

const datatypes = createDatatypes();
let folder: string;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'datatypes-'));
});
afterAll(() => rm(folder, { recursive: true, force: true }));

let files = 0;
async function file(content: string | Buffer): Promise<string> {
  const path = join(folder, String(files++));
  await writeFile(path, content);
  return path;
}

const BED = 'chr1\t10\t20\tgene1\t0\t+\nchr2\t30\t40\tgene2\t5\t-\n';
const FASTQ = '@read1\nACGT\n+\nIIII\n@read2\nAC\n+read2\n!~\n';
const FASTA = '>one a b\nACGT\nAC\n>two\nTTNN\n';
const VCF = '##fileformat=VCFv4.2\n#CHROM\tPOS\tID\nchr1\t5\t.\n';

describe('sniffing detects', () => {
  it.each<[extension: string, content: string | Buffer]>([
    ['txt', 'line 1\nline 2\rline 3\r\nline 4'],
    ['txt', ''],
    ['txt', '\n\n'],
    ['txt', 'one word'],
    ['txt', 'Dear Ann, here we are.\nAll is well.\n'],
    ['txt', '[section]\nkey = value\n'],
    ['txt', '[1] A reference\n[2] Another\n'],
    ['yaml', '{ not json }'],
    ['txt', '> quoted text from a mail\n\nand an answer to it\n'],
    ['txt', 'a\tb\nc\n'],
    ['tabular', 'a\tb\nc\td\n'],
    ['bed', '#head\n1\t2\t3\n4\t5\t6\n'],
    ['tabular', '#head\n1\t2.5\t3\n4\t5\t6\n'],
    ['tabular', 'name\tstart\tend\nx\t1\t2\n'],
    ['bed', BED],
    ['bed', `track name=x\n${BED}`],
    ['bed', 'chr1\t1\t2\nchr1\t5\t9\n'],
    ['bed', '1\t10\t20\tg\t0\t.\n'],
    ['tabular', 'chr1\t20\tx\nchr1\t20\ty\n'],
    ['fasta', FASTA],
    ['fasta', '\n>one\n\nACGT\n'],
    ['fastqsanger', FASTQ],
    ['txt', '@read1\nACGT\nIIII\n'],
    ['json', '{"a": [1, 2, {"b": null}]}\n'],
    ['json', ' [1, 2]'],
    ['json', `[${'"0123456789",'.repeat(200_000)}"end"]`],
    ['html', '<!DOCTYPE html>\n<html></html>'],
    ['html', '  <html lang="en"><body></body></html>'],
    ['xml', '<?xml version="1.0"?>\n<a/>'],
    ['csv', 'name,age\nAnn,3\n"Lee, Bo",4\n'],
    ['vcf', VCF],
    ['gff3', '##gff-version 3\nchr1\t.\tgene\t1\t2\t.\t+\t.\tID=1\n'],
    ['gtf', 'chr1\thavana\texon\t1\t2\t.\t+\t.\tgene_id "g"; transcript_id "t";\n'.repeat(2)],
    ['sam', '@HD\tVN:1.6\tSO:coordinate\n'],
    ['data', Buffer.from([0, 1, 2, 3, 255, 254])],
    ['data', Buffer.from('text with a \0 in it')],
    ['txt', Buffer.from('caf\xe9 in latin-1\n', 'latin1')],
    ['png', Buffer.from('\x89PNG\r\n\x1a\n....', 'latin1')],
    ['pdf', '%PDF-1.7\n'],
    ['zip', Buffer.from('PK\x03\x04......', 'latin1')],
    ['h5', Buffer.from('\x89HDF\r\n\x1a\n', 'latin1')],
    ['tar', Buffer.concat([Buffer.alloc(257, 'a'), Buffer.from('ustar')])],
    ['fastqsanger.gz', gzipSync(FASTQ)],
    ['fasta.gz', gzipSync(FASTA)],
    ['vcf.gz', gzipSync(VCF)],
    ['bam', gzipSync(Buffer.from('BAM\x01....', 'latin1'))],
    ['gz', gzipSync('prose')],
    ['data', Buffer.concat([Buffer.from([0x1f, 0x8b, 8, 0]), Buffer.alloc(50, 0xff)])],
    ['fastqsanger.gz', gzipSync(FASTQ.repeat(200_000))],
  ])('%s (example %#)', async (extension, content) => {
    expect(await datatypes.sniff(await file(content))).toBe(extension);
  });

  it('a datatype for arbitrary bytes, and inspection never fails', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), async (bytes) => {
        const path = await file(Buffer.from(bytes));
        const inspected = await datatypes.inspect(path, 'auto');
        expect(inspected.extension).toBe(await datatypes.sniff(path));
        expect(Buffer.byteLength(inspected.peek)).toBeLessThanOrEqual(4096);
      }),
      { numRuns: 100 },
    );
  });
});

it.each<[extension: string, content: string | Buffer]>([
  ['bed', BED.repeat(20_000)],
  ['fasta', `>one\n${'ACGT'.repeat(100_000)}\n>two\nAC\n`],
  ['txt', Buffer.from('\ufeffMünchen\r\nKöln', 'utf16le')],
  ['txt', 'text with a \0 in it'],
  ['data', 'text'],
  ['data', Buffer.from([0, 1, 2])],
  ['pdf', '%PDF-1.7\n'],
  ['bam', gzipSync('BAM\x01')],
  ['fastqsanger.gz', gzipSync(FASTQ.repeat(20_000), { level: 0 })],
  ['fastqsanger.gz', FASTQ],
  ['vcf_bgzip', gzipSync(VCF)],
  ['fasta.bz2', Buffer.from('QlpoOTFBWSZTWZW5u4gAAAFPAAAQAAEogAQAAgGgACINGEIMmIKFcU5PF3JFOFCQlbm7iA==', 'base64')],
  ['expression.json', '"a value"'],
])('the start of a %s file gives the peek of a full inspection (example %#)', async (extension, content) => {
  const start = Buffer.from(content).subarray(0, getPeekSourceBytes(extension));
  expect(await computePeek(start, extension)).toBe((await datatypes.inspect(await file(content), extension)).peek);
});

describe('inspection reports', () => {
  it('an empty file as empty', async () => {
    expect(await datatypes.inspect(await file(''), 'tabular')).toEqual({
      extension: 'tabular',
      state: 'empty',
      peek: '',
      blurb: 'empty',
      metadata: {},
    });
  });

  it('the line count of a text file', async () => {
    expect(await datatypes.inspect(await file('1\n2\n\n#3\n5\n6\n7'), 'auto')).toEqual({
      extension: 'txt',
      state: 'ok',
      peek: '1\n2\n\n#3\n5',
      blurb: '5 lines',
      metadata: { data_lines: 5 },
    });
  });

  it('the singular for one line, as in Galaxy', async () => {
    expect(await datatypes.inspect(await file('one\n'), 'txt')).toMatchObject({ blurb: '1 line' });
  });

  it('the columns of a table, their types and names', async () => {
    const text = '#id\tvalue\tnote\n1\t2.5\tx\n2\t\ty\n-3\t1e4\t7\n';
    expect(await datatypes.inspect(await file(text), 'tabular')).toMatchObject({
      blurb: '3 lines 3 columns, 1 comments',
      metadata: {
        data_lines: 3,
        comment_lines: 1,
        columns: 3,
        column_types: ['int', 'float', 'str'],
        column_names: ['id', 'value', 'note'],
        delimiter: '\t',
      },
    });
  });

  it.each<[what: string, text: string, types: string[]]>([
    ['a header line does not affect the types', 'gene\tscore\nMYC\t1\nTP53\t2\n', ['str', 'int']],
    ['a single line is treated as data', 'a\t1\t\n', ['str', 'int', 'str']],
    ['a header may follow comments', '# from plate 7\ngene\tscore\nMYC\t1\n', ['str', 'int']],
    ['a data row after comments is not a header', '#gene\tscore\nMYC\t1\n5\t2\n', ['str', 'int']],
    ['missing values are numbers', 'p\t1.5\nq\tNA\nr\t3\ns\tNaN\nt\t-inf\n', ['str', 'float']],
    ['lists are a type of their own', 'a\tb\n1,2\t3\n', ['list', 'int']],
    ['a string far down the file counts', `a\tb\n${'1\t1\n'.repeat(90_000)}X\t1\n`, ['str', 'int']],
  ])('the types of columns: %s', async (_what, text, types) => {
    expect((await datatypes.inspect(await file(text), 'tabular')).metadata.column_types).toEqual(types);
  });

  it('all columns of a very long header', async () => {
    const names = Array.from({ length: 40_000 }, (_, i) => `sample_${i}`);
    const text = `${names.join('\t')}\n${names.map(() => '1').join('\t')}\n`;
    const { metadata } = await datatypes.inspect(await file(text), 'tabular');
    expect(metadata.columns).toBe(40_000);
    expect((metadata.column_types as string[])[0]).toBe('int');
  });

  it('the columns of a CSV whose fields contain quotes, commas and line breaks', async () => {
    const text = 'name,note,n\n"Lee, Bo","a ""b""\nc",4\n';
    expect((await datatypes.inspect(await file(text), 'csv')).metadata).toMatchObject({
      columns: 3,
      column_types: ['str', 'str', 'int'],
    });
  });

  it.each<[text: string, types: string[]]>([
    ['id,primer,n\n1,5" end,3\n2,x,4\n3,y,5\n', ['int', 'str', 'int']],
    ['id,size,n\n1,3.5",3\n2,"a\nb",4\n3,,5\n', ['int', 'str', 'int']],
    ['id;name;val\n1;a;2,5\n2;"b;c";3\n', ['int', 'str', 'float']],
    ['a;b,n\n1;2,3\n', ['str', 'int']],
  ])('the same CSV columns as the converter produces (example %#)', async (text, types) => {
    const path = await file(text);
    expect((await datatypes.inspect(path, 'csv')).metadata).toMatchObject({
      columns: types.length,
      column_types: types,
    });
    const out = new LineWriter(`${path}.clean`);
    writeCleanTable(path, out, true);
    out.close();
    const widths = (await readFile(`${path}.clean`, 'utf8'))
      .trimEnd()
      .split('\n')
      .map((line) => line.split('\t').length);
    expect(new Set(widths)).toEqual(new Set([types.length]));
  });

  it.each([
    ['c\t1\t2\tn\t0\t-\n', { chromCol: 1, startCol: 2, endCol: 3, strandCol: 6 }],
    [
      '#name\tchrom\tstrand\ttxStart\ttxEnd\nn\tc\t-\t1\t2\n',
      { nameCol: 1, chromCol: 2, strandCol: 3, startCol: 4, endCol: 5 },
    ],
  ])('the column assignment of the interval file %j', async (text, columns) => {
    expect((await datatypes.inspect(await file(text), 'interval')).metadata).toMatchObject(columns);
  });

  it('whitespace-only lines as blank', async () => {
    expect((await datatypes.inspect(await file(`${BED}  \n\t\n \r\n`), 'bed')).blurb).toBe(
      '2 regions 6 columns, 3 comments',
    );
  });

  it('the header of a CSV as column names', async () => {
    expect((await datatypes.inspect(await file('name,age\n"Lee, Bo",4\n'), 'csv')).metadata).toMatchObject({
      columns: 2,
      column_names: ['name', 'age'],
      column_types: ['str', 'int'],
      delimiter: ',',
    });
  });

  it('the regions of a BED', async () => {
    expect(await datatypes.inspect(await file(BED), 'bed')).toMatchObject({
      blurb: '2 regions 6 columns',
      metadata: { columns: 6, chromCol: 1, startCol: 2, endCol: 3, strandCol: 6 },
    });
  });

  it('the sequences of FASTA and FASTQ, compressed or not', async () => {
    expect(await datatypes.inspect(await file(FASTA), 'fasta')).toMatchObject({
      blurb: '2 sequences',
      metadata: { sequences: 2, data_lines: 5 },
    });
    expect(await datatypes.inspect(await file(FASTQ), 'fastqsanger')).toMatchObject({
      blurb: '2 sequences',
      metadata: { sequences: 2 },
    });
    expect(await datatypes.inspect(await file(gzipSync(FASTQ.repeat(1000))), 'auto')).toMatchObject({
      extension: 'fastqsanger.gz',
      blurb: '2,000 sequences',
      peek: '@read1\nACGT\n+\nIIII\n@read2',
      metadata: { sequences: 2000, data_lines: 8000 },
    });
  });

  it('a binary file by its size', async () => {
    expect(await datatypes.inspect(await file(Buffer.alloc(2048)), 'auto')).toMatchObject({
      extension: 'data',
      blurb: '2.0 KB',
      peek: 'binary data',
      metadata: {},
    });
    expect(await datatypes.inspect(await file(Buffer.alloc(10)), 'bam')).toMatchObject({
      blurb: '10 bytes',
      peek: 'bam file',
    });
  });

  it('a peek with truncated lines and no control characters', async () => {
    const { peek } = await datatypes.inspect(await file(`${'é'.repeat(100_000)}\n\x1b[31mred\x07\tx\n`), 'txt');
    expect(peek.split('\n').map((line) => line.length)).toEqual([256, 11]);
    expect(peek).toContain('?[31mred?\tx');
    const wide = await datatypes.inspect(await file(`${'€'.repeat(300)}\n`.repeat(9)), 'txt');
    expect(Buffer.byteLength(wide.peek)).toBeLessThanOrEqual(4096);
  });

  it('counts across the chunks of a large file', async () => {
    const lines = 200_000;
    const { metadata, blurb } = await datatypes.inspect(await file('a\tb\r\n'.repeat(lines)), 'tabular');
    expect(metadata).toMatchObject({ data_lines: lines, columns: 2 });
    expect(blurb).toBe('200,000 lines 2 columns');
    expect((await datatypes.inspect(await file('a\n'.repeat(600_000)), 'txt')).blurb).toBe('600,000 lines');
  });

  it('that compressed text ends with a newline, only if it does', async () => {
    const inspect = async (text: string) => (await datatypes.inspect(await file(gzipSync(text)), 'fasta.gz')).metadata;
    expect(await inspect('>a\nT\n')).toHaveProperty('ends_with_newline', true);
    expect(await inspect('>a\nT')).not.toHaveProperty('ends_with_newline');
  });

  it('the size instead of counts when a gzip file exceeds the decompression limit', async () => {
    const small = createDatatypes({ countedBytesMax: 1e9, decompressedBytesMax: 1000 });
    const compressed = gzipSync(FASTQ.repeat(1000));
    const { blurb, metadata, peek } = await small.inspect(await file(compressed), 'fastqsanger.gz');
    expect(blurb).toBe(formatGalaxySize(compressed.length));
    expect(metadata).toEqual({});
    expect(peek).toMatch(/^@read1/);
  });

  it('metadata that stays small for very many columns', async () => {
    const { metadata } = await datatypes.inspect(await file(`${'1\t'.repeat(20_000)}1\n`), 'tabular');
    expect(metadata.columns).toBe(20_001);
    expect(JSON.stringify(metadata).length).toBeLessThan(8192);
  });
});

describe('the datatype registry', () => {
  it('lists parents, nearest first', () => {
    expect(datatypes.get('bed')).toMatchObject({
      className: 'galaxy.datatypes.interval.Bed',
      parents: ['interval', 'tabular', 'txt', 'data'],
      edamFormat: 'format_3003',
      mimetype: 'text/plain',
    });
    expect(datatypes.get('FASTA')?.extension).toBe('fasta');
    expect(datatypes.get('constructor')).toBeUndefined();
  });

  it('has no duplicate extensions and contains every parent', () => {
    const extensions = datatypes.all().map(({ extension }) => extension);
    expect(new Set(extensions).size).toBe(extensions.length);
    for (const { extension, parents } of datatypes.all()) {
      for (const parent of parents) expect(extensions, extension).toContain(parent);
      if (extension !== 'data') expect(parents.at(-1), extension).toBe('data');
    }
  });

  it.each<[formats: string[], extension: string, fits: boolean]>([
    [['data'], 'bed', true],
    [['data'], 'something-else', true],
    [['txt'], 'bed', true],
    [['tabular'], 'txt', false],
    [['tabular', 'fasta'], 'fasta', true],
    [['fastq'], 'fastqsanger', true],
    [['fastqsanger'], 'fastqsanger.gz', false],
    [['fastq.gz'], 'fastqsanger.gz', true],
    [['txt'], 'png', false],
    [['txt'], 'something-else', false],
    [['txt'], 'auto', true],
    [['Interval'], 'BED', true],
  ])('%j accepts %s: %s', (formats, extension, fits) => {
    expect(datatypes.accepts(formats, extension)).toBe(fits);
  });
});

it('sizes are formatted as in Galaxy', () => {
  expect([0, 1023, 1024, 1_500_000, 5 * 1024 ** 3].map(formatGalaxySize)).toEqual([
    '0 bytes',
    '1023 bytes',
    '1.0 KB',
    '1.4 MB',
    '5.0 GB',
  ]);
});
