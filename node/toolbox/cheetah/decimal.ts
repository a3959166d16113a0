/**
 * Formats floats exactly as Python does, using BigInt arithmetic. JavaScript's `toFixed` and `toExponential` round ties
 * up and stop at 100 digits; Python rounds ties to even.
 */

/** Returns `x * 10 ** digits` rounded to an integer, ties to even. `x` must be finite and non-negative. */
export function scaleAndRoundHalfEven(x: number, digits: number): bigint {
  const [mantissa, exponent] = split(x);
  let numerator = digits >= 0 ? mantissa * 10n ** BigInt(digits) : mantissa;
  let denominator = digits >= 0 ? 1n : 10n ** BigInt(-digits);
  if (exponent >= 0) numerator <<= BigInt(exponent);
  else denominator <<= BigInt(-exponent);
  const whole = numerator / denominator;
  const twice = (numerator % denominator) * 2n;
  return twice > denominator || (twice === denominator && whole % 2n === 1n) ? whole + 1n : whole;
}

function split(x: number): [mantissa: bigint, exponent: number] {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, x);
  const bits = view.getBigUint64(0);
  const power = Number((bits >> 52n) & 0x7ffn);
  const fraction = bits & 0xfffffffffffffn;
  return power === 0 ? [fraction, -1074] : [fraction | 0x10000000000000n, power - 1075];
}

/** Formats a finite, non-negative number like `%.{digits}f`. */
export function formatFloatFixed(x: number, digits: number): string {
  const text = scaleAndRoundHalfEven(x, digits)
    .toString()
    .padStart(digits + 1, '0');
  return digits === 0 ? text : `${text.slice(0, -digits)}.${text.slice(-digits)}`;
}

/** Returns the decimal exponent and the first `digits + 1` significant digits of a finite, non-negative number. */
function significant(x: number, digits: number): { text: string; exponent: number } {
  if (x === 0) return { text: '0'.repeat(digits + 1), exponent: 0 };
  const exponent = Number(x.toExponential().split('e')[1]);
  const text = scaleAndRoundHalfEven(x, digits - exponent).toString();
  return text.length > digits + 1 ? { text: text.slice(0, -1), exponent: exponent + 1 } : { text, exponent };
}

function exponentText(exponent: number): string {
  return `e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`;
}

/** Formats a finite, non-negative number like `%.{digits}e`. */
export function formatFloatExponential(x: number, digits: number): string {
  const { text, exponent } = significant(x, digits);
  return `${text[0]}${digits > 0 ? `.${text.slice(1)}` : ''}${exponentText(exponent)}`;
}

/** Formats a number like `%.{precision}g`. `keepsTrailingZeros` retains trailing zeros, like the `#` flag. */
export function formatFloatGeneral(x: number, precision: number, keepsTrailingZeros = false): string {
  const { text, exponent } = significant(x, precision - 1);
  const trim = (digits: string) =>
    keepsTrailingZeros || !digits.includes('.') ? digits : digits.replace(/\.?0+$/, '');
  if (exponent < -4 || exponent >= precision) {
    const mantissa = text.length > 1 ? `${text[0]}.${text.slice(1)}` : text;
    return trim(mantissa) + exponentText(exponent);
  }
  if (exponent < 0) return trim(`0.${'0'.repeat(-exponent - 1)}${text}`);
  const whole = text.slice(0, exponent + 1);
  return trim(text.length > exponent + 1 ? `${whole}.${text.slice(exponent + 1)}` : whole);
}

/**
 * Formats a float like `repr`, with the shortest digits that round-trip. `short` uses at most twelve, like Python 2's
 * `str`.
 */
export function formatPythonFloat(value: number, short = false): string {
  if (Number.isNaN(value)) return 'nan';
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf';
  const sign = value < 0 || Object.is(value, -0) ? '-' : '';
  const size = Math.abs(value);
  if (size === 0) return `${sign}0.0`;
  if (short) {
    const text = formatFloatGeneral(size, 12);
    return sign + (/[.e]/.test(text) ? text : `${text}.0`);
  }
  const [mantissa = '0', power = '0'] = size.toExponential().split('e');
  const exponent = Number(power);
  if (exponent < -4 || exponent >= 16) return sign + mantissa + exponentText(exponent);
  const text = exponent < 0 ? `0.${'0'.repeat(-exponent - 1)}${mantissa.replace('.', '')}` : size.toString();
  return sign + (text.includes('.') ? text : `${text}.0`);
}
