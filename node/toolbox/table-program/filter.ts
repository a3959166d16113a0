/** Filter (`Filter1`): keeps the lines for which a condition is true. */
import { PythonError } from '../cheetah/errors.js';
import { isTruthy } from '../cheetah/values.js';
import {
  describeKeptLines,
  eachLine,
  getTabularCell,
  isBlankOrComment,
  type LineWriter,
  prependNotes,
  TableToolFailedLineCounter,
} from './lines.js';
import { type ExpressionRow, TabularRowExpression } from './row-expression.js';
import { TypeMismatches } from './type-mismatches.js';

/** Old workflows store a condition with Galaxy's escapes, such as `__gt__`. */
const ESCAPES = new Map(
  Object.entries({ lt: '<', le: '<=', eq: '==', ne: '!=', gt: '>', ge: '>=', sq: "'", dq: '"', ob: '[', cb: ']' }),
);

export function unescapeCondition(text: string): string {
  return text.replace(/__([a-z]{2})__/g, (all, name) => ESCAPES.get(name) ?? all);
}

/** Returns whether a row meets the condition, or the error that prevents the decision. */
export function testRow(
  condition: TabularRowExpression,
  row: ExpressionRow,
  types: readonly (string | undefined)[],
  mismatches: TypeMismatches,
): boolean | PythonError {
  let result = condition.evaluateLine(row, types);
  // Retry with per-cell types: in `c2>c3`, only the TypeError reveals that a text column is compared with a numeric one.
  if (result instanceof PythonError && result.type === 'TypeError') result = condition.evaluateLine(row, types, true);
  if (result instanceof PythonError) return result;
  const isKept = isTruthy(result);
  mismatches.check(row, isKept);
  return isKept;
}

export function runFilterTool(
  input: string,
  out: LineWriter,
  parameters: { cond: string; header_lines: number },
  types: readonly string[],
): string {
  const condition = new TabularRowExpression(unescapeCondition(parameters.cond));
  const lastColumn = Math.max(0, ...condition.uses.map(({ column }) => column));
  const invalid = new TableToolFailedLineCounter();
  const mismatches = new TypeMismatches(condition);
  let hasColumns = lastColumn <= types.length;
  let kept = 0;
  let comments = 0;

  const matches = (line: string, number: number) => {
    hasColumns ||= getTabularCell(line, lastColumn) !== undefined;
    const result = testRow(condition, line, types, mismatches);
    if (result instanceof PythonError) invalid.add(number, line, result.reason);
    return result === true;
  };
  const total = eachLine(input, (line, number) => {
    const isHeader = number <= parameters.header_lines;
    if (!isHeader && isBlankOrComment(line)) comments += 1;
    else if (isHeader || matches(line, number)) {
      out.write(line);
      kept += 1;
    }
  });
  if (!hasColumns && invalid.count > 0) throw new Error(`No line has a column ${lastColumn}. Correct the condition.`);
  const skipped = comments > 0 ? `\nSkipped ${comments} comment or blank line(s).` : '';
  const report = `${describeKeptLines(kept, total - comments)}${invalid.report()}${skipped}`;
  return prependNotes(mismatches.notes(), report);
}
