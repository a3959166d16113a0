/** Runs Sort, Group and Join on seeded tables with small memory limits, so that they use their temporary files. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { formatFloatGeneral } from '../../../../node/toolbox/cheetah/decimal.js';
import { runTableGroupByTool } from '../../../../node/toolbox/table-program/group.js';
import { GroupNumbers } from '../../../../node/toolbox/table-program/group-numbers.js';
import { type JoinToolParameters, runJoinTool } from '../../../../node/toolbox/table-program/join.js';
import { LineSorter } from '../../../../node/toolbox/table-program/line-sorter.js';
import { LineWriter } from '../../../../node/toolbox/table-program/lines.js';
import {
  formatSignificantDigits,
  parseFloatCell,
  quantile,
  sum,
  sumSquaredDeviations,
} from '../../../../node/toolbox/table-program/numbers.js';
import { computePreciseSquares } from '../../../../node/toolbox/table-program/precise-moments.js';
import { TabularRowExpression } from '../../../../node/toolbox/table-program/row-expression.js';
import { runSortTool } from '../../../../node/toolbox/table-program/sort.js';
import { TableWorkspace } from '../../../../node/toolbox/table-program/workspace.js';
import { BenchRandom } from '../../../bench/tools/seeded.js';
import { scratchFolder } from '../../../support/processes.js';

const BLOCK_BYTES = [5000, 2 ** 20];
const CELL_PARTS = [...'0019-.+ aA_e\0\x08\r\xe4\xff', 'a long common prefix', '7'.repeat(126)];

let scratch: ReturnType<typeof scratchFolder>;
let random: BenchRandom;
beforeEach(() => {
  scratch = scratchFolder();
  random = new BenchRandom(Number(process.env.GALAXY_TEST_SEED ?? 1));
});
afterEach(() => scratch.remove());

const times = <T>(length: number, create: (index: number) => T) => Array.from({ length }, (_, index) => create(index));
const toLines = (rows: unknown[][]) => rows.map((row) => row.join('\t'));

function store(name: string, rows: unknown[][]): string {
  writeFileSync(join(scratch.path, name), toLines(rows).join('\n'), 'latin1');
  return join(scratch.path, name);
}

function run(blockBytesMax: number, tool: (out: LineWriter, workspace: TableWorkspace) => void): string[] {
  const out = new LineWriter(join(scratch.path, 'out'));
  tool(out, new TableWorkspace(scratch.path, blockBytesMax));
  out.close();
  return readFileSync(join(scratch.path, 'out'), 'latin1').split('\n').slice(0, -1);
}

it.each(['1,1', '2,2r', '3,3 1,1r 2,2r', '1,1 9,9'])('sorts by %s like coreutils', (text) => {
  const cell = () => times(random.between(0, 4), () => random.pick(CELL_PARTS)).join('');
  const input = store('in', [
    ...times(4000, () => times(random.between(1, 3), cell)),
    ...times(200, () => ['x'.padEnd(random.between(1, 7), '\0')]),
    ...times(3, () => ['wide'.repeat(80_000), cell()]),
  ]);
  const keys = text.split(' ');
  const flags = ['-f', '-t', '\t', ...keys.flatMap((key) => ['-k', key])];
  const env = { ...process.env, LC_ALL: 'C' };
  const expected = execFileSync('sort', [...flags, input], { env, encoding: 'latin1', maxBuffer: 2 ** 24 });
  for (const bytes of BLOCK_BYTES) {
    const sorted = run(bytes, (out, workspace) => runSortTool(input, out, ['0', ...keys], workspace));
    expect(sorted).toEqual(expected.split('\n').filter(Boolean));
  }
});

it.each([
  ['1,1n', '1,1g', []],
  ['2,2nr 1,1n', '2,2gr 1,1g', []],
  ['1,1g', '1,1g', ['', 'NA', '.', '0x1F', '-0xa', '1e3x', 'info']],
  ['2,2gr 3,3g 1,1g', '2,2gr 3,3g 1,1g', ['', 'NA', '-', '7e']],
])('sorts numbers by %s like coreutils by %s', (ours, theirs, others) => {
  const digits = (max: number) => times(random.between(1, max), () => random.pick([...'00019'])).join('');
  const cell = () => {
    if (random.next() < 0.1) return random.pick(['inf', '-Inf', '+Infinity', '0', '-0.0', ...others]);
    const size = random.pick([digits(6), `${digits(3)}.`, `.${digits(5)}`, `${digits(4)}.${digits(4)}`]);
    const exponent = random.pick(['', '', `e${digits(1)}`, `E-${digits(3)}`, `e+${random.between(55, 70)}`]);
    return random.pick(['', '', '-', '+', ' ']) + size + exponent;
  };
  const input = store(
    'in',
    times(4000, () => [cell(), cell()]),
  );
  const flags = ['-t', '\t', ...theirs.split(' ').flatMap((key) => ['-k', key])];
  const expected = execFileSync('sort', [...flags, input], {
    env: { ...process.env, LC_ALL: 'C' },
    encoding: 'latin1',
  });
  const sorted = run(5000, (out, workspace) => runSortTool(input, out, ['0', ...ours.split(' ')], workspace));
  expect(sorted).toEqual(expected.split('\n').filter(Boolean));
});

it.each(BLOCK_BYTES)('lists and counts the texts of groups with blocks of %i bytes', (bytes) => {
  const groups = Object.entries({
    distinct: random.shuffled(times(200, String)),
    mixed: times(200, () => random.pick(['', 'a', 'A', '\xe4']) + random.pick(['', ...'123456789'])),
    outlier: ['z', ...times(50, String), 'z', '7'],
    single: [''],
    tied: random.shuffled(times(200, (index) => String(index % 70))),
  });
  const input = store(
    'in',
    random.shuffled(groups.flatMap(([key, texts]) => texts.map((text, index) => [key, 1000 + index, text]))),
  );
  const expected = groups.map(([key, texts]) => {
    const distinct = [...new Set(texts)];
    const count = (text: string) => texts.filter((one) => one === text).length;
    const highest = Math.max(...distinct.map(count));
    return [key, texts, distinct.length, [...distinct].sort(), distinct.filter((text) => count(text) === highest)];
  });
  const args = ['1', '0', 'None', 'cat,3', 'unique,3', 'cat_uniq,3', 'mode,3'];
  expect(run(bytes, (out, workspace) => runTableGroupByTool(input, out, args, workspace))).toEqual(toLines(expected));
  expect(readdirSync(scratch.path).some((name) => name.startsWith('spill'))).toBe(bytes === BLOCK_BYTES[0]);
});

it.each(['\n', '\r\n', '\r'])('gives one row for each group if lines end in %j', (end) => {
  const input = store('in', [[['a\t1', 'b\t2', 'a\t3', ''].join(end)]]);
  const rows = run(5000, (out, workspace) => runTableGroupByTool(input, out, ['1', '0', 'None', 'sum,2'], workspace));
  expect(rows).toEqual(['a\t4', 'b\t2']);
});

it("keeps temporary files in the job's folder while they use space, so that the node can measure them", () => {
  const sizes = () => readdirSync(scratch.path).map((name) => statSync(join(scratch.path, name)).size);
  const workspace = new TableWorkspace(scratch.path, 5000);
  const lines = times(2000, (index) => `${index}\n`).join('');
  const sorted = new LineSorter(workspace).sort([lines], { keys: [], isStable: false });
  expect(sizes()[0]).toBeGreaterThanOrEqual(lines.length);
  expect([...sorted].join('')).toHaveLength(lines.length);
  expect(sizes()).toEqual([]);

  const numbers = new GroupNumbers(workspace.createPath(), 8000);
  for (let value = 0; value <= 2000; value++) numbers.add(value);
  expect(sizes()).toEqual([16_000]);
  numbers.clear();
  expect(sizes()).toEqual([]);
});

it('calculates the same bits from a file as in memory', () => {
  const numbers = new GroupNumbers(join(scratch.path, 'numbers'), 1500);
  const draws = [
    () => random.next() - 0.7,
    () => 1 + random.next() / 1e13,
    () => random.pick([-0, -0, 0, -2, Infinity]),
  ];
  for (const values of draws.flatMap((draw) => [1000, 5, 187, 188, 2001].map((length) => times(length, draw)))) {
    const total = sum(Float64Array.from(values));
    const expected = {
      sum: total,
      standardDeviation: Math.sqrt(
        sumSquaredDeviations(Float64Array.from(values), total / values.length) / values.length,
      ),
      median: quantile(Float64Array.from(values).sort(), 0.5),
    };
    for (const name of ['sum', 'standardDeviation', 'median'] as const) {
      for (const value of values) numbers.add(value);
      expect(numbers[name](), name).toBe(expected[name]);
      numbers.clear();
    }
    for (const value of values) numbers.add(value);
    expect(computePreciseSquares(numbers)).toBe(computePreciseSquares(values));
    numbers.clear();
  }
});

it.each([500, ...BLOCK_BYTES])(
  'joins like a nested loop with blocks of %i bytes, even if one key fills several',
  (bytes) => {
    const key = () => (random.next() < 0.05 ? '' : `k${random.between(0, 500)}`);
    const first = times(500, (index) => [index, index % 200 === 0 ? 'frequent' : key()]);
    const second = times(1200, (index) => [random.pick(['frequent', key()]), index]);
    const expected = first.flatMap((row, index) => {
      const matches = index === 0 ? second.slice(0, 1) : second.filter(([other]) => other && other === row[1]);
      return matches.length > 0 ? matches.map((match) => [...row, ...match]) : [row];
    });
    const parameters: JoinToolParameters = {
      field1: [2],
      field2: [1],
      unmatched: '-u',
      partial: '-p',
      header: '-H',
      fill_empty_columns: {},
    };
    const joined = run(bytes, (out, workspace) =>
      runJoinTool([store('1', first), store('2', second)], out, parameters, [], workspace),
    );
    expect(joined).toEqual(toLines(expected));
  },
);

function compile(source: string, types: string[]): TabularRowExpression {
  const expression = new TabularRowExpression(source);
  expression.setColumns((column) => ({ type: types[column - 1], holdsText: () => false }));
  return expression;
}

it.each([
  'not c1>5',
  'c1>5 or c2>0',
  'c2>0 or int(c1)>5 or c2<1',
  'c2>0 or abs(c1)>5',
  '1/float(c1)',
  '[int(c1[i]) for i in [c2]]',
])('evaluates %s for a line regardless of the errors of earlier lines', (source) => {
  const lines = times(50, () => `${random.pick(['NA', '', '1x', '0', '9'])}\t${random.pick(['0', '1', '.'])}`);
  const shared = compile(source, ['str', 'int']);
  for (const line of lines)
    expect(shared.evaluateLine(line)).toEqual(compile(source, ['str', 'int']).evaluateLine(line));
});

it.each(['str', 'float'])('creates one error for all equal missing values in a column of type %s', (type) => {
  const expression = compile('c1>=0 and c2>5', ['int', type]);
  expect(new Set(times(10, (index) => expression.evaluateLine(`${index}\tNA`))).size).toBe(1);
});

it('reads and prints short numbers exactly as the general algorithms do', () => {
  const digits = () => times(random.between(1, 9), () => random.pick([...'00059991234'])).join('');
  const texts = ['999999.5', '0.0001', '0.00009999996', '100000.5', ...times(10_000, () => `${digits()}.${digits()}`)];
  expect(texts.filter((text) => parseFloatCell(`-${text}`) !== -Number(text))).toEqual([]);
  const values = texts.flatMap((text) => [Number(text), Number(text) / 7000]);
  for (const count of [6, 14]) {
    expect(
      values.filter((value) => formatSignificantDigits(value, count) !== formatFloatGeneral(value, count)),
    ).toEqual([]);
  }
});
