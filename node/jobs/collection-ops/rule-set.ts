/**
 * The rules of Galaxy's Rule Builder: they make of a table with one row for each dataset another one, and a mapping says
 * which columns then name the places in a collection. Pure; regular expressions run within a number of steps.
 */

import { z } from 'zod';
import { Budget } from '../../../protocol/runtime/input/limits.js';
import { BoundedPattern, Effort, type Found, PatternExhausted, PatternRefused } from '../../toolbox/cheetah/pattern.js';
import { Input } from '../../toolbox/cheetah/regex-machine.js';
import { checkPatterns } from '../../toolbox/parameters/pattern-limit.js';
import { impossible } from './elements.js';

const column = z.number().int().nonnegative().max(1000);
const columns = z.array(column).max(100);
const text = z.string().max(10_000);
const whole = z.number().int();

const rule = z.discriminatedUnion('type', [
  z.object({ type: z.literal('add_column_metadata'), value: text }),
  z.object({ type: z.literal('add_column_group_tag_value'), value: text, default_value: text.nullish() }),
  z.object({ type: z.literal('add_column_concatenate'), target_column_0: column, target_column_1: column }),
  z.object({ type: z.literal('add_column_basename'), target_column: column }),
  z.object({
    type: z.literal('add_column_regex'),
    target_column: column,
    expression: text,
    replacement: text.nullish(),
    group_count: z.number().int().min(0).max(100).nullish(),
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
  z.object({ type: z.literal('add_filter_regex'), target_column: column, invert: z.boolean(), expression: text }),
  z.object({
    type: z.literal('add_filter_count'),
    count: z.number().int().nonnegative(),
    invert: z.boolean(),
    which: z.enum(['first', 'last']),
  }),
  z.object({ type: z.literal('add_filter_empty'), target_column: column, invert: z.boolean() }),
  z.object({ type: z.literal('add_filter_matches'), target_column: column, invert: z.boolean(), value: text }),
  z.object({
    type: z.literal('add_filter_compare'),
    target_column: column,
    value: z.number(),
    compare_type: z.enum(['less_than', 'less_than_equal', 'greater_than', 'greater_than_equal']),
  }),
  z.object({ type: z.literal('sort'), target_column: column, numeric: z.boolean() }),
  z.object({ type: z.literal('swap_columns'), target_column_0: column, target_column_1: column }),
  z.object({ type: z.literal('split_columns'), target_columns_0: columns, target_columns_1: columns }),
]);

export const ruleSet = z.object({
  rules: z.array(rule).max(1000),
  mapping: z
    .array(z.object({ type: z.string().max(100), columns }))
    .max(100)
    .default([]),
});

type Rule = z.output<typeof rule>;
export type RuleSet = z.output<typeof ruleSet>;

export interface Row<T> {
  cells: string[];
  source: T;
}

/** What a row can be asked besides its cells. */
export interface Source {
  identifiers: readonly string[];
  tags: readonly string[];
}

/** The reads of 10,000 paired samples. A rule may double the rows. */
const ROWS_MAX = 20_000;
/** Steps of all regular expressions together. A pattern with several groups takes about 200 on a file name. */
const STEPS = { base: 100_000, perMatch: 5000, max: 5_000_000 };
/** Copying this many cells costs as much as handling one row. */
const CELLS_PER_OPERATION = 32;
/** Rules that cost more than one operation for a row. */
const RULE_COSTS: Partial<Record<Rule['type'], number>> = {
  sort: 8,
  add_column_regex: 8,
  add_filter_regex: 4,
  remove_columns: 2,
};

/** Errors: `operations/impossible`, `input/over-limit`. */
export function applyRules<T extends Source>({ rules }: Pick<RuleSet, 'rules'>, given: readonly T[]): Row<T>[] {
  checkPatterns(rules, 'The rule set');
  const matches = given.length * rules.filter((one) => 'expression' in one).length;
  const effort = new Effort(Math.min(STEPS.base + STEPS.perMatch * matches, STEPS.max));
  const budget = new Budget('rules', 'The rule set');
  let rows: Row<T>[] = given.map((source) => ({ cells: [], source }));
  for (const [index, one] of rules.entries()) {
    chargeRule(one, rows, budget);
    try {
      rows = applyOne(one, rows, effort, budget);
    } catch (error) {
      if (!(error instanceof PatternRefused || error instanceof PatternExhausted)) throw error;
      throw impossible(`rule ${index + 1} (${one.type}): ${error.message}`);
    }
    if (rows.length > ROWS_MAX) throw impossible(`rule ${index + 1} makes more than ${ROWS_MAX} rows`);
  }
  return rows;
}

/** Charges for what a rule will read and copy. */
function chargeRule(rule: Rule, rows: readonly Row<Source>[], budget: Budget): void {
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

function withCells<T>({ cells, source }: Row<T>, added: readonly string[], budget: Budget): Row<T> {
  for (const { length } of added) {
    budget.check('cellLength', length);
    budget.spend('characters', length);
  }
  return { cells: cells.concat(added), source };
}

function applyOne<T extends Source>(rule: Rule, rows: Row<T>[], effort: Effort, budget: Budget): Row<T>[] {
  const adding = (cell: (row: Row<T>, index: number) => string) =>
    rows.map((row, index) => withCells(row, [cell(row, index)], budget));
  const keeping = (keeps: (row: Row<T>, index: number) => boolean, invert = false) =>
    rows.filter((row, index) => keeps(row, index) !== invert);
  switch (rule.type) {
    case 'add_column_metadata':
      return adding(({ source }) => metadataCell(rule.value, source));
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
      return byPattern(rule, rows, effort, budget);
    case 'add_column_rownum':
      return adding((_, index) => String(index + rule.start));
    case 'add_column_value':
      return adding(() => String(rule.value));
    case 'add_column_substr':
      return adding((row) => part(cellOf(row, rule.target_column), rule.length, rule.substr_type));
    case 'remove_columns':
      return rows.map((row) => ({ ...row, cells: row.cells.filter((_, at) => !rule.target_columns.includes(at)) }));
    case 'add_filter_regex': {
      const pattern = new BoundedPattern(rule.expression);
      return keeping((row) => pattern.isIn(new Input(cellOf(row, rule.target_column)), effort), rule.invert);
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
      return sorted(rows, rule.target_column, rule.numeric);
    case 'swap_columns': {
      const { target_column_0: a, target_column_1: b } = rule;
      return rows.map((row) => {
        const [first, second] = [cellOf(row, a), cellOf(row, b)];
        return { ...row, cells: row.cells.map((cell, at) => (at === a ? second : at === b ? first : cell)) };
      });
    }
    // Each row becomes two: a column that one of the lists names is in its row alone, the first list first.
    case 'split_columns': {
      const { target_columns_0: first, target_columns_1: second } = rule;
      const without = (row: Row<T>, leftOut: (at: number) => boolean) => ({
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

function cellOf({ cells }: Row<unknown>, at: number): string {
  const cell = cells[at];
  if (cell === undefined) throw impossible(`a rule speaks of column ${at + 1}, and there are ${cells.length}`);
  return cell;
}

function metadataCell(value: string, { identifiers, tags }: Source): string {
  if (value === 'tags') return [...tags].sort().join(',');
  const found = identifiers[Number(/^identifier(\d+)$/.exec(value)?.[1])];
  if (found === undefined) throw impossible(`the collection has no "${value}"`);
  return found;
}

function byPattern<T>(
  rule: Rule & { type: 'add_column_regex' },
  rows: Row<T>[],
  effort: Effort,
  budget: Budget,
): Row<T>[] {
  const { expression, replacement, group_count: groups, target_column: target } = rule;
  const pattern = new BoundedPattern(expression);
  budget.spend('operations', rows.length * (replacement?.split('\\').length ?? groups ?? 0));
  return rows.map((row) => {
    const cell = cellOf(row, target);
    const found = pattern.search(new Input(cell), effort);
    if (found === undefined) throw impossible(`the expression ${expression} finds nothing in "${cell}"`);
    if (typeof replacement === 'string') return withCells(row, [expanded(replacement, found, budget)], budget);
    const added = groups ? Array.from({ length: groups }, (_, at) => found.group(String(at + 1))) : [found.text];
    return withCells(row, added, budget);
  });
}

/** As Python's `expand`: `\1`, `\g<name>`. */
function expanded(replacement: string, found: Found, budget: Budget): string {
  let length = 0;
  return replacement.replace(/\\(?:g<(\w+)>|(\d{1,2}))/g, (_, name?: string, number?: string) => {
    const group = found.group(name ?? number ?? '0');
    length += group.length;
    budget.check('cellLength', length);
    return group;
  });
}

function part(cell: string, length: number, how: (Rule & { type: 'add_column_substr' })['substr_type']): string {
  const fromEnd = Math.max(0, cell.length - length);
  switch (how) {
    case 'keep_prefix':
      return cell.slice(0, length);
    case 'drop_prefix':
      return cell.slice(length);
    case 'keep_suffix':
      return cell.slice(fromEnd);
    case 'drop_suffix':
      return cell.slice(0, fromEnd);
  }
}

function numberOf(cell: string): number {
  const number = cell.trim() === '' ? Number.NaN : Number(cell);
  if (Number.isNaN(number)) throw impossible(`"${cell}" is not a number`);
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

function sorted<T>(rows: Row<T>[], target: number, isNumeric: boolean): Row<T>[] {
  const keyed = rows.map((row) => {
    const cell = cellOf(row, target);
    return { row, key: isNumeric ? numberOf(cell) : cell };
  });
  return keyed.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)).map(({ row }) => row);
}
