/**
 * `datetime` and `time`, which wrappers use to put a date into names. The time is that of the job's submission, in UTC,
 * so that every node renders the same command.
 */
import { createUnsupportedCheetahError, overflowError, typeError, valueError } from './errors.js';
import { defineBuiltin, expectPyInt, expectPyString } from './functions.js';
import {
  PyCallable,
  PyFloat,
  PyObject,
  type PyValue,
  type TemplateEvaluationMeter,
  toJsNumber,
  unwrapTemplateHostObject,
} from './values.js';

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

export class PyDateTime extends PyObject {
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

  attribute(name: string): PyValue | undefined {
    const field = FIELDS.get(name);
    if (field) return Number(this.format(field));
    switch (name) {
      case 'strftime':
        return defineBuiltin(name, 'format', ([format], meter) =>
          this.format(expectPyString(format, 'the format'), meter),
        );
      case 'isoformat':
        return defineBuiltin(name, 'sep?', ([separator = 'T']) => this.iso(expectPyString(separator, 'sep')));
      case 'ctime':
        return defineBuiltin(name, '', () => this.format('%c'));
      case 'date':
        return defineBuiltin(name, '', () => dayOf(this.ms));
      case 'timestamp':
        return defineBuiltin(name, '', () => new PyFloat(this.ms / 1000));
      case 'weekday':
        return defineBuiltin(name, '', () => (Number(this.format('%w')) + 6) % 7);
      default:
        return undefined;
    }
  }

  override magnitude(): number {
    return this.ms;
  }

  override operate(operator: string, other: PyValue): PyValue | undefined {
    if (operator === '-' && other instanceof PyDateTime && other.typeName === this.typeName)
      return new Duration(this.ms - other.ms);
    if (!(other instanceof Duration) || (operator !== '+' && operator !== '-')) return undefined;
    const shift = this.typeName === 'date' ? other.days * DAY_MS : other.ms;
    const ms = operator === '+' ? this.ms + shift : this.ms - shift;
    const year = new Date(ms).getUTCFullYear();
    if (!(year >= 1 && year <= 9999)) throw overflowError('date value out of range');
    return new PyDateTime(this.typeName, ms, this.hasZone);
  }

  override format(pattern: string, meter?: TemplateEvaluationMeter): string {
    // Charge for the worst case: a two-character directive expands to at most 24 characters.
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
      if (value === undefined) throw createUnsupportedCheetahError(`the date format ${whole}`);
      return unpadded ? value.replace(/^[0 ]+(?=\d)/, '') : value;
    });
  }

  private iso(separator: string): string {
    if (this.typeName === 'date') return this.format('%F');
    return `${this.format('%F')}${separator}${this.format(this.ms % 1000 ? '%T.%f' : '%T')}${this.hasZone ? '+00:00' : ''}`;
  }
}

/** Python's `timedelta`, with millisecond precision. */
class Duration extends PyObject {
  readonly typeName = 'timedelta';
  readonly days: number;

  constructor(readonly ms: number) {
    super();
    if (!Number.isSafeInteger(ms))
      throw createUnsupportedCheetahError('a timedelta that is not a whole number of milliseconds');
    this.days = Math.floor(ms / DAY_MS);
  }

  override text(): string {
    const time = new PyDateTime('datetime', this.ms - this.days * DAY_MS).format(
      this.ms % 1000 ? '%-H:%M:%S.%f' : '%-H:%M:%S',
    );
    return this.days === 0 ? time : `${this.days} ${Math.abs(this.days) === 1 ? 'day' : 'days'}, ${time}`;
  }

  override truth(): boolean {
    return this.ms !== 0;
  }

  override magnitude(): number {
    return this.ms;
  }

  override operate(operator: string, other: PyValue): PyValue | undefined {
    if (operator === '*' && typeof other === 'number') return new Duration(this.ms * other);
    if (operator === '+' && other instanceof PyDateTime) return other.operate(operator, this);
    if (!(other instanceof Duration)) return undefined;
    if (operator === '+') return new Duration(this.ms + other.ms);
    return operator === '-' ? new Duration(this.ms - other.ms) : undefined;
  }

  attribute(name: string): PyValue | undefined {
    if (name === 'days') return this.days;
    if (name === 'seconds') return Math.floor((this.ms - this.days * DAY_MS) / 1000);
    return name === 'total_seconds' ? defineBuiltin(name, '', () => new PyFloat(this.ms / 1000)) : undefined;
  }
}

function secondsOf(given: PyValue, unitSeconds = 1): number {
  const amount = toJsNumber(unwrapTemplateHostObject(given, new PyFloat(0)));
  if (amount === undefined) throw typeError('an amount of time must be a number');
  return Number(amount) * unitSeconds;
}

const timedelta = defineBuiltin(
  'timedelta',
  'days? seconds? microseconds? milliseconds? minutes? hours? weeks?',
  (given) => {
    const units = [86_400, 1, 1e-6, 1e-3, 60, 3600, 604_800];
    const seconds = units.reduce((sum, unit, index) => sum + secondsOf(given[index] ?? 0, unit), 0);
    return new Duration(Math.round(seconds * 1e6) / 1000);
  },
  true,
);

function now({ scratch }: TemplateEvaluationMeter): number {
  if (scratch.now === undefined)
    throw createUnsupportedCheetahError('the current time outside a command or a configuration file');
  scratch.isVarying = true;
  return Math.floor(scratch.now);
}

function dayOf(ms: number): PyDateTime {
  return new PyDateTime('date', Math.floor(ms / DAY_MS) * DAY_MS);
}

function dateType(name: 'date' | 'datetime', signature: string, members: Record<string, PyValue>): PyCallable {
  const { call } = defineBuiltin(name, signature, (given) => {
    const [year = 0, month = 0, day = 0, ...time] = given.map((one) => expectPyInt(one ?? 0, name));
    const date = new Date(Date.UTC(year, month - 1, day, ...time));
    if (date.getUTCFullYear() !== year || date.getUTCDate() !== day) throw valueError('the date is out of range');
    return new PyDateTime(name, date.getTime());
  });
  return new PyCallable(name, call, true, (member) => (Object.hasOwn(members, member) ? members[member] : undefined));
}

const current = defineBuiltin('now', 'tz?', ([zone], meter) => new PyDateTime('datetime', now(meter), zone === UTC));
const timezone = new PyCallable(
  'timezone',
  () => {
    throw createUnsupportedCheetahError('a time zone other than UTC');
  },
  true,
  (name) => (name === 'utc' ? UTC : undefined),
);

export const PYTHON_DATETIME_MODULE: readonly [string, PyValue][] = [
  [
    'datetime',
    dateType('datetime', 'year month day hour? minute? second?', { now: current, utcnow: current, today: current }),
  ],
  ['date', dateType('date', 'year month day', { today: defineBuiltin('today', '', (_, meter) => dayOf(now(meter))) })],
  ['timedelta', timedelta],
  ['timezone', timezone],
  ['UTC', UTC],
];

const structTime = (meter: TemplateEvaluationMeter, seconds: PyValue = null) =>
  new PyDateTime('struct_time', seconds === null ? now(meter) : secondsOf(seconds) * 1000, true);

export const PYTHON_TIME_MODULE: readonly [string, PyValue][] = [
  ['time', defineBuiltin('time', '', (_, meter) => new PyFloat(now(meter) / 1000))],
  ['gmtime', defineBuiltin('gmtime', 'seconds?', ([seconds], meter) => structTime(meter, seconds))],
  ['localtime', defineBuiltin('localtime', 'seconds?', ([seconds], meter) => structTime(meter, seconds))],
  ['ctime', defineBuiltin('ctime', 'seconds?', ([seconds], meter) => structTime(meter, seconds).format('%c'))],
  [
    'strftime',
    defineBuiltin('strftime', 'format t?', ([format, time], meter) =>
      (time instanceof PyDateTime ? time : structTime(meter)).format(expectPyString(format, 'the format'), meter),
    ),
  ],
];
