import { expect, it } from 'vitest';
import { parseChromosomeLengths, readFastaSequenceLengths } from '../../../../../node/data/datasets/genome-builds.js';

async function* pieces(text: string, size: number): AsyncIterable<Uint8Array> {
  for (let at = 0; at < text.length; at += size) yield Buffer.from(text.slice(at, at + size));
}

it('parses loosely formatted names and lengths, and skips invalid lines', () => {
  const text = 'chr1\t100\r\n chr 2  50 \n\nchr3\nchr4 many\n<b>chr5</b> 5\nchrM 0';
  expect(parseChromosomeLengths(text)).toEqual([
    { chrom: 'chr1', len: 100 },
    { chrom: 'chr 2', len: 50 },
    { chrom: 'chrM', len: 0 },
  ]);
});

it('counts the bases of each sequence for any chunk size', async () => {
  const text = '>one first\nACGT\nAC\n>two\r\nAC\r\nG\r\n>three\n\n>four\nACGTACGT';
  for (let size = 1; size <= text.length; size += 1) {
    expect(await readFastaSequenceLengths(pieces(text, size)), `in pieces of ${size}`).toEqual([
      { chrom: 'one', len: 6 },
      { chrom: 'two', len: 3 },
      { chrom: 'three', len: 0 },
      { chrom: 'four', len: 8 },
    ]);
  }
  expect(await readFastaSequenceLengths(pieces('no sequences\nhere\n', 5))).toEqual([]);
});
