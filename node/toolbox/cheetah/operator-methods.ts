/** Operator dunder methods. Templates use `d.__setitem__('a', 3)`, for example, to assign inside an expression. */
import { evaluateComparison, evaluatePythonInOperator } from './compare.js';
import { defineBuiltin } from './functions.js';
import { collectIterable } from './iterate.js';
import { applyBinaryOperator } from './operators.js';
import { pyLen } from './string-methods.js';
import { deletePyItem, getSubscript, setPyItem } from './subscript.js';
import type { BinaryOperator, ComparisonOperator } from './syntax.js';
import { repr, str } from './text.js';
import { isTruthy, type PyCallable, type PyValue, TemplateHostObject, unwrapTemplateHostObject } from './values.js';

const COMPARISONS: Readonly<Record<string, ComparisonOperator>> = {
  __eq__: '==',
  __ne__: '!=',
  __lt__: '<',
  __le__: '<=',
  __gt__: '>',
  __ge__: '>=',
};
const ARITHMETIC: Readonly<Record<string, BinaryOperator>> = {
  __add__: '+',
  __sub__: '-',
  __mul__: '*',
  __mod__: '%',
};

/**
 * Returns `__str__` with the type that it has in Python, because QIIME 2 wrappers inspect it to recognise collections.
 */
function strMethod(self: PyValue): PyCallable {
  const isDefined =
    self instanceof TemplateHostObject && !['object', 'DatasetCollectionWrapper'].includes(self.typeName);
  const method = defineBuiltin('__str__', '', (_, { python }) => str(self, python));
  return Object.assign(method, { kind: isDefined ? 'method' : 'method-wrapper' });
}

/** Maps each supported dunder name to a function that binds the method to a value. */
export const PYTHON_DUNDER_METHODS: ReadonlyMap<string, (self: PyValue) => PyCallable> = new Map<
  string,
  (self: PyValue) => PyCallable
>([
  ['__str__', strMethod],
  ['__repr__', (self) => defineBuiltin('__repr__', '', () => repr(unwrapTemplateHostObject(self)))],
  ['__len__', (self) => defineBuiltin('__len__', '', (_, meter) => pyLen(self, meter))],
  ['__bool__', (self) => defineBuiltin('__bool__', '', () => isTruthy(self))],
  ['__iter__', (self) => defineBuiltin('__iter__', '', (_, meter) => [...collectIterable(self, meter)])],
  [
    '__getitem__',
    (self) => defineBuiltin('__getitem__', 'key', ([key = null], meter) => getSubscript(self, key, meter)),
  ],
  [
    '__contains__',
    (self) =>
      defineBuiltin('__contains__', 'item', ([item = null], meter) => evaluatePythonInOperator(self, item, meter)),
  ],
  [
    '__setitem__',
    (self) =>
      defineBuiltin('__setitem__', 'key value', ([key = null, value = null], meter) => {
        setPyItem(self, key, value, meter);
        return null;
      }),
  ],
  [
    '__delitem__',
    (self) =>
      defineBuiltin('__delitem__', 'key', ([key = null], meter) => {
        deletePyItem(self, key, meter);
        return null;
      }),
  ],
  ...Object.entries(COMPARISONS).map(([name, operator]): [string, (self: PyValue) => PyCallable] => [
    name,
    (self) => defineBuiltin(name, 'other', ([other = null], meter) => evaluateComparison(operator, self, other, meter)),
  ]),
  ...Object.entries(ARITHMETIC).map(([name, operator]): [string, (self: PyValue) => PyCallable] => [
    name,
    (self) =>
      defineBuiltin(name, 'other', ([other = null], meter) => applyBinaryOperator(operator, self, other, meter)),
  ]),
]);
