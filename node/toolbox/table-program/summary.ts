/** Summary Statistics (`Summary_Statistics1`). Galaxy evaluates the expression in R, so R's spellings are accepted. */
import { PythonError, typeError } from '../cheetah/errors.js';
import { PyCallable, PyFloat, type PyValue, toJsNumber } from '../cheetah/values.js';
import { eachLine, isBlankOrComment, type LineWriter, prependNotes, TableToolFailedLineCounter } from './lines.js';
import {
  formatFullPrecision,
  formatIntegerOr14Digits,
  formatSignificantDigits,
  GrowableFloat64List,
  hasLostDigits,
  quantile,
  sum,
  sumSquaredDeviations,
} from './numbers.js';
import { computePreciseMean, computePreciseSquares, computePreciseSum } from './precise-moments.js';
import { TabularRowExpression } from './row-expression.js';

const NAMED_AS_IN_JAVASCRIPT = [
  'sign',
  'sqrt',
  'floor',
  'trunc',
  'exp',
  'cos',
  'sin',
  'tan',
  'acos',
  'asin',
  'atan',
  'cosh',
  'sinh',
  'tanh',
  'acosh',
  'asinh',
  'atanh',
] as const;

const R_FUNCTIONS = [
  ...NAMED_AS_IN_JAVASCRIPT.map((name) => rFunction(name, Math[name])),
  rFunction('ceiling', Math.ceil),
  rFunction('log', (x, base = Math.E) => Math.log(x) / Math.log(base)),
  rFunction('signif', (x, digits = 6) =>
    Number.isFinite(x) ? Number(formatSignificantDigits(x, Math.min(22, Math.max(1, Math.round(digits))))) : x,
  ),
];

/** Defines an R maths function, which returns infinity or NaN out of range instead of raising as Python does. */
function rFunction(name: string, body: (...numbers: number[]) => number): [string, PyValue] {
  const callable = new PyCallable(name, ({ positional, named }) => {
    const numbers = positional.map(toJsNumber);
    if (named.size > 0 || numbers.includes(undefined)) throw typeError(`${name}() takes only numbers`);
    return new PyFloat(body(...numbers.map(Number)));
  });
  return [name, callable];
}

const TITLES = '#sum\tmean\tstdev\t0%\t25%\t50%\t75%\t100%';
const DIGITS_NOTE = 'The mean and stdev were rounded to six digits. Version 1.2.0 of this tool keeps all digits.';

/** With `isPrecise`, prints every digit, and adds the standard deviation of a population as the last column. */
export function runSummaryStatisticsTool(
  input: string,
  out: LineWriter,
  { cond }: { cond: string },
  isPrecise = false,
): string {
  const source = cond.replace(/'[^']*'|"[^"]*"|\^/g, (token) => (token === '^' ? '**' : token));
  const expression = new TabularRowExpression(source, R_FUNCTIONS);
  const list = new GrowableFloat64List();
  const invalid = new TableToolFailedLineCounter();
  eachLine(input, (line, number) => {
    if (isBlankOrComment(line)) return;
    const result = expression.evaluateLine(line);
    const value = result instanceof PythonError ? Number.NaN : Number(toJsNumber(result));
    if (!Number.isNaN(value)) return list.add(value);
    expression.rejectMisspeltNumbers(line, number);
    invalid.add(number, line, result instanceof PythonError ? result.reason : 'the result is not a number');
  });
  const values = list.take().sort();
  const count = values.length;
  if (count === 0) throw new Error(`The expression did not give a number for any line.${invalid.report()}`);
  const quartiles = [0, 0.25, 0.5, 0.75, 1].map((fraction) => quantile(values, fraction));
  const report = `Summary of ${count} ${count === 1 ? 'value' : 'values'}.${invalid.report()}`;
  if (isPrecise) {
    const mean = computePreciseMean(values);
    const squares = computePreciseSquares(values, mean);
    const [sample, population] = [Math.sqrt(squares / (count - 1)), Math.sqrt(squares / count)];
    out.write(`${TITLES}\tpopulation_stdev`);
    out.write([computePreciseSum(values), mean, sample, ...quartiles, population].map(formatFullPrecision).join('\t'));
    return report;
  }
  const total = sum(values);
  const mean = total / count;
  const deviation = Math.sqrt(sumSquaredDeviations(values, mean) / (count - 1));
  const estimates = [mean, deviation].map((value) => formatSignificantDigits(value));
  out.write(TITLES);
  out.write([formatIntegerOr14Digits(total), ...estimates, ...quartiles.map(formatIntegerOr14Digits)].join('\t'));
  const isRounded = [mean, deviation].some((value) => hasLostDigits(formatSignificantDigits(value), value));
  return prependNotes(isRounded ? [DIGITS_NOTE] : [], report);
}
