/** Tests the 2bit writer against UCSC's description of the format. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { LineWriter } from '../../../../node/toolbox/table-program/lines.js';
import { fastaToTwoBit } from '../../../../node/toolbox/table-program/two-bit.js';

const folder = mkdtempSync(join(tmpdir(), 'galaxy-2bit-'));
afterAll(() => rmSync(folder, { recursive: true }));

function convert(fasta: string): string {
  const [input, output] = [join(folder, 'in'), join(folder, 'out')];
  writeFileSync(input, fasta);
  const out = new LineWriter(output);
  try {
    fastaToTwoBit(input, out);
  } finally {
    out.close();
  }
  return readFileSync(output, 'hex');
}

it('writes the index, the runs of unknown and masked bases, and four bases to a byte', () => {
  const parts = [
    '4327411a 00000000 03000000 00000000',
    '0163 26000000 05656d707479 49000000 0164 59000000',
    '0a000000 01000000 04000000 02000000 01000000 05000000 05000000 00000000 9c09c0',
    '00000000 00000000 00000000 00000000',
    '04000000 00000000 00000000 00000000 1b',
  ];
  expect(convert('>c first\nACG\r\nTRnacgt\n>empty\n>d\nTCAG')).toBe(parts.join('').replaceAll(' ', ''));
});

it('rejects a repeated name, and a file that is not FASTA', () => {
  expect(() => convert('>c\nA\n>c again\nA\n')).toThrow('Rename ">c again" in line 3');
  expect(() => convert('ACGT\n')).toThrow('not FASTA');
});
