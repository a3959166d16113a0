/**
 * Exponentials, logarithms and powers that match Python to the last digit. Python's C library almost always returns the
 * nearest double, while V8 is often off by one unit (`10 ** -5` is 0.000009999999999999999). These functions use
 * Dekker's double-double arithmetic and round once.
 */

type Pair = { high: number; low: number };

const LN2: Pair = { high: Math.LN2, low: 2.3190468138462996e-17 };
/** log10(2) in two parts, of which the first can be multiplied by an exponent exactly. */
const LOG10_2: Pair = { high: 0.30102999566361177, low: 3.694239077158931e-13 };
const TAYLOR_TERMS = 18;
/** 18!, the largest factorial that is a safe integer. */
const FACTORIAL = 6402373705728000;

const pair = (high: number): Pair => ({ high, low: 0 });
/** Whether `x` is in the range where double-double arithmetic neither overflows nor underflows. */
const isOrdinary = (x: number) => x > 1e-280 && x < 1e280;

function add(a: Pair, b: Pair): Pair {
  const sum = a.high + b.high;
  const part = sum - a.high;
  return normalized(sum, a.high - (sum - part) + (b.high - part) + a.low + b.low);
}

function multiply(a: Pair, b: Pair): Pair {
  const product = a.high * b.high;
  const x = upperHalf(a.high);
  const y = upperHalf(b.high);
  const error = x * y - product + x * (b.high - y) + (a.high - x) * y + (a.high - x) * (b.high - y);
  return normalized(product, error + a.high * b.low + a.low * b.high);
}

function upperHalf(x: number): number {
  const scaled = x * 134217729;
  return scaled - (scaled - x);
}

function normalized(large: number, small: number): Pair {
  const high = large + small;
  return { high, low: small - (high - large) };
}

function preciseExp(x: Pair): Pair {
  const doublings = Math.round(x.high / Math.LN2);
  const rest = add(x, multiply(LN2, pair(-doublings)));
  // The series is multiplied by FACTORIAL, which makes every coefficient a whole number.
  let series = pair(1);
  for (let term = TAYLOR_TERMS, coefficient = 1; term > 0; term--) {
    coefficient *= term;
    series = add(multiply(series, rest), pair(coefficient));
  }
  const quotient = series.high / FACTORIAL;
  const remainder = add(series, multiply(pair(-quotient), pair(FACTORIAL)));
  return multiply(normalized(quotient, remainder.high / FACTORIAL), pair(2 ** doublings));
}

/** Computes the natural logarithm by refining `Math.log` with one step of Newton's method. */
function preciseLog(x: number): Pair {
  const guess = Math.log(x);
  const { high, low } = preciseExp(pair(guess));
  return normalized(guess, (x - high - low) / high);
}

export function exp(x: number): number {
  const rough = Math.exp(x);
  return isOrdinary(rough) ? preciseExp(pair(x)).high : rough;
}

export function naturalLog(x: number): number {
  return isOrdinary(x) ? preciseLog(x).high : Math.log(x);
}

/**
 * Computes log10 like the C library, which handles the exponent and fraction separately instead of rounding to nearest.
 */
export function log10(x: number): number {
  if (!isOrdinary(x)) return Math.log10(x);
  const nearest = Math.round(Math.log2(x));
  const exponent = nearest - (2 ** nearest > x ? 1 : 0) + (x < 1 ? 1 : 0);
  return exponent * LOG10_2.low + Math.LOG10E * naturalLog(x / 2 ** exponent) + exponent * LOG10_2.high;
}

export function pow(base: number, exponent: number): number {
  if (exponent === 2) return base * base;
  const rough = base ** exponent;
  if (![base, exponent, rough].every((x) => isOrdinary(Math.abs(x)))) return rough;
  return Math.sign(rough) * preciseExp(multiply(preciseLog(Math.abs(base)), pair(exponent))).high;
}
