/** Python's `itertools` module. Iterators are lazy as in Python; infinite ones are stopped by the step limit. */
import { equal } from './compare.js';
import { valueError } from './errors.js';
import { callPyValue, defineBuiltin, expectPyInt } from './functions.js';
import { collectIterable, createPythonIterator, generatorToIterator, type IteratorNextFunction } from './iterate.js';
import { applyBinaryOperator } from './operators.js';
import { isTruthy, PyCallable, PyIterator, PyTuple, type PyValue, type TemplateEvaluationMeter } from './values.js';

const createIterator = (kind: string, next: IteratorNextFunction) => new PyIterator(`itertools.${kind}`, next);

function counted(meter: TemplateEvaluationMeter, next: IteratorNextFunction): IteratorNextFunction {
  return () => {
    meter.step();
    return next();
  };
}

function* flat(sources: IteratorNextFunction): Generator<PyValue, undefined> {
  for (let source = sources(); source !== undefined; source = sources()) {
    const next = createPythonIterator(source);
    for (let item = next(); item !== undefined; item = next()) yield item;
  }
}

function fromGenerator(
  kind: string,
  generator: Generator<PyValue, undefined>,
  meter: TemplateEvaluationMeter,
): PyValue {
  return createIterator(kind, counted(meter, generatorToIterator(generator)));
}

function* product(pools: readonly (readonly PyValue[])[]): Generator<PyValue, undefined> {
  if (pools.some((pool) => pool.length === 0)) return;
  const at = pools.map(() => 0);
  while (true) {
    yield new PyTuple(pools.map((pool, i) => pool[at[i] ?? 0] ?? null));
    let i = pools.length - 1;
    for (; i >= 0; i--) {
      at[i] = (at[i] ?? 0) + 1;
      if ((at[i] ?? 0) < (pools[i]?.length ?? 0)) break;
      at[i] = 0;
    }
    if (i < 0) return;
  }
}

/** Yields combinations of `size` items, or permutations if `ordered`. `withReplacement` allows repeated items. */
function* choices(
  items: readonly PyValue[],
  size: number,
  ordered: boolean,
  withReplacement: boolean,
  meter: TemplateEvaluationMeter,
  taken: number[] = [],
): Generator<PyValue, undefined> {
  if (taken.length === size) {
    yield new PyTuple(taken.map((index) => items[index] ?? null));
    return;
  }
  const last = taken.at(-1) ?? -1;
  for (let i = ordered ? 0 : withReplacement ? Math.max(0, last) : last + 1; i < items.length; i++) {
    meter.step();
    if (ordered && taken.includes(i)) continue;
    yield* choices(items, size, ordered, withReplacement, meter, [...taken, i]);
  }
}

function chooser(name: string, ordered: boolean, withReplacement: boolean): [string, PyValue] {
  return [
    name,
    defineBuiltin(name, 'iterable r?', ([items = null, size], meter) => {
      const all = collectIterable(items, meter);
      const count = size === undefined || size === null ? all.length : expectPyInt(size, 'r');
      if (count < 0) throw valueError('r must be non-negative');
      meter.fits(count * 1000);
      return fromGenerator(name, choices([...all], count, ordered, withReplacement, meter), meter);
    }),
  ];
}

function variadic(
  name: string,
  body: (values: PyValue[], named: ReadonlyMap<string, PyValue>, meter: TemplateEvaluationMeter) => PyValue,
): PyCallable {
  return new PyCallable(name, ({ positional, named }, meter) => {
    meter.step();
    return body(positional, named, meter);
  });
}

const chain = new PyCallable(
  'chain',
  ({ positional }, meter) => fromGenerator('chain', flat(createPythonIterator(positional)), meter),
  false,
  (name) =>
    name === 'from_iterable'
      ? defineBuiltin('from_iterable', 'iterable', ([items = null], meter) =>
          fromGenerator('chain', flat(createPythonIterator(items)), meter),
        )
      : undefined,
);

function zipLongest(name: string): [string, PyValue] {
  return [
    name,
    variadic(name, (sources, named, meter) => {
      const fill = named.get('fillvalue') ?? null;
      const nexts = sources.map((source) => createPythonIterator(source));
      return createIterator(
        name,
        counted(meter, () => {
          const items = nexts.map((next) => next());
          return items.every((item) => item === undefined)
            ? undefined
            : new PyTuple(items.map((item) => (item === undefined ? fill : item)));
        }),
      );
    }),
  ];
}

function sliced([source = null, ...bounds]: PyValue[], meter: TemplateEvaluationMeter): PyValue {
  const next = createPythonIterator(source);
  const [a, b, c] = bounds.map((one) => (one === null ? undefined : expectPyInt(one, 'islice()')));
  const [start = 0, stop = Number.POSITIVE_INFINITY] = bounds.length === 1 ? [0, a] : [a, b];
  const step = c ?? 1;
  if (start < 0 || stop < 0 || step < 1) throw valueError('Stop argument for islice() must be None or an integer');
  let at = 0;
  let wanted = start;
  return createIterator('islice', () => {
    if (wanted >= stop) return undefined;
    for (; ; at++) {
      meter.step();
      const item = next();
      if (item === undefined) return undefined;
      if (at !== wanted) continue;
      at++;
      wanted += step;
      return item;
    }
  });
}

function* grouped(
  next: IteratorNextFunction,
  key: PyValue,
  meter: TemplateEvaluationMeter,
): Generator<PyValue, undefined> {
  const keyOf = (item: PyValue) => (key === null ? item : callPyValue(key, [item], meter));
  let items: PyValue[] = [];
  let current: PyValue | undefined;
  for (let item = next(); item !== undefined; item = next()) {
    const itemKey = keyOf(item);
    if (current !== undefined && !equal(current, itemKey, meter)) {
      yield new PyTuple([current, new PyIterator('itertools._grouper', createPythonIterator(items))]);
      items = [];
    }
    current = itemKey;
    meter.fits(items.length + 1);
    items.push(item);
  }
  if (current !== undefined)
    yield new PyTuple([current, new PyIterator('itertools._grouper', createPythonIterator(items))]);
}

function lazily(name: string): [string, PyValue] {
  // Python 2's izip, imap and ifilter behave like Python 3's zip, map and filter.
  const old = name.slice(1);
  return [
    name,
    variadic(name, (values, _, meter) => {
      const [callee = null, ...sources] = old === 'zip' ? [null, ...values] : values;
      const nexts = sources.map((source) => createPythonIterator(source));
      return createIterator(
        name,
        counted(meter, () => {
          while (true) {
            const items = nexts.map((next) => next());
            if (items.length === 0 || items.some((item) => item === undefined)) return undefined;
            const all = items as PyValue[];
            if (old === 'zip') return new PyTuple(all);
            if (old === 'map') return callPyValue(callee, all, meter);
            const [item = null] = all;
            if (isTruthy(callee === null ? item : callPyValue(callee, [item], meter))) return item;
          }
        }),
      );
    }),
  ];
}

export const ITERTOOLS_MODULE: readonly [string, PyValue][] = [
  ['chain', chain],
  chooser('combinations', false, false),
  chooser('combinations_with_replacement', false, true),
  chooser('permutations', true, false),
  zipLongest('zip_longest'),
  zipLongest('izip_longest'),
  lazily('izip'),
  lazily('imap'),
  lazily('ifilter'),
  [
    'product',
    variadic('product', (sources, named, meter) => {
      const times = expectPyInt(named.get('repeat') ?? 1, 'repeat');
      meter.fits(sources.length * times * 1000);
      const pools = sources.map((source) => collectIterable(source, meter));
      const all = Array.from({ length: Math.max(0, times) }, () => pools).flat();
      return fromGenerator('product', product(all), meter);
    }),
  ],
  [
    'count',
    defineBuiltin('count', 'start? step?', ([start = 0, step = 1], meter) => {
      let value: PyValue = start;
      return createIterator(
        'count',
        counted(meter, () => {
          const now = value;
          value = applyBinaryOperator('+', value, step, meter);
          return now;
        }),
      );
    }),
  ],
  [
    'cycle',
    defineBuiltin('cycle', 'iterable', ([items = null], meter) => {
      const all = [...collectIterable(items, meter)];
      let at = 0;
      return createIterator(
        'cycle',
        counted(meter, () => (all.length === 0 ? undefined : all[at++ % all.length])),
      );
    }),
  ],
  [
    'repeat',
    defineBuiltin('repeat', 'object times?', ([item = null, times], meter) => {
      let left = times === undefined ? Number.POSITIVE_INFINITY : expectPyInt(times, 'times');
      return createIterator(
        'repeat',
        counted(meter, () => (left-- > 0 ? item : undefined)),
      );
    }),
  ],
  ['islice', variadic('islice', (values, _, meter) => sliced(values, meter))],
  [
    'groupby',
    defineBuiltin('groupby', 'iterable key?', ([items = null, key = null], meter) =>
      fromGenerator('groupby', grouped(createPythonIterator(items), key, meter), meter),
    ),
  ],
  [
    'takewhile',
    defineBuiltin('takewhile', 'predicate iterable', ([callee = null, items = null], meter) => {
      const next = createPythonIterator(items);
      let ended = false;
      return createIterator(
        'takewhile',
        counted(meter, () => {
          const item = ended ? undefined : next();
          ended = item === undefined || !isTruthy(callPyValue(callee, [item], meter));
          return ended ? undefined : item;
        }),
      );
    }),
  ],
  [
    'dropwhile',
    defineBuiltin('dropwhile', 'predicate iterable', ([callee = null, items = null], meter) => {
      const next = createPythonIterator(items);
      let started = false;
      return createIterator('dropwhile', () => {
        for (let item = next(); item !== undefined; item = next()) {
          meter.step();
          started ||= !isTruthy(callPyValue(callee, [item], meter));
          if (started) return item;
        }
        return undefined;
      });
    }),
  ],
  [
    'starmap',
    defineBuiltin('starmap', 'function iterable', ([callee = null, items = null], meter) => {
      const next = createPythonIterator(items);
      return createIterator('starmap', () => {
        const item = next();
        return item === undefined ? undefined : callPyValue(callee, [...collectIterable(item, meter)], meter);
      });
    }),
  ],
  [
    'accumulate',
    defineBuiltin('accumulate', 'iterable func?', ([items = null, callee = null], meter) => {
      const next = createPythonIterator(items);
      let total: PyValue | undefined;
      return createIterator('accumulate', () => {
        const item = next();
        if (item === undefined) return undefined;
        meter.step();
        if (total === undefined) total = item;
        else
          total =
            callee === null ? applyBinaryOperator('+', total, item, meter) : callPyValue(callee, [total, item], meter);
        return total;
      });
    }),
  ],
];
