/** Expected values follow Galaxy's scripts, except in the cases that docs/tools/bundled-tools.md lists as different. */
import { readFileSync, writeFileSync } from 'node:fs';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { asLoadedTool } from '../../../../node/toolbox/loaded.js';
import {
  migrateLegacyToolJobParameters,
  migrateLegacyToolOutputName,
  migrateParameterPath,
} from '../../../../node/toolbox/parameters/former.js';
import { type JoinToolParameters, runJoinTool } from '../../../../node/toolbox/table-program/join.js';
import { LineWriter } from '../../../../node/toolbox/table-program/lines.js';
import { TableWorkspace } from '../../../../node/toolbox/table-program/workspace.js';
import type { Tool, Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { fakeContext, fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox, runTool, temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createTestToolbox([], true);
});

/** Expands the table notation used in this file, where `|` is a tab and `;` is a newline. */
const bytes = (table: string) => table.replaceAll('|', '\t').replaceAll(';', '\n');
const hda = (number: number) => ({ src: 'hda', id: fakeDatasetId(number) });
const DATASETS = { input: hda(1), input1: hda(1), input2: hda(2) };
const NUMBERS = 'b|1|0.5;a|2|1.5;b|3000000|2.5;a|1234567|3.5;c|5|2.5;a|2|0.25;B|7|1;';
const SECOND = '#id|w|x;a|p|;a|q|r;|s|t;';
const toolOf = (name: string) => asLoadedTool(toolbox.tool(name) as Tool);

function run(tool: string, inputs: JsonObject, table: string) {
  const metadata = { columns: 3, column_types: ['str', 'int', 'float'] };
  const data = [table, SECOND].map((one) => ({ text: bytes(one), extension: 'tabular', metadata }));
  return runTool(toolbox, tool, { ...DATASETS, ...inputs }, data);
}

type Case = [tool: string, inputs: JsonObject, table: string, expected: string];

async function check(...[tool, inputs, table, expected]: Case) {
  const result = await run(tool, inputs, table);
  expect(result).toMatchObject({ exitCode: 0, stderr: '', outputs: { out_file1: bytes(expected) } });
}

const grouped = (optype: string, opcol: number, more = {}) => ({ operations: [{ optype, opcol, ...more }] });
const computed = (cond: string, more = {}) => ({ 'ops|expressions_0|cond': cond, ...more });
const onError = (action: string) => computed('1/c2', { 'error_handling|non_computable|action': action });
const filling = (more: JsonObject) => ({
  unmatched: '-u',
  fill_empty_columns: { fill_empty_columns_switch: 'fill_empty', ...more },
});
const seeded = (lines: number) => ({
  num_lines: lines,
  seed_source: { seed_source_selector: 'set_seed', seed: 'a long seed' },
});
const numbered = (length: number) => Array.from({ length }, (_, index) => `${index};`).join('');

describe('text and table tools', () => {
  it.each<Case>([
    ['Filter1', { cond: 'round(c3)==2' }, NUMBERS, 'a|2|1.5;b|3000000|2.5;c|5|2.5;'],
    ['Filter1', { cond: "int(c1.split('..')[0]) __gt__ 100" }, '5..90;150..300;x;', '150..300;'],
    ['Filter1', { cond: 'c3!=1', header_lines: 1 }, 'h;a|1|NA;#c;b|1|;c|1|2\r;d;', 'h;c|1|2;'],
    ['Filter1', { cond: 'max(c2,c3)>30' }, 'a|60|nan;b|1|2;', 'a|60|nan;'],
    ['sort1', { style: 'alpha', order: 'ASC' }, 'B;#c;;a;C;', '#c;a;B;C;'],
    ['sort1', { column: 2 }, 'b|3;c|9;a|3;', 'c|9;a|3;b|3;'],
    ['sort1', { style: 'gennum', order: 'ASC' }, '2;1e-400;#c;1e-500;', '#c;1e-500;1e-400;2;'],
    ['sort1', { style: 'alpha', column_set: [{ other_column: 2 }] }, 'a|9;b|1;a|10;', 'b|1;a|10;a|9;'],
    ['Grouping1', {}, NUMBERS, 'B;a;b;c;'],
    ['Grouping1', { ignorecase: true, ...grouped('length', 1) }, NUMBERS, 'a|3;b|3;c|1;'],
    ['Grouping1', grouped('std', 3), NUMBERS, 'B|0;a|1.33853;b|1;c|0;'],
    ['Grouping1', grouped('mean', 3, { opround: 'yes' }), NUMBERS, 'B|1;a|2;b|2;c|2;'],
    ['Grouping1', grouped('mode', 2), NUMBERS, 'B|7;a|2;b|1,3000000;c|5;'],
    ['Grouping1', grouped('cat', 2), NUMBERS, 'B|7;a|1234567,2,2;b|1,3000000;c|5;'],
    ['Grouping1', grouped('mean', 2, { opdefault: 0 }), 'a|NA;a|4;', 'a|2;'],
    ['join1', { header: '-H', partial: '-p' }, 'h;z;|1;a;', 'h|id|w|x;|1;a|a|p|;a|a|q|r;'],
    ['join1', filling({ fill_columns_by: 'fill_all' }), 'a||1;z;', 'a|.|1|a|p|.;a|.|1|a|q|r;z|.|.|.|.|.;'],
    [
      'join1',
      filling({
        do_fill_empty_columns: {
          column_fill_type: 'fill_value_by_column',
          column_fill2: [{ column_number2: 2, fill_value2: '<0' }],
        },
      }),
      'z;',
      'z||||<0|;',
    ],
    ['comp1', { mode: 'V' }, 'k|1;a|2;K|3;', 'K|3;k|1;'],
    ['Cut1', { columnList: 'c2,c3' }, 'a||c;a|b|;;#c;', '|c;b|.;.|.;'],
    ['Grep1', { pattern: '(?i)^chr[\\dX]\\t' }, 'CHR1|a;chr10|b;chrX|c;', 'CHR1|a;chrX|c;'],
    ['Count1', { column: '2,1', sorting: 'largest' }, 'a |x;#c;a|x ;b|y;', '2|a|x;1|b|y;1|#c;'],
    ['mergeCols1', { col2: 2, columns: [{ datacol: 3 }] }, '#c;;a|1|2;', 'a|1|2|a12;'],
    ['ChangeCase', { delimiter: 'SPACE' }, ' a  b ;über x;', '|A|b;üBER|X;'],
    ['trimmer', { start: 2 }, 'Äpfel;;ab;', 'pfel;b;'],
    ['addValue', { exp: '009', iterate: 'yes' }, 'a;b;', 'a|009;b|010;'],
    ['Convert characters1', {}, ' a\u00a0b\r;', 'a|b;'],
    ['random_lines1', seeded(3), numbered(10), '1;2;4;'],
    ['random_lines1', seeded(3), numbered(500), '66;137;228;'],
    ['random_lines1', seeded(6), numbered(10), '3;4;6;7;8;9;'],
    ['Add_a_column1', computed('[c2*2, c2/5, c1*2, c3>1]'), '#c;é|5|1.50;', 'é|5|1.50|10,1.0,éé,True;'],
    [
      'Add_a_column1',
      computed('[10**-c2, log(c3), log10(c3), 99*10**20/7]'),
      'a|5|3;',
      'a|5|3|1e-05,1.0986122886681098,0.47712125471966244,1.4142857142857142e+21;',
    ],
    ['Add_a_column1', computed('c3', { avoid_scientific_notation: true }), 'a|1|1e-7;', 'a|1|1e-7|0.0000001;'],
    ['Add_a_column1', computed('c2+c3', { 'error_handling|auto_col_types': false }), 'a|1|NA;', 'a|1|NA|1NA;'],
    ['Add_a_column1', onError('--skip-non-computable'), 'a|0|1;b|2|1;', 'b|2|1|0.5;'],
    ['Add_a_column1', onError('--keep-non-computable'), 'a|0|1;', 'a|0|1;'],
    ['Add_a_column1', onError('--non-computable-blank'), 'a|0|1;', 'a|0|1|;'],
    ['Add_a_column1', onError('--non-computable-default'), 'a|0|1;b|2;', 'a|0|1|nan;b|2|nan;'],
    [
      'Add_a_column1',
      {
        ops: {
          header_lines_select: 'yes',
          expressions: [
            { cond: 'c2+1', add_column: { mode: 'I', pos: 1 }, new_column_name: 'i' },
            { cond: 'c1*c3', add_column: { mode: 'R', pos: 4 }, new_column_name: 'r' },
          ],
        },
      },
      'x|y|z;a|2|1;',
      'i|x|y|r;3|a|2|6;',
    ],
    [
      'Summary_Statistics1',
      { cond: 'c2^2' },
      'a|1;b|3;',
      '#sum|mean|stdev|0%|25%|50%|75%|100%;10|5|5.65685|1|3|5|7|9;',
    ],
  ])("%s %j matches Galaxy's output", check);

  it.each<Case>([
    ['Filter1', { cond: 'c1>5 and c1!=9 and c1 not in [7]' }, '9;7;100;.;', '100;'],
    ['Filter1', { cond: "c1 in ['1','100'] and c1>c2" }, '100|20;1|5;200|5;', '100|20;'],
    [
      'Summary_Statistics1',
      { cond: 'c1' },
      '1234567;1;',
      '#sum|mean|stdev|0%|25%|50%|75%|100%;1234568|617284|872970|1|308642.5|617284|925925.5|1234567;',
    ],
    ['Grouping1', grouped('sum', 2), NUMBERS, 'B|7;a|1234571;b|3000001;c|5;'],
    ['comp1', {}, 'a|1;a|2|3;', 'a|1;a|2|3;'],
    ['sort1', { header_lines: 1 }, '#h;1;2;', '#h;2;1;'],
    ['Filter1', { cond: 'floor(c3)==3' }, NUMBERS, 'a|1234567|3.5;'],
    ['Filter1', { cond: 'c1*2>10' }, '.;10;4;', '10;'],
    ['Filter1', { cond: 'c1>c2' }, '.|1;10|9;', '10|9;'],
    ['Filter1', { cond: "c2.startswith('1') and c1=='é'" }, 'é|12;é|21;', 'é|12;'],
    ['Grep1', { pattern: '+' }, 'a|+;b|-;', 'a|+;'],
    ['Cut1', {}, 'a|bc', 'a|bc;'],
    ['trimmer', { fastq: '-q', ignore: '64', end: 1 }, '@r;AC;+;@I;', '@r;A;+;@;'],
  ])("%s %j gives the right result where Galaxy's is wrong", check);

  it.each<Case>([
    ['Filter1', { cond: 'c1==chr1' }, NUMBERS, 'the name "chr1" is not known'],
    ['Filter1', { cond: 'c1.__class__' }, NUMBERS, 'cannot be used'],
    ['Filter1', { cond: 'c1.constructor' }, NUMBERS, 'is not known'],
    ['Filter1', { cond: 'sum(range(10**12))' }, NUMBERS, 'steps'],
    ['Filter1', { cond: 'c9>1' }, NUMBERS, 'No line has a column 9'],
    ['Add_a_column1', computed('open(c1)'), NUMBERS, 'is not known'],
    ['Add_a_column1', computed('1/c2'), 'a|0|1;', 'division by zero'],
    ['Grouping1', grouped('sum', 2), 'a|NA;b|1;', "'NA'"],
    ['Grouping1', grouped('sum', 2), 'a|1,5E-03;b|1;', '"1,5E-03"'],
    ['Grouping1', { ignorecase: true }, 'Äpfel;Öl;äpfel;', 'cannot be ignored'],
    ['Grouping1', grouped('sum', 2), 'a|low;a|1;', "'low'"],
    ['random_lines1', seeded(3), 'a;', 'has only 1'],
  ])('%s %j fails with the reason', async (tool, inputs, table, reason) => {
    expect(await run(tool, inputs, table)).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(reason) });
  });

  it('keeps the header and comments of a table of many chunks at the top', async () => {
    const inputs = { style: 'alpha', order: 'ASC', header_lines: 2, column_set: [{ other_column: 2 }] };
    const comments = `#${'x'.repeat(16_000)};`.repeat(20);
    const { outputs } = await run('sort1', inputs, `z;;B|1;a|9;${comments};A|10;#last`);
    expect(outputs.out_file1?.replace(bytes(comments), '#…')).toBe(bytes('z;;#…#last;A|10;a|9;B|1;'));
  });

  it('reads lines that are longer than a chunk', () => {
    const line = `${'é'.repeat(100_000)};`;
    return check('Filter1', { cond: 'len(c1)==100000' }, `ab;${line}c;${line}`, line + line);
  });

  it.each([1, 6, 30, 1000])('joins in the same order with blocks of %i bytes', async (blockBytesMax) => {
    const { path: folder, remove } = await temporaryFolder();
    onTestFinished(remove);
    writeFileSync(`${folder}/1`, bytes('b;z;a;b;'));
    writeFileSync(`${folder}/2`, bytes('a|1;b|2;;b|3;c|4;b|5;'));
    const parameters: JoinToolParameters = {
      field1: [1],
      field2: [1],
      unmatched: '-u',
      partial: '',
      header: '',
      fill_empty_columns: {},
    };
    const out = new LineWriter(`${folder}/out`);
    runJoinTool([`${folder}/1`, `${folder}/2`], out, parameters, [], new TableWorkspace(folder, blockBytesMax));
    out.close();
    expect(readFileSync(`${folder}/out`, 'utf8')).toBe(bytes('b|b|2;b|b|3;b|b|5;z;a|a|1;b|b|2;b|b|3;b|b|5;'));
  });

  it('keeps the column assignment of an interval file', () => {
    const metadata = { chromCol: 3, startCol: 1, endCol: 2 };
    const context = fakeContext([{ id: fakeDatasetId(1), hid: 1, extension: 'interval', metadata }]);
    const { jobs } = toolbox.expand(toolOf('Filter1'), DATASETS, context);
    expect(jobs.flatMap((job) => toolbox.plan(toolOf('Filter1'), job, context))).toMatchObject([{ metadata }]);
  });
});

describe('parameter names and values from 0.2.0', () => {
  it.each<Case>([
    ['Grep1', { pattern: 'a', invert: true }, 'a;b;', 'b;'],
    ['join1', { header: '-h', ...filling({ fill_value: '0' }) }, 'h;z;', 'h|id|w|x;z|0|0|0|0|0;'],
    ['join1', { 'fill_empty_columns|fill_value': '0', ...filling({}) }, 'z;', 'z|0|0|0|0|0;'],
    ['mergeCols1', { columns_set: [{ datacol: 3 }, { datacol: 2 }] }, 'a|1|2;', 'a|1|2|aa21;'],
    ['mergeCols1', { 'columns_set_0|datacol': 3 }, 'a|1|2;', 'a|1|2|aa2;'],
    ['Count1', { column: 1, sorting: 'asc' }, 'a;a;b;', '1|b;2|a;'],
    ['ChangeCase', { delimiter: 'WHITESPACE' }, 'a b;', 'A|B;'],
    ['trimmer', { fastq: true, end: 1 }, '@r;AC;+;II;', '@r;A;+;I;'],
    ['Convert characters1', { convert_from: 'Sp' }, 'a |b;', 'a||b;'],
    ['head', { lines: 1 }, 'a;b;', 'a;'],
  ])('%s %j takes effect', check);

  it('are translated in versions, connections and outputs, but only for bundled tools', () => {
    expect(toolbox.tool('trimmer', '0.1.0')?.version).toBe('0.0.2');
    expect(migrateParameterPath(toolOf('mergeCols1'), 'columns_set_2|datacol')).toBe('columns_2|datacol');
    expect(migrateLegacyToolOutputName(toolOf('head'), 'output')).toBe('out_file1');
    expect(migrateLegacyToolOutputName({ id: 'head' }, 'output')).toBe('output');
  });

  it('are translated and completed in a queued job', () => {
    const { state } = migrateLegacyToolJobParameters(toolOf('join1'), {
      state: filling({ fill_value: '0' }),
      inputs: {},
    });
    expect(state.fill_empty_columns).toMatchObject({
      fill_columns_by: 'fill_unjoined_only',
      do_fill_empty_columns: { column_fill_type: 'single_fill_value', fill_value: '0', __current_case__: 0 },
    });
  });

  it('fill the form of a rerun, and are not offered otherwise', () => {
    const form = (tool: string, state: JsonObject) => toolbox.form(toolOf(tool), fakeContext([]), state);
    expect(form('Grep1', { invert: 'true' }).state_inputs).toMatchObject({ invert: '-v' });
    expect(JSON.stringify(form('Convert characters1', { convert_from: 'Sp' }).inputs)).toContain('"Spaces"');
    expect(JSON.stringify(form('Convert characters1', {}).inputs)).not.toContain('"Spaces"');
  });
});

it.each([
  ['bed', 'interval', 'chr1|0|9|n|5|-;', 'chr1|0|9|n|5|-;'],
  ['bed6', 'bed', 'track name=a;chr1|0|9|n|5|-;', 'chr1|0|9|n|5|-;'],
])('converts to %s from %s without column settings', async (to, extension, table, expected) => {
  const result = await runTool(toolbox, `CONVERTER_interval_to_${to}_0`, { input1: hda(1) }, [
    { text: bytes(table), extension },
  ]);
  expect(result.outputs.output1).toBe(bytes(expected));
});

it('decompresses a tabix file to the datatype of its contents', async () => {
  const result = await runTool(toolbox, 'CONVERTER_gz_to_uncompressed', { input1: hda(1) }, [
    { text: '', extension: 'bed_tabix.gz' },
  ]);
  expect(result.script).toContain("'bed' > galaxy.json");
});
