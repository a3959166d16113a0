import { describe, expect, it } from 'vitest';
import { getTruncationWarnings, getUploadWarnings } from '../../../../../node/formats/datatypes/upload-warnings.js';

const getWarnings = (text: string, extension: string, name = 'table.tsv') =>
  getUploadWarnings({ text, truncated: false, extension, name }).join('\n');
const ROWS = 'MYC\t1.5\nTP53\t2\nKRAS\t3\nEGFR\t4\n';

describe('upload warnings report', () => {
  it.each<[what: string, extension: string, text: string, expected: string]>([
    ['a separator that no tool reads', 'txt', 'a;b\n1;2\n3;4\n', '2 columns are separated by semicolons'],
    ['a line that is not a table row', 'txt', `Plate 7\ngene\tscore\n${ROWS}`, 'line 1 ("Plate 7") does not'],
    ['a row of units', 'tabular', `gene\tscore\n\tmg/l\n${ROWS}`, 'Column 2 ("score") is treated as text'],
    ['a thousands separator', 'tabular', `gene\tscore\n${ROWS}ALK\t3,400\n`, 'If the commas separate thousands'],
    ['counts without a header', 'tabular', 'a\t120\nb\t3,400\nc\t55\n', 'Column 2 has numbers with commas'],
    ['an undoubted decimal comma', 'tabular', `gene\tscore\nRET\t3,400\n${ROWS}ALK\t0,125\n`, 'has decimal commas'],
    ['a decimal comma', 'tabular', `gene\tscore\n${ROWS}ALK\t1,5\n`, 'decimal commas, such as "1,5" in row 6'],
    ['quotes around every field', 'tabular', '"gene"\t"score"\n"MYC"\t"1"\n', 'has quotes around its cells'],
    ['an error of a spreadsheet', 'csv', 'gene,score\na,1\nb,2\nc,#N/A\n', 'because of "#N/A" in row 4'],
    ['semicolons in a CSV', 'csv', 'gene;score\na;1\nb;2\n', 'has semicolons between its columns'],
    ['a title above two columns', 'txt', 'Plate 7\ngene,score\nMYC,1.5\nTP53,2\n', 'line 1 ("Plate 7") does not'],
    ['commas between words alone', 'txt', 'a,b\nc,d\ne,f\n,\n', 'change its datatype to csv'],
    ['spaces between columns', 'txt', 'track name=x\nchr1 10 20 a\nchr2  5 9 b\n', '4 columns are separated by spaces'],
    ['a title from a spreadsheet', 'csv', 'Plate 7,,\ngene,n,p\nMYC,1,2\n', 'Row 1 ("Plate 7") has only one column'],
    ['a row of totals', 'tabular', `gene\tscore\n${ROWS}Total\t10.5\n`, 'Row 6 contains a total'],
  ])('%s', (_what, extension, text, expected) => {
    expect(getWarnings(text, extension)).toContain(expected);
  });

  it.each<[extension: string, text: string]>([
    ['tabular', `gene\tscore\n${ROWS}`],
    ['tabular', `gene\tscore\n${ROWS}ALK\tNA\n`],
    ['tabular', `chr\tn\n${['1', '2', '3', 'X', 'X', 'X', 'Y'].map((name) => `${name}\t1\n`).join('')}`],
    ['txt', 'Dear Ann,\nhere we are, at last, again.\nAll is well.\n'],
    ['txt', 'one\ntwo\nthree\n'],
    ['txt', 'Roses are red,\nviolets, too,\nand so on,\nas ever.\n'],
    ['json', '{"a": 1}\n'],
  ])('nothing for a well-formed file (example %#)', (extension, text) => {
    expect(getWarnings(text, extension)).toBe('');
  });
});

it('warns of truncation when a file ends inside a record', () => {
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
