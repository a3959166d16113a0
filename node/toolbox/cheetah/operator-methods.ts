/** Operator dunder methods. Templates use `d.__setitem__('a', 3)`, for example, to assign inside an expression. */
import { contains, holds } from './compare.js';
import { define } from './functions.js';
import { iterate } from './iterate.js';
import { arithmetic } from './operators.js';
import { lengthOf } from './string-methods.js';
import { deleteItem, itemOf, storeItem } from './subscript.js';
import type { BinaryOperator, Comparison } from './syntax.js';
import { repr, str } from './text.js';
import { type Callable, plain, TemplateObject, truth, type Value } from './values.js';

const COMPARISONS: Readonly<Record<string, Comparison>> = {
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
function strMethod(self: Value): Callable {
  const isDefined = self instanceof TemplateObject && !['object', 'DatasetCollectionWrapper'].includes(self.typeName);
  const method = define('__str__', '', (_, { python }) => str(self, python));
  return Object.assign(method, { kind: isDefined ? 'method' : 'method-wrapper' });
}

/** Maps each supported dunder name to a function that binds the method to a value. */
export const OPERATOR_METHODS: ReadonlyMap<string, (self: Value) => Callable> = new Map<
  string,
  (self: Value) => Callable
>([
  ['__str__', strMethod],
  ['__repr__', (self) => define('__repr__', '', () => repr(plain(self)))],
  ['__len__', (self) => define('__len__', '', (_, meter) => lengthOf(self, meter))],
  ['__bool__', (self) => define('__bool__', '', () => truth(self))],
  ['__iter__', (self) => define('__iter__', '', (_, meter) => [...iterate(self, meter)])],
  ['__getitem__', (self) => define('__getitem__', 'key', ([key = null], meter) => itemOf(self, key, meter))],
  ['__contains__', (self) => define('__contains__', 'item', ([item = null], meter) => contains(self, item, meter))],
  [
    '__setitem__',
    (self) =>
      define('__setitem__', 'key value', ([key = null, value = null], meter) => {
        storeItem(self, key, value, meter);
        return null;
      }),
  ],
  [
    '__delitem__',
    (self) =>
      define('__delitem__', 'key', ([key = null], meter) => {
        deleteItem(self, key, meter);
        return null;
      }),
  ],
  ...Object.entries(COMPARISONS).map(([name, operator]): [string, (self: Value) => Callable] => [
    name,
    (self) => define(name, 'other', ([other = null], meter) => holds(operator, self, other, meter)),
  ]),
  ...Object.entries(ARITHMETIC).map(([name, operator]): [string, (self: Value) => Callable] => [
    name,
    (self) => define(name, 'other', ([other = null], meter) => arithmetic(operator, self, other, meter)),
  ]),
]);
