/**
 * The methods of Python's types, bound to a value or taken from the type: `"a".upper()` and `map(str.upper, names)`.
 */
import { DICT_METHODS } from './dict-methods.js';
import { typeError } from './errors.js';
import { type PyMethod, type PyMethodTable, unpackArguments } from './functions.js';
import { PYTHON_LIST_METHODS } from './list-methods.js';
import { PYTHON_NUMBER_METHODS } from './number-methods.js';
import { PYTHON_SET_METHODS } from './set-methods.js';
import { PYTHON_STRING_METHODS } from './string-methods.js';
import {
  type CallArguments,
  getPythonTypeName,
  PyCallable,
  PyDict,
  PyFloat,
  PyIterator,
  PyRange,
  PySet,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

/** The methods of a value's type. */
function methodsOf(value: PyValue): PyMethodTable<never> | undefined {
  if (typeof value === 'string') return PYTHON_STRING_METHODS;
  if (Array.isArray(value)) return PYTHON_LIST_METHODS;
  if (value instanceof PyDict) return DICT_METHODS;
  if (value instanceof PySet) return PYTHON_SET_METHODS;
  if (value instanceof PyTuple || value instanceof PyRange) return SEQUENCE_METHODS;
  if (typeof value === 'number' || typeof value === 'bigint' || value instanceof PyFloat) return PYTHON_NUMBER_METHODS;
  if (value instanceof PyIterator) return ITERATOR_METHODS;
  return undefined;
}

/** The bound method, or undefined when the type has none of that name. */
export function getBoundMethod(value: PyValue, name: string, meter: TemplateEvaluationMeter): PyCallable | undefined {
  const method = methodsOf(value)?.get(name);
  if (!method || !existsInVersion(name, meter.python)) return undefined;
  return new PyCallable(name, (args, inner) => {
    inner.step();
    return method(value as never, args, inner);
  });
}

const PYTHON2_ONLY: ReadonlySet<string> = new Set([
  ...['has_key', 'iteritems', 'iterkeys', 'itervalues', 'viewitems', 'viewkeys', 'viewvalues'],
]);
const PYTHON3_ONLY: ReadonlySet<string> = new Set([
  'casefold',
  'isidentifier',
  'removeprefix',
  'removesuffix',
  'format_map',
]);

function existsInVersion(name: string, python: 2 | 3): boolean {
  return python === 2 ? !PYTHON3_ONLY.has(name) : !PYTHON2_ONLY.has(name);
}

/** Returns an unbound method such as `str.upper`, which takes its receiver as the first argument. */
export function unboundMethod(type: string, methods: PyMethodTable<never>, name: string): PyCallable | undefined {
  const method = methods.get(name);
  if (!method) return undefined;
  return new PyCallable(name, ({ positional: [given, ...positional], named }, meter) => {
    const self = unwrapTemplateHostObject(given ?? null);
    if (given === undefined || (methodsOf(self) as PyMethodTable<never> | undefined) !== methods) {
      throw typeError(
        `descriptor '${name}' for '${type}' objects doesn't apply to a '${getPythonTypeName(self)}' object`,
      );
    }
    meter.step();
    return method(self as never, { positional, named }, meter);
  });
}

const SEQUENCE_METHODS: PyMethodTable<never> = new Map<string, PyMethod<never>>(
  ['index', 'count'].map((name): [string, PyMethod<PyTuple | PyRange>] => [
    name,
    (self, args, meter) => {
      const items =
        self instanceof PyTuple ? [...self.items] : Array.from({ length: self.length }, (_, i): PyValue => self.at(i));
      meter.step(items.length);
      return (PYTHON_LIST_METHODS as PyMethodTable<PyValue[]>).get(name)?.(items, args, meter) ?? null;
    },
  ]) as [string, PyMethod<never>][],
);

const ITERATOR_METHODS: PyMethodTable<never> = new Map<string, PyMethod<never>>([
  [
    'next',
    ((self: PyIterator, args: CallArguments) => {
      unpackArguments('next', args, [], 0);
      return self.next() ?? null;
    }) as PyMethod<never>,
  ],
]);
