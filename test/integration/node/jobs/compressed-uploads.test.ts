/** Uploads that stay compressed: their text is repaired as plain text is, and truncated ones fail. */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { scanFile } from '../../../../node/formats/datatypes/content-scan.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { UploadJobFileSpec } from '../../../../node/jobs/run-spec.js';
import { convertUploadedFile } from '../../../../node/jobs/upload/fetch.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { buildSimpleZip } from '../../../fixtures/node/commands/tool-test/archives.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';

const datatypes = createDatatypes();
const scratch = scratchFolder();
afterAll(() => scratch.remove());

const READS = '@r\nACGT\n+\nIIII\n';
const BGZF_END_BYTES = 28;
const testData = (name: string) => readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data', name));
const pipe = (command: string, input: Buffer | string) =>
  execFileSync('sh', ['-c', command], { input, maxBuffer: 2 ** 26, stdio: 'pipe' });

async function upload(bytes: Buffer, extension = 'auto', more: Partial<UploadJobFileSpec> = {}) {
  const [source, file] = [join(scratch.path, 'source'), join(scratch.path, 'dataset')];
  for (const path of [source, file]) rmSync(path, { force: true });
  writeFileSync(source, bytes);
  const { signal } = new AbortController();
  const item = { name: 'sample', source, toPosixLines: true, spaceToTab: false, autoDecompress: true, ...more };
  const result = await convertUploadedFile(
    { datatypes },
    { ...item, scan: await scanFile(source, signal), output: { name: 'output0', file, extension } },
    { bytesMax: 2 ** 30, minFreeBytes: 0, signal },
  );
  expect(readFileSync(source).equals(bytes)).toBe(true);
  const isLinked = result.file !== undefined && statSync(file).ino === statSync(source).ino;
  return { ...result, isLinked, read: () => readFileSync(file) };
}

describe('text that stays compressed', () => {
  it.each<[what: string, bytes: Buffer]>([
    ['a byte-order mark', gzipSync(`\ufeff${READS}`)],
    ['UTF-16', gzipSync(Buffer.from(`\ufeff${READS}`, 'utf16le'))],
    ['CRLF', gzipSync(READS.replaceAll('\n', '\r\n'))],
    ['no last newline', gzipSync(READS.trim())],
    ['a DOS end-of-file character', gzipSync(`${READS}\u001a`)],
    ['no last newline, inside zip', buildSimpleZip([['reads.fq.gz', gzipSync(READS.trim())]])],
  ])('is repaired if it has %s', async (_what, bytes) => {
    const result = await upload(bytes);
    expect(result).toMatchObject({ state: 'ok', extension: 'fastqsanger.gz', metadata: { sequences: 1 } });
    expect(result.info).not.toContain('incomplete');
    expect(gunzipSync(result.read()).toString()).toBe(READS);
  });

  it('is repaired if only the end of a scanned file shows the need', async () => {
    const text = READS.repeat(100_000);
    for (const end of [READS.trim(), READS.replaceAll('\n', '\r\n')]) {
      const result = await upload(gzipSync(text + end, { level: 0 }));
      expect(gunzipSync(result.read()).toString() === text + READS).toBe(true);
    }
  });

  it('is not rewritten if it is clean, or if the user turned the conversion off', async () => {
    expect(await upload(gzipSync(READS))).toMatchObject({ isLinked: true, info: '' });
    expect(await upload(gzipSync(READS.replaceAll('\n', '\r\n')), 'auto', { toPosixLines: false })).toMatchObject({
      isLinked: true,
      info: expect.stringContaining('Windows line endings'),
    });
  });

  itWithPrograms('bzip2')('stays bzip2', async () => {
    const result = await upload(pipe('bzip2', READS.trim()), 'fastqsanger.bz2');
    expect(pipe('bzip2 -d', result.read()).toString()).toBe(READS);
  });

  itWithPrograms('bgzip', 'tabix')('stays BGZF that tabix can index', async () => {
    const calls = testData('calls.vcf').toString();
    const result = await upload(pipe('bgzip', calls.trimEnd()));
    expect(result).toMatchObject({ extension: 'vcf_bgzip', isLinked: false });
    expect(gunzipSync(result.read()).toString()).toBe(calls);
    expect(pipe(`tabix -p vcf '${result.file}' 2>&1 && tabix -l '${result.file}'`, '').toString()).toBe('lambda\n');
  });
});

describe('a file that was cut between two blocks', () => {
  const cut = (bytes: Buffer, length = BGZF_END_BYTES) => bytes.subarray(0, -length);
  const truncated = (format: string) => ({
    state: 'error',
    info: expect.stringContaining(`${format} file is truncated`),
  });

  it.each([
    ['one.bam', 'auto', 'BAM'],
    ['one.bam', 'bam', 'BAM'],
    ['likelihoods.bcf', 'auto', 'BCF'],
    ['calls.vcf.gz', 'auto', 'bgzip'],
    ['calls.vcf.gz', 'vcf', 'bgzip'],
    ['calls.vcf.gz', 'vcf_bgzip', 'bgzip'],
  ])('fails as %s of the datatype %s', async (name, extension, format) => {
    expect(await upload(testData(name), extension)).toMatchObject({ state: 'ok' });
    expect(await upload(cut(testData(name)), extension)).toMatchObject(truncated(format));
  });

  itWithPrograms('samtools').each(['2.1', '3.0', '3.1'])('fails as CRAM %s', async (version) => {
    const cram = pipe(`samtools view -O cram,no_ref,version=${version}`, testData('one.bam'));
    expect(await upload(cram)).toMatchObject({ state: 'ok', extension: 'cram' });
    expect(await upload(cut(cram, version === '2.1' ? 30 : 38))).toMatchObject(truncated('CRAM'));
  });

  itWithPrograms('bgzip')('fails as FASTQ only if its last read is incomplete', async () => {
    const reads = READS.repeat(20_000);
    expect(await upload(cut(pipe('bgzip', reads)))).toMatchObject({ state: 'ok', isLinked: true });
    expect(await upload(cut(pipe('bgzip', `${reads}@r\nAC`)))).toMatchObject(truncated('bgzip'));
  });
});
