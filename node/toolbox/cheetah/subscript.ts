/** Python subscripting: reads, assigns and deletes `value[index]`, and reads `value[start:stop:step]`. */
import { chargePyKeyHashingCost } from './compare.js';
import { indexError, typeError, valueError } from './errors.js';
import { keyError } from './exceptions.js';
import { indexByCodePoint } from './text.js';
import {
  chargeStringSteps,
  getPythonTypeName,
  isSequence,
  PY_VALUE_MEMORY_WEIGHTS,
  PyCallable,
  PyDict,
  PyRange,
  PyTuple,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  TemplateHostObject,
  unwrapTemplateHostObject,
} from './values.js';

export function getSubscript(object: PyValue, key: PyValue, meter: TemplateEvaluationMeter): PyValue {
  if (object instanceof PyDict) {
    chargePyKeyHashingCost(key, meter);
    const found = object.get(key);
    if (found !== undefined) return found;
    if (object.missing) {
      const fallback = object.missing(meter);
      if (object.kind === 'defaultdict') object.set(key, fallback);
      return fallback;
    }
    throw keyError(key);
  }
  if (object instanceof TemplateHostObject) {
    const found = object.item(key);
    if (found !== undefined) return found;
    const inner = object.iterate() ?? object.plain();
    if (inner instanceof TemplateHostObject)
      throw typeError(`'${getPythonTypeName(object)}' object is not subscriptable`);
    return getSubscript(inner, key, meter);
  }
  if (typeof object === 'string') {
    chargeStringSteps(object.length, meter);
    const all = indexByCodePoint(object);
    return all[indexIn(all.length, key, 'string', getPythonTypeName(object))] ?? '';
  }
  if (isSequence(object)) {
    const items = sequenceItems(object);
    return items[indexIn(items.length, key, getPythonTypeName(object), getPythonTypeName(object))] ?? null;
  }
  if (object instanceof PyRange) return object.at(indexIn(object.length, key, 'range object', 'range'));
  throw typeError(
    `'${object instanceof PyCallable ? object.name : getPythonTypeName(object)}' object is not subscriptable`,
  );
}

function indexIn(length: number, given: PyValue, what: string, type: string): number {
  const index = unwrapTemplateHostObject(given, 0);
  const number = typeof index === 'boolean' ? Number(index) : index;
  if (typeof number === 'bigint') throw indexError(`cannot fit 'int' into an index-sized integer`);
  if (typeof number !== 'number')
    throw typeError(`${type} indices must be integers or slices, not ${getPythonTypeName(index)}`);
  const at = number < 0 ? number + length : number;
  if (at < 0 || at >= length) throw indexError(`${what} index out of range`);
  return at;
}

/** Resolves slice bounds to a start index, a count and a step. */
function resolveSlice(length: number, bounds: readonly PyValue[]): { start: number; count: number; step: number } {
  const read = (given: PyValue | undefined): number | undefined => {
    const value = unwrapTemplateHostObject(given ?? null, 0);
    if (value === null) return undefined;
    if (typeof value === 'boolean') return Number(value);
    if (typeof value === 'bigint') return value > 0n ? Number.MAX_SAFE_INTEGER : Number.MIN_SAFE_INTEGER;
    if (typeof value !== 'number')
      throw typeError('slice indices must be integers or None or have an __index__ method');
    return value;
  };
  const step = read(bounds[2]) ?? 1;
  if (step === 0) throw valueError('slice step cannot be zero');
  const [low, high] = step > 0 ? [0, length] : [-1, length - 1];
  const clip = (index: number) => Math.min(high, Math.max(low, index < 0 ? index + length : index));
  const [from, to] = [read(bounds[0]), read(bounds[1])];
  const start = from === undefined ? (step > 0 ? 0 : length - 1) : clip(from);
  const stop = to === undefined ? (step > 0 ? length : -1) : clip(to);
  return { start, count: Math.max(0, Math.ceil((stop - start) / step)), step };
}

export function getPySlice(given: PyValue, bounds: readonly PyValue[], meter: TemplateEvaluationMeter): PyValue {
  const object = given instanceof TemplateHostObject ? (given.iterate() ?? given.plain()) : given;
  if (object instanceof PyRange) {
    const { start, count, step } = resolveSlice(object.length, bounds);
    return new PyRange(object.at(start), object.at(start + count * step), object.step * step);
  }
  if (typeof object !== 'string' && !isSequence(object)) {
    if (object instanceof PyDict) throw typeError("unhashable type: 'slice'");
    throw typeError(`'${getPythonTypeName(object)}' object is not subscriptable`);
  }
  if (typeof object === 'string') chargeStringSteps(object.length, meter);
  const all = typeof object === 'string' ? indexByCodePoint(object) : sequenceItems(object);
  const { start, count, step } = resolveSlice(all.length, bounds);
  meter.size(count, typeof object === 'string' ? PY_VALUE_MEMORY_WEIGHTS.character : 1);
  if (typeof all === 'string' && step === 1) return all.slice(start, start + count);
  const picked: PyValue[] = [];
  for (let i = 0; i < count; i++) picked.push(all[start + i * step] ?? null);
  if (typeof object === 'string') return picked.join('');
  return Array.isArray(object) ? picked : new PyTuple(picked);
}

export function setPyItem(object: PyValue, key: PyValue, value: PyValue, meter: TemplateEvaluationMeter): void {
  if (object instanceof PyDict) {
    chargePyKeyHashingCost(key, meter);
    meter.fits(object.size + 1);
    object.set(key, value);
  } else if (Array.isArray(object)) {
    object[indexIn(object.length, key, 'list assignment', 'list')] = value;
  } else throw typeError(`'${getPythonTypeName(object)}' object does not support item assignment`);
}

export function deletePyItem(object: PyValue, key: PyValue, meter: TemplateEvaluationMeter): void {
  meter.step(Array.isArray(object) ? 1 + Math.floor(object.length / 100) : 1);
  if (object instanceof PyDict) {
    if (!object.delete(key)) throw keyError(key);
  } else if (Array.isArray(object)) object.splice(indexIn(object.length, key, 'list assignment', 'list'), 1);
  else throw typeError(`'${getPythonTypeName(object)}' object doesn't support item deletion`);
}
