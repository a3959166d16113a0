/** The tables and jobs of `bench -- tables`. */
import { BenchRandom } from '../tools/seeded.js';

const GENES = 20_000;
/** Multiplying by a prime modulo the number of lines scatters the ids without repeating one. */
const SCATTER_PRIME = 15_485_863;

export interface TableCase {
  tool: string;
  /** The table that each dataset parameter gets. */
  tables: Record<string, TableName>;
  inputs: Record<string, string>;
  /** A shell command that prints the right result. `$T` is a tab. */
  expected: string;
}

export type TableName = 'reads' | 'genes' | 'labels';

/** Yields a table. The columns of `reads` are a chromosome, position, gene, score, unique id and constant. */
export function* generateTable(name: TableName, lines: number, padding: number): Generator<string> {
  const random = new BenchRandom(1);
  const constant = '+'.padEnd(padding, 'N');
  const createLine = {
    genes: (index: number) => `gene${index}\tlabel of gene${index}\n`,
    labels: (index: number) => `read${index}\tlabel of read${index}\n`,
    reads: (index: number) =>
      `chr${random.between(1, 22)}\t${random.between(1, 2e8)}\tgene${random.between(0, GENES - 1)}\t` +
      `${random.between(1, 99_999) / 1000}\tread${(index * SCATTER_PRIME) % lines}\t${constant}\n`,
  }[name];
  const count = name === 'genes' ? GENES : lines;
  for (let index = 0; index < count;) {
    let chunk = '';
    while (index < count && chunk.length < 2 ** 16) chunk += createLine(index++);
    yield chunk;
  }
}

const sort = (column: number, style: string, flag: string): TableCase => ({
  tool: 'sort1',
  tables: { input: 'reads' },
  inputs: { column: String(column), style, order: 'ASC' },
  expected: `sort -f -t "$T" -k ${column},${column}${flag} reads`,
});

const group = (column: number, ...operations: [type: string, datamashType: string, column: number][]): TableCase => ({
  tool: 'Grouping1',
  tables: { input1: 'reads' },
  inputs: Object.fromEntries([
    ['groupcol', String(column)],
    ...operations.flatMap(([type, , of], index) => [
      [`operations_${index}|optype`, type],
      [`operations_${index}|opcol`, String(of)],
    ]),
  ]),
  expected: `sort -t "$T" -k ${column},${column} reads | datamash -g ${column} ${operations.flatMap((one) => one.slice(1)).join(' ')}`,
});

const join = (column: number, second: TableName): TableCase => ({
  tool: 'join1',
  tables: { input1: 'reads', input2: second },
  inputs: { field1: String(column), field2: '1' },
  expected: `awk -F "$T" '{ print $0 FS $${column} FS "label of " $${column} }' reads`,
});

export const EVERYDAY_TABLE_CASES: Record<string, TableCase> = {
  filter: {
    tool: 'Filter1',
    tables: { input: 'reads' },
    inputs: { cond: "c4>50 and c1!='chr2'" },
    expected: `awk '$4 > 50 && $1 != "chr2"' reads`,
  },
  group: group(3, ['sum', 'sum', 2], ['median', 'median', 4]),
  join: join(3, 'genes'),
  sort: sort(2, 'num', 'n'),
  cut: { tool: 'Cut1', tables: { input: 'reads' }, inputs: { columnList: 'c1,c2,c4' }, expected: 'cut -f 1,2,4 reads' },
};

/** The everyday cases, and the shapes of data that need the most time or memory. */
export const TABLE_CASES: Record<string, TableCase> = {
  ...EVERYDAY_TABLE_CASES,
  'group-distinct': group(5, ['mean', 'mean', 4]),
  'group-one': group(6, ['median', 'median', 4], ['unique', 'countunique', 5], ['cat', 'collapse', 3]),
  'join-large': join(5, 'labels'),
  'sort-ties': sort(1, 'alpha', ''),
  'sort-general': sort(4, 'gennum', 'g'),
};
