/**
 * Schemas for the column definitions of a sample sheet, and validation of cell values. The validators are those that
 * Galaxy accepts from users: regex, range and length. They use the same engine as tool parameters, so a regex has a
 * step limit and cannot block the node.
 */

import { z } from 'zod';
import { type SampleSheet, sampleSheetSchema } from '../../../protocol/account/entries.js';
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  StepLimitedRegex,
} from '../../toolbox/cheetah/pattern.js';
import { assertCompiledRegexSizeWithinLimit } from '../../toolbox/parameters/pattern-limit.js';
import { parseValidator } from '../../toolbox/parameters/validator.js';
import type { XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';

export type SampleSheetColumn = SampleSheet['columns'][number];
export type SampleSheetCell = SampleSheet['rows'][string][number];

const PATTERN_CHARS_MAX = 2000;
/** Regex step budget for validating all values of one sample sheet. */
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

const column = sampleSheetSchema.shape.columns.element
  .extend({ validators: z.array(columnValidator).max(20).nullish() })
  .strict()
  .superRefine(({ type, default_value: value }, context) => {
    if (value == null || type === 'element_identifier' || isOfType(value, type)) return;
    context.addIssue({ code: 'custom', path: ['default_value'], message: `must be of the column's type, ${type}` });
  });

/** Strict schema of the column definitions in a request. Definitions in the account log are parsed more leniently. */
export const sampleSheetColumnsSchema = z.preprocess((columns) => {
  assertCompiledRegexSizeWithinLimit(columns, 'The list of columns');
  return columns;
}, z.array(column).max(100));

/** Validates a cell. Returns the problem as a phrase to follow the column name, or undefined if the cell is valid. */
export type SampleSheetCellValidator = (value: SampleSheetCell) => string | undefined;

/**
 * Creates the validator for a sample sheet column. `identifiers` are the element names; `effort` is the regex step
 * limit that all columns share.
 */
export function createColumnValidator(
  { type, optional, restrictions, validators }: SampleSheetColumn,
  identifiers: ReadonlySet<string>,
  effort = createSheetRegexBudget(),
): SampleSheetCellValidator {
  const rules = (validators ?? []).flatMap((one) => ruleOf(one as ColumnValidator, effort));
  const allowed = restrictions && new Set(restrictions);
  return (value) => {
    if (value === null) return optional ? undefined : 'is missing';
    if (type === 'element_identifier') {
      if (typeof value !== 'string' || !identifiers.has(value)) return 'is not the name of an element';
    } else if (!isOfType(value, type)) return `must be of type ${type}`;
    if (allowed && !allowed.has(value)) return 'is not one of the allowed values';
    for (const rule of rules) {
      const problem = rule(value);
      if (problem !== undefined) return `is invalid: ${problem.replace(/\.$/, '')}`;
    }
    return undefined;
  };
}

export function createSheetRegexBudget(rows = 0): PythonInterpreterStepBudget {
  return new PythonInterpreterStepBudget(Math.min(STEPS.base + STEPS.perRow * rows, STEPS.max));
}

function isOfType(value: SampleSheetCell, type: Exclude<SampleSheetColumn['type'], 'element_identifier'>): boolean {
  if (type === 'int') return Number.isInteger(value);
  return typeof value === { string: 'string', float: 'number', boolean: 'boolean' }[type];
}

function ruleOf(
  { type, ...options }: ColumnValidator,
  effort: PythonInterpreterStepBudget,
): SampleSheetCellValidator[] {
  const spot = { file: 'column_definitions', line: 1 };
  const text = 'expression' in options ? options.expression : '';
  const attributes = Object.entries(options).flatMap(([name, value]) =>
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
  // Galaxy applies range validators only to numbers, and length validators only to strings.
  const applicableType = { regex: undefined, in_range: 'number', length: 'string' }[type];
  return [
    (value) => (applicableType && typeof value !== applicableType ? undefined : rule.check(value, undefined, effort)),
  ];
}

function isPattern(source: string, context: z.RefinementCtx): void {
  try {
    new StepLimitedRegex(source);
  } catch (error) {
    if (!(error instanceof InvalidPythonRegexError)) throw error;
    context.addIssue({ code: 'custom', message: `is not a supported regular expression: ${error.message}` });
  }
}
