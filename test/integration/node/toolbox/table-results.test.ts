/**
 * Where Galaxy's result is plainly wrong, a text or table tool gives the right one, or fails with the cause. Expected
 * values follow from what the numbers and texts mean. Tables are written and read as Latin-1, byte for byte.
 */
import { gunzipSync, gzipSync } from 'node:zlib';
import { beforeAll, describe, expect, it } from 'vitest';
import { detectColumnMetadata } from '../../../../node/formats/datatypes/columns.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox, runTool } from '../../../fixtures/node/toolbox/run-tool.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createTestToolbox([], true);
});

/** Expands the table notation used in this file, where `|` is a tab and `;` is a newline. */
const bytes = (table: string) => table.replaceAll('|', '\t').replaceAll(';', '\n');
const hda = (number: number) => ({ src: 'hda', id: fakeDatasetId(number) });
const DATASETS = { input: hda(1), input1: hda(1), in_file: hda(1), input2: hda(2) };
const SECOND = 'b;\xe4;';

/** Runs a tool on a table with the column types that an upload would guess, unless `metadata` has others. */
async function run(tool: string, inputs: JsonObject, table: string, metadata: JsonObject = {}) {
  const data = [table, SECOND].map(bytes).map((text) => {
    const guessed = detectColumnMetadata(text, false, { delimiter: '\t', comment: /^#/, header: 'perhaps' });
    return { text, extension: 'tabular', metadata: { ...guessed, ...metadata } };
  });
  const { outputs, ...result } = await runTool(toolbox, tool, { ...DATASETS, ...inputs }, data, undefined, 'latin1');
  return { ...result, output: Object.values(outputs)[0] };
}

type Case = [tool: string, inputs: JsonObject, table: string, expected: string, metadata?: JsonObject];

async function check(...[tool, inputs, table, expected, metadata]: Case) {
  expect(await run(tool, inputs, table, metadata)).toMatchObject({ exitCode: 0, stderr: '', output: bytes(expected) });
}

const ASCENDING = { order: 'ASC' };
const SAMPLED = { column_types: ['int', 'int'] };
const computed = (cond: string, more = {}) => ({ 'ops|expressions_0|cond': cond, ...more });
const SKIPPING = { 'error_handling|non_computable|action': '--skip-non-computable' };
const summed = (more = {}) => ({ operations: [{ optype: 'sum', opcol: 2, ...more }] });
const DOTTED = 'a|9|10;b|.|.;c|10|9;d|9.0|9;';
const P_VALUES = 'a|0.03;b|NA;c|0.5;';

describe('Sort', () => {
  it.each<Case>([
    ['sort1', ASCENDING, '0.03;5e-10;2.1E-4;0.5;1e-400;0;', '0;1e-400;5e-10;2.1E-4;0.03;0.5;'],
    ['sort1', {}, '+5;-Inf;1e2;Inf;99;-1e-3;', 'Inf;1e2;99;+5;-1e-3;-Inf;'],
    ['sort1', { column: 2, ...ASCENDING }, 'a|NA;b|1;c|;d|-1;e|.;@HD;', 'd|-1;@HD;b|1;a|NA;c|;e|.;'],
    ['sort1', { column: 2 }, 'a|#DIV/0!;b|1;c|-1;', 'b|1;c|-1;a|#DIV/0!;'],
    ['sort1', {}, '1.1.1.-;3.4.21.-;', '3.4.21.-;1.1.1.-;'],
    ['sort1', {}, 'NA;1;-1;', '1;-1;NA;'],
    ['sort1', ASCENDING, '30;2E13Rik;1e1\r;', '2E13Rik;1e1\r;30;'],
  ])('%s %j orders %j by value', check);
});

describe('Filter', () => {
  it.each<[cond: string, table: string, expected: string, metadata?: JsonObject]>([
    ["c2=='NA'", P_VALUES, 'b|NA;'],
    ["c2=='NA' or c2<0.05", P_VALUES, 'a|0.03;b|NA;'],
    ["c2!='NA'", 'a|1;b|NA;c|;', 'a|1;c|;'],
    ["c2=='9'", 'a|9;b|10;', 'a|9;'],
    ['c2<0.05 or c3<0.05', 'a|1|1;b|NA|0.01;c|0.01|NA;d|NA|1;', 'b|NA|0.01;c|0.01|NA;'],
    ['not (c2<0.05 or c3<0.05)', 'a|1|1;b|NA|0.01;d|NA|1;', 'a|1|1;'],
    ['c2>c3', DOTTED, 'c|10|9;'],
    ['c2>=c3', DOTTED, 'c|10|9;d|9.0|9;'],
    ['c2==c3', DOTTED, 'b|.|.;d|9.0|9;'],
    ['c2==9', DOTTED, 'a|9|10;d|9.0|9;'],
    ['c2!=9', DOTTED, 'b|.|.;c|10|9;'],
    ["c2 in (10, '.')", DOTTED, 'b|.|.;c|10|9;'],
    ['c2*2==18', DOTTED, 'a|9|10;d|9.0|9;'],
    ['c2+c3>c3+c3', DOTTED, 'c|10|9;'],
    ['max(c2, c3)==c2', DOTTED, 'c|10|9;d|9.0|9;'],
    ['any(x==10 for x in [c2, c3])', DOTTED, 'a|9|10;c|10|9;'],
    ["(c2 if c1=='a' else c3)==9", DOTTED, 'a|9|10;c|10|9;d|9.0|9;'],
    ["c1 in list('12')", '1;2;3;X;', '1;2;'],
    ['c1>c2', 'b|a;10|9;9|10;x|7;c|d;e|f;g|h;', 'b|a;10|9;x|7;'],
    ['c1==c2', 'a|a;007|7;b|c;d|e;', 'a|a;'],
    ['c1==12', 'a;1_2;12;', '12;'],
    ["c1+c2=='12'", '1|2;1|2;', '1|2;1|2;'],
    ["c2==c1.split('_')[1]", 'a_1|1;a_2|3;', 'a_1|1;'],
    ['c1!=1', '1|1;2|1;X|1;', '2|1;X|1;', SAMPLED],
    ['c2<0.05', '', ''],
    ['c2<0.05', 'gene|padj;', ''],
    ['c2<0.05', '#gene|padj;;', ''],
    ['c5>30', '@HD|VN:1.6;@SQ|SN:a|LN:9;', ''],
    ['c2<0.001', P_VALUES, ''],
  ])('keeps the lines with %s of %j', (cond, table, expected, metadata) =>
    check('Filter1', { cond }, table, expected, metadata),
  );
});

describe('Compute', () => {
  const wide = `${Array.from({ length: 300 }, (_, index) => index + 1).join('|')}`;

  it.each<Case>([
    ['Add_a_column1', computed('c2+c3', SKIPPING), DOTTED, 'a|9|10|19;c|10|9|19;d|9.0|9|18.0;'],
    ['Add_a_column1', computed('c2*2', SKIPPING), 'a|9;b|.;', 'a|9|18;'],
    ['Add_a_column1', computed("0 if c2=='NA' else c2*2"), P_VALUES, 'a|0.03|0.06;b|NA|0;c|0.5|1.0;'],
    ['Add_a_column1', computed('c3+1'), 'a|1|1;b|NA|2;', 'a|1|1|2;b|NA|2|3;'],
    ['Add_a_column1', computed('c1+c2'), 'A|C;1|2;G|;T|T;', 'A|C|AC;1|2|12;G||G;T|T|TT;'],
    ['Add_a_column1', computed("c1+':'+c2"), 'a|007;b|.;', 'a|007|a:007;b|.|b:.;'],
    ['Add_a_column1', computed('c1'), '007;.;', '007|007;.|.;'],
    ['Add_a_column1', computed('c2[1]'), 'a|1,2,;b|3,4,;', 'a|1,2,|2;b|3,4,|4;'],
    ['Add_a_column1', computed('c2+c300'), `${wide};`, `${wide}|302;`, SAMPLED],
    ['Add_a_column1', computed('c1+c2'), '1|2;', '1|2|3;', { columns: 0, column_types: [] }],
  ])('%s %j does not depend on guessed types', check);
});

describe('the tools that split lines', () => {
  it.each<Case>([
    ['Cut1', { columnList: 'c3,c2', delimiter: 'C' }, 'a,"b, ""c""",5;"",x"y,6;', '5|b, "c";6|x"y;'],
    ['Cut1', { columnList: 'c2,c8' }, 'a|b;', 'b|.;'],
    ['Cut1', { columnList: 'c5' }, '#c;', ''],
    ['Convert characters1', { convert_from: 'C' }, 'a,"b, c",5;', 'a|"b, c"|5;'],
    ['ChangeCase', { cols: 'c1' }, 'a|b||;', 'A|b||;'],
    ['Count1', { column: 2 }, 'a|x;b;c|;', '2|;1|x;'],
    ['Count1', { column: 1, delim: 'Sp' }, 'a|b;a  c;', '2|a;'],
    ['Grouping1', summed(), 'a|1;a|2;|;|;', 'a|3;'],
    ['wc_gnu', { options: 'lines', include_header: false }, 'a;b', '2;'],
  ])('%s %j keeps the cells of %j', check);

  it.each<Case>([
    ['Cut1', { columnList: 'c2,c1' }, 'a|b\r;', 'b|a;'],
    ['addValue', {}, 'a\r;', 'a|1;'],
    ['Paste1', {}, 'a\r;c\r;', 'a|b;c|\xe4;'],
    ['comp1', { field1: 2 }, 'a|b\r;c|d\r;', 'a|b;'],
    ['Count1', { column: 1 }, 'a\r;a', '2|a;'],
    ['datamash_transpose', {}, 'a|b\r;c|d\r;', 'a|c;b|d;'],
    ['Grep1', { pattern: '^a$' }, 'a\r;ab\r;', 'a\r;'],
    ['Grep1', { pattern: '\\r$' }, 'a\r;b;', 'a\r;'],
  ])('%s %j takes the CR in %j as part of the line ending', check);
});

describe('text in Latin-1', () => {
  const LINES = 'h;chr1|Malm\xf6|PASS;chr1|Malm\xc3\xb6|PASS;chr2|x|PASS;';
  const [, LATIN1, UTF8, ASCII] = LINES.split(/(?<=;)/);

  it.each<Case>([
    ['Grep1', { pattern: '^chr1.*PASS' }, LINES, `${LATIN1}${UTF8}`],
    ['Grep1', { pattern: 'Malmö', keep_header: true }, LINES, `h;${LATIN1}${UTF8}`],
    ['Grep1', { pattern: '^chr1.*PASS', invert: '-v' }, LINES, `h;${ASCII}`],
    ['Filter1', { cond: "c2=='Malmö'" }, LINES, `${LATIN1}${UTF8}`],
    ['Add_a_column1', computed('c1.upper()'), '\xe4;\xc3\xa4;', '\xe4|\xc4;\xc3\xa4|\xc3\x84;'],
    ['Convert characters1', {}, 'a\x85b \xe4;', 'a\x85b|\xe4;'],
    ['wc_gnu', { include_header: false }, '\xe4 b\xf6;', '1|2|5;'],
    ['comp1', {}, '\xe4;\xf6;', '\xe4;'],
  ])('%s %j loses and alters nothing', check);
});

describe('keys that look alike', () => {
  // The second table has "b" and a Latin-1 "ä". These are "ä" in UTF-8, as one character and as two.
  const [COMPOSED, DECOMPOSED] = ['\xc3\xa4', 'a\xcc\x88'];
  const KEYS = `x|1;${COMPOSED}|2; b |3;${DECOMPOSED}|4;`;
  const FIRST = { field1: 1, field2: 1 };

  it.each<Case>([
    ['join1', FIRST, KEYS, `${COMPOSED}|2|${COMPOSED}; b |3|b;${DECOMPOSED}|4|${COMPOSED};`],
    ['comp1', FIRST, KEYS, ` b |3;${DECOMPOSED}|4;${COMPOSED}|2;`],
    ['comp1', { ...FIRST, mode: 'V' }, `${KEYS}y;`, 'x|1;y|;'],
    ['Grouping1', summed(), `${KEYS}b\xc2\xa0|5;`, `b|8;x|1;${COMPOSED}|6;`],
    ['Grouping1', summed(), '\x8a |1;\x8a|2;', '\x8a|3;'],
    ['Filter1', { cond: "c1=='Š'" }, '\x8a;S;', '\x8a;'],
    ['Add_a_column1', computed('c1.lower()'), '\x8a;', '\x8a|\x9a;'],
  ])('%s %j matches them in %j', check);
});

it.each<Case>([
  ['Paste1', {}, '|;y|2;', '||b;y|2|\xe4;'],
  ['Paste1', {}, 'x;;y;', 'x|b;|\xe4;y|;'],
  ['Paste1', {}, 'x|1;y|2;|;', 'x|1|b;y|2|\xe4;||;'],
])('%s %j keeps each row of %j in its place', check);

it('Paste fails if one table is longer by just its empty rows', async () => {
  const stderr = expect.stringContaining('The first dataset has empty rows, such as line 2');
  expect(await run('Paste1', {}, 'x|1;|;y|2;')).toMatchObject({ exitCode: 1, stderr });
});

it.each([
  ['1 200', 'separators between thousands'],
  ['1\xe2\x80\xaf200,5', 'separators between thousands'],
  ["1'200", 'separators between thousands'],
  ['1.200.000', 'separators between thousands'],
  ['\xe2\x88\x921.5', 'a typographic minus sign'],
  ['\x961.5', 'a typographic minus sign'],
  ['1e\xe2\x88\x925', 'a typographic minus sign'],
  ['(1.5)', 'brackets or a final minus sign'],
  ['1.5-', 'brackets or a final minus sign'],
  ['\xef\xbc\x92', 'full-width characters'],
])('neither cuts, skips nor replaces the number %j', async (cell, feature) => {
  const tools = {
    sort1: { column: 2 },
    Filter1: { cond: 'c2>0' },
    Summary_Statistics1: { cond: 'c2' },
    Grouping1: summed({ opdefault: 0 }),
  };
  for (const [tool, inputs] of Object.entries(tools)) {
    const { exitCode, stderr } = await run(tool, inputs, `a|1;a|${cell};`);
    expect([tool, exitCode, stderr]).toEqual([tool, 1, expect.stringContaining(`because it has ${feature}.`)]);
  }
});

it.each<Case>([
  ['Filter1', { cond: 'c2<0.05', header_lines: 1 }, 'g|p;a|NA;b|NA;', 'any line. Correct it or the data. See line #2'],
  ['Filter1', { cond: 'c2<0.05' }, 'g|p;a|5%;', '"5%" is not a number'],
  [
    'Filter1',
    { cond: 'c2<0.05' },
    'a|0;b|0,001;',
    'Line 2: "0,001" in column 2 is not a number, because it has a comma',
  ],
  ['Filter1', { cond: "c1=='a' and c2<5" }, 'a|1%;b|2%;', 'No line has a number in column 2'],
  ['Filter1', { cond: "c2<'0.05'" }, 'a|1e-9;b|0.5;', 'could not be tested on any line'],
  ['Add_a_column1', computed('c2+c3'), DOTTED, 'line #2, "b\t.\t.": "." is not a number'],
  ['Add_a_column1', computed('c2*2'), 'a|1,5;b|2,5;', '"1,5" is not a number'],
  ['Add_a_column1', computed('c1+c2'), 'x|y;1|2;', 'If this line is a header'],
  ['Summary_Statistics1', { cond: 'c1' }, '1;1,5;', 'Line 2: "1,5" in column 1'],
  ['sort1', {}, '1;1,234.5;', '"1,234.5" in column 1'],
  ['Grouping1', summed(), 'b|1;;a|x;', "Line 3: Cannot calculate: non float value 'x'"],
  ['Grouping1', summed(), 'b|1;a;', 'Line 2: "a" has no column 2'],
  ['Grouping1', summed({ opdefault: 0 }), 'a|1;a|1,5;', 'Line 2: "1,5" in column 2'],
  ['Cut1', { columnList: 'c1,c4' }, '#a|b;a b;;', 'No line has 2 columns that are delimited by tabs'],
  ['Cut1', { columnList: 'c3-c4' }, 'a|b;', 'No line has 3 columns'],
  ['Cut1', { columnList: 'c1,2' }, 'a|b;', '"2" names no column'],
  ['Cut1', { columnList: 'c1,c3-c2' }, 'a|b|c;', '"c3-c2" names no column'],
  ['Cut1', { delimiter: 'C' }, 'a,"b;c",d;', 'A quoted field in line 1 does not end there'],
  ['ChangeCase', { cols: 'c3' }, 'a|b;', 'No line has 3 columns'],
  ['Count1', { column: 2, delim: 'P' }, 'a|b;', 'delimited by pipes'],
])('%s %j fails on %j with the cause', async (tool, inputs, table, cause) => {
  expect(await run(tool, inputs, table)).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(cause) });
});

describe.each(['cat', 'cat1'])('Concatenate (%s)', (tool) => {
  const packed = (text: string) => ({ text: gzipSync(text).toString('latin1'), extension: 'fasta.gz' });
  const plain = (text: string, extension = 'fasta') => ({ text, extension });
  const concatenate = (...data: { text: string; extension: string }[]) => {
    const queries = data.slice(1).map((_, index) => ({ input2: hda(index + 2) }));
    return runTool(toolbox, tool, { input1: hda(1), queries }, data, undefined, 'latin1');
  };

  it('ends a last line before the next dataset, and only then', async () => {
    const { outputs } = await concatenate(plain('>a\nT'), plain(''), packed('>b\nG'), plain('>c\nA\n'), plain('>d\nC'));
    expect(outputs.out_file1).toBe('>a\nT\n>b\nG\n>c\nA\n>d\nC');
  });

  it('does so between gzip members', async () => {
    const { outputs } = await concatenate(packed('>a\nT'), plain('>b\nG'), packed('>c\nA\n'), packed('>d\nC\n'));
    expect(gunzipSync(Buffer.from(outputs.out_file1 ?? '', 'latin1')).toString()).toBe('>a\nT\n>b\nG\n>c\nA\n>d\nC\n');
  });

  it('does not decompress a dataset that is known to end with a newline', async () => {
    const unread = { ...packed('>a\nT'), metadata: { ends_with_newline: true } };
    expect((await concatenate(unread, packed('>b\n'))).outputs.out_file1).toBe(unread.text + packed('>b\n').text);
  });

  it('adds nothing to binary data', async () => {
    expect((await concatenate(plain('ab', 'binary'), plain('c', 'binary'))).outputs.out_file1).toBe('abc');
  });

  it('fails if a member is cut short, which would hide the next', async () => {
    const cut = { ...packed(''), text: packed('>a\nT\n').text.slice(0, -9) };
    expect(await concatenate(cut, packed('>b\nG\n'))).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('unexpected end of file'),
    });
  });
});
