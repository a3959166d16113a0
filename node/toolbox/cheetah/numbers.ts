/** Python's arithmetic: arbitrary-precision integers (up to a digit limit), floats, and flooring `//` and `%`. */
import { createUnsupportedCheetahError, interpreterLimitError, PythonError, typeError, valueError } from './errors.js';
import { pow } from './rounded-math.js';
import type { BinaryOperator } from './syntax.js';
import { PyFloat, type PyValue, toJsNumber } from './values.js';

const DIGITS_MAX = 4300;
const BITS_MAX = Math.floor(DIGITS_MAX * Math.log2(10));

/** Normalises an integer: a `number` if it is a safe integer, otherwise a `bigint`. */
export function normalizePyInt(value: number | bigint): number | bigint {
  if (typeof value === 'number') {
    if (Number.isSafeInteger(value)) return value === 0 ? 0 : value;
    if (!Number.isFinite(value)) throw valueError('cannot convert float NaN or infinity to integer');
    return normalizePyInt(BigInt(value));
  }
  if (value >= -9007199254740991n && value <= 9007199254740991n) return Number(value);
  checkIntegerSize(bitsOf(value));
  return value;
}

function bitsOf(value: bigint): number {
  return value.toString(16).length * 4;
}

function checkIntegerSize(bits: number): void {
  if (bits > BITS_MAX + 8) throw interpreterLimitError(`an integer of more than ${DIGITS_MAX} digits`);
}

const zeroDivision = (reason: string) => new PythonError('ZeroDivisionError', reason);

/** Applies a binary operator to two numbers. Undefined if either operand is not numeric. */
export function applyNumericOperator(
  operator: BinaryOperator,
  left: PyValue,
  right: PyValue,
  python: 2 | 3,
): PyValue | undefined {
  const a = toJsNumber(left);
  const b = toJsNumber(right);
  if (a === undefined || b === undefined) return undefined;
  if (left instanceof PyFloat || right instanceof PyFloat) {
    return ofFloats(operator, Number(a), Number(b));
  }
  if (typeof left === 'boolean' && typeof right === 'boolean' && typeof a === 'number' && typeof b === 'number') {
    if (operator === '&') return (a & b) === 1;
    if (operator === '|') return (a | b) === 1;
    if (operator === '^') return (a ^ b) === 1;
  }
  return ofIntegers(operator, a, b, python);
}

function ofIntegers(
  operator: BinaryOperator,
  a: number | bigint,
  b: number | bigint,
  python: 2 | 3,
): PyValue | undefined {
  if (operator === '/' && python === 3) {
    if (Number(b) === 0) throw zeroDivision('division by zero');
    if (typeof a === 'number' && typeof b === 'number') return new PyFloat(a / b);
    // Divide as BigInt: converting large integers to floats first would round twice.
    const decimals = String(b).length + 40;
    return new PyFloat(Number(`${(BigInt(a) * 10n ** BigInt(decimals)) / BigInt(b)}e-${decimals}`));
  }
  if (typeof a === 'number' && typeof b === 'number') {
    const result = small(operator, a, b);
    if (result !== undefined && Number.isSafeInteger(result)) return result === 0 ? 0 : result;
  }
  return large(operator, BigInt(a), BigInt(b));
}

/** Fast path for integer arithmetic with doubles. Undefined if the operator needs BigInt. */
function small(operator: BinaryOperator, a: number, b: number): number | undefined {
  switch (operator) {
    case '+':
      return a + b;
    case '-':
      return a - b;
    case '*':
      return a * b;
    case '/':
    case '//': {
      if (b === 0) throw zeroDivision('integer division or modulo by zero');
      return (a - modulo(a, b)) / b;
    }
    case '%': {
      if (b === 0) throw zeroDivision('integer modulo by zero');
      return modulo(a, b);
    }
    case '**':
      return b >= 0 ? pow(a, b) : undefined;
    default:
      return undefined;
  }
}

/** Python's modulo, whose result has the sign of the divisor. */
function modulo(a: number, b: number): number {
  const rest = a % b;
  return rest !== 0 && rest < 0 !== b < 0 ? rest + b : rest;
}

function large(operator: BinaryOperator, a: bigint, b: bigint): PyValue | undefined {
  switch (operator) {
    case '+':
      return normalizePyInt(a + b);
    case '-':
      return normalizePyInt(a - b);
    case '*':
      return normalizePyInt(a * b);
    case '/':
    case '//':
    case '%': {
      if (b === 0n) throw zeroDivision('integer division or modulo by zero');
      const rest = a % b;
      const floored = rest !== 0n && rest < 0n !== b < 0n ? rest + b : rest;
      return normalizePyInt(operator === '%' ? floored : (a - floored) / b);
    }
    case '**':
      if (b < 0n) return ofFloats('**', Number(a), Number(b));
      if (a * a > 1n) checkIntegerSize(((a < 0n ? -a : a).toString(2).length - 1) * Number(b));
      return normalizePyInt(a ** b);
    case '<<':
      if (b < 0n) throw valueError('negative shift count');
      if (a !== 0n) checkIntegerSize(Number(b));
      return normalizePyInt(a === 0n ? 0n : a << b);
    case '>>':
      if (b < 0n) throw valueError('negative shift count');
      return normalizePyInt(b > BigInt(BITS_MAX * 2) ? (a < 0n ? -1n : 0n) : a >> b);
    case '&':
      return normalizePyInt(a & b);
    case '|':
      return normalizePyInt(a | b);
    case '^':
      return normalizePyInt(a ^ b);
    default:
      return undefined;
  }
}

function ofFloats(operator: BinaryOperator, a: number, b: number): PyValue | undefined {
  switch (operator) {
    case '+':
      return new PyFloat(a + b);
    case '-':
      return new PyFloat(a - b);
    case '*':
      return new PyFloat(a * b);
    case '/':
      if (b === 0) throw zeroDivision('float division by zero');
      return new PyFloat(a / b);
    case '//': {
      if (b === 0) throw zeroDivision('float floor division by zero');
      const quotient = (a - floatModulo(a, b)) / b;
      const floor = Math.floor(quotient);
      return new PyFloat(quotient - floor > 0.5 ? floor + 1 : floor);
    }
    case '%':
      if (b === 0) throw zeroDivision('float modulo');
      return new PyFloat(floatModulo(a, b));
    case '**':
      return new PyFloat(floatPower(a, b));
    default:
      return undefined;
  }
}

function floatModulo(a: number, b: number): number {
  const rest = modulo(a, b);
  return rest === 0 ? (b < 0 ? -0 : 0) : Number.isFinite(b) || rest === a ? rest : b;
}

function floatPower(a: number, b: number): number {
  if (a === 0 && b < 0) throw zeroDivision('0.0 cannot be raised to a negative power');
  if (a === 1) return 1;
  if (a < 0 && Number.isFinite(a) && Number.isFinite(b) && !Number.isInteger(b))
    throw createUnsupportedCheetahError('complex numbers');
  const power = pow(a, b);
  if (!Number.isFinite(power) && Number.isFinite(a) && Number.isFinite(b)) {
    throw new PythonError('OverflowError', "(34, 'Numerical result out of range')");
  }
  return power;
}

/** Applies unary `-`, `+` or `~`. Undefined if the value is not numeric. */
export function applyNumericUnary(operator: '-' | '+' | '~', value: PyValue): PyValue | undefined {
  const number = toJsNumber(value);
  if (number === undefined) return undefined;
  if (value instanceof PyFloat) {
    if (operator === '~') throw typeError("bad operand type for unary ~: 'float'");
    return operator === '-' ? new PyFloat(-value.value) : value;
  }
  if (operator === '+') return number;
  if (operator === '-') return normalizePyInt(-number);
  return normalizePyInt(-BigInt(number) - 1n);
}

/** Parses text like Python's `int()`. With `base` 0, the prefix determines the base. */
export function parseInteger(text: string, base: number): number | bigint | undefined {
  if (text.length > DIGITS_MAX + 20) throw interpreterLimitError(`an integer of more than ${DIGITS_MAX} digits`);
  const found = /^\s*([+-]?)(0[xX]|0[oO]|0[bB])?(_?[0-9A-Za-z](?:_?[0-9A-Za-z])*)\s*$/.exec(text);
  if (!found) return undefined;
  const [, sign = '', prefix = '', body = ''] = found;
  const named = { '0x': 16, '0o': 8, '0b': 2 }[prefix.toLowerCase()];
  let digits = body;
  let radix = base === 0 ? (named ?? 10) : base;
  if (prefix !== '' && named !== radix) {
    // `0b1` in base 16 is a number without a prefix.
    digits = prefix + body;
    if (base === 0) radix = 10;
  } else if (prefix === '' && digits.startsWith('_')) return undefined;
  if (base === 0 && prefix === '' && /^0+[1-9_]/.test(digits)) return undefined;
  let value = 0n;
  for (const char of digits.replace(/_/g, '').toLowerCase()) {
    const digit = Number.parseInt(char, 36);
    if (!(digit < radix)) return undefined;
    value = value * BigInt(radix) + BigInt(digit);
  }
  return normalizePyInt(sign === '-' ? -value : value);
}

/** Parses text like Python's `float()`. Undefined if it is invalid. */
export function parseFloatText(text: string): PyFloat | undefined {
  const trimmed = text.trim();
  const digits = trimmed.replace(/(\d)_(?=\d)/g, '$1');
  if (/^[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?$/.test(digits)) return new PyFloat(Number(digits));
  const special = /^([+-]?)(inf|infinity|nan)$/i.exec(trimmed);
  if (!special) return undefined;
  if (/nan/i.test(trimmed)) return new PyFloat(Number.NaN);
  return new PyFloat(special[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY);
}
