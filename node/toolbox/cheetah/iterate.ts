/** Iteration over Python values: lazily for loops, or eagerly into an array. */
import { PythonError, typeError, valueError } from './errors.js';
import { indexByCodePoint } from './text.js';
import {
  getPythonTypeName,
  isSequence,
  PyDict,
  PyDictView,
  PyIterator,
  PyRange,
  PySet,
  PyTuple,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  TemplateHostObject,
} from './values.js';

export type IteratorNextFunction = () => PyValue | undefined;

/** Returns an iterator over a value. As in Python, it sees items that are appended to a list during iteration. */
export function createPythonIterator(value: PyValue): IteratorNextFunction {
  if (typeof value === 'string') return over(indexByCodePoint(value));
  if (isSequence(value)) return over(sequenceItems(value));
  if (value instanceof PyIterator) return value.next;
  if (value instanceof PyRange) {
    let i = 0;
    return () => (i < value.length ? value.at(i++) : undefined);
  }
  if (value instanceof PyDict) return overDict(value, 'keys');
  if (value instanceof PyDictView) return overDict(value.dict, value.kind);
  if (value instanceof PySet) return over([...value.items.values()]);
  if (value instanceof TemplateHostObject) {
    const items = value.loopItems();
    if (items) return over(items);
    const unwrapped = value.plain();
    if (!(unwrapped instanceof TemplateHostObject) && unwrapped !== null) return createPythonIterator(unwrapped);
  }
  throw typeError(`'${getPythonTypeName(value)}' object is not iterable`);
}

function over(items: readonly PyValue[] | string): IteratorNextFunction {
  let i = 0;
  return () => (i < items.length ? items[i++] : undefined);
}

function overDict(dict: PyDict, kind: 'keys' | 'values' | 'items'): IteratorNextFunction {
  const inner = dict.entries.values();
  const { size } = dict;
  return () => {
    if (dict.size !== size) throw new PythonError('RuntimeError', 'dictionary changed size during iteration');
    const { done, value } = inner.next();
    if (done) return undefined;
    return kind === 'keys' ? value[0] : kind === 'values' ? value[1] : new PyTuple(value);
  };
}

/**
 * Collects all items, charging steps so that infinite iterators hit the limit. Do not mutate the result: it may be the
 * original.
 */
export function collectIterable(value: PyValue, meter: TemplateEvaluationMeter): readonly PyValue[] {
  if (isSequence(value)) {
    const items = sequenceItems(value);
    // Count a copy of the sequence against the template's limits, since callers usually store the items in a new list.
    meter.step();
    meter.size(items.length);
    return items;
  }
  if (value instanceof PyRange) meter.fits(value.length);
  const next = createPythonIterator(value);
  const items: PyValue[] = [];
  for (let item = next(); item !== undefined; item = next()) {
    items.push(item);
    if (items.length % 64 === 0) meter.step(64);
    if (items.length % 8192 === 0) meter.fits(items.length);
  }
  meter.size(items.length);
  return items;
}

/** Adapts a generator to an iterator function, raising ValueError on re-entry. */
export function generatorToIterator(generator: Generator<PyValue, undefined>): IteratorNextFunction {
  let running = false;
  return () => {
    if (running) throw valueError('generator already executing');
    running = true;
    try {
      const { done, value } = generator.next();
      return done ? undefined : value;
    } finally {
      running = false;
    }
  };
}

/** Wraps the result of `map`, `filter` or `zip`: a lazy iterator in Python 3, a list in Python 2. */
export function toIteratorOrPy2List(kind: string, meter: TemplateEvaluationMeter, next: IteratorNextFunction): PyValue {
  const result = new PyIterator(kind, next);
  return meter.python === 2 ? [...collectIterable(result, meter)] : result;
}
