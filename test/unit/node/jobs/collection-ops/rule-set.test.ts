import { expect, it } from 'vitest';
import { parseRuleSet } from '../../../../../node/jobs/collection-ops/apply-rules.js';
import { applyRuleBuilderRules } from '../../../../../node/jobs/collection-ops/rule-set.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';

function withoutMatches(name: string, rows: number, expressions: string[]) {
  const filters = expressions.map((expression) => ({
    type: 'add_filter_regex' as const,
    target_column: 0,
    invert: true,
    expression,
  }));
  const sources = Array.from({ length: rows }, () => ({ identifiers: [name], tags: [] }));
  return applyRuleBuilderRules({ rules: [{ type: 'add_column_metadata', value: 'identifier0' }, ...filters] }, sources);
}

it.each([
  [5000, 1],
  [50, 50],
])('filters %i Illumina file names with %i ordinary patterns', (rows, count) => {
  const expressions = Array(count).fill('(.*)_(.*)_(.*)_R1_(.*)');
  expect(withoutMatches('Patient_12_tumor_S12_L001_R2_001.fastq.gz', rows, expressions)).toHaveLength(rows);
});

it('rejects a backtracking pattern at the step limit', () => {
  expect(() => withoutMatches(`${'a'.repeat(40)}!`, 1, ['^(a+)+$'])).toThrow('the limit is 105000');
});

function cellsAfter(identifier: string, rule: JsonObject) {
  const rules: JsonObject[] = [
    { type: 'add_column_metadata', value: 'identifier0' },
    { target_column: 0, ...rule },
  ];
  return applyRuleBuilderRules(parseRuleSet({ rules }), [
    { identifiers: [identifier], indices: [4], tags: [] },
  ])[0]?.cells.slice(1);
}

const REGEX = { type: 'add_column_regex', expression: '(?P<letter>a)(b)' };

it.each<[string, JsonObject, string[]]>([
  ['ab', { ...REGEX, replacement: String.raw`\2\\1\g<letter>\101` }, [String.raw`b\1aA`]],
  ['x', { ...REGEX, group_count: 2, allow_unmatched: true }, ['', '']],
  ['x', { type: 'add_column_metadata', value: 'index0' }, ['4']],
  ['🧬ab', { type: 'add_column_substr', substr_type: 'keep_prefix', length: 2 }, ['🧬a']],
  ['1_0', { type: 'add_filter_compare', compare_type: 'greater_than', value: '9' }, []],
])('applies to %s the rule %j', (identifier, rule, cells) => {
  expect(cellsAfter(identifier, rule)).toEqual(cells);
});

it.each<[string, JsonObject]>([
  ['invalid group reference 3', { ...REGEX, replacement: '\\3' }],
  ['the number of groups is set to 3', { ...REGEX, group_count: 3 }],
  ['"ab" is not a number', { type: 'sort', numeric: true }],
  ['numeric', { type: 'sort' }],
  ['unknown rule type', { type: 'shuffle' }],
  ['not a sample sheet', { type: 'add_column_from_sample_sheet_index', value: 0 }],
])('names the rule that fails: %s', (reason, rule) => {
  expect(() => cellsAfter('ab', rule)).toThrow(new RegExp(`rule 2 \\(${rule.type}\\): .*${reason}`));
});
