/** Filter (`Filter1`): keeps the lines for which a condition is true. */
import { PythonError } from '../cheetah/errors.js';
import { isTruthy } from '../cheetah/values.js';
import { describeTableColumn } from './cell-readers.js';
import { isTitle } from './cells.js';
import {
  describeKeptLines,
  eachLine,
  getTabularCell,
  isBlankOrComment,
  type LineWriter,
  TableToolFailedLineCounter,
} from './lines.js';
import { TabularRowExpression } from './row-expression.js';

/** Old workflows store a condition with Galaxy's escapes, such as `__gt__`. */
const ESCAPES = new Map(
  Object.entries({ lt: '<', le: '<=', eq: '==', ne: '!=', gt: '>', ge: '>=', sq: "'", dq: '"', ob: '[', cb: ']' }),
);

/** The header lines of SAM and BED files. */
const FORMAT_HEADER = /^(?:@[A-Z]{2}|track|browser)\s/;

export function unescapeCondition(text: string): string {
  return text.replace(/__([a-z]{2})__/g, (all, name) => ESCAPES.get(name) ?? all);
}

export function runFilterTool(
  input: string,
  out: LineWriter,
  { cond, header_lines: headerLines }: { cond: string; header_lines: number },
  types: readonly string[],
): string {
  const condition = new TabularRowExpression(unescapeCondition(cond));
  condition.setColumns((column) => describeTableColumn(input, column, types[column - 1], headerLines));
  const lastColumn = Math.max(0, ...condition.uses.map(({ column }) => column));
  const invalid = new TableToolFailedLineCounter();
  /** The invalid lines, apart from a header that the user did not declare. */
  const invalidData = new TableToolFailedLineCounter();
  let hasColumns = false;
  let judged = 0;
  let matched = 0;
  let comments = 0;

  const matches = (line: string, number: number) => {
    hasColumns ||= getTabularCell(line, lastColumn) !== undefined;
    const result = condition.evaluateLine(line);
    if (!(result instanceof PythonError)) {
      judged += 1;
      return isTruthy(result);
    }
    condition.rejectMisspeltNumbers(line, number);
    const isFirst = headerLines === 0 && judged + invalid.count === 0;
    const isHeader = isFirst && condition.uses.every(({ column }) => isTitle(getTabularCell(line, column) ?? ''));
    if (!isHeader && !FORMAT_HEADER.test(line)) invalidData.add(number, line, result.reason);
    invalid.add(number, line, result.reason);
    return false;
  };
  const total = eachLine(input, (line, number) => {
    if (number <= headerLines) out.write(line);
    else if (isBlankOrComment(line)) comments += 1;
    else if (matches(line, number)) {
      out.write(line);
      matched += 1;
    }
  });
  if (invalidData.count > 0 && matched === 0) {
    if (!hasColumns) throw new Error(`No line has a column ${lastColumn}. Correct the condition.`);
    // An empty result would read as "nothing matches".
    if (judged === 0)
      throw new Error(
        `The condition could not be tested on any line. Correct it or the data. See ${invalidData.first}.`,
      );
    // In `c1=='x' and c2<5`, the other lines are judged without their second column.
    const column = condition.findColumnWithoutNumbers();
    if (column) throw new Error(`No line has a number in column ${column}. See ${invalidData.first}.`);
  }
  const skipped = comments > 0 ? `\nSkipped ${comments} comment or blank line(s).` : '';
  const kept = matched + Math.min(total, headerLines);
  return `${describeKeptLines(kept, total - comments)}${invalid.report()}${skipped}`;
}
