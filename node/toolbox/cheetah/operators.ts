/** Python's binary and unary operators on numbers, strings, lists, sets and dictionaries. */
import { asSet } from './compare.js';
import { typeError } from './errors.js';
import { applyNumericOperator, applyNumericUnary } from './numbers.js';
import { applyPercentFormat } from './percent.js';
import type { BinaryOperator } from './syntax.js';
import {
  getPythonTypeName,
  isSequence,
  PY_VALUE_MEMORY_WEIGHTS,
  PyDict,
  PyObject,
  PySet,
  PyTuple,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

export function applyBinaryOperator(
  operator: BinaryOperator,
  givenLeft: PyValue,
  givenRight: PyValue,
  meter: TemplateEvaluationMeter,
): PyValue {
  if (typeof givenLeft === 'number' && typeof givenRight === 'number') {
    const result = applyNumericOperator(operator, givenLeft, givenRight, meter.python);
    if (result !== undefined) return result;
  }
  const left = unwrapTemplateHostObject(givenLeft, givenRight);
  if (operator === '%' && typeof left === 'string') return applyPercentFormat(left, givenRight, meter);
  const right = unwrapTemplateHostObject(givenRight, givenLeft);
  const number = applyNumericOperator(operator, left, right, meter.python);
  if (number !== undefined) return number;
  const own = left instanceof PyObject ? left.operate?.(operator, right) : undefined;
  if (own !== undefined) return own;
  const found =
    operator === '+'
      ? joined(left, right, meter)
      : operator === '*'
        ? repeated(left, right, meter)
        : ofSets(operator, left, right, meter);
  if (found !== undefined) return found;
  if (operator === '+' && typeof left === 'string') {
    throw typeError(`can only concatenate str (not "${getPythonTypeName(right)}") to str`);
  }
  throw typeError(
    `unsupported operand type(s) for ${operator === '**' ? '** or pow()' : operator}: '${getPythonTypeName(left)}' and '${getPythonTypeName(right)}'`,
  );
}

function joined(left: PyValue, right: PyValue, meter: TemplateEvaluationMeter): PyValue | undefined {
  if (typeof left === 'string' && typeof right === 'string') {
    meter.size(left.length + right.length, PY_VALUE_MEMORY_WEIGHTS.character);
    return left + right;
  }
  if (!isSequence(left) || !isSequence(right) || Array.isArray(left) !== Array.isArray(right)) return undefined;
  const [x, y] = [sequenceItems(left), sequenceItems(right)];
  meter.size(x.length + y.length);
  return Array.isArray(left) ? [...x, ...y] : new PyTuple([...x, ...y]);
}

function repeated(left: PyValue, right: PyValue, meter: TemplateEvaluationMeter): PyValue | undefined {
  const isCount = typeof right === 'number' || typeof right === 'bigint' || typeof right === 'boolean';
  const [unit, given] = isCount ? [left, right] : [right, left];
  if (typeof given !== 'number' && typeof given !== 'bigint' && typeof given !== 'boolean') return undefined;
  const times = Math.max(0, Number(given));
  if (typeof unit === 'string') {
    meter.size(unit.length * times, PY_VALUE_MEMORY_WEIGHTS.character);
    return unit.repeat(times);
  }
  if (!isSequence(unit)) return undefined;
  const items = sequenceItems(unit);
  meter.size(items.length * times);
  const out: PyValue[] = [];
  for (let i = 0; i < times; i++) for (const item of items) out.push(item);
  return Array.isArray(unit) ? out : new PyTuple(out);
}

function ofSets(
  operator: BinaryOperator,
  left: PyValue,
  right: PyValue,
  meter: TemplateEvaluationMeter,
): PyValue | undefined {
  if (operator === '|' && left instanceof PyDict && right instanceof PyDict) {
    meter.size(left.size + right.size, PY_VALUE_MEMORY_WEIGHTS.entry);
    return new PyDict([...left.entries.values(), ...right.entries.values()]);
  }
  const [x, y] = [asSet(left, meter), asSet(right, meter)];
  if (!x || !y) return undefined;
  meter.size(x.items.size + y.items.size, PY_VALUE_MEMORY_WEIGHTS.entry);
  switch (operator) {
    case '|':
      return new PySet([...x.items.values(), ...y.items.values()], x.frozen);
    case '&':
      return new PySet(
        [...x.items.values()].filter((item) => y.has(item)),
        x.frozen,
      );
    case '-':
      return new PySet(
        [...x.items.values()].filter((item) => !y.has(item)),
        x.frozen,
      );
    case '^':
      return new PySet(
        [
          ...[...x.items.values()].filter((item) => !y.has(item)),
          ...[...y.items.values()].filter((item) => !x.has(item)),
        ],
        x.frozen,
      );
    default:
      return undefined;
  }
}

export function applyUnaryOperator(operator: '-' | '+' | '~', given: PyValue): PyValue {
  const value = unwrapTemplateHostObject(given);
  const result = applyNumericUnary(operator, value);
  if (result === undefined) throw typeError(`bad operand type for unary ${operator}: '${getPythonTypeName(value)}'`);
  return result;
}

/** Applies an augmented assignment. `+=` on a list and `|=` on a dictionary mutate it in place. */
export function applyAugmentedAssignment(
  operator: BinaryOperator,
  before: PyValue,
  value: PyValue,
  meter: TemplateEvaluationMeter,
  all: () => readonly PyValue[],
): PyValue {
  if (operator === '+' && Array.isArray(before)) {
    const more = [...all()];
    meter.fits(before.length + more.length);
    meter.size(more.length);
    for (const item of more) before.push(item);
    return before;
  }
  if (operator === '|' && before instanceof PyDict && value instanceof PyDict) {
    meter.size(before.size + value.size, PY_VALUE_MEMORY_WEIGHTS.entry);
    for (const [key, held] of value.entries.values()) before.set(key, held);
    return before;
  }
  return applyBinaryOperator(operator, before, value, meter);
}
