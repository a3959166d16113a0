/**
 * Where one of Galaxy's conventions may surprise, a tool explains it in the dataset's Info. Results with all digits are
 * those of Python's `statistics` module.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { getLegacyToolVersions } from '../../../../node/toolbox/parameters/former.js';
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
const DATASET = { src: 'hda', id: fakeDatasetId(1) };

/** Runs a tool on a table of two text columns and a numeric one. Returns the output, and as much text as Info shows. */
async function run(tool: string, inputs: JsonObject, table: string, version?: string) {
  const metadata = { columns: 3, column_types: ['str', 'str', 'int'] };
  const datasets = { input: DATASET, input1: DATASET, input2: DATASET };
  const data = [{ text: bytes(table), extension: 'tabular', metadata }];
  const result = await runTool(toolbox, tool, { ...datasets, ...inputs }, data, version);
  expect(result).toMatchObject({ exitCode: 0, stderr: '' });
  return { output: Object.values(result.outputs)[0], info: result.stdout.slice(0, 255) };
}

type Case = [tool: string, inputs: JsonObject, table: string, output: string, info: RegExp];

async function check(...[tool, inputs, table, output, info]: Case) {
  expect(await run(tool, inputs, table)).toEqual({ output: bytes(output), info: expect.stringMatching(info) });
}

const grouped = (optype: string, more = {}) => ({ operations: [{ optype, opcol: 3, ...more }] });
const WORDS = 'a cat;cats;dog;';
const LARGE = 'a|x|1234567;a|x|1234570;';
const TITLES = '#sum|mean|stdev|0%|25%|50%|75%|100%';
const ONE_MISSED = /^1 line.*\\<.*Write \\b .* repetition\./;

describe('the Info of a result', () => {
  it.each<Case>([
    ['Grep1', { pattern: '\\<cat\\>' }, WORDS, '', ONE_MISSED],
    ['Grep1', { pattern: '(?i)\\<CAT\\>|dog' }, WORDS, 'dog;', ONE_MISSED],
    ['Grep1', { pattern: 'cat\\>', invert: '-v' }, WORDS, WORDS, ONE_MISSED],
    ['Grep1', { pattern: '\\<cat', keep_header: true }, WORDS, 'a cat;', ONE_MISSED],
    ['Grep1', { pattern: "\\`dog\\'" }, WORDS, '', ONE_MISSED],
    ['Grouping1', grouped('mean'), LARGE, 'a|1.23457e+06;', /^Results were rounded.*2\.2\.0/],
    ['Grouping1', grouped('std'), LARGE, 'a|1.5;', /^The standard deviation divides by n\..*2\.2\.0.*\nGrouped/],
    ['Grouping1', grouped('mean', { opround: 'yes' }), LARGE, 'a|1234568;', /^Halves/],
    [
      'Summary_Statistics1',
      { cond: 'c3' },
      LARGE,
      `${TITLES};2469137|1.23457e+06|2.12132|1234567|1234567.75|1234568.5|1234569.25|1234570;`,
      /six digits.*1\.2\.0/,
    ],
    ['Count1', { column: '1' }, '#c;a;;', '1|;1|#c;1|a;', /include 2 comment or blank/],
    ['comp1', {}, 'b;a;', 'a;b;', /sorted by column 1/],
  ])('explains %s %j', check);

  it.each<Case>([
    ['Grep1', { pattern: '\\bcat\\b' }, WORDS, 'a cat;', /^$/],
    ['Grep1', { pattern: '\\<bird\\>' }, WORDS, '', /^$/],
    ['Grep1', { pattern: '\\<DEL\\>' }, '<DEL>;x;', '<DEL>;', /^$/],
    ['Grep1', { pattern: '^[^\\<]*$' }, '<a;b;', 'b;', /^$/],
    ['Grep1', { pattern: '\\\\<cat' }, WORDS, '', /^$/],
    ['Grep1', { pattern: '\\<+(?<=\\<)cat' }, '<cat;', '<cat;', /^$/],
    ['Grouping1', grouped('mean'), 'a|x|1;a|x|2;', 'a|1.5;', /^Grouped/],
    ['Summary_Statistics1', { cond: 'c1' }, '1;2;3;', `${TITLES};6|2|1|1|1.5|2|2.5|3;`, /^Summary/],
    ['Count1', { column: '1', delim: 'Sp' }, 'a b;a c;', '2|a;', /^$/],
    ['comp1', {}, 'a;b;', 'a;b;', /^$/],
  ])('has no note for %s %j', check);

  it('explains a pattern that lists many words', () =>
    check('Grep1', { pattern: `${'\\<gene\\>|'.repeat(1000)}\\<cat\\>` }, WORDS, '', ONE_MISSED));

  it('is checked in time for a pattern with many open brackets', () =>
    check('Grep1', { pattern: `\\<\\Q${'['.repeat(10_000)}` }, WORDS, '', /^$/));
});

describe('the versions with all digits', () => {
  it.each([
    ['mean', 'a|1234568.5;'],
    ['std', 'a|1.5;'],
    ['sample_std', 'a|2.1213203435596424;'],
    ['sum', 'a|2469137;'],
  ])('Group calculates %s', async (type, output) => {
    const info = `Grouped by c1, ${type} of c3.\n`;
    expect(await run('Grouping1', grouped(type), LARGE, '2.2.0')).toEqual({ output: bytes(output), info });
  });

  it.each([
    ['equal values', '0.1 0.1 0.1', ['0.30000000000000004', '0.1', '0', '0']],
    ['values that cancel', '1e16 1 -1e16', ['1', '0.3333333333333333', '1e+16', '8164965809277260']],
    [
      'a mean between two floats',
      '1000000000000000.125 1000000000000000.25',
      ['2000000000000000.5', '1000000000000000.2', '0.08838834764831845', '0.0625'],
    ],
    ['one value', '5', ['5', '5', 'nan', '0']],
    ['infinity', 'inf 1', ['inf', 'inf', 'nan', 'nan']],
  ])('calculate the sum, mean and deviations of %s', async (_, cells, expected) => {
    const table = cells.replace(/\S+ ?/g, (cell) => `a|x|${cell.trim()};`);
    const operations = ['sum', 'mean', 'sample_std', 'std'].map((optype) => ({ optype, opcol: 3 }));
    expect((await run('Grouping1', { operations }, table, '2.2.0')).output).toBe(bytes(`a|${expected.join('|')};`));
    const { output = '' } = await run('Summary_Statistics1', { cond: 'c3' }, table, '1.2.0');
    const summary = output.split('\n')[1]?.split('\t') ?? [];
    expect([...summary.slice(0, 3), summary.at(-1)]).toEqual(expected);
  });

  it("Group skips a header for a sample's deviation too", async () => {
    const { output } = await run('Grouping1', grouped('sample_std'), 'key|x|size;a|x|1;a|x|2;a|x|3;', '2.2.0');
    expect(output).toBe(bytes('a|1;'));
  });

  it('Summary Statistics keeps its columns, and adds one', async () => {
    const values = '2469137|1234568.5|2.1213203435596424|1234567|1234567.75|1234568.5|1234569.25|1234570|1.5';
    expect(await run('Summary_Statistics1', { cond: 'c3' }, LARGE, '1.2.0')).toEqual({
      output: bytes(`${TITLES}|population_stdev;${values};`),
      info: 'Summary of 2 values.\n',
    });
  });

  it('do not stand in for the version that 0.2.0 stored, on this node or for its peers', () => {
    expect(toolbox.tool('Summary_Statistics1', '1.1.1')?.version).toBe('1.1.2');
    const offering = toolbox.tools().filter((tool) => tool.id === 'Summary_Statistics1');
    expect(offering.map((tool) => [tool.version, ...getLegacyToolVersions(tool)])).toEqual([
      ['1.2.0'],
      ['1.1.2', '1.1.1'],
    ]);
  });
});
