/** Compute (`Add_a_column1`): appends, inserts or replaces columns with the values of expressions. */
import { formatPythonFloat } from '../cheetah/decimal.js';
import { PythonError, typeError } from '../cheetah/errors.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { str } from '../cheetah/text.js';
import { PyFloat, type PyValue, toJsNumber } from '../cheetah/values.js';
import { describeTableColumn, type ExpressionColumn } from './cell-readers.js';
import {
  decodeByteString,
  eachLine,
  encodeTextLike,
  isBlankOrComment,
  type LineWriter,
  quoteExcerptForMessage,
  TableToolFailedLineCounter,
} from './lines.js';
import type { RowExpressionColumnReference } from './row-compiler.js';
import { TabularRowExpression } from './row-expression.js';

interface Operation {
  cond: string;
  add_column: { mode: '' | 'I' | 'R' | null; pos: number | string };
  new_column_name?: string | null;
}

interface ComputeParameters {
  ops: { header_lines_select: 'yes' | 'no'; expressions: Operation[] };
  avoid_scientific_notation: boolean;
  error_handling: {
    auto_col_types: boolean;
    fail_on_non_existent_columns: boolean;
    non_computable: { action: string; default_value?: string | null };
  };
}

interface Step extends Operation {
  expression: TabularRowExpression;
  /** The number of columns that a line has before this expression is applied. */
  width: number;
  /** The references to the results of earlier expressions, each with the index of its step. */
  computedUses: [RowExpressionColumnReference, number][];
}

/** Where a column comes from: a column of the input, from 1, or the step with this index. */
type ColumnSource = { column: number } | { step: number };

const FORMAT_POSITIONAL = defineBuiltin('format_float_positional', 'x', ([given = null]) => {
  const number = toJsNumber(given);
  if (number === undefined) throw typeError('must be a real number');
  return positional(Number(number));
});

/** `types` may be shorter than the table, whose metadata gives it `columns` columns, or 0 if it is unknown. */
export function runComputeColumnsTool(
  input: string,
  out: LineWriter,
  parameters: ComputeParameters,
  types: readonly string[],
  columns: number,
): string {
  const { ops, error_handling: handling, avoid_scientific_notation: isPositional } = parameters;
  const { action, default_value: replacement } = handling.non_computable;
  const headerLines = ops.header_lines_select === 'yes' ? 1 : 0;
  const describe = (column: number) => ({
    ...describeTableColumn(input, column, types[column - 1], headerLines),
    isSplit: true,
  });
  let steps: Step[] | undefined;
  const results: PyValue[] = [];
  const invalid = new TableToolFailedLineCounter();
  let computed = 0;

  const computeLine = (line: string, number: number, steps: readonly Step[]) => {
    const cells = line.split('\t');
    for (let index = 0; index < steps.length; index++) {
      const step = steps[index] as Step;
      let value = evaluate(step, cells, results);
      if (value instanceof PythonError) {
        if (
          action === '--fail-on-non-computable' ||
          (value.type === 'NameError' && handling.fail_on_non_existent_columns)
        ) {
          throw new Error(
            `Could not compute "${step.cond}" on line #${number}, ${quoteExcerptForMessage(line)}: ${value.reason}. ${number === 1 ? 'If this line is a header, say so in the form. Otherwise, correct' : 'Correct'} the expression, or change the settings under "Error handling".`,
          );
        }
        invalid.add(number, line, value.reason);
        if (action === '--skip-non-computable') return;
        if (action === '--keep-non-computable') return out.write(line);
        value = replacement ?? '';
      }
      results[index] = value;
      place(step, cells, encodeTextLike(line, cellText(value, isPositional)));
    }
    out.write(cells.join('\t'));
    computed += 1;
  };
  const total = eachLine(input, (line, number) => {
    const isHeader = number <= headerLines;
    if (!isHeader && isBlankOrComment(line)) return;
    const getWidth = () => columns || line.split('\t').length;
    steps ??= planSteps(ops.expressions, getWidth(), handling.auto_col_types ? describe : undefined);
    if (isHeader) out.write(header(line, steps));
    else computeLine(line, number, steps);
  });
  const verb = action === '--skip-non-computable' ? 'Skipped' : 'Kept';
  return `Computed new values for ${computed} of ${total} ${total === 1 ? 'line' : 'lines'}.${invalid.report(verb)}`;
}

/** Without `describe`, every column of the input is text. */
function planSteps(
  operations: readonly Operation[],
  columns: number,
  describe: ((column: number) => ExpressionColumn) | undefined,
): Step[] {
  const sources = Array.from({ length: columns }, (_, index): ColumnSource => ({ column: index + 1 }));
  return operations.map((operation, step) => {
    const { mode, pos } = operation.add_column;
    const width = sources.length;
    if (mode === 'R' && Number(pos) > width)
      throw new Error(`Cannot replace column ${pos} of a table with ${width} columns.`);
    const expression = new TabularRowExpression(operation.cond, [['format_float_positional', FORMAT_POSITIONAL]]);
    if (describe) {
      expression.setColumns((column) => {
        const source = sources[column - 1];
        return source && 'column' in source ? describe(source.column) : { type: undefined, holdsText: () => false };
      });
    } else for (const use of expression.uses) use.read = decodeByteString;
    const computedUses = expression.uses.flatMap((use): Step['computedUses'] => {
      const source = sources[use.column - 1];
      return source && 'step' in source ? [[use, source.step]] : [];
    });
    place(operation, sources, { step });
    return { ...operation, width, expression, computedUses };
  });
}

function header(line: string, steps: readonly Step[]): string {
  const names = line.split('\t');
  for (const step of steps) {
    const name = step.new_column_name?.trimEnd();
    if (!name) throw new Error(`The table has a header, so the column for "${step.cond}" needs a name.`);
    place(step, names, encodeTextLike(line, name));
  }
  return names.join('\t');
}

function evaluate(
  { expression, width, computedUses }: Step,
  cells: readonly string[],
  results: readonly PyValue[],
): PyValue | PythonError {
  if (cells.length !== width) return typeError(`the line has ${cells.length} columns instead of ${width}`);
  expression.readRow(cells);
  for (const [use, step] of computedUses) use.value = results[step];
  return expression.evaluate();
}

function place<T>({ add_column: { mode, pos } }: Operation, row: T[], value: T): void {
  const index = mode ? Number(pos) - 1 : row.length;
  // Replacing the column just past the end is allowed, because it repairs a short line.
  if (mode === 'R' && index > row.length)
    throw new Error(`Cannot replace column ${pos} in a line with ${row.length} columns.`);
  row.splice(index, mode === 'R' ? 1 : 0, value);
}

function cellText(value: PyValue, isPositional: boolean): string {
  if (Array.isArray(value)) return value.map((item) => cellText(item, isPositional)).join(',');
  return isPositional && value instanceof PyFloat ? positional(value.value) : str(value);
}

/** Formats a float with the shortest digits and no exponent. As in NumPy, an integer ends with a decimal point. */
function positional(value: number): string {
  if (!Number.isFinite(value)) return formatPythonFloat(value);
  const sign = value < 0 || Object.is(value, -0) ? '-' : '';
  const [mantissa = '', exponent] = Math.abs(value).toExponential().split('e');
  const digits = mantissa.replace('.', '');
  const point = Number(exponent) + 1;
  if (point <= 0) return `${sign}0.${'0'.repeat(-point)}${digits}`;
  return `${sign}${digits.slice(0, point).padEnd(point, '0')}.${digits.slice(point)}`;
}
