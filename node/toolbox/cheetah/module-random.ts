/**
 * Python's `random` and `uuid` modules, seeded so that a job always renders the same. The sequence differs from
 * Python's.
 */
import { indexError, valueError } from './errors.js';
import { defineBuiltin, expectPyInt } from './functions.js';
import { collectIterable } from './iterate.js';
import { applyBinaryOperator } from './operators.js';
import { str } from './text.js';
import {
  PyFloat,
  PyObject,
  type PyValue,
  type TemplateEvaluationMeter,
  toJsNumber,
  unwrapTemplateHostObject,
} from './values.js';

function below(count: number, meter: TemplateEvaluationMeter): number {
  return Math.floor(meter.scratch.next() * count);
}

function between(start: number, stop: number, step: number, meter: TemplateEvaluationMeter): number {
  const count = step === 0 ? 0 : Math.ceil((stop - start) / step);
  if (count <= 0) throw valueError('empty range for randrange()');
  return start + step * below(count, meter);
}

function shuffled(given: readonly PyValue[], meter: TemplateEvaluationMeter): PyValue[] {
  meter.size(given.length);
  const items = [...given];
  for (let i = items.length - 1; i > 0; i--) {
    const j = below(i + 1, meter);
    [items[i], items[j]] = [items[j] ?? null, items[i] ?? null];
  }
  return items;
}

const itemsOf = (given: PyValue | undefined, meter: TemplateEvaluationMeter) =>
  collectIterable(unwrapTemplateHostObject(given ?? null), meter);

export const RANDOM_MODULE: readonly [string, PyValue][] = [
  ['random', defineBuiltin('random', '', (_, { scratch }) => new PyFloat(scratch.next()))],
  [
    'seed',
    defineBuiltin('seed', 'a? version?', ([text], { scratch }) => {
      // Without a value, Python seeds from the system, as the run's own seed already does.
      if (text !== undefined && text !== null) scratch.seed(str(text));
      return null;
    }),
  ],
  [
    'uniform',
    defineBuiltin('uniform', 'a b', ([a = 0, b = 1], meter) => {
      const span = applyBinaryOperator(
        '*',
        applyBinaryOperator('-', b, a, meter),
        new PyFloat(meter.scratch.next()),
        meter,
      );
      return applyBinaryOperator('+', a, span, meter);
    }),
  ],
  [
    'randint',
    defineBuiltin('randint', 'a b', ([a, b], meter) => between(expectPyInt(a, 'a'), expectPyInt(b, 'b') + 1, 1, meter)),
  ],
  [
    'randrange',
    defineBuiltin('randrange', 'start stop? step?', ([start, stop, step], meter) =>
      stop === undefined || stop === null
        ? between(0, expectPyInt(start, 'start'), 1, meter)
        : between(expectPyInt(start, 'start'), expectPyInt(stop, 'stop'), expectPyInt(step ?? 1, 'step'), meter),
    ),
  ],
  [
    'getrandbits',
    defineBuiltin('getrandbits', 'k', ([bits], meter) => {
      const count = expectPyInt(bits, 'k');
      if (count < 0 || count > 4096) throw valueError('number of bits must be between 0 and 4096');
      let value = 0n;
      for (let i = 0; i < count; i++) value = (value << 1n) | BigInt(below(2, meter));
      return value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : value;
    }),
  ],
  [
    'choice',
    defineBuiltin('choice', 'seq', ([given], meter) => {
      const items = itemsOf(given, meter);
      if (items.length === 0) throw indexError('Cannot choose from an empty sequence');
      return items[below(items.length, meter)] ?? null;
    }),
  ],
  [
    'choices',
    defineBuiltin('choices', 'population weights? cum_weights? k?', ([given, weights, , k], meter) => {
      const items = itemsOf(given, meter);
      const count = expectPyInt(k ?? 1, 'k');
      if (items.length === 0) throw indexError('Cannot choose from an empty population');
      meter.size(Math.max(0, count));
      const each = weights === undefined || weights === null ? items.map(() => 1) : itemsOf(weights, meter).map(weight);
      const total = each.reduce((sum, one) => sum + one, 0);
      return Array.from({ length: Math.max(0, count) }, (): PyValue => {
        let left = meter.scratch.next() * total;
        const at = each.findIndex((one) => {
          left -= one;
          return left < 0;
        });
        return items[at] ?? items.at(-1) ?? null;
      });
    }),
  ],
  [
    'sample',
    defineBuiltin('sample', 'population k', ([given, k], meter) => {
      const items = itemsOf(given, meter);
      const count = expectPyInt(k, 'k');
      if (count < 0 || count > items.length) throw valueError('Sample larger than population or is negative');
      return shuffled(items, meter).slice(0, count);
    }),
  ],
  [
    'shuffle',
    defineBuiltin('shuffle', 'x', ([given = null], meter) => {
      const list = unwrapTemplateHostObject(given);
      if (Array.isArray(list)) list.splice(0, list.length, ...shuffled(list, meter));
      return null;
    }),
  ],
];

class Uuid extends PyObject {
  readonly typeName = 'UUID';
  constructor(private readonly hex: string) {
    super();
  }
  override text(): string {
    return this.hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  }
  override repr(): string {
    return `UUID('${this.text()}')`;
  }
  attribute(name: string): PyValue | undefined {
    return name === 'hex' ? this.hex : undefined;
  }
}

export const UUID_MODULE: readonly [string, PyValue][] = [
  [
    'uuid4',
    defineBuiltin('uuid4', '', (_, meter) => {
      const digits = Array.from({ length: 32 }, () => below(16, meter).toString(16));
      // Set the UUID version and variant digits (RFC 9562).
      digits[12] = '4';
      digits[16] = (8 + below(4, meter)).toString(16);
      return new Uuid(digits.join(''));
    }),
  ],
];

function weight(value: PyValue): number {
  return Number(toJsNumber(unwrapTemplateHostObject(value)) ?? 0);
}
