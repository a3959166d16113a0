/**
 * The columns of a sample sheet: how a request describes them, and what the values in them must be. Validators are those
 * that Galaxy takes from users: a pattern, a range, a length. They run on the machine that checks the parameters of tools,
 * so a pattern has a number of steps and not the node's time.
 */

import { z } from 'zod';
import { type SampleSheet, sampleSheet } from '../../../protocol/account/entries.js';
import { BoundedPattern, Effort, PatternRefused } from '../../toolbox/cheetah/pattern.js';
import { checkPatterns } from '../../toolbox/parameters/pattern-limit.js';
import { parseValidator } from '../../toolbox/parameters/validator.js';
import type { XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';

export type SheetColumn = SampleSheet['columns'][number];
export type SheetCell = SampleSheet['rows'][string][number];

const PATTERN_CHARS_MAX = 2000;
/** For all values of a sheet. */
const STEPS = { base: 500_000, perRow: 150, max: 2_000_000 };

const common = {
  message: z.string().max(4096).nullish(),
  negate: z.boolean().optional(),
  implicit: z.boolean().optional(),
};
const columnValidator = z.discriminatedUnion('type', [
  z.strictObject({
    type: z.literal('regex'),
    expression: z.string().max(PATTERN_CHARS_MAX).superRefine(isPattern),
    ...common,
  }),
  z.strictObject({
    type: z.literal('in_range'),
    min: z.number().nullish(),
    max: z.number().nullish(),
    exclude_min: z.boolean().optional(),
    exclude_max: z.boolean().optional(),
    ...common,
  }),
  z.strictObject({
    type: z.literal('length'),
    min: z.number().int().nullish(),
    max: z.number().int().nullish(),
    ...common,
  }),
]);
type ColumnValidator = z.output<typeof columnValidator>;

const column = sampleSheet.shape.columns.element
  .extend({ validators: z.array(columnValidator).max(20).nullish() })
  .strict()
  .superRefine(({ type, default_value: value }, context) => {
    if (value == null || type === 'element_identifier' || isOfType(value, type)) return;
    context.addIssue({ code: 'custom', path: ['default_value'], message: `must be of the column's type, ${type}` });
  });

/** What a request says; what the log holds is read more generously. */
export const columnDefinitions = z.preprocess((columns) => {
  checkPatterns(columns, 'The list of columns');
  return columns;
}, z.array(column).max(100));

/** What is wrong with a value of that column, to stand after its name; undefined: nothing is. */
export type CheckCell = (value: SheetCell) => string | undefined;

/** `identifiers`: of the elements. `effort` is used up by the columns together. */
export function columnCheck(
  { type, optional, restrictions, validators }: SheetColumn,
  identifiers: ReadonlySet<string>,
  effort = sheetEffort(),
): CheckCell {
  const rules = (validators ?? []).flatMap((one) => ruleOf(one as ColumnValidator, effort));
  const allowed = restrictions && new Set(restrictions);
  return (value) => {
    if (value === null) return optional ? undefined : 'is missing';
    if (type === 'element_identifier') {
      if (typeof value !== 'string' || !identifiers.has(value)) return 'names no element';
    } else if (!isOfType(value, type)) return `must be of type ${type}`;
    if (allowed && !allowed.has(value)) return 'is none of the values that are allowed';
    for (const rule of rules) {
      const problem = rule(value);
      if (problem !== undefined) return `is refused: ${problem.replace(/\.$/, '')}`;
    }
    return undefined;
  };
}

export function sheetEffort(rows = 0): Effort {
  return new Effort(Math.min(STEPS.base + STEPS.perRow * rows, STEPS.max));
}

function isOfType(value: SheetCell, type: Exclude<SheetColumn['type'], 'element_identifier'>): boolean {
  if (type === 'int') return Number.isInteger(value);
  return typeof value === { string: 'string', float: 'number', boolean: 'boolean' }[type];
}

function ruleOf({ type, ...said }: ColumnValidator, effort: Effort): CheckCell[] {
  const spot = { file: 'column_definitions', line: 1 };
  const text = 'expression' in said ? said.expression : '';
  const attributes = Object.entries(said).flatMap(([name, value]) =>
    value == null || name === 'expression' ? [] : [[name, String(value)]],
  );
  const element: XmlElement = {
    name: 'validator',
    ...spot,
    attributes: { type, ...Object.fromEntries(attributes) },
    children: text === '' ? [] : [{ text, ...spot }],
  };
  const rule = parseValidator(element);
  if (rule.on !== 'value') return [];
  // Galaxy asks a range of numbers only, and a length of texts.
  const asked = { regex: undefined, in_range: 'number', length: 'string' }[type];
  return [(value) => (asked && typeof value !== asked ? undefined : rule.check(value, undefined, effort))];
}

function isPattern(source: string, context: z.RefinementCtx): void {
  try {
    new BoundedPattern(source);
  } catch (error) {
    if (!(error instanceof PatternRefused)) throw error;
    context.addIssue({ code: 'custom', message: `is no regular expression that can be used here: ${error.message}` });
  }
}
