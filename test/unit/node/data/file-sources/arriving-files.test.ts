import { expect, it } from 'vitest';
import { isArrivingName } from '../../../../../node/data/file-sources/arriving-files.js';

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
