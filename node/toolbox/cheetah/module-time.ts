/**
 * `datetime` and `time`, which wrappers use to put a date into names. The time is that of the job's submission, in UTC,
 * so that every node renders the same command.
 */
import { unsupported, valueError } from './errors.js';
import { define, textOf, wholeOf } from './functions.js';
import { Callable, Float, type Meter, PyObject, type Value } from './values.js';

const DAY_MS = 86_400_000;
const UTC = 'UTC';
const COMPOSED: Readonly<Record<string, string>> = {
  F: '%Y-%m-%d',
  T: '%H:%M:%S',
  X: '%H:%M:%S',
  R: '%H:%M',
  D: '%m/%d/%y',
  x: '%m/%d/%y',
  c: '%a %b %e %H:%M:%S %Y',
};
const FIELDS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    year: '%Y',
    month: '%m',
    day: '%d',
    hour: '%H',
    minute: '%M',
    second: '%S',
    microsecond: '%f',
    tm_year: '%Y',
    tm_mon: '%m',
    tm_mday: '%d',
    tm_hour: '%H',
    tm_min: '%M',
    tm_sec: '%S',
  }),
);
const MONTHS = 'January February March April May June July August September October November December'.split(' ');
const DAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');

export class Moment extends PyObject {
  constructor(
    readonly typeName: 'date' | 'datetime' | 'struct_time',
    private readonly ms: number,
    private readonly hasZone = false,
  ) {
    super();
  }

  override text(): string {
    return this.iso(' ');
  }

  attribute(name: string): Value | undefined {
    const field = FIELDS.get(name);
    if (field) return Number(this.format(field));
    switch (name) {
      case 'strftime':
        return define(name, 'format', ([format], meter) => this.format(textOf(format, 'the format'), meter));
      case 'isoformat':
        return define(name, 'sep?', ([separator = 'T']) => this.iso(textOf(separator, 'sep')));
      case 'ctime':
        return define(name, '', () => this.format('%c'));
      case 'date':
        return define(name, '', () => dayOf(this.ms));
      case 'timestamp':
        return define(name, '', () => new Float(this.ms / 1000));
      case 'weekday':
        return define(name, '', () => (Number(this.format('%w')) + 6) % 7);
      default:
        return undefined;
    }
  }

  format(pattern: string, meter?: Meter): string {
    // No directive gives more than 24 characters for its two.
    meter?.size(pattern.length * 12);
    const date = new Date(this.ms);
    const padded = (value: number, width = 2) => String(value).padStart(width, '0');
    const [year, hour] = [date.getUTCFullYear(), date.getUTCHours()];
    const [month = '', day = ''] = [MONTHS[date.getUTCMonth()], DAYS[date.getUTCDay()]];
    const values: Record<string, string> = {
      Y: String(year),
      y: padded(year % 100),
      m: padded(date.getUTCMonth() + 1),
      B: month,
      b: month.slice(0, 3),
      d: padded(date.getUTCDate()),
      e: String(date.getUTCDate()).padStart(2),
      A: day,
      a: day.slice(0, 3),
      w: String(date.getUTCDay()),
      j: padded(Math.floor((this.ms - Date.UTC(year, 0)) / DAY_MS) + 1, 3),
      H: padded(hour),
      I: padded(hour % 12 || 12),
      p: hour < 12 ? 'AM' : 'PM',
      M: padded(date.getUTCMinutes()),
      S: padded(date.getUTCSeconds()),
      f: padded(date.getUTCMilliseconds() * 1000, 6),
      s: String(Math.floor(this.ms / 1000)),
      z: this.hasZone ? '+0000' : '',
      Z: this.hasZone ? UTC : '',
      '%': '%',
    };
    const expanded = pattern.replace(/%(.)/g, (whole, code: string) => COMPOSED[code] ?? whole);
    return expanded.replace(/%(-?)(.)/g, (whole, unpadded: string, code: string) => {
      const value = values[code];
      if (value === undefined) throw unsupported(`the date format ${whole}`);
      return unpadded ? value.replace(/^[0 ]+(?=\d)/, '') : value;
    });
  }

  private iso(separator: string): string {
    if (this.typeName === 'date') return this.format('%F');
    return `${this.format('%F')}${separator}${this.format(this.ms % 1000 ? '%T.%f' : '%T')}${this.hasZone ? '+00:00' : ''}`;
  }
}

function now({ scratch }: Meter): number {
  if (scratch.now === undefined) throw unsupported('the current time outside a command or a configuration file');
  return Math.floor(scratch.now);
}

function dayOf(ms: number): Moment {
  return new Moment('date', Math.floor(ms / DAY_MS) * DAY_MS);
}

function dateType(name: 'date' | 'datetime', signature: string, members: Record<string, Value>): Callable {
  const { call } = define(name, signature, (given) => {
    const [year = 0, month = 0, day = 0, ...time] = given.map((one) => wholeOf(one ?? 0, name));
    const date = new Date(Date.UTC(year, month - 1, day, ...time));
    if (date.getUTCFullYear() !== year || date.getUTCDate() !== day) throw valueError('the date is out of range');
    return new Moment(name, date.getTime());
  });
  return new Callable(name, call, true, (member) => (Object.hasOwn(members, member) ? members[member] : undefined));
}

const current = define('now', 'tz?', ([zone], meter) => new Moment('datetime', now(meter), zone === UTC));
const timezone = new Callable(
  'timezone',
  () => {
    throw unsupported('a time zone other than UTC');
  },
  true,
  (name) => (name === 'utc' ? UTC : undefined),
);

export const DATETIME: readonly [string, Value][] = [
  [
    'datetime',
    dateType('datetime', 'year month day hour? minute? second?', { now: current, utcnow: current, today: current }),
  ],
  ['date', dateType('date', 'year month day', { today: define('today', '', (_, meter) => dayOf(now(meter))) })],
  ['timezone', timezone],
  ['UTC', UTC],
];

const structTime = (meter: Meter) => new Moment('struct_time', now(meter), true);

export const TIME: readonly [string, Value][] = [
  ['time', define('time', '', (_, meter) => new Float(now(meter) / 1000))],
  ['gmtime', define('gmtime', '', (_, meter) => structTime(meter))],
  ['localtime', define('localtime', '', (_, meter) => structTime(meter))],
  ['ctime', define('ctime', '', (_, meter) => structTime(meter).format('%c'))],
  [
    'strftime',
    define('strftime', 'format t?', ([format, time], meter) =>
      (time instanceof Moment ? time : structTime(meter)).format(textOf(format, 'the format'), meter),
    ),
  ],
];
