/** Python's built-in types as callable constructors, and `isinstance()`. */

import { DICT_METHODS, updateDict } from './dict-methods.js';
import { createUnsupportedCheetahError, typeError, valueError } from './errors.js';
import { isExceptionSubclass, PYTHON_EXCEPTION_CLASSES } from './exceptions.js';
import { unmarkText } from './file-text.js';
import { expectPyInt, type PyMethodTable, unpackArguments } from './functions.js';
import { collectIterable } from './iterate.js';
import { PYTHON_LIST_METHODS } from './list-methods.js';
import { unboundMethod } from './methods.js';
import { PYTHON_NUMBER_METHODS } from './number-methods.js';
import { normalizePyInt, parseFloatText, parseInteger } from './numbers.js';
import { PYTHON_SET_METHODS } from './set-methods.js';
import { PYTHON_STRING_METHODS, pyStrMaketrans } from './string-methods.js';
import { quotePythonString, str } from './text.js';
import {
  type CallArguments,
  getPythonTypeName,
  isSequence,
  isTruthy,
  PY_VALUE_MEMORY_WEIGHTS,
  PyCallable,
  PyDict,
  PyFloat,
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

const NO_METHODS: PyMethodTable<never> = new Map();

function type(
  name: string,
  make: (args: CallArguments, meter: TemplateEvaluationMeter) => PyValue,
  methods: PyMethodTable<never> = NO_METHODS,
  more: (name: string) => PyValue | undefined = () => undefined,
): PyCallable {
  const counted = (args: CallArguments, meter: TemplateEvaluationMeter) => {
    meter.step();
    return make(args, meter);
  };
  return new PyCallable(name, counted, true, (attribute) => more(attribute) ?? unboundMethod(name, methods, attribute));
}

/** Defines a container type that is constructed from an iterable. */
function collection(
  name: string,
  make: (items: readonly PyValue[], meter: TemplateEvaluationMeter) => PyValue,
  methods: PyMethodTable<never> = NO_METHODS,
): PyCallable {
  return type(
    name,
    (args, meter) => {
      const [items] = unpackArguments(name, args, ['iterable'], 0);
      return make(items === undefined ? [] : collectIterable(items, meter), meter);
    },
    methods,
  );
}

function toInteger(args: CallArguments): PyValue {
  const [given = 0, radix] = unpackArguments('int', args, ['x', 'base'], 0);
  const value = unwrapTemplateHostObject(given, 0);
  if (radix === undefined) {
    if (value instanceof PyFloat) {
      if (Number.isNaN(value.value)) throw valueError('cannot convert float NaN to integer');
      if (!Number.isFinite(value.value)) throw valueError('cannot convert float infinity to integer');
      return normalizePyInt(Math.trunc(value.value));
    }
    const number = toJsNumber(value);
    if (number !== undefined) return number;
  }
  if (typeof value !== 'string') {
    if (radix !== undefined) throw typeError("int() can't convert non-string with explicit base");
    throw typeError(
      `int() argument must be a string, a bytes-like object or a real number, not '${getPythonTypeName(value)}'`,
    );
  }
  const base = radix === undefined ? 10 : expectPyInt(radix, 'int()');
  if (base !== 0 && (base < 2 || base > 36)) throw valueError('int() base must be >= 2 and <= 36, or 0');
  const found = parseInteger(unmarkText(value), base);
  if (found === undefined) throw valueError(`invalid literal for int() with base ${base}: ${quotePythonString(value)}`);
  return found;
}

function toFloat(args: CallArguments): PyValue {
  const [given = 0] = unpackArguments('float', args, ['x'], 0);
  const value = unwrapTemplateHostObject(given, new PyFloat(0));
  const number = toJsNumber(value);
  if (number !== undefined) return new PyFloat(Number(number));
  if (typeof value !== 'string') {
    throw typeError(`float() argument must be a string or a real number, not '${getPythonTypeName(value)}'`);
  }
  const found = parseFloatText(unmarkText(value));
  if (!found) throw valueError(`could not convert string to float: ${quotePythonString(value)}`);
  return found;
}

function rangeOf({ positional, named }: CallArguments, meter: TemplateEvaluationMeter): PyValue {
  if (named.size > 0) throw typeError('range() takes no keyword arguments');
  if (positional.length < 1 || positional.length > 3) {
    throw typeError(`range expected 1 to 3 arguments, got ${positional.length}`);
  }
  const [first = 0, second = 0, step = 1] = positional.map((one) => expectPyInt(one, 'range()'));
  if (step === 0) throw valueError('range() arg 3 must not be zero');
  const range = positional.length === 1 ? new PyRange(0, first, 1) : new PyRange(first, second, step);
  return meter.python === 2 ? [...collectIterable(range, meter)] : range;
}

function dictOf(kind: PyDict['kind']): (args: CallArguments, meter: TemplateEvaluationMeter) => PyValue {
  return (args, meter) => {
    const dict = new PyDict();
    dict.kind = kind;
    if (kind === 'Counter') dict.missing = () => 0;
    updateDict(dict, args, meter);
    return dict;
  };
}

function setFrom(items: readonly PyValue[], meter: TemplateEvaluationMeter, frozen: boolean): PySet {
  meter.size(items.length, PY_VALUE_MEMORY_WEIGHTS.entry);
  return new PySet(items, frozen);
}

function fromKeys({ positional: [keys = null, value = null] }: CallArguments, meter: TemplateEvaluationMeter): PyValue {
  const items = collectIterable(keys, meter);
  meter.size(items.length, PY_VALUE_MEMORY_WEIGHTS.entry);
  return new PyDict(items.map((key): [PyValue, PyValue] => [key, value]));
}

export const PYTHON_STR_TYPE = type(
  'str',
  (args, meter) => {
    const [value, encoding] = unpackArguments('str', args, ['object', 'encoding', 'errors'], 0);
    if (encoding !== undefined && typeof unwrapTemplateHostObject(value ?? null) !== 'string')
      throw typeError('decoding str is not supported');
    if (value === undefined) return '';
    const text = str(value, meter.python);
    meter.size(text.length, PY_VALUE_MEMORY_WEIGHTS.character);
    return text;
  },
  PYTHON_STRING_METHODS,
  (name) =>
    name === 'maketrans' ? new PyCallable('maketrans', ({ positional }) => pyStrMaketrans(positional)) : undefined,
);
export const PYTHON_INT_TYPE = type('int', toInteger, PYTHON_NUMBER_METHODS);
export const PYTHON_DICT_TYPE = type('dict', dictOf('dict'), DICT_METHODS, (name) =>
  name === 'fromkeys' ? new PyCallable('fromkeys', fromKeys) : undefined,
);
export const PYTHON_BASESTRING_TYPE = type('basestring', () => {
  throw typeError('The basestring type cannot be instantiated');
});
export const PYTHON_ORDERED_DICT_TYPE = type('OrderedDict', dictOf('OrderedDict'), DICT_METHODS);
export const PYTHON_COUNTER_TYPE = type('Counter', dictOf('Counter'), DICT_METHODS);
export const PYTHON_DEFAULTDICT_TYPE = type(
  'defaultdict',
  ({ positional: [factory = null, ...positional], named }, meter) => {
    const dict = new PyDict();
    dict.kind = 'defaultdict';
    if (factory !== null) {
      if (!(factory instanceof PyCallable)) throw typeError('first argument must be callable or None');
      dict.missing = (inner) => factory.call({ positional: [], named: new Map() }, inner);
    }
    updateDict(dict, { positional, named }, meter);
    return dict;
  },
  DICT_METHODS,
);

export const PYTHON_TYPES: ReadonlyMap<string, PyCallable> = new Map(
  [
    PYTHON_STR_TYPE,
    PYTHON_INT_TYPE,
    PYTHON_DICT_TYPE,
    PYTHON_ORDERED_DICT_TYPE,
    PYTHON_COUNTER_TYPE,
    PYTHON_DEFAULTDICT_TYPE,
    type('float', toFloat, PYTHON_NUMBER_METHODS),
    type('bool', (args) => isTruthy(unpackArguments('bool', args, ['x'], 0)[0] ?? false), PYTHON_NUMBER_METHODS),
    collection('list', (items) => [...items], PYTHON_LIST_METHODS),
    collection('tuple', (items) => new PyTuple([...items])),
    collection('set', (items, meter) => setFrom(items, meter, false), PYTHON_SET_METHODS),
    collection('frozenset', (items, meter) => setFrom(items, meter, true), PYTHON_SET_METHODS),
    type('range', rangeOf),
  ].map((one) => [one.name, one]),
);

const SEQUENCES = ['list', 'tuple', 'str', 'range', 'DatasetListWrapper'];
const MAPPINGS = ['dict', 'OrderedDict', 'defaultdict', 'Counter'];
const SIZED = [...SEQUENCES, ...MAPPINGS, 'set', 'frozenset', 'dict_keys', 'dict_values', 'dict_items'];

/** The classes of `collections.abc`, each with the names of the types that are its instances. */
export const PYTHON_ABSTRACT_BASE_CLASSES: ReadonlyMap<PyCallable, readonly string[]> = new Map(
  Object.entries({
    Mapping: MAPPINGS,
    MutableMapping: MAPPINGS,
    Sequence: SEQUENCES,
    MutableSequence: ['list', 'DatasetListWrapper'],
    Set: ['set', 'frozenset', 'dict_keys', 'dict_items'],
    Sized: SIZED,
    Collection: SIZED,
    Iterable: [...SIZED, 'generator', 'map', 'filter', 'zip', 'enumerate', 'DatasetCollectionWrapper'],
  }).map(([name, instances]) => {
    const abstract = type(name, () => {
      throw typeError(`Can't instantiate abstract class ${name}`);
    });
    return [abstract, instances];
  }),
);

const others = new Map<string, PyCallable>();

/** Implements `type(value)`, returning the same object for the same type. */
export function typeOf(value: PyValue): PyCallable {
  const name = getPythonTypeName(value);
  const known = PYTHON_TYPES.get(name) ?? PYTHON_EXCEPTION_CLASSES.get(name) ?? others.get(name);
  if (known) return known;
  const created = type(name, () => {
    throw createUnsupportedCheetahError(`constructing a value of type ${name}`);
  });
  if (others.size < 100) others.set(name, created);
  return created;
}

export function isInstance(value: PyValue, types: PyValue): boolean {
  if (isSequence(types)) return sequenceItems(types).some((one) => isInstance(value, one));
  if (!(types instanceof PyCallable) || !types.isType) {
    throw typeError('isinstance() arg 2 must be a type, a tuple of types, or a union');
  }
  if (types.name === 'object' || PYTHON_ABSTRACT_BASE_CLASSES.get(types)?.includes(getPythonTypeName(value)))
    return true;
  if (types === PYTHON_BASESTRING_TYPE) return isInstance(value, PYTHON_STR_TYPE);
  if (PYTHON_EXCEPTION_CLASSES.get(types.name) === types)
    return isExceptionSubclass(getPythonTypeName(value), types.name);
  if (value instanceof TemplateHostObject && value.is(types.name)) return true;
  const own = getPythonTypeName(value);
  return (
    own === types.name ||
    (own === 'bool' && types === PYTHON_INT_TYPE) ||
    (value instanceof PyDict && types === PYTHON_DICT_TYPE)
  );
}
