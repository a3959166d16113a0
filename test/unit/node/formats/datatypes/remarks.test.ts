import { describe, expect, it } from 'vitest';
import { getTruncationWarnings, getUploadWarnings } from '../../../../../node/formats/datatypes/upload-warnings.js';

const remarks = (text: string, extension: string, name = 'table.tsv') =>
  getUploadWarnings({ text, truncated: false, extension, name }).join('\n');
const ROWS = 'MYC\t1.5\nTP53\t2\nKRAS\t3\nEGFR\t4\n';

describe('of an uploaded text is said', () => {
  it.each<[what: string, extension: string, text: string, said: string]>([
    ['a separator that no tool reads', 'txt', 'a;b\n1;2\n3;4\n', '2 columns are separated by semicolons'],
    ['a line that is no row', 'txt', `Plate 7\ngene\tscore\n${ROWS}`, 'not line 1 ("Plate 7")'],
    ['a row of units', 'tabular', `gene\tscore\n\tmg/l\n${ROWS}`, 'Column 2 ("score") is taken for text'],
    ['a decimal comma', 'tabular', `gene\tscore\n${ROWS}ALK\t1,5\n`, 'numbers with a comma, as "1,5" in row 6'],
    ['quotes around every field', 'tabular', '"gene"\t"score"\n"MYC"\t"1"\n', 'fields are in quotes'],
    ['an error of a spreadsheet', 'csv', 'gene,score\na,1\nb,2\nc,#N/A\n', 'because of "#N/A" in row 4'],
    ['semicolons in a CSV', 'csv', 'gene;score\na;1\nb;2\n', 'separated by semicolons'],
    ['a title above two columns', 'txt', 'Plate 7\ngene,score\nMYC,1.5\nTP53,2\n', 'not line 1 ("Plate 7")'],
    ['commas between words alone', 'txt', 'a,b\nc,d\ne,f\n,\n', 'change its datatype to csv'],
    ['blanks between columns', 'txt', 'track name=x\nchr1 10 20 a\nchr2  5 9 b\n', '4 columns are separated by blanks'],
    ['a row of totals', 'tabular', `gene\tscore\n${ROWS}Total\t10.5\n`, 'Row 6 holds a total'],
  ])('%s', (_what, extension, text, said) => {
    expect(remarks(text, extension)).toContain(said);
  });

  it.each<[extension: string, text: string]>([
    ['tabular', `gene\tscore\n${ROWS}`],
    ['tabular', `gene\tscore\n${ROWS}ALK\tNA\n`],
    ['tabular', `chr\tn\n${['1', '2', '3', 'X', 'X', 'X', 'Y'].map((name) => `${name}\t1\n`).join('')}`],
    ['txt', 'Dear Ann,\nhere we are, at last, again.\nAll is well.\n'],
    ['txt', 'one\ntwo\nthree\n'],
    ['txt', 'Roses are red,\nviolets, too,\nand so on,\nas ever.\n'],
    ['json', '{"a": 1}\n'],
  ])('nothing where nothing is odd (example %#)', (extension, text) => {
    expect(remarks(text, extension)).toBe('');
  });
});

it('a text that ends within a record may have been cut off', () => {
  const reads = '@a\nACGT\n+\nIIII\n@b\nACGT\n+\nIIII\n';
  expect(getTruncationWarnings(reads, 'reads', false)).toEqual([]);
  for (const missing of [3, 7, 9]) {
    expect(getTruncationWarnings(`${reads.slice(0, -missing)}\n`, 'reads', true), `${missing}`).toEqual([
      expect.stringContaining('The last read is incomplete'),
    ]);
  }
  const table = 'chr1\t1\t2\nchr2\t3\n';
  expect(getTruncationWarnings(table, 'table', true)).toEqual([expect.stringContaining('only 2 of 3 columns')]);
  expect(getTruncationWarnings(table, 'table', false)).toEqual([]);
});
