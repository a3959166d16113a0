import { expect, it } from 'vitest';
import { isArrivingFile, isArrivingName } from '../../../../../node/data/file-sources/arriving-files.js';

it.each([
  '.in.reads.fastq.',
  'reads.fastq.filepart',
  '.reads.fastq.gz.x7Kq2B',
  'reads.fastq.1f3a9c0e.partial',
  'reads.fastq.ocTransferId1234.part',
])('takes %s for an unfinished upload', (name) => {
  expect(isArrivingName(name)).toBe(true);
});

it.each(['genes.part', 'genome.partial', 'signal.bigWig', '._signal.bigWig', '.profile.backup', '.in.txt'])(
  'takes %s for an ordinary file',
  (name) => {
    expect(isArrivingName(name)).toBe(false);
  },
);

it.each([
  ['an hour ago', Date.UTC(2026, 0, 9, 23), true],
  ['in the future', Date.UTC(2026, 0, 12), true],
  ['at an unknown time', 0, true],
  ['two days ago', Date.UTC(2026, 0, 8), false],
])('a file with a temporary name that was modified %s is judged by that time', (_, modifiedAt, isArriving) => {
  expect(isArrivingFile('sample.assembly.partial', modifiedAt, Date.UTC(2026, 0, 10))).toBe(isArriving);
});
