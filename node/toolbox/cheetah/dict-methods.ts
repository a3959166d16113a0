/** The methods of dictionaries, OrderedDict, defaultdict and Counter. */
import { chargePyKeyHashingCost, compare } from './compare.js';
import { typeError, valueError } from './errors.js';
import { keyError } from './exceptions.js';
import { createMethodRegistrar, expectPyInt, type PyMethod, type PyMethodTable } from './functions.js';
import { collectIterable, createPythonIterator } from './iterate.js';
import {
  type CallArguments,
  firstDefined,
  isTruthy,
  PY_VALUE_MEMORY_WEIGHTS,
  PyDict,
  PyDictView,
  PyIterator,
  type PyValue,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

const table = new Map<string, PyMethod<PyDict>>();
const method = createMethodRegistrar(table);

/** Returns a dictionary's keys, values or items: a view in Python 3, a list in Python 2. */
function view(self: PyDict, kind: 'keys' | 'values' | 'items', meter: TemplateEvaluationMeter): PyValue {
  if (meter.python === 3) return new PyDictView(kind, self);
  meter.size(self.size);
  return self[kind]();
}

for (const kind of ['keys', 'values', 'items'] as const) {
  method(kind, '', (self, _, meter) => view(self, kind, meter));
  method(
    `iter${kind}`,
    '',
    (self) => new PyIterator(`dictionary-${kind}iterator`, createPythonIterator(new PyDictView(kind, self))),
  );
  method(`view${kind}`, '', (self) => new PyDictView(kind, self));
}
method('get', 'key default?', (self, [key = null, otherwise = null], meter) => {
  chargePyKeyHashingCost(key, meter);
  return firstDefined(self.get(key), otherwise) as PyValue;
});
method('has_key', 'key', (self, [key = null], meter) => {
  chargePyKeyHashingCost(key, meter);
  return self.has(key);
});
method('copy', '', (self, _, meter) => {
  meter.size(self.size, PY_VALUE_MEMORY_WEIGHTS.entry);
  const copy = new PyDict(self.entries.values());
  copy.kind = self.kind;
  copy.missing = self.missing;
  return copy;
});
method('clear', '', (self) => {
  self.entries.clear();
  return null;
});
method('setdefault', 'key default?', (self, [key = null, otherwise = null], meter) => {
  chargePyKeyHashingCost(key, meter);
  const existing = self.get(key);
  if (existing !== undefined) return existing;
  meter.fits(self.size + 1);
  self.set(key, otherwise);
  return otherwise;
});
method('pop', 'key default?', (self, [key = null, otherwise]) => {
  const existing = firstDefined(self.get(key), otherwise);
  if (existing === undefined) throw keyError(key);
  self.delete(key);
  return existing;
});
method('popitem', 'last?', (self, [last], meter) => {
  meter.step(Math.ceil(self.size / 20));
  const items = self.items();
  const item = isTruthy(last ?? true) ? items.at(-1) : items[0];
  if (!item) throw keyError('popitem(): dictionary is empty');
  self.delete(item.items[0] ?? null);
  return item;
});
method('move_to_end', 'key last?', (self, [key = null, last], meter) => {
  meter.step(Math.ceil(self.size / 20));
  const value = self.get(key);
  if (value === undefined) throw keyError(key);
  self.delete(key);
  const others = isTruthy(last ?? true) ? [] : [...self.entries];
  if (others.length > 0) self.entries.clear();
  self.set(key, value);
  for (const [inner, entry] of others) self.entries.set(inner, entry);
  return null;
});
table.set('update', (self, args, meter) => {
  updateDict(self, args, meter);
  return null;
});
method('most_common', 'n?', (self, [count], meter) => {
  meter.size(self.size, PY_VALUE_MEMORY_WEIGHTS.entry);
  meter.step(Math.ceil(self.size * Math.log2(self.size + 1)));
  const items = self.items();
  items.sort((a, b) => compare(b.items[1] ?? null, a.items[1] ?? null, meter));
  return count === undefined || count === null ? items : items.slice(0, expectPyInt(count, 'most_common()'));
});
method('elements', '', (self, _, meter) => {
  const all: PyValue[] = [];
  for (const [key, count] of self.entries.values()) {
    const times = expectPyInt(count, 'elements()');
    meter.size(all.length + Math.max(0, times));
    for (let i = 0; i < times; i++) all.push(key);
  }
  return all;
});

/** Implements `dict(…)` and `update(…)`: adds a mapping or pairs, then the keyword arguments. */
export function updateDict(self: PyDict, { positional, named }: CallArguments, meter: TemplateEvaluationMeter): void {
  if (positional.length > 1) throw typeError(`expected at most 1 argument, got ${positional.length}`);
  const source = positional[0] === undefined ? null : unwrapTemplateHostObject(positional[0]);
  if (self.kind === 'Counter' && !(source instanceof PyDict) && source !== null) {
    for (const item of collectIterable(source, meter)) self.set(item, expectPyInt(self.get(item) ?? 0, 'Counter') + 1);
  } else if (source instanceof PyDict) {
    meter.size(self.size + source.size, PY_VALUE_MEMORY_WEIGHTS.entry);
    for (const [key, value] of source.entries.values()) self.set(key, value);
  } else if (positional[0] !== undefined) {
    for (const [index, pair] of collectIterable(source, meter).entries()) {
      const items = collectIterable(pair, meter);
      if (items.length !== 2) {
        throw valueError(`dictionary update sequence element #${index} has length ${items.length}; 2 is required`);
      }
      self.set(items[0] ?? null, items[1] ?? null);
    }
  }
  for (const [key, value] of named) self.set(key, value);
}

export const DICT_METHODS = table as unknown as PyMethodTable<never>;
