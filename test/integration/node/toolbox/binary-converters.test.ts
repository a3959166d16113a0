/** Tests the binary formats that the node writes by reading them back with independent programs. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { bgzip } from '../../../../node/toolbox/table-program/bgzf.js';
import { checkBigBedLines, writeBigBed } from '../../../../node/toolbox/table-program/bigbed.js';
import { writeBigWig } from '../../../../node/toolbox/table-program/bigwig.js';
import { LineWriter } from '../../../../node/toolbox/table-program/lines.js';
import { readChromosomeLengths, wiggleToBedGraph } from '../../../../node/toolbox/table-program/wiggle.js';

const PYTHON = '/usr/bin/python3';
const READ_BIGWIG = `
import json, sys, pyBigWig
f = pyBigWig.open(sys.argv[1])
print(json.dumps({c: dict(length=n, all=f.intervals(c), part=f.intervals(c, 700, 701), max=f.stats(c, type="max")[0])
  for c, n in f.chroms().items()}))`;
const READ_BIGBED = `
import json, sys, pyBigWig
f = pyBigWig.open(sys.argv[1])
print(json.dumps(dict(found=f.entries("c", 80, 90), header=f.header(), fields=f.SQL().decode())))`;
const DEFAULTS = { blockSize: 256, itemsPerSlot: 1024, compresses: true };
const LENGTHS = new Map([['c', 100]]);

const folder = mkdtempSync(join(tmpdir(), 'galaxy-binary-converters-'));
afterAll(() => rmSync(folder, { recursive: true }));

const lacks = (program: string, ...args: string[]) =>
  process.env.CI !== 'true' && spawnSync(program, args).status !== 0;

function converted(text: string, convert: (input: string, out: LineWriter) => string): string {
  const [input, output] = [join(folder, 'input'), join(folder, 'output')];
  writeFileSync(input, text);
  const out = new LineWriter(output);
  try {
    convert(input, out);
  } finally {
    out.close();
  }
  return output;
}

describe('wiggle', () => {
  const items = (text: string) =>
    readFileSync(
      converted(text, (input, out) => wiggleToBedGraph(input, out, LENGTHS, true)),
      'utf8',
    );

  it.each([
    ['track x\nvariableStep chrom=c\n5 1e2\n', 'c\t4\t5\t100\n'],
    ['fixedStep chrom=c start=1 step=10 span=2\n1\n2\n', 'c\t0\t2\t1\nc\t10\t12\t2\n'],
    ['fixedStep chrom=c start=86 step=10\n1\n2\n', 'c\t85\t95\t1\n'],
  ])('reads %j', (text, expected) => expect(items(text)).toBe(expected));

  it.each([
    ['d 0 1 1', 'no such chromosome'],
    ['c 5 1 1', 'The end must be'],
    ['c 0 1 x', 'not a number'],
    ['fixedStep chrom=c step=1', 'The start must be'],
  ])('rejects %j', (text, reason) => expect(() => items(text)).toThrow(reason));

  it('rejects overlaps, and explains how to supply missing lengths', () => {
    const write = (input: string, out: LineWriter) => writeBigWig(input, out, LENGTHS, DEFAULTS);
    expect(() => converted('c\t0\t5\t1\nc\t4\t6\t1\n', write)).toThrow('Base 5 of "c"');
    expect(() => readChromosomeLengths('')).toThrow('Custom Builds');
  });
});

describe.skipIf(lacks(PYTHON, '-c', 'import pyBigWig'))('bigWig (needs pyBigWig)', () => {
  it.each([DEFAULTS, { blockSize: 2, itemsPerSlot: 3, compresses: false }])('is read back with %j', (settings) => {
    const names = ['X', 'chr1', 'chr10', 'chr2', 'scaffold_7'];
    const all = Array.from({ length: 1500 }, (_, index) => [7 * index, 7 * index + 5, index / 4 - 9]);
    const text = names.flatMap((name) => all.map((item) => `${name}\t${item.join('\t')}\n`)).join('');
    const lengths = new Map(names.map((name) => [name, 20_000]));
    const file = converted(text, (input, out) => writeBigWig(input, out, lengths, settings));
    const read = JSON.parse(execFileSync(PYTHON, ['-c', READ_BIGWIG, file], { encoding: 'utf8' }));
    const expected = { length: 20_000, all, part: [[700, 705, 16]], max: 365.75 };
    expect(read).toEqual(Object.fromEntries(names.map((name) => [name, expected])));
  });
});

describe('bigBed', () => {
  it.each([
    ['d\t0\t1', 'no such chromosome'],
    ['c\t0\t101', 'The chromosome ends at 100'],
    ['c\t5\t1', 'The start is after the end'],
    ['c\t0\t1\nc\t0\t1\tname', 'the same number of columns'],
  ])('rejects %j', (text, reason) => {
    expect(() => converted(text, (input, out) => checkBigBedLines(input, out, LENGTHS))).toThrow(reason);
  });

  it.skipIf(lacks(PYTHON, '-c', 'import pyBigWig'))(
    'finds an interval that spans later blocks (needs pyBigWig)',
    () => {
      const starts = [1, 2, 3, 4, 5, 6, 7, 8];
      const text = ['c\t0\t100\tlong\t0.5\n', ...starts.map((start) => `c\t${start}\t${start + 2}\tshort\t1\n`)].join(
        '',
      );
      const ends = join(folder, 'ends');
      writeFileSync(ends, [...starts.map((start) => start + 2), 100].map((end) => `c\t${end}\n`).join(''));
      const settings = { blockSize: 2, itemsPerSlot: 2, compresses: true };
      const file = converted(text, (sorted, out) => writeBigBed({ sorted, ends }, out, LENGTHS, settings));
      expect(JSON.parse(execFileSync(PYTHON, ['-c', READ_BIGBED, file], { encoding: 'utf8' }))).toMatchObject({
        found: [[0, 100, 'long\t0.5']],
        header: { nBasesCovered: 100, minVal: 1, maxVal: 3, sumData: 116 },
        fields: expect.stringMatching(/string name;.*lstring field5;/s),
      });
    },
  );
});

it.skipIf(lacks('samtools', '--version'))('a compressed file can be indexed (needs samtools)', () => {
  const file = converted(`>a\n${'ACGT\n'.repeat(40_000)}>b\nGATTACA\n`, bgzip);
  expect(spawnSync('samtools', ['faidx', file, 'b:2-4'], { encoding: 'utf8' })).toMatchObject({
    stdout: '>b:2-4\nATT\n',
    stderr: '',
  });
});
