/**
 * Python's `random` and `uuid` modules, seeded so that a job always renders the same. The sequence differs from
 * Python's.
 */
import { indexError, valueError } from './errors.js';
import { define, wholeOf } from './functions.js';
import { iterate } from './iterate.js';
import { arithmetic } from './operators.js';
import { str } from './text.js';
import { Float, type Meter, numeric, PyObject, plain, type Value } from './values.js';

function below(count: number, meter: Meter): number {
  return Math.floor(meter.scratch.next() * count);
}

function between(start: number, stop: number, step: number, meter: Meter): number {
  const count = step === 0 ? 0 : Math.ceil((stop - start) / step);
  if (count <= 0) throw valueError('empty range for randrange()');
  return start + step * below(count, meter);
}

function shuffled(given: readonly Value[], meter: Meter): Value[] {
  meter.size(given.length);
  const items = [...given];
  for (let i = items.length - 1; i > 0; i--) {
    const j = below(i + 1, meter);
    [items[i], items[j]] = [items[j] ?? null, items[i] ?? null];
  }
  return items;
}

const itemsOf = (given: Value | undefined, meter: Meter) => iterate(plain(given ?? null), meter);

export const RANDOM: readonly [string, Value][] = [
  ['random', define('random', '', (_, { scratch }) => new Float(scratch.next()))],
  [
    'seed',
    define('seed', 'a? version?', ([text], { scratch }) => {
      scratch.seed(text === undefined ? '' : str(text));
      return null;
    }),
  ],
  [
    'uniform',
    define('uniform', 'a b', ([a = 0, b = 1], meter) => {
      const span = arithmetic('*', arithmetic('-', b, a, meter), new Float(meter.scratch.next()), meter);
      return arithmetic('+', a, span, meter);
    }),
  ],
  ['randint', define('randint', 'a b', ([a, b], meter) => between(wholeOf(a, 'a'), wholeOf(b, 'b') + 1, 1, meter))],
  [
    'randrange',
    define('randrange', 'start stop? step?', ([start, stop, step], meter) =>
      stop === undefined || stop === null
        ? between(0, wholeOf(start, 'start'), 1, meter)
        : between(wholeOf(start, 'start'), wholeOf(stop, 'stop'), wholeOf(step ?? 1, 'step'), meter),
    ),
  ],
  [
    'getrandbits',
    define('getrandbits', 'k', ([bits], meter) => {
      const count = wholeOf(bits, 'k');
      if (count < 0 || count > 4096) throw valueError('number of bits must be between 0 and 4096');
      let value = 0n;
      for (let i = 0; i < count; i++) value = (value << 1n) | BigInt(below(2, meter));
      return value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : value;
    }),
  ],
  [
    'choice',
    define('choice', 'seq', ([given], meter) => {
      const items = itemsOf(given, meter);
      if (items.length === 0) throw indexError('Cannot choose from an empty sequence');
      return items[below(items.length, meter)] ?? null;
    }),
  ],
  [
    'choices',
    define('choices', 'population weights? cum_weights? k?', ([given, weights, , k], meter) => {
      const items = itemsOf(given, meter);
      const count = wholeOf(k ?? 1, 'k');
      if (items.length === 0) throw indexError('Cannot choose from an empty population');
      meter.size(Math.max(0, count));
      const each = weights === undefined || weights === null ? items.map(() => 1) : itemsOf(weights, meter).map(weight);
      const total = each.reduce((sum, one) => sum + one, 0);
      return Array.from({ length: Math.max(0, count) }, (): Value => {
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
    define('sample', 'population k', ([given, k], meter) => {
      const items = itemsOf(given, meter);
      const count = wholeOf(k, 'k');
      if (count < 0 || count > items.length) throw valueError('Sample larger than population or is negative');
      return shuffled(items, meter).slice(0, count);
    }),
  ],
  [
    'shuffle',
    define('shuffle', 'x', ([given = null], meter) => {
      const list = plain(given);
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
  attribute(name: string): Value | undefined {
    return name === 'hex' ? this.hex : undefined;
  }
}

export const UUID: readonly [string, Value][] = [
  [
    'uuid4',
    define('uuid4', '', (_, meter) => {
      const digits = Array.from({ length: 32 }, () => below(16, meter).toString(16));
      // Set the UUID version and variant digits (RFC 9562).
      digits[12] = '4';
      digits[16] = (8 + below(4, meter)).toString(16);
      return new Uuid(digits.join(''));
    }),
  ],
];

function weight(value: Value): number {
  return Number(numeric(plain(value)) ?? 0);
}
