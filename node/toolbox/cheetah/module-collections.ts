/** The parts of Python's `collections`, `copy`, `functools` and `operator` modules that wrappers use. */

import { reduceIterable } from './builtins.js';
import { evaluateComparison } from './compare.js';
import { attributeError, interpreterLimitError, typeError } from './errors.js';
import { callPyValue, defineBuiltin } from './functions.js';
import { applyBinaryOperator, applyUnaryOperator } from './operators.js';
import { getSubscript } from './subscript.js';
import type { BinaryOperator, ComparisonOperator } from './syntax.js';
import { PYTHON_COUNTER_TYPE, PYTHON_DEFAULTDICT_TYPE, PYTHON_ORDERED_DICT_TYPE } from './types.js';
import {
  getPythonTypeName,
  isTruthy,
  PyCallable,
  PyDict,
  PySet,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
} from './values.js';

export const PYTHON_COLLECTIONS_MODULE: readonly [string, PyValue][] = [
  ['OrderedDict', PYTHON_ORDERED_DICT_TYPE],
  ['defaultdict', PYTHON_DEFAULTDICT_TYPE],
  ['Counter', PYTHON_COUNTER_TYPE],
];

function copied(value: PyValue, depth: number, meter: TemplateEvaluationMeter): PyValue {
  if (depth > 100) throw interpreterLimitError('a value nested too deeply to be copied');
  meter.step();
  const inner = (one: PyValue) => (depth === 0 ? one : copied(one, depth + 1, meter));
  if (Array.isArray(value)) {
    meter.size(value.length);
    return value.map(inner);
  }
  if (value instanceof PyTuple) return new PyTuple(value.items.map(inner));
  if (value instanceof PySet) return new PySet(value.items.values(), value.frozen);
  if (!(value instanceof PyDict)) return value;
  meter.size(value.size);
  const copy = new PyDict([...value.entries.values()].map(([key, item]): [PyValue, PyValue] => [key, inner(item)]));
  copy.kind = value.kind;
  copy.missing = value.missing;
  return copy;
}

export const PYTHON_COPY_MODULE: readonly [string, PyValue][] = [
  ['copy', defineBuiltin('copy', 'x', ([value = null], meter) => copied(value, 0, meter))],
  ['deepcopy', defineBuiltin('deepcopy', 'x', ([value = null], meter) => copied(value, 1, meter))],
];

export const PYTHON_FUNCTOOLS_MODULE: readonly [string, PyValue][] = [
  [
    'reduce',
    defineBuiltin('reduce', 'function iterable initial?', ([callee = null, items = null, start], meter) =>
      reduceIterable(callee, items, start, meter),
    ),
  ],
  [
    'partial',
    new PyCallable('partial', ({ positional: [callee = null, ...before], named }) => {
      if (!(callee instanceof PyCallable)) throw typeError('the first argument must be callable');
      return new PyCallable('partial', (args, meter) =>
        callee.call({ positional: [...before, ...args.positional], named: new Map([...named, ...args.named]) }, meter),
      );
    }),
  ],
];

function getter(
  name: string,
  one: (object: PyValue, key: PyValue, meter: TemplateEvaluationMeter) => PyValue,
): [string, PyValue] {
  return [
    name,
    new PyCallable(name, ({ positional: keys }) => {
      if (keys.length === 0) throw typeError(`${name} expected 1 argument, got 0`);
      return defineBuiltin(`operator.${name}`, 'object', ([object = null], meter) => {
        const found = keys.map((key) => one(object, key, meter));
        return found.length === 1 ? (found[0] ?? null) : new PyTuple(found);
      });
    }),
  ];
}

const ARITHMETIC: readonly [string, BinaryOperator][] = [
  ['add', '+'],
  ['concat', '+'],
  ['sub', '-'],
  ['mul', '*'],
  ['truediv', '/'],
  ['floordiv', '//'],
  ['mod', '%'],
  ['pow', '**'],
  ['and_', '&'],
  ['or_', '|'],
  ['xor', '^'],
];
const COMPARISONS: readonly [string, ComparisonOperator][] = [
  ['eq', '=='],
  ['ne', '!='],
  ['lt', '<'],
  ['le', '<='],
  ['gt', '>'],
  ['ge', '>='],
  ['is_', 'is'],
  ['is_not', 'is not'],
];

export const PYTHON_OPERATOR_MODULE: readonly [string, PyValue][] = [
  getter('itemgetter', getSubscript),
  getter('attrgetter', (object, key, meter) => {
    let value = object;
    for (const part of String(key).split('.')) {
      const found = meter.attribute(value, part);
      if (found === undefined) throw attributeError(`'${getPythonTypeName(value)}' object has no attribute '${part}'`);
      value = found;
    }
    return value;
  }),
  [
    'methodcaller',
    new PyCallable('methodcaller', ({ positional: [name = null, ...args] }) =>
      defineBuiltin('operator.methodcaller', 'object', ([object = null], meter) =>
        callPyValue(meter.attribute(object, String(name)) ?? null, args, meter),
      ),
    ),
  ],
  ...ARITHMETIC.map(([name, operator]): [string, PyValue] => [
    name,
    defineBuiltin(name, 'a b', ([a = null, b = null], meter) => applyBinaryOperator(operator, a, b, meter)),
  ]),
  ...COMPARISONS.map(([name, operator]): [string, PyValue] => [
    name,
    defineBuiltin(name, 'a b', ([a = null, b = null], meter) => evaluateComparison(operator, a, b, meter)),
  ]),
  [
    'contains',
    defineBuiltin('contains', 'a b', ([a = null, b = null], meter) => evaluateComparison('in', b, a, meter)),
  ],
  ['getitem', defineBuiltin('getitem', 'a b', ([a = null, b = null], meter) => getSubscript(a, b, meter))],
  ['not_', defineBuiltin('not_', 'a', ([a = null]) => !isTruthy(a))],
  ['truth', defineBuiltin('truth', 'a', ([a = null]) => isTruthy(a))],
  ['neg', defineBuiltin('neg', 'a', ([a = null]) => applyUnaryOperator('-', a))],
];
