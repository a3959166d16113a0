/** The methods of lists. */
import { equal, sorted } from './compare.js';
import { indexError, valueError } from './errors.js';
import {
  callPyValue,
  createMethodRegistrar,
  expectPyInt,
  type PyMethod,
  type PyMethodTable,
  unpackArguments,
} from './functions.js';
import { collectIterable } from './iterate.js';
import { repr } from './text.js';
import { isTruthy, type PyValue, type TemplateEvaluationMeter, unwrapTemplateHostObject } from './values.js';

const table = new Map<string, PyMethod<PyValue[]>>();
const method = createMethodRegistrar(table);

function position(
  self: readonly PyValue[],
  [item = null, start, stop]: (PyValue | undefined)[],
  meter: TemplateEvaluationMeter,
): number {
  const clip = (given: PyValue | undefined, otherwise: number) => {
    if (given === undefined) return otherwise;
    const index = expectPyInt(given, 'index()');
    return Math.max(0, index < 0 ? index + self.length : index);
  };
  const end = Math.min(self.length, clip(stop, self.length));
  for (let i = clip(start, 0); i < end; i++) {
    meter.step();
    if (equal(self[i] ?? null, item, meter)) return i;
  }
  throw valueError(`${repr(unwrapTemplateHostObject(item))} is not in list`);
}

method('append', 'object', (self, [item = null], meter) => {
  meter.fits(self.length + 1);
  self.push(item);
  return null;
});
method('extend', 'iterable', (self, [items = null], meter) => {
  const more = [...collectIterable(items, meter)];
  meter.size(self.length + more.length);
  for (const item of more) self.push(item);
  return null;
});
method('insert', 'index object', (self, [index, item = null], meter) => {
  meter.fits(self.length + 1);
  meter.step(1 + Math.floor(self.length / 100));
  self.splice(expectPyInt(index, 'insert()'), 0, item);
  return null;
});
method('pop', 'index?', (self, [given], meter) => {
  if (self.length === 0) throw indexError('pop from empty list');
  const index = given === undefined ? -1 : expectPyInt(given, 'pop()');
  const at = index < 0 ? index + self.length : index;
  if (at < 0 || at >= self.length) throw indexError('pop index out of range');
  meter.step(1 + Math.floor((self.length - at) / 100));
  const [removed = null] = self.splice(at, 1);
  return removed;
});
method('remove', 'value', (self, [item = null], meter) => {
  for (const [index, candidate] of self.entries()) {
    meter.step();
    if (!equal(candidate, item, meter)) continue;
    meter.step(Math.floor((self.length - index) / 100));
    self.splice(index, 1);
    return null;
  }
  throw valueError('list.remove(x): x not in list');
});
method('index', 'value start? stop?', position);
method('count', 'value', (self, [item = null], meter) => {
  meter.step(self.length);
  return self.filter((candidate) => equal(candidate, item, meter)).length;
});
method('reverse', '', (self, _, meter) => {
  meter.size(self.length);
  self.reverse();
  return null;
});
table.set('sort', (self, args, meter) => {
  const old = meter.python === 2;
  const [first, key, reverse] = old
    ? unpackArguments('sort', args, ['cmp', 'key', 'reverse'], 0)
    : [
        undefined,
        ...unpackArguments('sort', { ...args, positional: args.positional.slice(0, 0) }, ['key', 'reverse'], 0),
      ];
  const inOrder = sorted(
    self,
    {
      reverse: isTruthy(reverse ?? false),
      ...(key !== undefined && key !== null ? { key: (value: PyValue) => callPyValue(key, [value], meter) } : {}),
      ...(first !== undefined && first !== null
        ? { order: (a: PyValue, b: PyValue) => expectPyInt(callPyValue(first, [a, b], meter), 'cmp') }
        : {}),
    },
    meter,
  );
  for (const [index, item] of inOrder.entries()) self[index] = item;
  return null;
});
method('copy', '', (self, _, meter) => {
  meter.size(self.length);
  return [...self];
});
method('clear', '', (self) => {
  self.length = 0;
  return null;
});

export const PYTHON_LIST_METHODS = table as unknown as PyMethodTable<never>;
