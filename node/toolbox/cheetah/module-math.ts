/** Python's `math` module. */
import { overflowError, typeError, valueError } from './errors.js';
import { defineBuiltin, expectPyInt } from './functions.js';
import { collectIterable } from './iterate.js';
import { normalizePyInt } from './numbers.js';
import { applyBinaryOperator } from './operators.js';
import { exp, log10, naturalLog, pow } from './rounded-math.js';
import {
  getPythonTypeName,
  PyFloat,
  type PyValue,
  type TemplateEvaluationMeter,
  toJsNumber,
  unwrapTemplateHostObject,
} from './values.js';

function real(given: PyValue | undefined): number {
  const value = unwrapTemplateHostObject(given ?? null, new PyFloat(0));
  const number = toJsNumber(value);
  if (number === undefined) throw typeError(`must be real number, not ${getPythonTypeName(value)}`);
  return Number(number);
}

function checked(result: number, ...args: number[]): PyFloat {
  if (Number.isNaN(result) && !args.some(Number.isNaN)) throw valueError('math domain error');
  if (!Number.isFinite(result) && args.every(Number.isFinite)) throw overflowError('math range error');
  return new PyFloat(result);
}

function simple(name: string, body: (x: number) => number): [string, PyValue] {
  return [
    name,
    defineBuiltin(name, 'x', ([given]) => {
      const x = real(given);
      return checked(body(x), x);
    }),
  ];
}

/** Defines a function that rounds to an integer. In Python 2, `ceil` and `floor` return a float. */
function whole(name: string, body: (x: number) => number): [string, PyValue] {
  return [
    name,
    defineBuiltin(name, 'x', ([given], meter) => {
      const value = unwrapTemplateHostObject(given ?? null, new PyFloat(0));
      const exact = typeof value === 'number' || typeof value === 'bigint';
      if (meter.python === 2 && name !== 'trunc') return new PyFloat(body(real(value)));
      return exact ? value : normalizePyInt(body(real(value)));
    }),
  ];
}

function positive(x: number): number {
  if (x <= 0) throw valueError('math domain error');
  return x;
}

const logarithm = (x: number) => naturalLog(positive(x));

function big(given: PyValue | undefined, name: string): bigint {
  const value = unwrapTemplateHostObject(given ?? null, 0);
  if (typeof value !== 'number' && typeof value !== 'bigint' && typeof value !== 'boolean') {
    throw typeError(`'${getPythonTypeName(value)}' object cannot be interpreted as an integer in ${name}()`);
  }
  return BigInt(value);
}

function gcd(values: readonly bigint[], meter: TemplateEvaluationMeter): bigint {
  return values.reduce((a, b) => {
    let [x, y] = [a < 0n ? -a : a, b < 0n ? -b : b];
    while (y !== 0n) {
      meter.step();
      [x, y] = [y, x % y];
    }
    return x;
  }, 0n);
}

/** Sums floats without losing precision, using Shewchuk's non-overlapping partial sums. */
function exactSum(numbers: readonly number[]): number {
  let partials: number[] = [];
  for (const number of numbers) {
    let x = number;
    const kept: number[] = [];
    for (const part of partials) {
      const [big, small] = Math.abs(x) < Math.abs(part) ? [part, x] : [x, part];
      const high = big + small;
      const low = small - (high - big);
      if (low !== 0) kept.push(low);
      x = high;
    }
    partials = [...kept, x];
  }
  return partials.reduceRight((sum, part) => sum + part, 0);
}

function closeEnough([a, b, relative, absolute]: (PyValue | undefined)[]): boolean {
  const [x, y] = [real(a), real(b)];
  if (x === y) return true;
  const tolerance = Math.max(
    (relative === undefined ? 1e-9 : real(relative)) * Math.max(Math.abs(x), Math.abs(y)),
    absolute === undefined ? 0 : real(absolute),
  );
  return Number.isFinite(x) && Number.isFinite(y) && Math.abs(x - y) <= tolerance;
}

export const PYTHON_MATH_MODULE: readonly [string, PyValue][] = [
  ['pi', new PyFloat(Math.PI)],
  ['e', new PyFloat(Math.E)],
  ['tau', new PyFloat(Math.PI * 2)],
  ['inf', new PyFloat(Number.POSITIVE_INFINITY)],
  ['nan', new PyFloat(Number.NaN)],
  whole('ceil', Math.ceil),
  whole('floor', Math.floor),
  whole('trunc', Math.trunc),
  simple('sqrt', Math.sqrt),
  simple('exp', exp),
  simple('fabs', Math.abs),
  simple('log2', (x) => Math.log2(positive(x))),
  simple('log10', (x) => log10(positive(x))),
  simple('log1p', Math.log1p),
  simple('sin', Math.sin),
  simple('cos', Math.cos),
  simple('tan', Math.tan),
  simple('atan', Math.atan),
  simple('degrees', (x) => (x * 180) / Math.PI),
  simple('radians', (x) => (x * Math.PI) / 180),
  [
    'log',
    defineBuiltin('log', 'x base?', ([given, base]) => {
      const x = logarithm(real(given));
      return new PyFloat(base === undefined ? x : x / logarithm(real(base)));
    }),
  ],
  [
    'pow',
    defineBuiltin('pow', 'x y', ([a, b]) => {
      const [x, y] = [real(a), real(b)];
      return checked(x === 1 ? 1 : pow(x, y), x, y);
    }),
  ],
  ['fmod', defineBuiltin('fmod', 'x y', ([a, b]) => checked(real(a) % real(b), real(a), real(b)))],
  ['hypot', defineBuiltin('hypot', 'x y', ([a, b]) => new PyFloat(Math.hypot(real(a), real(b))))],
  [
    'copysign',
    defineBuiltin('copysign', 'x y', ([a, b]) => {
      const y = real(b);
      return new PyFloat(Math.abs(real(a)) * (y < 0 || Object.is(y, -0) ? -1 : 1));
    }),
  ],
  ['isnan', defineBuiltin('isnan', 'x', ([x]) => Number.isNaN(real(x)))],
  ['isinf', defineBuiltin('isinf', 'x', ([x]) => Math.abs(real(x)) === Number.POSITIVE_INFINITY)],
  ['isfinite', defineBuiltin('isfinite', 'x', ([x]) => Number.isFinite(real(x)))],
  ['isclose', defineBuiltin('isclose', 'a b rel_tol? abs_tol?', closeEnough)],
  ['gcd', defineBuiltin('gcd', 'a b', ([a, b], meter) => normalizePyInt(gcd([big(a, 'gcd'), big(b, 'gcd')], meter)))],
  [
    'factorial',
    defineBuiltin('factorial', 'x', ([given], meter) => {
      const x = expectPyInt(given, 'factorial()');
      if (x < 0) throw valueError('factorial() not defined for negative values');
      let product: number | bigint = 1;
      for (let i = 2; i <= x; i++) {
        meter.step();
        product = normalizePyInt(BigInt(product) * BigInt(i));
      }
      return product;
    }),
  ],
  [
    'prod',
    defineBuiltin('prod', 'iterable start?', ([items = null, start = 1], meter) =>
      collectIterable(items, meter).reduce<PyValue>(
        (product, item) => applyBinaryOperator('*', product, item, meter),
        start,
      ),
    ),
  ],
  [
    'fsum',
    defineBuiltin(
      'fsum',
      'iterable',
      ([items = null], meter) => new PyFloat(exactSum(collectIterable(items, meter).map(real))),
    ),
  ],
];
