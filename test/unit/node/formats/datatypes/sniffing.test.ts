/** Tests datatype sniffing on small samples, and that every detectable datatype is registered. */
import { expect, test } from 'vitest';
import { DATATYPE_TABLE } from '../../../../../node/formats/datatypes/datatypes-table.js';
import { GALAXY_SNIFF_ORDER } from '../../../../../node/formats/datatypes/sniffing/order.js';
import { SNIFF_OVERRIDES } from '../../../../../node/formats/datatypes/sniffing/overrides.js';
import { SniffedFileSample } from '../../../../../node/formats/datatypes/sniffing/sample.js';
import { isKeptCompressed, sniffSample } from '../../../../../node/formats/datatypes/sniffing/sniff-sample.js';

test.each([
  ['interval', '#chrom\tstart\tend\tname\tstrand\nchr1\t10\t20\ta\t+\nchr1\t30\t40\tb\t-\n'],
  ['sam', '@CO\tmade by hand\n@HD\tVN:1.6\n@SQ\tSN:chr1\tLN:100\nr\t0\tchr1\t1\t9\t4M\t*\t0\t0\tACGT\tIIII\n'],
  ['wig', 'track type=wiggle_0\nvariableStep chrom=chr1\n10 1.5\n'],
  ['fastqcssanger', '@r\nT0120\n+\n!!!!!\n'],
  ['mtx', '%%MatrixMarket matrix coordinate integer general\n2 2 1\n1 1 3\n'],
  ['txt', '7157\n4609\n3845\n1956\n'],
  ['txt', 'reads\n42\n'],
  ['txt', 'a\n1\n3\n'],
  ['txt', '0\n0\n'],
  ['txt', '1\n5\n'],
  ['mothur.map', '4\n3\n2\n1\n0\n'],
  ['xyz', '1\nwater\nO 0.0 0.0 0.0\n'],
  ['wig', 'fixedStep chrom=chr1 start=1 step=1\n1\n2\n'],
  ['csv', 'gene,score,n\nMYC,1.5,2\nTP53,2,3\n,,\n,,\n'],
  ['csv', 'gene,score\n,mg/l\nMYC,1.5\nTP53,2\nKRAS,3\n'],
  ['csv', 'gene,score\n  \nMYC,1.5\nTP53,2\n'],
  ['tabular', 'gene\tscore\n   \nMYC\t1.5\nTP53\t2\n'],
  ['bed', 'chr1\t1\t2\n  \nchr1\t5\t9\n'],
  ['bed', 'track name=a color=0,0,255 visibility=2\nchr1\t1\t2\n'],
  ['bed', 'chr1\t1e+05\t100001\n\t\t\n'],
  ['interval', 'track type=narrowPeak\nchr1\t1\t9\tp\t2500\t.\t5.1\t9.2\t8.1\t5\n\n'],
  ['fasta', '>empty\n>one\nACGT\n'],
  ['fastqsanger', `@hifi\nACGT\n+\n~~~~\n`],
])('%s', (extension, text) => {
  const bytes = Buffer.from(text);
  expect(sniffSample(new SniffedFileSample({ bytes, truncated: false, size: bytes.length }))).toBe(extension);
});

test('every detectable datatype is in the registry', () => {
  const known = new Set(DATATYPE_TABLE.map(({ extension }) => extension));
  const found = [...GALAXY_SNIFF_ORDER, ...SNIFF_OVERRIDES.map(({ rule }) => rule)].flatMap(
    ([extension, , , packings = '']) => [
      extension,
      ...packings.split(' ').flatMap((packing) => (packing === '' ? [] : [`${extension}.${packing}`])),
    ],
  );
  expect(found.filter((extension) => !known.has(extension))).toEqual([]);
});

test('reads stay compressed, interval files do not', () => {
  expect(['fastqsanger.gz', 'bam', 'bed.gz', 'gz'].map(isKeptCompressed)).toEqual([true, true, false, false]);
});
