/** Python's printf-style string formatting: `"%s" % x`. */

import { formatFloatExponential, formatFloatFixed, formatFloatGeneral } from './decimal.js';
import { interpreterLimitError, typeError, valueError } from './errors.js';
import { keyError } from './exceptions.js';
import { repr, str } from './text.js';
import {
  firstDefined,
  getPythonTypeName,
  PY_VALUE_MEMORY_WEIGHTS,
  PyDict,
  PyFloat,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  TemplateHostObject,
  toJsNumber,
  unwrapTemplateHostObject,
} from './values.js';

const WIDTH_MAX = 10_000;
const CONVERSION = /%(?:\(([^()]*(?:\([^()]*\)[^()]*)*)\))?([-+ 0#]*)(\*|\d+)?(?:\.(\*|\d*))?[hlL]?([\s\S]?)/g;

interface Spec {
  flags: string;
  width: number;
  precision: number | undefined;
  type: string;
}

export function applyPercentFormat(template: string, given: PyValue, meter: TemplateEvaluationMeter): string {
  const args = given instanceof PyTuple ? given.items : [given];
  let used = 0;
  let byName = false;
  const next = (): PyValue => {
    const value = args[used++];
    if (value === undefined) throw typeError('not enough arguments for format string');
    return value;
  };
  const count = (text: string | undefined): number | undefined => {
    if (text === undefined) return undefined;
    const number = text === '*' ? unwrapTemplateHostObject(next()) : Number(text);
    if (typeof number !== 'number') throw typeError('* wants int');
    return number;
  };
  let length = 0;
  const out = template.replace(CONVERSION, (_all, key, flags, width, precision, type, at) => {
    if (type === '') throw valueError('incomplete format');
    let wide = count(width) ?? 0;
    const spec: Spec = { flags, width: 0, precision: count(precision), type };
    if (wide < 0) {
      spec.flags += '-';
      wide = -wide;
    }
    spec.width = checkPyFormatFieldWidth(wide);
    if (type === '%') return '%';
    let value: PyValue;
    if (key === undefined) value = next();
    else {
      byName = true;
      const mapping = unwrapTemplateHostObject(given);
      if (!(mapping instanceof PyDict)) throw typeError('format requires a mapping');
      const found = firstDefined(mapping.get(key), mapping.missing?.(meter));
      if (found === undefined) throw keyError(key);
      value = found;
    }
    const text = convert(value, spec, meter, at);
    length += text.length;
    meter.size(length, PY_VALUE_MEMORY_WEIGHTS.character);
    return text;
  });
  const spare = given instanceof PyTuple || !(isMapping(given) || byName);
  if (spare && !byName && used < args.length) {
    throw typeError('not all arguments converted during string formatting');
  }
  meter.size(out.length, PY_VALUE_MEMORY_WEIGHTS.character);
  return out;
}

function isMapping(value: PyValue): boolean {
  return value instanceof PyDict || Array.isArray(value) || value instanceof TemplateHostObject;
}

export function checkPyFormatFieldWidth(width: number): number {
  if (width > WIDTH_MAX) throw interpreterLimitError(`a format width of more than ${WIDTH_MAX}`);
  return width;
}

function convert(value: PyValue, spec: Spec, meter: TemplateEvaluationMeter, at: number): string {
  const { flags, width, precision, type } = spec;
  if (type === 's' || type === 'r' || type === 'a') {
    const full = type === 's' ? str(value, meter.python) : repr(value);
    const text = precision === undefined ? full : Array.from(full).slice(0, precision).join('');
    return flags.includes('-') ? text.padEnd(width) : text.padStart(width);
  }
  if (type === 'c') return meter.scratch.fileText.decoded(character(value)).padStart(width);
  const body = 'diu'.includes(type)
    ? decimal(value, precision, type)
    : 'xXo'.includes(type)
      ? radix(value, spec)
      : 'eEfFgG'.includes(type)
        ? float(value, spec)
        : undefined;
  if (body === undefined) {
    const code = (type.codePointAt(0) ?? 0).toString(16);
    throw valueError(`unsupported format character '${type}' (0x${code}) at index ${at}`);
  }
  const sign = body.startsWith('-') ? '-' : flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '';
  const digits = body.replace(/^-/, '');
  if (flags.includes('-')) return (sign + digits).padEnd(width);
  if (!flags.includes('0')) return (sign + digits).padStart(width);
  const prefix = /^0[xXo](?=[0-9a-fA-F]+$)/.exec(flags.includes('#') ? digits : '')?.[0] ?? '';
  return sign + prefix + digits.slice(prefix.length).padStart(width - sign.length - prefix.length, '0');
}

function character(given: PyValue): string {
  const value = unwrapTemplateHostObject(given, 0);
  if (typeof value === 'number' && value >= 0 && value <= 0x10ffff) return String.fromCodePoint(value);
  if (typeof value === 'string' && Array.from(value).length === 1) return value;
  throw typeError('%c requires int or char');
}

function whole(given: PyValue, type: string, kind: string): bigint {
  const value = unwrapTemplateHostObject(given, 0);
  const number = toJsNumber(value);
  if (number === undefined) throw typeError(`%${type} format: ${kind} is required, not ${getPythonTypeName(value)}`);
  if (typeof number === 'number' && !Number.isFinite(number)) throw valueError('cannot convert float to integer');
  if (value instanceof PyFloat && kind === 'an integer')
    throw typeError(`%${type} format: ${kind} is required, not float`);
  return BigInt(typeof number === 'number' ? Math.trunc(number) : number);
}

function decimal(value: PyValue, precision: number | undefined, type: string): string {
  const number = whole(value, type, 'a real number');
  const digits = (number < 0n ? -number : number).toString().padStart(checkPyFormatFieldWidth(precision ?? 0), '0');
  return number < 0n ? `-${digits}` : digits;
}

function radix(value: PyValue, { flags, precision, type }: Spec): string {
  const number = whole(value, type, 'an integer');
  const text = (number < 0n ? -number : number)
    .toString(type === 'o' ? 8 : 16)
    .padStart(checkPyFormatFieldWidth(precision ?? 0), '0');
  const body = (flags.includes('#') ? (type === 'o' ? '0o' : '0x') : '') + text;
  return (number < 0n ? '-' : '') + (type === 'X' ? body.toUpperCase() : body);
}

function float(given: PyValue, { flags, precision, type }: Spec): string {
  const value = unwrapTemplateHostObject(given, new PyFloat(0));
  const number = toJsNumber(value);
  if (number === undefined) throw typeError(`must be real number, not ${getPythonTypeName(value)}`);
  const text = formatFloatByType(Number(number), type.toLowerCase(), precision, flags.includes('#'));
  return type === type.toUpperCase() ? text.toUpperCase() : text;
}

/** Formats a float for `%e`, `%f` or `%g`, with a leading `-` if negative. */
export function formatFloatByType(
  value: number,
  type: string,
  precision: number | undefined,
  alternate: boolean,
): string {
  const size = Math.abs(value);
  const sign = value < 0 || Object.is(value, -0) ? '-' : '';
  if (Number.isNaN(value)) return 'nan';
  if (!Number.isFinite(value)) return `${sign}inf`;
  const digits = checkPyFormatFieldWidth(precision ?? 6);
  if (type === 'f') return sign + formatFloatFixed(size, digits) + (alternate && digits === 0 ? '.' : '');
  if (type === 'e') return sign + formatFloatExponential(size, digits);
  return sign + formatFloatGeneral(size, Math.max(1, digits), alternate);
}
