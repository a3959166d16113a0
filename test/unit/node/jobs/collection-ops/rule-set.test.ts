import { expect, it } from 'vitest';
import { applyRules } from '../../../../../node/jobs/collection-ops/rule-set.js';

function withoutMatches(name: string, rows: number, expressions: string[]) {
  const filters = expressions.map((expression) => ({
    type: 'add_filter_regex' as const,
    target_column: 0,
    invert: true,
    expression,
  }));
  const sources = Array.from({ length: rows }, () => ({ identifiers: [name], tags: [] }));
  return applyRules({ rules: [{ type: 'add_column_metadata', value: 'identifier0' }, ...filters] }, sources);
}

it.each([
  [5000, 1],
  [50, 50],
])('filters %i Illumina file names with %i ordinary patterns', (rows, count) => {
  const expressions = Array(count).fill('(.*)_(.*)_(.*)_R1_(.*)');
  expect(withoutMatches('Patient_12_tumor_S12_L001_R2_001.fastq.gz', rows, expressions)).toHaveLength(rows);
});

it('refuses a pattern that backtracks on one name after few steps', () => {
  expect(() => withoutMatches(`${'a'.repeat(40)}!`, 1, ['^(a+)+$'])).toThrow('the limit is 105000');
});
