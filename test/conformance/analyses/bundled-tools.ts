/** Draws settings for the table tools that come with both servers. Has no side effects but its draws. */
import type { SimRandom } from '../../sim/random.js';
import type { ToolInputs } from './steps.js';

export interface BundledRun {
  tool: string;
  /** The names of its data inputs. */
  reads: string[];
  settings: ToolInputs;
}

/** The output of all these tools. */
export const BUNDLED_OUTPUT = 'out_file1';

/** `columns` is the number of columns that all inputs have. */
export function drawBundledRun(random: SimRandom, columns: number): BundledRun {
  const pick = <T>(...from: T[]) => random.pick(from) as T;
  const column = () => String(random.int(1, columns + 1));
  const lines = () => random.int(1, 4);
  const flag = () => random.is(0.5);
  const two = ['input1', 'input2'];
  const runs: [tool: string, reads: string[], draw: () => ToolInputs][] = [
    ['addValue', ['input'], () => ({ exp: pick('7', 'batch A'), iterate: pick('no', 'yes') })],
    ['cat1', ['input1', 'queries_0|input2'], () => ({})],
    ['Cut1', ['input'], () => ({ columnList: `c${column()},c${column()}`, delimiter: 'T' })],
    ['mergeCols1', ['input1'], () => ({ col1: column(), col2: column() })],
    ['ChangeCase', ['input'], () => ({ cols: `c${column()}`, delimiter: 'TAB', casing: pick('up', 'lo') })],
    ['Convert characters1', ['input'], () => ({ convert_from: pick('s', 'Dt'), strip: flag(), condense: flag() })],
    ['Paste1', two, () => ({ delimiter: 'T' })],
    ['Remove beginning1', ['input'], () => ({ num_lines: lines() })],
    ['Show beginning1', ['input'], () => ({ lineNum: lines(), header: flag() })],
    ['Show tail1', ['input'], () => ({ lineNum: lines(), header: flag() })],
    ['trimmer', ['input1'], () => ({ col: 1, start: 1, end: lines() })],
    ['wc_gnu', ['input1'], () => ({ options: pick('lines', 'words', 'characters'), include_header: flag() })],
    ['sort1', ['input'], () => ({ column: column(), style: pick('alpha', 'num'), order: pick('ASC', 'DESC') })],
    ['Grep1', ['input'], () => ({ pattern: pick('^gene', '[1-5]$'), invert: pick('', '-v'), keep_header: flag() })],
    ['Filter1', ['input'], () => ({ cond: pick("str(c1)!='gene1'", 'len(str(c1))>3'), header_lines: pick(0, 1) })],
    ['Count1', ['input'], () => ({ column: column(), delim: 'T', sorting: pick('value', 'largest', 'smallest') })],
    ['join1', two, () => ({ field1: '1', field2: '1', unmatched: pick('', '-u') })],
    ['comp1', two, () => ({ field1: column(), field2: column(), mode: pick('N', 'V') })],
    [
      'Grouping1',
      ['input1'],
      () => ({
        groupcol: '1',
        'operations_0|optype': pick('length', 'unique', 'cat'),
        'operations_0|opcol': column(),
        'operations_0|opround': 'no',
      }),
    ],
  ];
  const [tool, reads, draw] = pick(...runs);
  return { tool, reads, settings: draw() };
}

/** Returns how many columns all lines of the tables have, or 0 if one is empty or ragged. */
export function countColumns(texts: readonly string[]): number {
  const count = (text: string) => {
    const widths = new Set(text.match(/.*\n/g)?.map((line) => line.split('\t').length));
    return widths.size === 1 ? Math.min(...widths) : 0;
  };
  return Math.min(...texts.map(count));
}
