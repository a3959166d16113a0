import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Datatypes } from '../../../../node/formats/datatypes/datatypes.js';
import { LineEndingAndSpaceNormalizer } from '../../../../node/formats/datatypes/text-lines.js';
import { InsufficientSpaceError } from '../../../../node/jobs/disk-space.js';
import type { UploadJobFileSpec } from '../../../../node/jobs/run-spec.js';
import { convertUploadedFile } from '../../../../node/jobs/upload/fetch.js';
import type { UploadSizeOptions } from '../../../../node/jobs/upload/unpack-upload.js';
import { buildSimpleZip } from '../../../fixtures/node/commands/tool-test/archives.js';
import { FakeDatatypes } from '../../../fixtures/node/jobs/fakes.js';

const datatypes = createDatatypes();
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-fetch-'));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

async function processUpload(
  bytes: Uint8Array | string,
  options: Partial<UploadJobFileSpec> & { extension?: string; bytesMax?: number; datatypes?: Datatypes } & Partial<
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

/** Processes an upload with the real datatypes instead of the fake ones. */
function processWithRealTypes(bytes: Uint8Array | string, options: Parameters<typeof processUpload>[1] = {}) {
  return processUpload(bytes, { datatypes, ...options });
}

async function convert(chunks: string[], how: { posix: boolean; tabs: boolean }): Promise<string> {
  const out: Buffer[] = [];
  const source = Readable.from(chunks.filter((chunk) => chunk !== '').map((chunk) => Buffer.from(chunk)));
  for await (const chunk of source.pipe(new LineEndingAndSpaceNormalizer(how))) out.push(chunk as Buffer);
  return Buffer.concat(out).toString('utf8');
}

describe('an uploaded file', () => {
  it('of an unknown datatype stays compressed', async () => {
    const bytes = gzipSync('matrix\n');
    const { result } = await processUpload(bytes, { extension: 'lab_matrix_archive' });
    expect(readFileSync(result.file ?? '')).toEqual(bytes);
  });

  it('does not fail on a full disk: the ENOSPC error is passed to the caller', async () => {
    const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
    const datatypes = Object.assign(new FakeDatatypes(), { sniff: () => Promise.reject(full) });
    await expect(processUpload('one\n', { datatypes })).rejects.toBe(full);
  });

  it('stops decompressing when the disk is full, and reports the space needed', async () => {
    const size = 30 * 2 ** 20;
    const compressed = gzipSync(Buffer.alloc(size, 'a line of text\n'));
    let checks = 0;
    // From the third check on, the data written so far has filled the disk.
    const spaceAt = async () => ({ freeBytes: checks++ < 2 ? 20 * 2 ** 20 : 0, diskBytes: 2 ** 30 });
    const options = { bytesMax: 2 ** 30, spaceAt };
    const lacking = await processUpload(compressed, options).catch((error: unknown) => error);
    expect(lacking).toBeInstanceOf(InsufficientSpaceError);
    expect((lacking as InsufficientSpaceError).neededBytes).toBeGreaterThan(size);
    expect((lacking as InsufficientSpaceError).neededBytes).toBeLessThan(size * 1.5);
    expect(readdirSync(folder)).toEqual(['source']);
  });

  it('fails with an explanation if it is larger than the whole disk', async () => {
    const compressed = gzipSync(Buffer.alloc(30 * 2 ** 20, 'a line of text\n'));
    const spaceAt = async () => ({ freeBytes: 0, diskBytes: 20 * 2 ** 20 });
    const { result } = await processUpload(compressed, { bytesMax: 2 ** 30, spaceAt });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('(20971520 bytes in total)') });
  });

  it('gets Unix line endings and a final newline', async () => {
    const { result, text, sourceText } = await processUpload('one\r\ntwo\rthree');
    expect(text).toBe('one\ntwo\nthree\n');
    expect(result).toMatchObject({ state: 'ok', extension: 'txt' });
    expect(sourceText.toString()).toBe('one\r\ntwo\rthree');
  });

  it.each(['utf8', 'utf16le'] as const)('loses its byte order mark as an SRA run table in %s', async (encoding) => {
    const options = { extension: 'sra_manifest.tabular', remote: { url: 'http://127.0.0.1/runs' } };
    const { text } = await processWithRealTypes(Buffer.from('\ufeff"Run",Place\r\nSRR1,Köln\r\n', encoding), options);
    expect(text).toBe('Run\tPlace\nSRR1\tKöln\n');
  });

  it('keeps its line endings on request', async () => {
    expect((await processUpload('one\r\ntwo', { toPosixLines: false })).text).toBe('one\r\ntwo');
  });

  it('has spaces converted to tabs on request', async () => {
    expect((await processUpload('a  b \tc\nd e\n', { spaceToTab: true })).text).toBe('a\tb\tc\nd\te\n');
  });

  it('that needs no change is not copied', async () => {
    const { text } = await processUpload('fine\n');
    expect(text).toBe('fine\n');
    expect(statSync(join(folder, 'dataset.dat')).ino).toBe(statSync(join(folder, 'source')).ino);
  });

  it('that is binary is stored unchanged, and rejected if given a text datatype', async () => {
    const bytes = Buffer.from([0x41, 0x0d, 0x00, 0x0d, 0x0a]);
    expect((await processUpload(bytes, { extension: 'data' })).text).toBe(bytes.toString('utf8'));
    expect((await processUpload(bytes)).result).toMatchObject({ extension: 'data' });
    expect((await processUpload(bytes, { extension: 'txt' })).result).toMatchObject({ state: 'error' });
  });

  it('in gzip is decompressed before its datatype is detected', async () => {
    const { result, text } = await processUpload(gzipSync('>a\r\nACGT'));
    expect(result).toMatchObject({ extension: 'fasta', info: 'The file was decompressed.' });
    expect(text).toBe('>a\nACGT\n');
  });

  it('in gzip stays compressed if its datatype is a compressed one, or on request', async () => {
    const reads = gzipSync('@r\nA\n+\nI\n');
    expect((await processUpload(reads)).result).toMatchObject({ extension: 'fastqsanger.gz' });
    expect((await processUpload(reads, { extension: 'fastqsanger.gz' })).result.extension).toBe('fastqsanger.gz');
    const { sourceText } = await processUpload(gzipSync('>a\n'), { autoDecompress: false });
    expect(readFileSync(join(folder, 'dataset.dat'))).toEqual(sourceText);
  });

  it('in gzip is decompressed if given an uncompressed datatype', async () => {
    const { text, result } = await processUpload(gzipSync('@r\nA\n+\nI\n'), { extension: 'fastqsanger' });
    expect(text).toBe('@r\nA\n+\nI\n');
    expect(result.extension).toBe('fastqsanger');
  });

  it('that is wrongly declared as compressed is stored unchanged with a warning', async () => {
    const { text, result } = await processUpload('@r\nA\n+\nI\n', { extension: 'fastqsanger.gz' });
    expect(text).toBe('@r\nA\n+\nI\n');
    expect(result).toMatchObject({
      state: 'ok',
      extension: 'fastqsanger.gz',
      info: expect.stringContaining('is not compressed'),
    });
  });

  it('that is a multi-file zip archive is rejected as text, and otherwise stored with a warning', async () => {
    const zip = buildSimpleZip([
      ['a.fasta', '>a\nAC\n'],
      ['b.fasta', '>b\nAC\n'],
    ]);
    expect((await processWithRealTypes(zip, { extension: 'fasta' })).result).toMatchObject({
      state: 'error',
      info: 'my file is a zip archive of 2 files, not fasta. Unpack it and upload the files in it.',
    });
    expect((await processWithRealTypes(zip)).result).toMatchObject({
      state: 'ok',
      extension: 'zip',
      info: expect.stringContaining('was not extracted'),
    });
  });

  it('that is corrupt or a decompression bomb fails with the reason and leaves no file', async () => {
    const damaged = gzipSync('x'.repeat(1000)).subarray(0, 20);
    expect((await processUpload(damaged)).result).toMatchObject({
      state: 'error',
      info: expect.stringContaining('file is incomplete'),
    });
    const bomb = gzipSync(Buffer.alloc(2_000_000, 'x\n'));
    const { result } = await processUpload(bomb);
    expect(result).toMatchObject({
      state: 'error',
      info: expect.stringContaining('exceeds the size limit of 1000000 bytes'),
    });
    expect(result.file).toBeUndefined();
  });

  it('that is empty is an empty dataset', async () => {
    expect((await processUpload('')).result).toMatchObject({ state: 'empty', info: 'The uploaded file is empty.' });
  });
});

const TABLE = 'gene\tscore\nMYC\t1.5\nTP53\t2\nKRAS\t3\n';
const utf32 = (text: string) => Buffer.from(Uint32Array.from(text, (char) => char.codePointAt(0) ?? 0).buffer);
const READS = '@r\nACGT\n+\nIIII\n';
/** Test data compressed with bzip2: two BED lines as two streams and, below, `READS`. */
const TWO_STREAMS = Buffer.from(
  'QlpoOTFBWSZTWZvS3moAAANJgAAwMAAIQBAAIAAhkwQhgEHmJd4u5IpwoSE3pbzUQlpoOTFBWSZTWe9mXp0AAANJgAAwHAAIQBAAIAAhiMmhDAjNdYnXxdyRThQkO9mXp0A=',
  'base64',
);
const READS_IN_BZIP2 = Buffer.from(
  'QlpoOTFBWSZTWcBDNIMAAANWgEAQAAhooAQAEAAgADEAMCAaYhVsCSjON+LuSKcKEhgIZpBg',
  'base64',
);

describe('a real-world upload', () => {
  it.each<[what: string, bytes: Buffer | string]>([
    ['with a byte-order mark', `\ufeff${TABLE}`],
    ['in UTF-16', Buffer.from(`\ufeff${TABLE.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['in big-endian UTF-16', Buffer.from(`\ufeff${TABLE}`, 'utf16le').swap16()],
    ['in UTF-32', utf32(`\ufeff${TABLE}`)],
    ['in big-endian UTF-32', utf32(`\ufeff${TABLE}`).swap32()],
    ['in UTF-16 without a BOM', Buffer.from(TABLE, 'utf16le')],
    ['with a DOS end-of-file character', `${TABLE.replaceAll('\n', '\r\n')}\u001a`],
    [
      'alone in a zip archive',
      buildSimpleZip([
        ['folder/', ''],
        ['folder/table.tsv', TABLE],
        ['__MACOSX/._table.tsv', 'x'],
      ]),
    ],
    ['with a BOM inside a zip archive', buildSimpleZip([['table.tsv', `\ufeff${TABLE}`]])],
  ])('%s produces the same table', async (_what, bytes) => {
    const { result, text } = await processWithRealTypes(bytes);
    expect(result).toMatchObject({ state: 'ok', extension: 'tabular' });
    expect(result.metadata).toMatchObject({ columns: 2, column_types: ['str', 'float'] });
    expect(text).toBe(TABLE);
  });

  it('in UTF-16 is converted with a notice, unless line ending conversion is off', async () => {
    const bytes = Buffer.from(`\ufeff${TABLE}`, 'utf16le');
    expect((await processWithRealTypes(bytes)).result.info).toBe('The text was converted from UTF-16 to UTF-8.');
    const { result, sourceText } = await processWithRealTypes(bytes, { toPosixLines: false });
    expect(readFileSync(result.file ?? '')).toEqual(sourceText);
    expect(result.info).toContain('UTF-16');
    expect(result.peek).toMatch(/^gene\tscore\nMYC/);
  });

  it('in a legacy encoding is stored unchanged and previewed correctly, with a warning that names the line', async () => {
    const bytes = Buffer.from('place\tn\nOslo\t1\nM\u00fcnchen\t2\n', 'latin1');
    const { result } = await processWithRealTypes(bytes);
    expect(readFileSync(result.file ?? '')).toEqual(bytes);
    expect(result.peek).toContain('München');
    expect(result.info).toContain('not valid UTF-8 (see line 3)');
  });

  it('in bzip2 has all its streams decompressed', async () => {
    const { result, text } = await processWithRealTypes(TWO_STREAMS);
    expect(result).toMatchObject({ extension: 'bed', blurb: '2 regions 3 columns' });
    expect(text).toBe('chr1\t1\t2\nchr2\t3\t4\n');
    expect((await processWithRealTypes(READS_IN_BZIP2, { extension: 'fastqsanger' })).text).toBe(READS);
  });

  it.each<[what: string, bytes: Buffer, type: string]>([
    ['gzip', gzipSync(READS.repeat(5000)).subarray(0, -9), 'auto'],
    ['gzip with binary content', gzipSync(Buffer.alloc(5000)).subarray(0, -9), 'bam'],
    ['bzip2', READS_IN_BZIP2.subarray(0, -6), 'auto'],
    ['bzip2', READS_IN_BZIP2.subarray(0, -6), 'fastqsanger'],
    ['zip', buildSimpleZip([['a', TABLE]]).subarray(0, -30), 'auto'],
  ])('in %s is rejected if truncated (example %#)', async (_what, bytes, extension) => {
    const { result } = await processWithRealTypes(bytes, { extension });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('ends too early') });
    expect(result.file).toBeUndefined();
  });

  it('is never stored compressed under a text datatype', async () => {
    const { result, text } = await processWithRealTypes(gzipSync(READS), {
      extension: 'fastqsanger',
      autoDecompress: false,
    });
    expect([result.extension, text]).toEqual(['fastqsanger', READS]);
  });

  it('that is an HTML page is not accepted as the requested datatype', async () => {
    const page = '<!DOCTYPE html>\n<html><body>Please sign in</body></html>\n';
    expect((await processWithRealTypes(page, { extension: 'fastqsanger' })).result).toMatchObject({
      state: 'error',
      info: expect.stringContaining('is an HTML page, not fastqsanger'),
    });
    const { result } = await processWithRealTypes(page, { name: 'reads.fastq' });
    expect(result).toMatchObject({ state: 'ok', extension: 'html', info: expect.stringContaining('HTML page') });
    expect((await processWithRealTypes(page, { name: 'report.html' })).result.info).toBe('');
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
  ])('that is a server error page instead of %s is rejected (example %#)', async (extension, content, is) => {
    const { result } = await processWithRealTypes(content, { extension });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining(`is an ${is}, not ${extension}`) });
    expect(result.file).toBeUndefined();
  });

  it('in XML is accepted if the requested datatype allows it', async () => {
    for (const extension of ['xml', 'txt', 'mzml', 'html']) {
      expect((await processWithRealTypes('<?xml version="1.0"?>\n<mzML/>\n', { extension })).result.state).toBe('ok');
    }
    expect((await processWithRealTypes(DENIED, { name: 'reads.fastq' })).result.info).toContain(
      'is an XML error message',
    );
  });

  const OLD_WORKBOOK = Buffer.concat([Buffer.from('d0cf11e0a1b11ae1', 'hex'), Buffer.alloc(1500)]);
  const PNG = Buffer.from('89504e470d0a1a0a0000000d49484452000000010000000108060000', 'hex');
  it.each<[type: string, content: Buffer, said: RegExp]>([
    ['tabular', OLD_WORKBOOK, /^plate.xls is an old Excel workbook, not tabular. Save the sheet as tab-separated text/],
    ['csv', OLD_WORKBOOK, /Save the sheet as tab-separated text/],
    ['txt', OLD_WORKBOOK, /Save the sheet as tab-separated text/],
    ['fastqsanger', PNG, /contains binary data \(png\), but fastqsanger is a text format/],
    ['fastqsanger.gz', gzipSync(PNG), /contains binary data/],
    ['txt', Buffer.from('%PDF-1.7\n'), /contains binary data \(pdf\)/],
  ])('that is binary is rejected as %s (example %#)', async (extension, content, message) => {
    const { result } = await processWithRealTypes(content, { extension, name: 'plate.xls' });
    expect(result).toMatchObject({ state: 'error', info: expect.stringMatching(message) });
  });

  it('is stored if it is an old workbook (with advice) or text with control characters', async () => {
    const { result } = await processWithRealTypes(OLD_WORKBOOK, { name: 'plate.xls' });
    expect(result).toMatchObject({
      state: 'ok',
      info: expect.stringContaining('Save the sheet as tab-separated text'),
    });
    const marked = 'x\u0001y\u0001z\n';
    expect((await processWithRealTypes(marked, { extension: 'txt' })).text).toBe(marked);
    const nul = await processWithRealTypes(`${TABLE}a\0\t1\n`, { extension: 'tabular' });
    expect(nul.result).toMatchObject({ state: 'ok', info: expect.stringContaining('Line 5 contains a NUL') });
  });

  it.each<[what: string, type: string, content: string | Buffer, said: string]>([
    ['reads truncated before compression', 'auto', gzipSync(READS.repeat(9).slice(0, -7)), 'last read is incomplete'],
    ['a table as compressed reads', 'fastqsanger.gz', gzipSync(TABLE), 'This is not a FASTQ file'],
    ['a table as reads', 'fastqsanger', TABLE, 'This is not a FASTQ file: its first line ("gene\tscore")'],
    ['an error as reads', 'fastqsanger', '{"error": "not found"}', 'This is not a FASTQ file'],
    ['a SAM as reads', 'fastqsanger', '@HD\tVN:1.6\n@SQ\tSN:a\tLN:9\n@CO\tx\n@CO\ty\n', 'This is not a FASTQ file'],
    ['a BED with spaces', 'bed', 'chr1 1 2\n', 'separated by spaces'],
    ['an error as BED', 'bed', '{"error": "not found"}', 'This is not an interval file'],
    ['an error as a table', 'csv', '{"error": "not found"}', 'is JSON, not a table'],
    ['an error as BAM', 'bam', '{"error": "not found"}', 'This is not a BAM file'],
    ['a BED with spaces, auto-detected', 'auto', 'chr1 1 2\nchr1 5 9\n', 'separated by spaces'],
    ['a title above a BED', 'auto', 'My regions\nchr1\t1\t2\nchr1\t5\t9\n', 'Row 1 ("My regions")'],
    ['a table as sequences', 'fasta', TABLE, 'This is not a FASTA file'],
  ])('is stored with a warning: %s', async (_what, extension, content, message) => {
    const { result } = await processWithRealTypes(content, { extension });
    expect(result).toMatchObject({ state: 'ok', info: expect.stringContaining(message) });
    if (message !== 'last read is incomplete') expect(result.info).not.toContain('incomplete');
  });

  it('that is compressed and complete gets no warning', async () => {
    expect((await processWithRealTypes(gzipSync(READS.repeat(20_000)))).result).toMatchObject({
      extension: 'fastqsanger.gz',
      info: '',
    });
  });

  it('that is a workbook gets advice for workbooks', async () => {
    const book = buildSimpleZip([
      ['[Content_Types].xml', '<Types/>'],
      ['xl/workbook.xml', '<workbook/>'],
    ]);
    const refused = (await processWithRealTypes(book, { extension: 'tabular', name: 'plate.xlsx' })).result;
    expect(refused).toMatchObject({ state: 'error', info: expect.stringMatching(/^plate.xlsx is an Excel workbook/) });
    const stored = (await processWithRealTypes(book)).result;
    expect(stored).toMatchObject({ state: 'ok', extension: 'xlsx' });
    expect(stored.info).not.toMatch(/unpack|extract/i);
  });

  it('in OpenDocument format is recognised by its mimetype entry', async () => {
    const sheet = buildSimpleZip([
      ['mimetype', 'application/vnd.oasis.opendocument.spreadsheet'],
      ['content.xml', '<office/>'],
    ]);
    const message = 'an OpenDocument spreadsheet';
    expect((await processWithRealTypes(sheet, { extension: 'csv' })).result).toMatchObject({
      state: 'error',
      info: expect.stringContaining(message),
    });
    expect((await processWithRealTypes(sheet)).result).toMatchObject({
      state: 'ok',
      info: expect.stringContaining(message),
    });
  });

  it('includes its extra files', async () => {
    const picture = join(folder, 'picture');
    writeFileSync(picture, 'PNG');
    const { result } = await processWithRealTypes('<html></html>', {
      extra: [{ path: 'images/a.png', file: picture }],
    });
    expect(result.extra).toEqual([{ path: 'images/a.png', file: join(folder, 'dataset.dat_files/images/a.png') }]);
    expect(readFileSync(result.extra?.[0]?.file ?? '', 'utf8')).toBe('PNG');
    const outside = await processWithRealTypes('x\n', { extra: [{ path: '../a.png', file: picture }] });
    expect(outside.result).toMatchObject({
      state: 'error',
      info: expect.stringContaining("points outside the dataset's folder"),
    });
  });

  it("shows the user's info text before any notices", async () => {
    const { result } = await processWithRealTypes(gzipSync(TABLE), { info: 'from plate 7' });
    expect(result.info).toBe('from plate 7\nThe file was decompressed.');
  });
});

describe('line ending conversion', () => {
  it('gives the same result for any chunk boundaries', async () => {
    const text = fc.string({ unit: fc.constantFrom('a', ' ', '\t', '\r', '\n', 'é'), maxLength: 40 });
    await fc.assert(
      fc.property(text, fc.array(fc.nat(40), { maxLength: 5 }), fc.boolean(), async (whole, cuts, tabs) => {
        const offsets = [0, ...cuts.filter((cut) => cut <= whole.length).sort((a, b) => a - b), whole.length];
        const chunks = offsets.slice(1).map((end, index) => whole.slice(offsets[index], end));
        let expected = whole.replace(/\r\n?/g, '\n');
        if (tabs) expected = expected.replace(/[ \t]+/g, '\t');
        if (expected !== '' && !expected.endsWith('\n')) expected += '\n';
        expect(await convert(chunks, { posix: true, tabs })).toBe(expected);
      }),
      { numRuns: 200 },
    );
  });
});
