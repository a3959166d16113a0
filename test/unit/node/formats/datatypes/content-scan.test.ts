import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import { underestimateGunzippedSize } from '../../../../../node/formats/archives/decompress.js';
import { ContentScanner } from '../../../../../node/formats/datatypes/content-scan.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { DEFAULT_FILE_INSPECTION_LIMITS } from '../../../../../node/formats/datatypes/inspect.js';
import { TextScanner } from '../../../../../node/formats/datatypes/text-lines.js';
import { hashFile } from '../../../../../protocol/blobs/recover.js';
import { generateTestBytes, MiB } from '../../../../fixtures/protocol/blobs/fixture.js';

const folder = mkdtempSync(join(tmpdir(), 'galaxy-scan-'));
const file = join(folder, 'file');
const reads = Buffer.alloc(2 * MiB, '@r1\nACGT\n+\nFFFF\n');
const member = gzipSync(reads, { level: 0 });

afterAll(() => rmSync(folder, { recursive: true }));

async function scan(bytes: Buffer, partBytes = 300_001) {
  const scanner = new ContentScanner();
  for (let at = 0; at < bytes.length; at += partBytes) await scanner.add([bytes.subarray(at, at + partBytes)]);
  writeFileSync(file, bytes);
  const found = await scanner.end(file);
  expect(found?.hashed.manifest).toBe(Buffer.from((await hashFile(file)).manifest).toString('base64'));
  return found;
}

it('counts lines and finds invalid UTF-8 wherever the chunks end', async () => {
  const character = fc.constantFrom('\n', '\r', ' ', '#', '@', '>', 'a', '\xc3', '\xa9');
  await fc.assert(
    fc.property(fc.array(fc.string({ unit: character })), (chunks) => {
      const scanner = new TextScanner();
      for (const chunk of chunks) scanner.add(Buffer.from(chunk, 'latin1'));
      const all: string[] = chunks.join('').match(/[^\n]*\n|[^\n]+/g) ?? [];
      const count = (pattern: RegExp) => all.filter((line) => pattern.test(line)).length;
      const { counted, lines } = scanner.end();
      expect(counted.counts).toEqual({
        lines: all.length,
        comments: count(/^#/),
        headers: count(/^>/),
        blanks: count(/^\s*$/),
        isEnded: count(/[^\n]$/) === 0,
      });
      expect(lines.notUtf8InLine ?? 0).toBe(1 + all.findIndex((line) => /\xc3(?!\xa9)|(?<!\xc3)\xa9/.test(line)));
    }),
  );
});

it.each([300_001, member.length])('counts all members of a gzip file in parts of %i bytes', async (partBytes) => {
  expect(await scan(Buffer.concat([member, member, gzipSync('@r2\r\nAC')]), partBytes)).toMatchObject({
    counted: { packing: 'gzip', counts: { lines: MiB + 2 } },
    ending: { hasReturns: true, truncation: { reads: [expect.stringContaining('incomplete')] } },
  });
});

it.each([
  ['is truncated', () => member.subarray(0, -1)],
  ['has a wrong byte', () => Buffer.concat([member, member]).fill('N', 1000, 1001)],
  ['continues after padding', () => Buffer.concat([member, Buffer.alloc(9), member])],
  ['holds UTF-16', () => gzipSync(Buffer.from(reads.toString(), 'utf16le'), { level: 0 })],
  ['expands too much', () => Buffer.concat([...Array(40).fill(gzipSync(Buffer.alloc(MiB, '>'))), member])],
])('only hashes a gzip file that %s', async (_, create) => {
  expect(Object.keys((await scan(create())) ?? {})).toEqual(['hashed']);
});

it.each([
  ['sam', '', { data_lines: MiB / 2, comment_lines: 2 }],
  ['txt', '', { data_lines: MiB / 2 + 2 }],
  ['fasta', '\ufeff>a\n', { sequences: 1 }],
])('applies the counts to %s', async (extension, start, metadata) => {
  const counted = (await scan(Buffer.from(`${start}@HD\n@SQ\n${'a\n'.repeat(MiB / 2)}`)))?.counted;
  const limits = { ...DEFAULT_FILE_INSPECTION_LIMITS, counted };
  expect(await createDatatypes().inspect(file, extension, limits)).toMatchObject({ metadata });
});

it('does not decompress a file whose lines would not be counted anyway', async () => {
  const text = Buffer.from(generateTestBytes(MiB / 2)).toString('hex');
  const half = gzipSync(text);
  writeFileSync(file, half);
  expect(await underestimateGunzippedSize(file)).toBe(MiB);
  // Only an inspection that reads as far as the first member's checksum finds the fault.
  writeFileSync(file, Buffer.concat([half, half, gzipSync('')]).fill(0, half.length - 8, half.length - 4));
  const inspect = (decompressedBytesMax: number) =>
    createDatatypes({ countedBytesMax: 9 * MiB, decompressedBytesMax }).inspect(file, 'fasta.gz');
  expect(await inspect(2 * MiB)).toHaveProperty('fault');
  expect(await inspect(1.25 * MiB)).not.toHaveProperty('fault');
});
