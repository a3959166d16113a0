/** Compute (`Add_a_column1`): appends, inserts or replaces columns with the values of expressions. */
import { formatPythonFloat } from '../cheetah/decimal.js';
import { PythonError, typeError } from '../cheetah/errors.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { str } from '../cheetah/text.js';
import { PyFloat, type PyValue, toJsNumber } from '../cheetah/values.js';
import {
  decodeByteString,
  eachLine,
  encodeTextAsByteString,
  isBlankOrComment,
  type LineWriter,
  quoteExcerptForMessage,
  TableToolFailedLineCounter,
} from './lines.js';
import { parseTabularCell, TabularRowExpression } from './row-expression.js';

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
}

const FORMAT_POSITIONAL = defineBuiltin('format_float_positional', 'x', ([given = null]) => {
  const number = toJsNumber(given);
  if (number === undefined) throw typeError('must be a real number');
  return positional(Number(number));
});

export function runComputeColumnsTool(
  input: string,
  out: LineWriter,
  parameters: ComputeParameters,
  declaredTypes: readonly string[],
): string {
  const { ops, error_handling: handling, avoid_scientific_notation: isPositional } = parameters;
  const { action, default_value: replacement } = handling.non_computable;
  const types = declaredTypes.map((type) => (handling.auto_col_types ? type : 'str'));
  const steps = stepsOf(ops.expressions, types.length);
  const invalid = new TableToolFailedLineCounter();
  let computed = 0;

  const computeLine = (line: string, number: number) => {
    const cells = line.split('\t');
    const values = cells.length === types.length ? typedCells(cells, types, number) : cells.map(decodeByteString);
    for (const step of steps) {
      let value = evaluate(step, values);
      if (value instanceof PythonError) {
        if (
          action === '--fail-on-non-computable' ||
          (value.type === 'NameError' && handling.fail_on_non_existent_columns)
        ) {
          throw new Error(
            `Could not compute "${step.cond}" on line #${number}, ${quoteExcerptForMessage(line)}: ${value.reason}. Correct the expression, or change the settings under "Error handling".`,
          );
        }
        invalid.add(number, line, value.reason);
        if (action === '--skip-non-computable') return;
        if (action === '--keep-non-computable') return out.write(line);
        value = replacement ?? '';
      }
      place(step, values, value);
      place(step, cells, encodeTextAsByteString(cellText(value, isPositional)));
    }
    out.write(cells.join('\t'));
    computed += 1;
  };
  const total = eachLine(input, (line, number) => {
    if (types.length === 0)
      throw new Error('The dataset has no column types. Edit its attributes and choose Auto-detect.');
    if (number === 1 && ops.header_lines_select === 'yes') out.write(header(line, steps));
    else if (!isBlankOrComment(line)) computeLine(line, number);
  });
  const verb = action === '--skip-non-computable' ? 'Skipped' : 'Kept';
  return `Computed new values for ${computed} of ${total} ${total === 1 ? 'line' : 'lines'}.${invalid.report(verb)}`;
}

function stepsOf(operations: readonly Operation[], columns: number): Step[] {
  let nextWidth = columns;
  return operations.map((operation) => {
    const { mode, pos } = operation.add_column;
    const width = nextWidth;
    if (mode !== 'R') nextWidth += 1;
    else if (columns > 0 && Number(pos) > width)
      throw new Error(`Cannot replace column ${pos} of a table with ${width} columns.`);
    const expression = new TabularRowExpression(operation.cond, [['format_float_positional', FORMAT_POSITIONAL]]);
    return { ...operation, width, expression };
  });
}

function header(line: string, steps: readonly Step[]): string {
  const names = line.split('\t');
  for (const step of steps) {
    const name = step.new_column_name?.trimEnd();
    if (!name) throw new Error(`The table has a header, so the column for "${step.cond}" needs a name.`);
    place(step, names, encodeTextAsByteString(name));
  }
  return names.join('\t');
}

function typedCells(cells: readonly string[], types: readonly string[], number: number): PyValue[] {
  return cells.map((cell, index) => {
    if (types[index] === 'list') return cell.split(',').map((item) => decodeByteString(item).replace(/^ +| +$/g, ''));
    const value = parseTabularCell(cell, types[index]);
    if (value !== undefined) return value;
    throw new Error(
      `Failed to convert ${quoteExcerptForMessage(cell)} in line #${number}, column ${index + 1}, to a number. Declare the header line, or turn off "Autodetect column types" and use int() or float() in the expression.`,
    );
  });
}

function evaluate({ expression, width }: Step, values: readonly PyValue[]): PyValue | PythonError {
  if (values.length !== width) return typeError(`the line has ${values.length} columns instead of ${width}`);
  for (const use of expression.uses) use.value = values[use.column - 1];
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
