import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Datatypes } from '../../../../node/formats/datatypes/datatypes.js';
import { InsufficientSpaceError } from '../../../../node/jobs/disk-space.js';
import type { UploadRunItem } from '../../../../node/jobs/run-spec.js';
import { convertUploadedFile } from '../../../../node/jobs/upload/fetch.js';
import { LineNormalizer } from '../../../../node/jobs/upload/text-lines.js';
import type { UploadSizeOptions } from '../../../../node/jobs/upload/unpack-upload.js';
import { zipOf } from '../../../fixtures/node/commands/tool-test/archives.js';
import { FakeDatatypes } from '../../../fixtures/node/jobs/fakes.js';

const datatypes = createDatatypes();
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-fetch-'));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

async function fetched(
  bytes: Uint8Array | string,
  options: Partial<UploadRunItem> & { extension?: string; bytesMax?: number; datatypes?: Datatypes } & Partial<
      Pick<UploadSizeOptions, 'spaceAt'>
    > = {},
) {
  const source = join(folder, 'source');
  const file = join(folder, 'dataset.dat');
  writeFileSync(source, bytes);
  const result = await convertUploadedFile(
    { datatypes: options.datatypes ?? new FakeDatatypes() },
    {
      name: 'my file',
      source,
      toPosixLines: true,
      spaceToTab: false,
      autoDecompress: true,
      output: { name: 'output0', file, extension: options.extension ?? 'auto' },
      ...options,
    },
    {
      bytesMax: options.bytesMax ?? 1_000_000,
      minFreeBytes: 0,
      signal: new AbortController().signal,
      ...(options.spaceAt && { spaceAt: options.spaceAt }),
    },
  );
  const text = result.file === undefined ? undefined : readFileSync(file, 'utf8');
  return { result, text, sourceText: readFileSync(source) };
}

/** With the datatypes that a node has. */
function brought(bytes: Uint8Array | string, options: Parameters<typeof fetched>[1] = {}) {
  return fetched(bytes, { datatypes, ...options });
}

async function convert(chunks: string[], how: { posix: boolean; tabs: boolean }): Promise<string> {
  const out: Buffer[] = [];
  const source = Readable.from(chunks.filter((chunk) => chunk !== '').map((chunk) => Buffer.from(chunk)));
  for await (const chunk of source.pipe(new LineNormalizer(how))) out.push(chunk as Buffer);
  return Buffer.concat(out).toString('utf8');
}

describe('an uploaded file', () => {
  it('of a type that is not known here keeps its compression', async () => {
    const bytes = gzipSync('matrix\n');
    const { result } = await fetched(bytes, { extension: 'lab_matrix_archive' });
    expect(readFileSync(result.file ?? '')).toEqual(bytes);
  });

  it('does not fail for want of room: whoever runs it is told that the disk is full', async () => {
    const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
    const datatypes = Object.assign(new FakeDatatypes(), { sniff: () => Promise.reject(full) });
    await expect(fetched('one\n', { datatypes })).rejects.toBe(full);
  });

  it('is unpacked no further than the disk has room, and it is known how much it needs', async () => {
    const size = 30 * 2 ** 20;
    const packed = gzipSync(Buffer.alloc(size, 'a line of text\n'));
    let looks = 0;
    // What was written by then takes room.
    const spaceAt = async () => ({ freeBytes: looks++ < 2 ? 20 * 2 ** 20 : 0, diskBytes: 2 ** 30 });
    const options = { bytesMax: 2 ** 30, spaceAt };
    const lacking = await fetched(packed, options).catch((error: unknown) => error);
    expect(lacking).toBeInstanceOf(InsufficientSpaceError);
    expect((lacking as InsufficientSpaceError).neededBytes).toBeGreaterThan(size);
    expect((lacking as InsufficientSpaceError).neededBytes).toBeLessThan(size * 1.5);
    expect(readdirSync(folder)).toEqual(['source']);
  });

  it('that needs more than the whole disk has fails, and says so', async () => {
    const packed = gzipSync(Buffer.alloc(30 * 2 ** 20, 'a line of text\n'));
    const spaceAt = async () => ({ freeBytes: 0, diskBytes: 20 * 2 ** 20 });
    const { result } = await fetched(packed, { bytesMax: 2 ** 30, spaceAt });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('which has 20971520 in all') });
  });

  it('gets Unix line ends and a last one', async () => {
    const { result, text, sourceText } = await fetched('one\r\ntwo\rthree');
    expect(text).toBe('one\ntwo\nthree\n');
    expect(result).toMatchObject({ state: 'ok', extension: 'txt' });
    expect(sourceText.toString()).toBe('one\r\ntwo\rthree');
  });

  it('keeps its line ends when that is asked for', async () => {
    expect((await fetched('one\r\ntwo', { toPosixLines: false })).text).toBe('one\r\ntwo');
  });

  it('has runs of blanks turned into tabs when that is asked for', async () => {
    expect((await fetched('a  b \tc\nd e\n', { spaceToTab: true })).text).toBe('a\tb\tc\nd\te\n');
  });

  it('that needs no change is not copied', async () => {
    const { text } = await fetched('fine\n');
    expect(text).toBe('fine\n');
    expect(statSync(join(folder, 'dataset.dat')).ino).toBe(statSync(join(folder, 'source')).ino);
  });

  it('that is no text is left as it is, but is none of a text type', async () => {
    const bytes = Buffer.from([0x41, 0x0d, 0x00, 0x0d, 0x0a]);
    expect((await fetched(bytes, { extension: 'data' })).text).toBe(bytes.toString('utf8'));
    expect((await fetched(bytes)).result).toMatchObject({ extension: 'data' });
    expect((await fetched(bytes, { extension: 'txt' })).result).toMatchObject({ state: 'error' });
  });

  it('in gzip is decompressed and then looked at', async () => {
    const { result, text } = await fetched(gzipSync('>a\r\nACGT'));
    expect(result).toMatchObject({ extension: 'fasta', info: 'The file was decompressed.' });
    expect(text).toBe('>a\nACGT\n');
  });

  it('in gzip stays so when its type is, or when that is asked for', async () => {
    const reads = gzipSync('@r\nA\n+\nI\n');
    expect((await fetched(reads)).result).toMatchObject({ extension: 'fastqsanger.gz' });
    expect((await fetched(reads, { extension: 'fastqsanger.gz' })).result.extension).toBe('fastqsanger.gz');
    const { sourceText } = await fetched(gzipSync('>a\n'), { autoDecompress: false });
    expect(readFileSync(join(folder, 'dataset.dat'))).toEqual(sourceText);
  });

  it('in gzip whose type is said to be plain is decompressed', async () => {
    const { text, result } = await fetched(gzipSync('@r\nA\n+\nI\n'), { extension: 'fastqsanger' });
    expect(text).toBe('@r\nA\n+\nI\n');
    expect(result.extension).toBe('fastqsanger');
  });

  it('that is said to be compressed and is not is taken as it is, with a word', async () => {
    const { text, result } = await fetched('@r\nA\n+\nI\n', { extension: 'fastqsanger.gz' });
    expect(text).toBe('@r\nA\n+\nI\n');
    expect(result).toMatchObject({
      state: 'ok',
      extension: 'fastqsanger.gz',
      info: expect.stringContaining('is not compressed'),
    });
  });

  it('in a zip archive is refused as a text and kept as itself otherwise, with a word', async () => {
    const zip = zipOf([
      ['a.fasta', '>a\nAC\n'],
      ['b.fasta', '>b\nAC\n'],
    ]);
    expect((await brought(zip, { extension: 'fasta' })).result).toMatchObject({
      state: 'error',
      info: 'my file is a zip archive of 2 files, not fasta. Unpack it and upload the files in it.',
    });
    expect((await brought(zip)).result).toMatchObject({
      state: 'ok',
      extension: 'zip',
      info: expect.stringContaining('kept as it is'),
    });
  });

  it('that is damaged, or a bomb, says so and leaves nothing', async () => {
    const damaged = gzipSync('x'.repeat(1000)).subarray(0, 20);
    expect((await fetched(damaged)).result).toMatchObject({ state: 'error', info: expect.stringContaining('damaged') });
    const bomb = gzipSync(Buffer.alloc(2_000_000, 'x\n'));
    const { result } = await fetched(bomb);
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('larger than 1000000 bytes') });
    expect(result.file).toBeUndefined();
  });

  it('that is empty is an empty dataset', async () => {
    expect((await fetched('')).result).toMatchObject({ state: 'empty', info: 'The uploaded file is empty.' });
  });
});

const TABLE = 'gene\tscore\nMYC\t1.5\nTP53\t2\nKRAS\t3\n';
const utf32 = (text: string) => Buffer.from(Uint32Array.from(text, (sign) => sign.codePointAt(0) ?? 0).buffer);
const READS = '@r\nACGT\n+\nIIII\n';
/** By bzip2: two BED lines as two streams, and `READS`. */
const TWO_STREAMS = Buffer.from(
  'QlpoOTFBWSZTWZvS3moAAANJgAAwMAAIQBAAIAAhkwQhgEHmJd4u5IpwoSE3pbzUQlpoOTFBWSZTWe9mXp0AAANJgAAwHAAIQBAAIAAhiMmhDAjNdYnXxdyRThQkO9mXp0A=',
  'base64',
);
const READS_IN_BZIP2 = Buffer.from(
  'QlpoOTFBWSZTWcBDNIMAAANWgEAQAAhooAQAEAAgADEAMCAaYhVsCSjON+LuSKcKEhgIZpBg',
  'base64',
);

describe('a file as people bring it', () => {
  it.each<[what: string, bytes: Buffer | string]>([
    ['with a byte-order mark', `\ufeff${TABLE}`],
    ['in UTF-16', Buffer.from(`\ufeff${TABLE.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['in UTF-16 of the other order', Buffer.from(`\ufeff${TABLE}`, 'utf16le').swap16()],
    ['in UTF-32', utf32(`\ufeff${TABLE}`)],
    ['in UTF-32 of the other order', utf32(`\ufeff${TABLE}`).swap32()],
    ['in UTF-16 without a mark', Buffer.from(TABLE, 'utf16le')],
    ['with the end mark of DOS', `${TABLE.replaceAll('\n', '\r\n')}\u001a`],
    [
      'alone in a zip archive',
      zipOf([
        ['folder/', ''],
        ['folder/table.tsv', TABLE],
        ['__MACOSX/._table.tsv', 'x'],
      ]),
    ],
    ['packed within a zip archive', zipOf([['table.tsv', `\ufeff${TABLE}`]])],
  ])('%s is the same table', async (_what, bytes) => {
    const { result, text } = await brought(bytes);
    expect(result).toMatchObject({ state: 'ok', extension: 'tabular' });
    expect(result.metadata).toMatchObject({ columns: 2, column_types: ['str', 'float'] });
    expect(text).toBe(TABLE);
  });

  it('in UTF-16 says so, and stays so when its lines are to stay', async () => {
    const bytes = Buffer.from(`\ufeff${TABLE}`, 'utf16le');
    expect((await brought(bytes)).result.info).toBe('The text was converted from UTF-16 to UTF-8.');
    const { result, sourceText } = await brought(bytes, { toPosixLines: false });
    expect(readFileSync(result.file ?? '')).toEqual(sourceText);
    expect(result.info).toContain('UTF-16');
    expect(result.peek).toMatch(/^gene\tscore\nMYC/);
  });

  it('in a code page of its country is kept, shown as it was written, and the line is named', async () => {
    const bytes = Buffer.from('place\tn\nOslo\t1\nM\u00fcnchen\t2\n', 'latin1');
    const { result } = await brought(bytes);
    expect(readFileSync(result.file ?? '')).toEqual(bytes);
    expect(result.peek).toContain('München');
    expect(result.info).toContain('not in UTF-8 (see line 3)');
  });

  it('in bzip2 is unpacked, all its streams, or kept when it holds reads', async () => {
    const { result, text } = await brought(TWO_STREAMS);
    expect(result).toMatchObject({ extension: 'bed', blurb: '2 regions' });
    expect(text).toBe('chr1\t1\t2\nchr2\t3\t4\n');
    expect((await brought(READS_IN_BZIP2, { extension: 'fastqsanger' })).text).toBe(READS);
  });

  it.each<[what: string, bytes: Buffer, type: string]>([
    ['gzip', gzipSync(READS.repeat(5000)).subarray(0, -9), 'auto'],
    ['gzip without a text', gzipSync(Buffer.alloc(5000)).subarray(0, -9), 'bam'],
    ['bzip2', READS_IN_BZIP2.subarray(0, -6), 'auto'],
    ['bzip2', READS_IN_BZIP2.subarray(0, -6), 'fastqsanger'],
    ['zip', zipOf([['a', TABLE]]).subarray(0, -30), 'auto'],
  ])('in %s whose end is missing is refused (example %#)', async (_what, bytes, extension) => {
    const { result } = await brought(bytes, { extension });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('ends too early') });
    expect(result.file).toBeUndefined();
  });

  it('that is packed never stands under the name of a text', async () => {
    const { result, text } = await brought(gzipSync(READS), { extension: 'fastqsanger', autoDecompress: false });
    expect([result.extension, text]).toEqual(['fastqsanger', READS]);
  });

  it('that is a page of a server is none of what was wanted', async () => {
    const page = '<!DOCTYPE html>\n<html><body>Please sign in</body></html>\n';
    expect((await brought(page, { extension: 'fastqsanger' })).result).toMatchObject({
      state: 'error',
      info: expect.stringContaining('is an HTML page, not fastqsanger'),
    });
    const { result } = await brought(page, { name: 'reads.fastq' });
    expect(result).toMatchObject({ state: 'ok', extension: 'html', info: expect.stringContaining('HTML page') });
    expect((await brought(page, { name: 'report.html' })).result.info).toBe('');
  });

  const DENIED = '<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>AccessDenied</Code></Error>\n';
  it.each<[type: string, content: string | Buffer, is: string]>([
    ['fastqsanger.gz', '<html><body>404</body></html>\n', 'HTML page'],
    ['fastqsanger.gz', gzipSync('<!DOCTYPE html>\n<html></html>\n'), 'HTML page'],
    ['bam', '<!-- 1 -->\n<HTML lang="en"></HTML>\n', 'HTML page'],
    ['vcf_bgzip', '<head><title>502 Bad Gateway</title></head>\n', 'HTML page'],
    ['bed', DENIED, 'XML document'],
    ['fastqsanger', DENIED, 'XML document'],
    ['bam', DENIED.slice(DENIED.indexOf('\n') + 1), 'XML document'],
    ['tabular', '<?xml version="1.0"?>\n<a/>\n', 'XML document'],
  ])('that a server sent in place of %s is refused (example %#)', async (extension, content, is) => {
    const { result } = await brought(content, { extension });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining(`is an ${is}, not ${extension}`) });
    expect(result.file).toBeUndefined();
  });

  it('that is a page or XML stays so where that was wanted', async () => {
    for (const extension of ['xml', 'txt', 'mzml', 'html']) {
      expect((await brought('<?xml version="1.0"?>\n<mzML/>\n', { extension })).result.state).toBe('ok');
    }
    expect((await brought(DENIED, { name: 'reads.fastq' })).result.info).toContain('speaks of an error');
  });

  const OLD_BOOK = Buffer.concat([Buffer.from('d0cf11e0a1b11ae1', 'hex'), Buffer.alloc(1500)]);
  const PNG = Buffer.from('89504e470d0a1a0a0000000d49484452000000010000000108060000', 'hex');
  it.each<[type: string, content: Buffer, said: RegExp]>([
    ['tabular', OLD_BOOK, /^plate.xls is an old Excel workbook, not tabular. Save the sheet as text/],
    ['csv', OLD_BOOK, /Save the sheet as text/],
    ['txt', OLD_BOOK, /Save the sheet as text/],
    ['fastqsanger', PNG, /holds binary data \(png\), not fastqsanger/],
    ['fastqsanger.gz', gzipSync(PNG), /holds binary data/],
    ['txt', Buffer.from('%PDF-1.7\n'), /holds binary data \(pdf\)/],
  ])('that is binary is no %s (example %#)', async (extension, content, said) => {
    const { result } = await brought(content, { extension, name: 'plate.xls' });
    expect(result).toMatchObject({ state: 'error', info: expect.stringMatching(said) });
  });

  it('that is an old workbook is kept with advice, and a text with an odd character as it is', async () => {
    const { result } = await brought(OLD_BOOK, { name: 'plate.xls' });
    expect(result).toMatchObject({ state: 'ok', info: expect.stringContaining('Save the sheet as text') });
    const marked = 'x\u0001y\u0001z\n';
    expect((await brought(marked, { extension: 'txt' })).text).toBe(marked);
    const nul = await brought(`${TABLE}a\0\t1\n`, { extension: 'tabular' });
    expect(nul.result).toMatchObject({ state: 'ok', info: expect.stringContaining('Line 5 holds a NUL') });
  });

  it.each<[what: string, type: string, content: string | Buffer, said: string]>([
    [
      'reads cut off before they were packed',
      'auto',
      gzipSync(READS.repeat(9).slice(0, -7)),
      'last read is incomplete',
    ],
    ['reads with Windows line ends', 'auto', gzipSync(READS.replaceAll('\n', '\r\n')), 'Windows line ends'],
    ['a table as packed reads', 'fastqsanger.gz', gzipSync(TABLE), 'This is no FASTQ'],
    ['a table as reads', 'fastqsanger', TABLE, 'This is no FASTQ: its first line ("gene\tscore")'],
    ['an error as reads', 'fastqsanger', '{"error": "not found"}', 'This is no FASTQ'],
    ['a SAM as reads', 'fastqsanger', '@HD\tVN:1.6\n@SQ\tSN:a\tLN:9\n@CO\tx\n@CO\ty\n', 'This is no FASTQ'],
    ['a BED with blanks', 'bed', 'chr1 1 2\n', 'separated by blanks'],
    ['an error as BED', 'bed', '{"error": "not found"}', 'This is no table of intervals'],
    ['an error as a table', 'csv', '{"error": "not found"}', 'no table but JSON'],
    ['an error as BAM', 'bam', '{"error": "not found"}', 'This is no BAM'],
    ['a BED with blanks, its type found', 'auto', 'chr1 1 2\nchr1 5 9\n', 'separated by blanks'],
    ['a title above a BED', 'auto', 'My regions\nchr1\t1\t2\nchr1\t5\t9\n', 'Row 1 ("My regions")'],
    ['a table as sequences', 'fasta', TABLE, 'This is no FASTA'],
  ])('is kept with a word: %s', async (_what, extension, content, said) => {
    const { result } = await brought(content, { extension });
    expect(result).toMatchObject({ state: 'ok', info: expect.stringContaining(said) });
    if (said !== 'last read is incomplete') expect(result.info).not.toContain('incomplete');
  });

  it('as BAM without its last block may have been cut off', async () => {
    const end = '1f8b08040000000000ff0600424302001b0003000000000000000000';
    const bam = gzipSync(Buffer.from('BAM\u0001\0\0\0\0\0\0\0\0', 'latin1'));
    const whole = await brought(Buffer.concat([bam, Buffer.from(end, 'hex')]), { extension: 'bam' });
    expect(whole.result).toMatchObject({ state: 'ok', info: '' });
    const cut = await brought(bam, { extension: 'bam' });
    expect(cut.result).toMatchObject({ state: 'ok', info: expect.stringContaining('may have been cut off') });
  });

  it('and is whole and packed needs no word', async () => {
    expect((await brought(gzipSync(READS.repeat(20_000)))).result).toMatchObject({
      extension: 'fastqsanger.gz',
      info: '',
    });
  });

  it('that is a workbook gets advice for workbooks', async () => {
    const book = zipOf([
      ['[Content_Types].xml', '<Types/>'],
      ['xl/workbook.xml', '<workbook/>'],
    ]);
    const refused = (await brought(book, { extension: 'tabular', name: 'plate.xlsx' })).result;
    expect(refused).toMatchObject({ state: 'error', info: expect.stringMatching(/^plate.xlsx is an Excel workbook/) });
    const kept = (await brought(book)).result;
    expect(kept).toMatchObject({ state: 'ok', extension: 'xlsx' });
    expect(kept.info).not.toMatch(/unpack/i);
  });

  it('that is a document of OpenDocument is known by what it says of itself', async () => {
    const sheet = zipOf([
      ['mimetype', 'application/vnd.oasis.opendocument.spreadsheet'],
      ['content.xml', '<office/>'],
    ]);
    const said = 'a spreadsheet of OpenDocument';
    expect((await brought(sheet, { extension: 'csv' })).result).toMatchObject({
      state: 'error',
      info: expect.stringContaining(said),
    });
    expect((await brought(sheet)).result).toMatchObject({ state: 'ok', info: expect.stringContaining(said) });
  });

  it('brings the files that belong to it', async () => {
    const picture = join(folder, 'picture');
    writeFileSync(picture, 'PNG');
    const { result } = await brought('<html></html>', { extra: [{ path: 'images/a.png', file: picture }] });
    expect(result.extra).toEqual([{ path: 'images/a.png', file: join(folder, 'dataset.dat_files/images/a.png') }]);
    expect(readFileSync(result.extra?.[0]?.file ?? '', 'utf8')).toBe('PNG');
    const outside = await brought('x\n', { extra: [{ path: '../a.png', file: picture }] });
    expect(outside.result).toMatchObject({ state: 'error', info: expect.stringContaining('outside its dataset') });
  });

  it('keeps what its user said of it, before what there is to say', async () => {
    const { result } = await brought(gzipSync(TABLE), { info: 'from plate 7' });
    expect(result.info).toBe('from plate 7\nThe file was decompressed.');
  });
});

describe('line ends', () => {
  it('come out the same however the bytes were cut', async () => {
    const text = fc.string({ unit: fc.constantFrom('a', ' ', '\t', '\r', '\n', 'é'), maxLength: 40 });
    await fc.assert(
      fc.asyncProperty(text, fc.array(fc.nat(40), { maxLength: 5 }), fc.boolean(), async (whole, cuts, tabs) => {
        const places = [0, ...cuts.filter((cut) => cut <= whole.length).sort((a, b) => a - b), whole.length];
        const chunks = places.slice(1).map((end, index) => whole.slice(places[index], end));
        let expected = whole.replace(/\r\n?/g, '\n');
        if (tabs) expected = expected.replace(/[ \t]+/g, '\t');
        if (expected !== '' && !expected.endsWith('\n')) expected += '\n';
        expect(await convert(chunks, { posix: true, tabs })).toBe(expected);
      }),
      { numRuns: 200 },
    );
  });
});
