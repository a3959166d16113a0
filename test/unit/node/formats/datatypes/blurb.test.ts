/** Tests the summaries of datasets. The expected texts follow `set_peek` of Galaxy's datatypes. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { correctBlurb } from '../../../../../node/formats/datatypes/blurb.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';

const folder = mkdtempSync(join(tmpdir(), 'galaxy-blurb-'));
const datatypes = createDatatypes();
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const VCF = '##fileformat=VCFv4.2;##x;#CHROM|POS|ID|REF|ALT|QUAL|FILTER|INFO;c|5|.|A|T|9|.|.;c|7|.|G|C|9|.|.';

it.each([
  ['vcf', VCF, '2 lines 8 columns, 3 comments', '5 lines, 3 comments'],
  ['sam', '@HD|VN:1.6;r|0|c|1|60|4M|*|0|0|ACGT|IIII', '1 line 12 columns, 1 comments', '2 lines, 1 comments'],
  ['gff3', '##gff-version 3;c|s|gene|1|9|.|+|.|ID=a', '1 line 9 columns, 1 comments', '2 lines, 1 comments'],
  ['csv', 'a,b;1,2;3,4', '2 lines 2 columns, 1 comments', '3 lines'],
  ['tabular', 'a;b', '2 lines 1 columns', '2 lines'],
  ['bed', 'track name=a;c|1|2', '1 region 3 columns, 1 comments', '2 regions'],
  ['bed6', '#a;c|1|2|n|0|+', '1 region 6 columns, 1 comments', '2 lines, 1 comments'],
  ['txt', '# a;;b', '1 line', '3 lines'],
  ['maf', '##maf version=1;a score=1;s hg.c 0 1 + 9 A', '1 block', '3 lines'],
  ['smi', 'CC|ethane;C|methane', '2 molecules', '2 lines'],
  ['phyloxml', '<phyloxml/>', 'XML data', '1 line'],
])('summarises %s, also if 0.4.0 stored it', async (extension, rows, blurb, stored) => {
  const file = join(folder, extension);
  writeFileSync(file, `${rows.replaceAll('|', '\t').replaceAll(';', '\n')}\n`);
  const seen = await datatypes.inspect(file, extension);
  expect([seen.blurb, correctBlurb(seen), correctBlurb({ ...seen, blurb: stored })]).toEqual([blurb, blurb, blurb]);
});

it.each([
  ['a CSV file of 0.3.0', 'csv', '3 lines', { data_lines: 3, comment_lines: 0 }, '2 lines 3 columns, 1 comments'],
  [
    'a track that Galaxy counted',
    'bed',
    '1 region',
    { data_lines: 1, comment_lines: 1 },
    '1 region 3 columns, 1 comments',
  ],
  ['a table without counts', 'tabular', '3 lines', {}, '3 lines'],
  ['an estimate', 'tabular', '~1,000 lines', { data_lines: 5 }, '~1,000 lines'],
])('corrects %s no further than its metadata allows', (_, extension, blurb, counts, right) => {
  const peek = 'track name=a\nc\t1\t2';
  expect(correctBlurb({ extension, blurb, peek, metadata: { columns: 3, ...counts } })).toBe(right);
});
