/**
 * The rules of Galaxy's Rule Builder. They transform a table with one row per dataset, and a mapping then selects the
 * columns that hold the element identifiers. Regular expressions run with a step limit.
 */

import { z } from 'zod';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import type { SampleSheetCell } from '../../data/collections/sample-sheet-columns.js';
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  type RegexMatch,
  RegexStepLimitError,
  StepLimitedRegex,
} from '../../toolbox/cheetah/pattern.js';
import { RegexEngineInputText } from '../../toolbox/cheetah/regex-machine.js';
import { assertCompiledRegexSizeWithinLimit } from '../../toolbox/parameters/pattern-limit.js';
import { parsePythonFloat } from '../../toolbox/parameters/python-number.js';
import { invalidCollectionOpError, sortByKeyLikePython } from './elements.js';

const column = z.number().int().nonnegative().max(1000);
const columns = z.array(column).max(100);
const text = z.string().max(10_000);
const whole = z.number().int();
/** A rule's `invert` option. It has a default because Galaxy's client omits it when a rule is edited. */
const invert = z.boolean().default(false);
/** Accepts a number or a numeric string, because Galaxy's client sends some numeric fields as text. */
const numberOrText = (number: z.ZodNumber) =>
  z.preprocess((value) => (typeof value === 'string' ? parsePythonFloat(value) : value), number);

const rule = z.discriminatedUnion('type', [
  z.object({ type: z.literal('add_column_metadata'), value: text }),
  z.object({ type: z.literal('add_column_from_sample_sheet_index'), value: numberOrText(column) }),
  z.object({ type: z.literal('add_column_group_tag_value'), value: text, default_value: text.nullish() }),
  z.object({ type: z.literal('add_column_concatenate'), target_column_0: column, target_column_1: column }),
  z.object({ type: z.literal('add_column_basename'), target_column: column }),
  z.object({
    type: z.literal('add_column_regex'),
    target_column: column,
    expression: text,
    replacement: text.nullish(),
    group_count: numberOrText(whole.min(0).max(100)).nullish(),
    allow_unmatched: z.boolean().nullish(),
  }),
  z.object({ type: z.literal('add_column_rownum'), start: whole }),
  z.object({ type: z.literal('add_column_value'), value: z.union([text, z.number()]) }),
  z.object({
    type: z.literal('add_column_substr'),
    target_column: column,
    length: z.number().int().nonnegative(),
    substr_type: z.enum(['keep_prefix', 'drop_prefix', 'keep_suffix', 'drop_suffix']),
  }),
  z.object({ type: z.literal('remove_columns'), target_columns: columns }),
  z.object({ type: z.literal('add_filter_regex'), target_column: column, invert, expression: text }),
  z.object({
    type: z.literal('add_filter_count'),
    count: z.number().int().nonnegative(),
    invert,
    which: z.enum(['first', 'last']),
  }),
  z.object({ type: z.literal('add_filter_empty'), target_column: column, invert }),
  z.object({ type: z.literal('add_filter_matches'), target_column: column, invert, value: text }),
  z.object({
    type: z.literal('add_filter_compare'),
    target_column: column,
    value: numberOrText(z.number()),
    compare_type: z.enum(['less_than', 'less_than_equal', 'greater_than', 'greater_than_equal']),
  }),
  z.object({ type: z.literal('sort'), target_column: column, numeric: z.boolean() }),
  z.object({ type: z.literal('swap_columns'), target_column_0: column, target_column_1: column }),
  z.object({ type: z.literal('split_columns'), target_columns_0: columns, target_columns_1: columns }),
]);

export const RULE_BUILDER_RULES_MAX = 1000;

export const ruleBuilderRuleSetSchema = z.object({
  rules: z.array(rule).max(RULE_BUILDER_RULES_MAX),
  mapping: z
    .array(z.object({ type: z.string().max(100), columns }))
    .max(100)
    .default([]),
});

type Rule = z.output<typeof rule>;
export type RuleBuilderRuleSet = z.output<typeof ruleBuilderRuleSetSchema>;

export interface RuleBuilderRow<T> {
  cells: string[];
  source: T;
}

/** Metadata of the collection element behind a table row, available to rules. */
export interface RuleBuilderRowSource {
  identifiers: readonly string[];
  tags: readonly string[];
  /** The element's zero-based position at each nesting level of the collection. */
  indices?: readonly number[];
  /** The collection element's row in its sample sheet. */
  columns?: readonly SampleSheetCell[] | undefined;
}

/** Error in a single rule. `applyRuleBuilderRules` adds the rule's number and type to the message. */
class RuleFailure extends Error {}

/** Maximum number of rows, enough for 10,000 paired samples. A rule may double the number of rows. */
const ROWS_MAX = 20_000;
/**
 * Limit on regex engine steps, shared by all Rule Builder rules. A pattern with several groups takes about 200 steps on
 * a file name.
 */
const STEPS = { base: 100_000, perMatch: 5000, max: 5_000_000 };
/** Number of copied cells that count as one row operation towards the Rule Builder's work limit. */
const CELLS_PER_OPERATION = 32;
/**
 * Operations counted per row towards the Rule Builder's work limit, for rule types that cost more than the default of
 * 1.
 */
const RULE_COSTS: Partial<Record<Rule['type'], number>> = {
  sort: 8,
  add_column_regex: 8,
  add_filter_regex: 4,
  remove_columns: 2,
};

/**
 * Applies the rules to a table with one row per source.
 * @throws `operations/impossible`, `input/over-limit`
 */
export function applyRuleBuilderRules<T extends RuleBuilderRowSource>(
  { rules }: Pick<RuleBuilderRuleSet, 'rules'>,
  given: readonly T[],
): RuleBuilderRow<T>[] {
  assertCompiledRegexSizeWithinLimit(rules, 'The rule set');
  const matches = given.length * rules.filter((one) => 'expression' in one).length;
  const effort = new PythonInterpreterStepBudget(Math.min(STEPS.base + STEPS.perMatch * matches, STEPS.max));
  const budget = new UntrustedInputLimitTracker('rules', 'The rule set');
  let rows: RuleBuilderRow<T>[] = given.map((source) => ({ cells: [], source }));
  for (const [index, one] of rules.entries()) {
    chargeRule(one, rows, budget);
    try {
      rows = applyOne(one, rows, effort, budget);
    } catch (error) {
      if (
        !(
          error instanceof RuleFailure ||
          error instanceof InvalidPythonRegexError ||
          error instanceof RegexStepLimitError
        )
      )
        throw error;
      throw invalidCollectionOpError(`rule ${index + 1} (${one.type}): ${error.message}`);
    }
    if (rows.length > ROWS_MAX) throw invalidCollectionOpError(`rule ${index + 1} produces more than ${ROWS_MAX} rows`);
  }
  return rows;
}

/** Counts the cells that a Rule Builder rule will read and copy towards the work limit in `budget`. */
function chargeRule(
  rule: Rule,
  rows: readonly RuleBuilderRow<RuleBuilderRowSource>[],
  budget: UntrustedInputLimitTracker,
): void {
  const readsTags =
    rule.type === 'add_column_group_tag_value' || (rule.type === 'add_column_metadata' && rule.value === 'tags');
  const cost = RULE_COSTS[rule.type] ?? 1;
  const target = 'target_column' in rule ? rule.target_column : undefined;
  let operations = 0;
  let characters = 0;
  for (const { cells, source } of rows) {
    operations += cost + cells.length / CELLS_PER_OPERATION + (readsTags ? source.tags.length : 0);
    if (target !== undefined) characters += cells[target]?.length ?? 0;
  }
  budget.spend('operations', operations);
  budget.spend('characters', characters);
}

function withCells<T>(
  { cells, source }: RuleBuilderRow<T>,
  added: readonly string[],
  budget: UntrustedInputLimitTracker,
): RuleBuilderRow<T> {
  for (const { length } of added) {
    budget.check('cellLength', length);
    budget.spend('characters', length);
  }
  return { cells: cells.concat(added), source };
}

function applyOne<T extends RuleBuilderRowSource>(
  rule: Rule,
  rows: RuleBuilderRow<T>[],
  effort: PythonInterpreterStepBudget,
  budget: UntrustedInputLimitTracker,
): RuleBuilderRow<T>[] {
  const adding = (cell: (row: RuleBuilderRow<T>, index: number) => string) =>
    rows.map((row, index) => withCells(row, [cell(row, index)], budget));
  const keeping = (keeps: (row: RuleBuilderRow<T>, index: number) => boolean, invert = false) =>
    rows.filter((row, index) => keeps(row, index) !== invert);
  switch (rule.type) {
    case 'add_column_metadata':
      return adding(({ source }) => metadataCell(rule.value, source));
    case 'add_column_from_sample_sheet_index':
      return adding(({ source }) => sheetCell(rule.value, source));
    case 'add_column_group_tag_value': {
      const prefix = `group:${rule.value}:`;
      return adding(({ source }) => {
        const tag = [...source.tags].sort().find((one) => one.startsWith(prefix));
        return tag?.slice(prefix.length) ?? rule.default_value ?? '';
      });
    }
    case 'add_column_concatenate':
      return adding((row) => cellOf(row, rule.target_column_0) + cellOf(row, rule.target_column_1));
    case 'add_column_basename':
      return adding((row) => cellOf(row, rule.target_column).replace(/^.*\//s, ''));
    case 'add_column_regex':
      return addRegexColumns(rule, rows, effort, budget);
    case 'add_column_rownum':
      return adding((_, index) => String(index + rule.start));
    case 'add_column_value':
      return adding(() => String(rule.value));
    case 'add_column_substr':
      return adding((row) => substring(cellOf(row, rule.target_column), rule.length, rule.substr_type));
    case 'remove_columns':
      return rows.map((row) => ({ ...row, cells: row.cells.filter((_, at) => !rule.target_columns.includes(at)) }));
    case 'add_filter_regex': {
      const pattern = new StepLimitedRegex(rule.expression);
      return keeping(
        (row) => pattern.isIn(new RegexEngineInputText(cellOf(row, rule.target_column)), effort),
        rule.invert,
      );
    }
    case 'add_filter_count': {
      const { count, which } = rule;
      return keeping((_, at) => (which === 'first' ? at >= count : at < rows.length - count), rule.invert);
    }
    case 'add_filter_empty':
      return keeping((row) => cellOf(row, rule.target_column) !== '', rule.invert);
    case 'add_filter_matches':
      return keeping((row) => cellOf(row, rule.target_column) === rule.value, rule.invert);
    case 'add_filter_compare':
      return keeping((row) => compares(numberOf(cellOf(row, rule.target_column)), rule.compare_type, rule.value));
    case 'sort':
      return sortByKeyLikePython(rows, (row) => (rule.numeric ? numberOf : String)(cellOf(row, rule.target_column)));
    case 'swap_columns': {
      const { target_column_0: a, target_column_1: b } = rule;
      return rows.map((row) => {
        const [first, second] = [cellOf(row, a), cellOf(row, b)];
        return { ...row, cells: row.cells.map((cell, at) => (at === a ? second : at === b ? first : cell)) };
      });
    }
    // Split each row in two. Columns in `target_columns_0` go only to the first row, any others in `target_columns_1`
    // only to the second, and the rest to both.
    case 'split_columns': {
      const { target_columns_0: first, target_columns_1: second } = rule;
      const without = (row: RuleBuilderRow<T>, leftOut: (at: number) => boolean) => ({
        ...row,
        cells: row.cells.filter((_, at) => !leftOut(at)),
      });
      return rows.flatMap((row) => [
        without(row, (at) => second.includes(at) && !first.includes(at)),
        without(row, (at) => first.includes(at)),
      ]);
    }
  }
}

function cellOf({ cells }: RuleBuilderRow<unknown>, at: number): string {
  const cell = cells[at];
  if (cell === undefined) throw new RuleFailure(`it uses column ${at + 1}, but the table has only ${cells.length}`);
  return cell;
}

function metadataCell(value: string, { identifiers, indices, tags }: RuleBuilderRowSource): string {
  if (value === 'tags') return [...tags].sort().join(',');
  const [, kind, level] = /^(identifier|index)(\d+)$/.exec(value) ?? [];
  const found = (kind === 'index' ? indices : identifiers)?.[Number(level)];
  if (found === undefined) throw new RuleFailure(`the collection has no "${value}"`);
  return String(found);
}

function sheetCell(at: number, { columns }: RuleBuilderRowSource): string {
  if (columns === undefined) throw new RuleFailure('the collection is not a sample sheet');
  if (at >= columns.length)
    throw new RuleFailure(`it uses column ${at + 1}, but the sample sheet has only ${columns.length}`);
  return String(columns[at] ?? '');
}

function addRegexColumns<T>(
  rule: Rule & { type: 'add_column_regex' },
  rows: RuleBuilderRow<T>[],
  effort: PythonInterpreterStepBudget,
  budget: UntrustedInputLimitTracker,
): RuleBuilderRow<T>[] {
  const { expression, replacement, group_count: groups, target_column: target } = rule;
  const pattern = new StepLimitedRegex(expression);
  const template = typeof replacement === 'string' ? pattern.replacement(replacement) : undefined;
  const isByGroups = template === undefined && groups;
  if (isByGroups && groups !== pattern.groupCount) {
    throw new RuleFailure(
      `the number of groups is set to ${groups}, but the expression ${expression} has ${pattern.groupCount}`,
    );
  }
  // Each new column is built from a template of literal strings and regular expression group numbers.
  const templates = isByGroups ? Array.from({ length: groups }, (_, at) => [at + 1]) : [template ?? [0]];
  budget.spend('operations', rows.length * (replacement?.split('\\').length ?? groups ?? 0));
  return rows.map((row) => {
    const cell = cellOf(row, target);
    const found = pattern.search(new RegexEngineInputText(cell), effort);
    if (found === undefined && !rule.allow_unmatched) {
      throw new RuleFailure(`the expression ${expression} does not match "${cell}"`);
    }
    const added = templates.map((parts) => (found ? expanded(parts, found, budget) : ''));
    return withCells(row, added, budget);
  });
}

function expanded(parts: readonly (string | number)[], found: RegexMatch, budget: UntrustedInputLimitTracker): string {
  let cell = '';
  for (const one of parts) {
    cell += typeof one === 'string' ? one : found.group(String(one));
    budget.check('cellLength', cell.length);
  }
  return cell;
}

function substring(cell: string, length: number, how: (Rule & { type: 'add_column_substr' })['substr_type']): string {
  // Slice by code points, as Python does.
  const characters = /[\ud800-\udbff]/.test(cell) ? [...cell] : cell;
  const cut = how.endsWith('prefix') ? length : Math.max(0, characters.length - length);
  const kept = how === 'keep_prefix' || how === 'drop_suffix' ? characters.slice(0, cut) : characters.slice(cut);
  return typeof kept === 'string' ? kept : kept.join('');
}

function numberOf(cell: string): number {
  const number = parsePythonFloat(cell);
  if (Number.isNaN(number)) throw new RuleFailure(`"${cell}" is not a number`);
  return number;
}

function compares(cell: number, how: (Rule & { type: 'add_filter_compare' })['compare_type'], value: number): boolean {
  switch (how) {
    case 'less_than':
      return cell < value;
    case 'less_than_equal':
      return cell <= value;
    case 'greater_than':
      return cell > value;
    case 'greater_than_equal':
      return cell >= value;
  }
}
