/** Equality, order and membership, by Python's rules. */

import { interpreterLimitError, typeError } from './errors.js';
import { unmarkText } from './file-text.js';
import { collectIterable, createPythonIterator } from './iterate.js';
import type { ComparisonOperator } from './syntax.js';
import {
  chargeStringSteps,
  getPythonTypeName,
  isSequence,
  PY_VALUE_MEMORY_WEIGHTS,
  PyDict,
  PyDictView,
  PyFloat,
  PyObject,
  PyRange,
  PySet,
  PyTuple,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  TemplateHostObject,
  toJsNumber,
  unwrapTemplateHostObject,
} from './values.js';

const DEPTH_MAX = 200;

export function equal(givenLeft: PyValue, givenRight: PyValue, meter: TemplateEvaluationMeter, depth = 0): boolean {
  if (givenLeft === givenRight) return true;
  const left = givenLeft instanceof TemplateHostObject ? givenLeft.comparable(givenRight) : givenLeft;
  const right = givenRight instanceof TemplateHostObject ? givenRight.comparable(givenLeft) : givenRight;
  if (typeof left === 'string' && typeof right === 'string') {
    if (left.length !== right.length) return false;
    chargeStringSteps(left.length, meter);
    return unmarkText(left) === unmarkText(right);
  }
  if (typeof left === 'string' || left === null) return left === right;
  if (difference(left, right) === 0) return true;
  const a = toJsNumber(left);
  const b = toJsNumber(right);
  if (a !== undefined || b !== undefined) return a !== undefined && b !== undefined && sameNumber(a, b);
  if (depth > DEPTH_MAX)
    throw interpreterLimitError(`values nested more than ${DEPTH_MAX} levels deep cannot be compared`);
  meter.step();
  if (isSequence(left) && isSequence(right)) {
    if (Array.isArray(left) !== Array.isArray(right)) return false;
    const [x, y] = [sequenceItems(left), sequenceItems(right)];
    if (x.length !== y.length) return false;
    meter.step(Math.floor(x.length / 100));
    return x.every((item, i) => equal(item, y[i] ?? null, meter, depth + 1));
  }
  if (left instanceof PyDict && right instanceof PyDict) {
    if (left.size !== right.size) return false;
    meter.step(Math.floor(left.size / 20));
    for (const [key, [, value]] of left.entries) {
      const other = right.entries.get(key);
      if (other === undefined || !equal(value, other[1], meter, depth + 1)) return false;
    }
    return true;
  }
  const [x, y] = [asSet(left, meter), asSet(right, meter)];
  if (x && y) return x.items.size === y.items.size && isSubset(x, y, meter);
  if (left instanceof PyRange && right instanceof PyRange) {
    if (left.length !== right.length) return false;
    return left.length === 0 || (left.start === right.start && (left.length === 1 || left.step === right.step));
  }
  return left === right;
}

function sameNumber(a: number | bigint, b: number | bigint): boolean {
  return a === b || (typeof a !== typeof b && a >= b && a <= b);
}

/** Converts a set, or a dictionary's keys or items view, to a `PySet`. Undefined for other values. */
export function asSet(value: PyValue, meter: TemplateEvaluationMeter): PySet | undefined {
  if (value instanceof PySet) return value;
  if (!(value instanceof PyDictView) || value.kind === 'values') return undefined;
  meter.size(value.dict.size, PY_VALUE_MEMORY_WEIGHTS.entry);
  return new PySet(value.list());
}

export function isSubset(left: PySet, right: PySet, meter: TemplateEvaluationMeter): boolean {
  meter.step(Math.floor(left.items.size / 20));
  for (const key of left.items.keys()) if (!right.items.has(key)) return false;
  return true;
}

/** Orders two values, returning a negative number, zero, a positive number or NaN. Throws for unorderable types. */
export function compare(
  givenLeft: PyValue,
  givenRight: PyValue,
  meter: TemplateEvaluationMeter,
  operator = '<',
  depth = 0,
): number {
  const left = unwrapTemplateHostObject(givenLeft, givenRight);
  const right = unwrapTemplateHostObject(givenRight, givenLeft);
  if (typeof left === 'string' && typeof right === 'string')
    return compareText(unmarkText(left), unmarkText(right), meter);
  const a = toJsNumber(left);
  const b = toJsNumber(right);
  if (a !== undefined && b !== undefined) return a < b ? -1 : a > b ? 1 : sameNumber(a, b) ? 0 : Number.NaN;
  if (depth > DEPTH_MAX)
    throw interpreterLimitError(`values nested more than ${DEPTH_MAX} levels deep cannot be compared`);
  meter.step();
  if (isSequence(left) && isSequence(right) && Array.isArray(left) === Array.isArray(right)) {
    const [x, y] = [sequenceItems(left), sequenceItems(right)];
    meter.step(Math.floor(Math.min(x.length, y.length) / 100));
    for (let i = 0; i < Math.min(x.length, y.length); i++) {
      const [one, other] = [x[i] ?? null, y[i] ?? null];
      if (!equal(one, other, meter, depth + 1)) return compare(one, other, meter, operator, depth + 1);
    }
    return x.length - y.length;
  }
  const order = difference(left, right);
  if (order !== undefined) return order;
  if (meter.python === 2) return compareMixedTypes(left, right);
  throw typeError(
    `'${operator}' not supported between instances of '${getPythonTypeName(left)}' and '${getPythonTypeName(right)}'`,
  );
}

function difference(left: PyValue, right: PyValue): number | undefined {
  if (!(left instanceof PyObject && right instanceof PyObject) || left.typeName !== right.typeName) return undefined;
  return left.magnitude && right.magnitude ? left.magnitude() - right.magnitude() : undefined;
}

/** Compares strings by code point as Python does, rather than by UTF-16 unit. */
function compareText(left: string, right: string, meter: TemplateEvaluationMeter): number {
  const length = Math.min(left.length, right.length);
  chargeStringSteps(length, meter);
  let at = 0;
  while (at < length && left.charCodeAt(at) === right.charCodeAt(at)) at++;
  if (at === length) return left.length - right.length;
  // If the strings first differ in a low surrogate, step back to the start of that character.
  if (
    at > 0 &&
    isLowSurrogate(left.charCodeAt(at)) &&
    isLowSurrogate(right.charCodeAt(at)) &&
    isHighSurrogate(left.charCodeAt(at - 1))
  )
    at--;
  return (left.codePointAt(at) ?? 0) - (right.codePointAt(at) ?? 0);
}

const isLowSurrogate = (unit: number) => unit >= 0xdc00 && unit <= 0xdfff;
const isHighSurrogate = (unit: number) => unit >= 0xd800 && unit <= 0xdbff;

/** Orders values of different types as Python 2 does: None, then numbers, then by type name. */
function compareMixedTypes(left: PyValue, right: PyValue): number {
  const rank = (value: PyValue) =>
    value === null
      ? ''
      : toJsNumber(value) !== undefined
        ? ' '
        : value instanceof PyFloat
          ? ' '
          : getPythonTypeName(value);
  const [x, y] = [rank(left), rank(right)];
  return x < y ? -1 : x > y ? 1 : 0;
}

export function evaluatePythonInOperator(container: PyValue, item: PyValue, meter: TemplateEvaluationMeter): boolean {
  const isContained = container instanceof TemplateHostObject ? container.contains?.(item) : undefined;
  if (isContained !== undefined) return isContained;
  const target = container instanceof TemplateHostObject ? (container.loopItems() ?? container.plain(item)) : container;
  if (typeof target === 'string') {
    const part = unwrapTemplateHostObject(item, target);
    if (typeof part !== 'string') {
      throw typeError(`'in <string>' requires string as left operand, not ${getPythonTypeName(item)}`);
    }
    meter.step(1 + Math.floor(target.length / 1000));
    return unmarkText(target).includes(unmarkText(part));
  }
  chargePyKeyHashingCost(item, meter);
  if (target instanceof PyDict) return target.has(item);
  if (target instanceof PySet) return target.has(item);
  if (target instanceof PyDictView && target.kind === 'keys') return target.dict.has(item);
  if (target instanceof PyRange) {
    const number = toJsNumber(unwrapTemplateHostObject(item));
    if (typeof number !== 'number' || !Number.isInteger(number)) return false;
    const index = (number - target.start) / target.step;
    return Number.isInteger(index) && index >= 0 && index < target.length;
  }
  const texts = typeof item === 'string' && Array.isArray(target) ? indexTexts(target, meter) : undefined;
  if (texts) return texts.has(unmarkText(item as string));
  if (target !== null && typeof target === 'object') {
    const next = createPythonIterator(target);
    for (let one = next(); one !== undefined; one = next()) {
      meter.step();
      if (equal(one, item, meter)) return true;
    }
    return false;
  }
  throw typeError(`argument of type '${getPythonTypeName(container)}' is not iterable`);
}

const INDEXED_TEXTS_MIN = 64;
const textIndexes = new WeakMap<readonly PyValue[], { indexed: string[]; texts: Set<string> }>();

/**
 * Returns the items of a long list of strings as a set. Wrappers look each input's name up among the earlier ones, and
 * checking that a list has only grown is far cheaper than comparing the texts.
 */
function indexTexts(list: readonly PyValue[], meter: TemplateEvaluationMeter): ReadonlySet<string> | undefined {
  if (list.length < INDEXED_TEXTS_MIN) return undefined;
  meter.step(Math.ceil(list.length / 100));
  let index = textIndexes.get(list);
  let same = 0;
  while (index && same < index.indexed.length && index.indexed[same] === list[same]) same++;
  if (index === undefined || same < index.indexed.length) {
    index = { indexed: [], texts: new Set() };
    textIndexes.set(list, index);
  }
  for (const text of list.slice(index.indexed.length)) {
    if (typeof text !== 'string') return undefined;
    meter.step();
    chargeStringSteps(text.length, meter);
    index.indexed.push(text);
    index.texts.add(unmarkText(text));
  }
  return index.texts;
}

export function evaluateComparison(
  operator: ComparisonOperator,
  left: PyValue,
  right: PyValue,
  meter: TemplateEvaluationMeter,
): boolean {
  switch (operator) {
    case '==':
      return equal(left, right, meter);
    case '!=':
      return !equal(left, right, meter);
    case 'in':
      return evaluatePythonInOperator(right, left, meter);
    case 'not in':
      return !evaluatePythonInOperator(right, left, meter);
    case 'is':
      return left === right;
    case 'is not':
      return left !== right;
    default:
  }
  const [x, y] = [asSet(left, meter), asSet(right, meter)];
  if (x && y) return setOrder(operator, x, y, meter);
  const order = compare(left, right, meter, operator);
  switch (operator) {
    case '<':
      return order < 0;
    case '<=':
      return order <= 0;
    case '>':
      return order > 0;
    case '>=':
      return order >= 0;
  }
}

function setOrder(
  operator: '<' | '<=' | '>' | '>=',
  left: PySet,
  right: PySet,
  meter: TemplateEvaluationMeter,
): boolean {
  if (operator === '<=') return isSubset(left, right, meter);
  if (operator === '>=') return isSubset(right, left, meter);
  if (operator === '<') return left.items.size < right.items.size && isSubset(left, right, meter);
  return right.items.size < left.items.size && isSubset(right, left, meter);
}

/** Charges the step cost of hashing a key, in proportion to the length of the string or tuple. */
export function chargePyKeyHashingCost(key: PyValue, meter: TemplateEvaluationMeter): void {
  if (typeof key === 'string') chargeStringSteps(key.length, meter);
  else if (key instanceof PyTuple) meter.step(1 + Math.floor(key.items.length / 10));
}

/** A sorted copy: stable, and equal keys stay in order when reversed, as in Python. */
export function sorted(
  given: PyValue,
  options: { key?: (value: PyValue) => PyValue; reverse: boolean; order?: (a: PyValue, b: PyValue) => number },
  meter: TemplateEvaluationMeter,
): PyValue[] {
  const items = collectIterable(given, meter);
  meter.step(Math.ceil(items.length * Math.log2(items.length + 1)));
  const keyed = items.map((item) => ({ item, key: options.key ? options.key(item) : item }));
  const order = options.order ?? ((a: PyValue, b: PyValue) => compare(a, b, meter) || 0);
  keyed.sort((a, b) => (options.reverse ? order(b.key, a.key) : order(a.key, b.key)));
  return keyed.map(({ item }) => item);
}
