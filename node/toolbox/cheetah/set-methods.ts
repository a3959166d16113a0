/** The methods of Python sets. */
import { isSubset } from './compare.js';
import { attributeError, typeError } from './errors.js';
import { keyError } from './exceptions.js';
import { type PyMethod, type PyMethodTable, unpackArguments } from './functions.js';
import { collectIterable } from './iterate.js';
import { applyBinaryOperator } from './operators.js';
import {
  type CallArguments,
  PY_VALUE_MEMORY_WEIGHTS,
  PySet,
  type PyValue,
  type TemplateEvaluationMeter,
} from './values.js';

const table = new Map<string, PyMethod<PySet>>();

function setOf(value: PyValue, meter: TemplateEvaluationMeter): PySet {
  if (value instanceof PySet) return value;
  const items = collectIterable(value, meter);
  meter.size(items.length, PY_VALUE_MEMORY_WEIGHTS.entry);
  return new PySet(items);
}

/** Creates a set method that applies the operator to each argument in turn. */
function folded(operator: '|' | '&' | '-') {
  return (self: PySet, { positional }: CallArguments, meter: TemplateEvaluationMeter): PySet => {
    meter.size(self.items.size, PY_VALUE_MEMORY_WEIGHTS.entry);
    let result = new PySet(self.items.values(), self.frozen);
    for (const other of positional) {
      const next = applyBinaryOperator(operator, result, setOf(other, meter), meter);
      if (next instanceof PySet) result = next;
    }
    return result;
  };
}

function addMutator(
  name: string,
  body: (self: PySet, args: PyValue[], meter: TemplateEvaluationMeter) => PyValue,
): void {
  table.set(name, (self, { positional }, meter) => {
    if (self.frozen) throw attributeError(`'frozenset' object has no attribute '${name}'`);
    return body(self, positional, meter);
  });
}

function replaceItems(self: PySet, other: PySet): null {
  const items = [...other.items.values()];
  self.items.clear();
  for (const item of items) self.add(item);
  return null;
}

for (const [name, operator] of [
  ['union', '|'],
  ['intersection', '&'],
  ['difference', '-'],
] as const) {
  table.set(name, folded(operator));
}
for (const [name, operator] of [
  ['update', '|'],
  ['intersection_update', '&'],
  ['difference_update', '-'],
] as const) {
  addMutator(name, (self, positional, meter) =>
    replaceItems(self, folded(operator)(self, { positional, named: new Map() }, meter)),
  );
}
table.set('symmetric_difference', (self, args, meter) => {
  const [other = null] = unpackArguments('symmetric_difference', args, ['other'], 1);
  return applyBinaryOperator('^', self, setOf(other, meter), meter);
});
table.set('issubset', (self, args, meter) => {
  const [other = null] = unpackArguments('issubset', args, ['other'], 1);
  return isSubset(self, setOf(other, meter), meter);
});
table.set('issuperset', (self, args, meter) => {
  const [other = null] = unpackArguments('issuperset', args, ['other'], 1);
  return isSubset(setOf(other, meter), self, meter);
});
table.set('isdisjoint', (self, args, meter) => {
  const [other = null] = unpackArguments('isdisjoint', args, ['other'], 1);
  return collectIterable(other, meter).every((item) => !self.has(item));
});
table.set('copy', (self, _, meter) => {
  meter.size(self.items.size, PY_VALUE_MEMORY_WEIGHTS.entry);
  return new PySet(self.items.values(), self.frozen);
});
addMutator('add', (self, [item], meter) => {
  if (item === undefined) throw typeError('set.add() takes exactly one argument (0 given)');
  meter.fits(self.items.size + 1);
  self.add(item);
  return null;
});
addMutator('discard', (self, [item = null]) => {
  remove(self, item);
  return null;
});
addMutator('remove', (self, [item = null]) => {
  if (!remove(self, item)) throw keyError(item);
  return null;
});
addMutator('pop', (self) => {
  for (const [key, item] of self.items) {
    self.items.delete(key);
    return item;
  }
  throw keyError('pop from an empty set');
});
addMutator('clear', (self) => {
  self.items.clear();
  return null;
});

function remove(self: PySet, item: PyValue): boolean {
  const [key] = new PySet([item]).items.keys();
  return key !== undefined && self.items.delete(key);
}

export const PYTHON_SET_METHODS = table as unknown as PyMethodTable<never>;
