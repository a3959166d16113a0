/** Python's string methods. */

import { formatBraces } from './brace-format.js';
import { attributeError, typeError, valueError } from './errors.js';
import { hasMarks, markLike, unmarkText } from './file-text.js';
import { createMethodRegistrar, expectPyInt, expectPyString, type PyMethod, type PyMethodTable } from './functions.js';
import { collectIterable } from './iterate.js';
import { getSubscript } from './subscript.js';
import { charFromCodePoint, codePointLength, indexByCodePoint } from './text.js';
import {
  chargeStringSteps,
  getPythonTypeName,
  isTruthy,
  mapStrings,
  PY_VALUE_MEMORY_WEIGHTS,
  PyDict,
  PyDictView,
  PyRange,
  PySet,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  TemplateHostObject,
  unwrapTemplateHostObject,
} from './values.js';

const table = new Map<string, PyMethod<string>>();
const addMethod = createMethodRegistrar(table, (self, name, meter) =>
  meter.step(1 + Math.floor(self.length / (SLOW.has(name) ? 10 : 100))),
);

/** Methods that only put texts together, so that each mark of text from a file stays where it is. */
const COMPOSING: ReadonlySet<string> = new Set(['join', 'format_map']);

/** Adds a method. It works on text without marks, which its result then gets back. */
const method: typeof addMethod = (name, signature, body) =>
  addMethod(name, signature, (self, args, meter) => {
    if (COMPOSING.has(name)) return body(self, args, meter);
    const unmarked = (arg: PyValue | undefined) => (typeof arg === 'string' ? unmarkText(arg) : arg);
    if (name === 'replace' && !hasMarks(self)) return body(self, [unmarked(args[0]), ...args.slice(1)], meter);
    const texts = [self, ...args].filter((arg) => typeof arg === 'string');
    if (!texts.some(hasMarks)) return body(self, args, meter);
    return mapStrings(body(unmarkText(self), args.map(unmarked), meter), markLike(texts.join('')));
  });

/** Methods that process a string character by character, and so cost more steps. */
const SLOW: ReadonlySet<string> = new Set(['capitalize', 'expandtabs', 'istitle', 'swapcase', 'title', 'translate']);

/** Python's whitespace class: JavaScript's plus four separator controls and NEL. */
const SPACE = '[\\s\\u001c-\\u001f\\u0085]';
const SPACES = new RegExp(`${SPACE}+`, 'g');
const ONE_SPACE = new RegExp(SPACE);
const ALL_SPACE = new RegExp(`^${SPACE}+$`);
const LINE_END = '(?:\\r\\n|[\\n\\r\\v\\f\\x1c-\\x1e\\x85\\u2028\\u2029])';
const LINE_END_LAST = new RegExp(`${LINE_END}$`);
const LINES = new RegExp(
  `[^\\n\\r\\v\\f\\x1c-\\x1e\\x85\\u2028\\u2029]*${LINE_END}|[^\\n\\r\\v\\f\\x1c-\\x1e\\x85\\u2028\\u2029]+$`,
  'g',
);

/** Splits text like Python's `splitlines(keepends=True)`, which also recognises Unicode line breaks. */
export function splitLinesKeepingEnds(text: string): string[] {
  return [...(text.match(LINES) ?? [])];
}

function stripped(self: string, given: PyValue | undefined, left: boolean, right: boolean): string {
  const chars =
    given === undefined || unwrapTemplateHostObject(given) === null
      ? undefined
      : new Set(expectPyString(given, 'strip arg'));
  const shouldStrip = chars ? (char: string) => chars.has(char) : (char: string) => ONE_SPACE.test(char);
  let [from, to] = [0, self.length];
  while (left && from < to && shouldStrip(self[from] ?? '')) from++;
  while (right && to > from && shouldStrip(self[to - 1] ?? '')) to--;
  return self.slice(from, to);
}

function split(
  self: string,
  given: PyValue | undefined,
  most: PyValue | undefined,
  fromRight: boolean,
  meter: TemplateEvaluationMeter,
): PyValue {
  const limit = most === undefined ? -1 : expectPyInt(most, 'maxsplit');
  const bare = given === undefined || unwrapTemplateHostObject(given) === null;
  const separator = bare ? '' : expectPyString(given, 'the separator');
  if (!bare && separator === '') throw valueError('empty separator');
  const pieces = bare ? words(self) : self.split(separator).map((text) => ({ text, start: 0, end: 0 }));
  meter.size(pieces.length, PY_VALUE_MEMORY_WEIGHTS.text);
  if (limit < 0 || pieces.length <= limit + (bare ? 0 : 1)) return pieces.map(({ text }) => text);
  if (bare) return splitWords(self, pieces, limit, fromRight);
  const texts = pieces.map(({ text }) => text);
  if (!fromRight) return [...texts.slice(0, limit), texts.slice(limit).join(separator)];
  const kept = texts.length - limit;
  return [texts.slice(0, kept).join(separator), ...texts.slice(kept)];
}

interface Word {
  text: string;
  start: number;
  end: number;
}

function words(text: string): Word[] {
  const found: Word[] = [];
  let start = 0;
  SPACES.lastIndex = 0;
  const add = (end: number) => {
    if (end > start) found.push({ text: text.slice(start, end), start, end });
  };
  for (const space of text.matchAll(SPACES)) {
    add(space.index);
    start = space.index + space[0].length;
  }
  add(text.length);
  return found;
}

function splitWords(self: string, pieces: readonly Word[], limit: number, fromRight: boolean): PyValue {
  if (!fromRight) {
    const rest = pieces[limit];
    const before = pieces.slice(0, limit).map(({ text }) => text);
    return rest ? [...before, self.slice(rest.start)] : before;
  }
  const last = pieces[pieces.length - limit - 1];
  const after = pieces.slice(pieces.length - limit).map(({ text }) => text);
  return last ? [self.slice(0, last.end), ...after] : after;
}

function partition(self: string, given: PyValue | undefined, fromRight: boolean): PyValue {
  const separator = expectPyString(given, 'separator');
  if (separator === '') throw valueError('empty separator');
  const at = fromRight ? self.lastIndexOf(separator) : self.indexOf(separator);
  if (at < 0) return new PyTuple(fromRight ? ['', '', self] : [self, '', '']);
  return new PyTuple([self.slice(0, at), separator, self.slice(at + separator.length)]);
}

function replace(self: string, args: (PyValue | undefined)[], meter: TemplateEvaluationMeter): string {
  const [from, to] = [expectPyString(args[0], 'replace() argument 1'), expectPyString(args[1], 'replace() argument 2')];
  const limit = args[2] === undefined ? -1 : expectPyInt(args[2], 'replace()');
  const pieces = from === '' ? ['', ...indexByCodePoint(self), ''] : self.split(from);
  const times = limit < 0 ? pieces.length - 1 : Math.min(limit, pieces.length - 1);
  meter.size(self.length + times * Math.max(0, to.length - from.length), PY_VALUE_MEMORY_WEIGHTS.character);
  meter.size(pieces.length, PY_VALUE_MEMORY_WEIGHTS.text);
  if (times === pieces.length - 1) return pieces.join(to);
  return [...pieces.slice(0, times), pieces.slice(times).join(from)].join(to);
}

/** Returns the substring selected by `start` and `end`, or undefined if `start` is past the end. */
function range(
  self: string,
  start: PyValue | undefined,
  end: PyValue | undefined,
): { text: string; from: number } | undefined {
  const all = indexByCodePoint(self);
  const clip = (given: PyValue | undefined, otherwise: number) => {
    const value = unwrapTemplateHostObject(given ?? null);
    if (value === null) return otherwise;
    const index = expectPyInt(value, 'slice indices');
    return Math.max(0, index < 0 ? index + all.length : index);
  };
  const [from, to] = [clip(start, 0), Math.min(all.length, clip(end, all.length))];
  if (from > all.length || from > to) return undefined;
  const text = typeof all === 'string' ? all.slice(from, to) : all.slice(from, to).join('');
  return { text, from };
}

function begins(
  self: string,
  args: (PyValue | undefined)[],
  name: string,
  test: (text: string, part: string) => boolean,
): boolean {
  const part = range(self, args[1], args[2]);
  const given = unwrapTemplateHostObject(args[0] ?? null);
  const all = given instanceof PyTuple ? given.items : [given];
  return all.some((one) => {
    const text = unwrapTemplateHostObject(one);
    if (typeof text !== 'string') {
      throw typeError(`${name} first arg must be str or a tuple of str, not ${getPythonTypeName(given)}`);
    }
    return part !== undefined && test(part.text, text);
  });
}

function find(self: string, args: (PyValue | undefined)[], fromRight: boolean): number {
  const part = expectPyString(args[0], 'the substring to find');
  const within = range(self, args[1], args[2]);
  if (!within) return -1;
  const at = fromRight ? within.text.lastIndexOf(part) : within.text.indexOf(part);
  return at < 0 ? -1 : within.from + codePointLength(within.text.slice(0, at));
}

function counted(self: string, args: (PyValue | undefined)[]): number {
  const part = expectPyString(args[0], 'the substring to count');
  const within = range(self, args[1], args[2]);
  if (!within) return 0;
  return part === '' ? codePointLength(within.text) + 1 : within.text.split(part).length - 1;
}

function padding(
  self: string,
  args: (PyValue | undefined)[],
  meter: TemplateEvaluationMeter,
): { missing: number; fill: string } {
  const width = expectPyInt(args[0], 'width');
  const fill = args[1] === undefined ? ' ' : expectPyString(args[1], 'The fill character');
  if (codePointLength(fill) !== 1) throw typeError('The fill character must be exactly one character long');
  meter.size(Math.max(0, width), PY_VALUE_MEMORY_WEIGHTS.character);
  return { missing: Math.max(0, width - codePointLength(self)), fill };
}

function join(self: string, given: PyValue, meter: TemplateEvaluationMeter): string {
  const items = collectIterable(given, meter);
  let length = 0;
  const parts = items.map((item, index) => {
    const part = unwrapTemplateHostObject(item, self);
    if (typeof part !== 'string') {
      throw typeError(`sequence item ${index}: expected str instance, ${getPythonTypeName(item)} found`);
    }
    length += part.length + self.length;
    meter.fits(length);
    return part;
  });
  meter.size(length, PY_VALUE_MEMORY_WEIGHTS.character);
  return parts.join(self);
}

const cased = (char: string) => char.toLowerCase() !== char.toUpperCase();
function titled(self: string): string {
  let inside = false;
  return Array.from(self, (char) => {
    const out = !cased(char) ? char : inside ? char.toLowerCase() : char.toUpperCase();
    inside = cased(char);
    return out;
  }).join('');
}

const isCased = (self: string, same: string) => self === same && self.toLowerCase() !== self.toUpperCase();

method('upper', '', (self) => self.toUpperCase());
method('lower', '', (self) => self.toLowerCase());
method('casefold', '', (self) => self.toLowerCase().replaceAll('ß', 'ss'));
method('capitalize', '', (self) => {
  const [first = '', ...rest] = self;
  return first.toUpperCase() + rest.join('').toLowerCase();
});
method('title', '', titled);
method('swapcase', '', (self) =>
  Array.from(self, (char) => (char === char.toUpperCase() ? char.toLowerCase() : char.toUpperCase())).join(''),
);
method('strip', 'chars?', (self, [chars]) => stripped(self, chars, true, true));
method('lstrip', 'chars?', (self, [chars]) => stripped(self, chars, true, false));
method('rstrip', 'chars?', (self, [chars]) => stripped(self, chars, false, true));
method('split', 'sep? maxsplit?', (self, [by, most], meter) => split(self, by, most, false, meter));
method('rsplit', 'sep? maxsplit?', (self, [by, most], meter) => split(self, by, most, true, meter));
method('splitlines', 'keepends?', (self, [keep], meter) => {
  const lines = splitLinesKeepingEnds(self);
  meter.size(lines.length, PY_VALUE_MEMORY_WEIGHTS.text);
  return isTruthy(keep ?? false) ? lines : lines.map((line) => line.replace(LINE_END_LAST, ''));
});
method('partition', 'sep', (self, [separator]) => partition(self, separator, false));
method('rpartition', 'sep', (self, [separator]) => partition(self, separator, true));
method('join', 'iterable', (self, [items], meter) => join(self, items ?? null, meter));
method('replace', 'old new count?', (self, args, meter) => replace(self, args, meter));
method('startswith', 'prefix start? end?', (self, args) =>
  begins(self, args, 'startswith', (text, part) => text.startsWith(part)),
);
method('endswith', 'suffix start? end?', (self, args) =>
  begins(self, args, 'endswith', (text, part) => text.endsWith(part)),
);
method('removeprefix', 'prefix', (self, [given]) => {
  const part = expectPyString(given, 'removeprefix() argument');
  return self.startsWith(part) ? self.slice(part.length) : self;
});
method('removesuffix', 'suffix', (self, [given]) => {
  const part = expectPyString(given, 'removesuffix() argument');
  return part !== '' && self.endsWith(part) ? self.slice(0, -part.length) : self;
});
method('find', 'sub start? end?', (self, args) => find(self, args, false));
method('rfind', 'sub start? end?', (self, args) => find(self, args, true));
for (const [name, fromRight] of [
  ['index', false],
  ['rindex', true],
] as const) {
  method(name, 'sub start? end?', (self, args) => {
    const at = find(self, args, fromRight);
    if (at < 0) throw valueError('substring not found');
    return at;
  });
}
method('count', 'sub start? end?', (self, args) => counted(self, args));
// Building these Unicode classes takes milliseconds, which every start of a table tool would otherwise pay.
for (const [name, pattern] of [
  ['isdigit', () => /^[\p{Nd}²³¹⁰⁴-⁹₀-₉]+$/u],
  ['isdecimal', () => /^\p{Nd}+$/u],
  ['isnumeric', () => /^\p{N}+$/u],
  ['isalpha', () => /^\p{L}+$/u],
  ['isalnum', () => /^[\p{L}\p{N}]+$/u],
  ['isspace', () => ALL_SPACE],
  ['isidentifier', () => /^[\p{L}_][\p{L}\p{Nd}_]*$/u],
  ['isprintable', () => /^(?: |[^\p{C}\p{Z}])*$/u],
] as const) {
  method(name, '', (self) => pattern().test(self));
}
method('isupper', '', (self) => isCased(self, self.toUpperCase()));
method('islower', '', (self) => isCased(self, self.toLowerCase()));
method('istitle', '', (self) => self === titled(self) && self.toLowerCase() !== self.toUpperCase());
method('zfill', 'width', (self, args, meter) => {
  const { missing } = padding(self, [args[0]], meter);
  const sign = /^[+-]/.exec(self)?.[0] ?? '';
  return sign + '0'.repeat(missing) + self.slice(sign.length);
});
method('ljust', 'width fillchar?', (self, args, meter) => {
  const { missing, fill } = padding(self, args, meter);
  return self + fill.repeat(missing);
});
method('rjust', 'width fillchar?', (self, args, meter) => {
  const { missing, fill } = padding(self, args, meter);
  return fill.repeat(missing) + self;
});
method('center', 'width fillchar?', (self, args, meter) => {
  const { missing, fill } = padding(self, args, meter);
  const width = expectPyInt(args[0], 'width');
  const before = Math.floor(missing / 2) + (missing & width & 1);
  return fill.repeat(before) + self + fill.repeat(missing - before);
});
method('expandtabs', 'tabsize?', (self, [given], meter) => {
  const size = given === undefined ? 8 : expectPyInt(given, 'tabsize');
  meter.size(self.length + (self.split('\t').length - 1) * Math.max(0, size), PY_VALUE_MEMORY_WEIGHTS.character);
  let column = 0;
  return Array.from(self, (char) => {
    if (char === '\n' || char === '\r') column = 0;
    else if (char !== '\t') column++;
    else {
      const blanks = size > 0 ? size - (column % size) : 0;
      column += blanks;
      return ' '.repeat(blanks);
    }
    return char;
  }).join('');
});
method('translate', 'table', (self, [given], meter) => {
  if (!(given instanceof PyDict)) throw typeError('translate() needs a dictionary, as returned by str.maketrans()');
  let length = 0;
  return Array.from(self, (char) => {
    const found = given.get(char.codePointAt(0) ?? 0);
    const out =
      found === undefined
        ? char
        : found === null
          ? ''
          : typeof found === 'number'
            ? charFromCodePoint(found, 'translate()')
            : expectPyString(found, 'translation');
    length += out.length;
    meter.fits(length);
    return out;
  }).join('');
});
// `encode` and `decode` do nothing, because templates have no bytes type.
method('encode', 'encoding? errors?', (self) => self);
method('decode', 'encoding? errors?', (self) => self);
method('format_map', 'mapping', (self, [given], meter) => {
  if (!(given instanceof PyDict)) throw typeError('format_map() needs a dictionary');
  const named = new Map(
    [...given.entries.values()].map(([key, value]) => [String(unwrapTemplateHostObject(key)), value]),
  );
  return formatBraces(self, [], named, lookupOf(meter), meter);
});
table.set('format', (self, { positional, named }, meter) => {
  meter.step();
  return formatBraces(self, positional, named, lookupOf(meter), meter);
});

function lookupOf(meter: TemplateEvaluationMeter) {
  return {
    attribute: (value: PyValue, name: string) => {
      const found = meter.attribute(value, name);
      if (found === undefined) throw attributeError(`'${getPythonTypeName(value)}' object has no attribute '${name}'`);
      return found;
    },
    item: (value: PyValue, key: PyValue) => getSubscript(value, key, meter),
  };
}

export const PYTHON_STRING_METHODS = table as unknown as PyMethodTable<never>;

/** Implements `str.maketrans`. */
export function pyStrMaketrans(args: readonly PyValue[]): PyValue {
  const [first = null, second, third] = args;
  const table = new PyDict();
  const code = (char: string) => char.codePointAt(0) ?? 0;
  if (second === undefined) {
    if (!(first instanceof PyDict)) throw typeError('if you give only one argument to maketrans it must be a dict');
    for (const [key, value] of first.entries.values()) table.set(typeof key === 'string' ? code(key) : key, value);
    return table;
  }
  const [from, to] = [
    Array.from(expectPyString(first, 'maketrans()')),
    Array.from(expectPyString(second, 'maketrans()')),
  ];
  if (from.length !== to.length) throw valueError('the first two maketrans arguments must have equal length');
  for (const [index, char] of from.entries()) table.set(code(char), code(to[index] ?? ''));
  for (const char of third === undefined ? '' : expectPyString(third, 'maketrans()')) table.set(code(char), null);
  return table;
}

/** Implements `len()`. Raises TypeError for values without a length. */
export function pyLen(given: PyValue, meter: TemplateEvaluationMeter): number {
  const value = given instanceof TemplateHostObject ? (given.iterate() ?? given.plain('')) : given;
  if (typeof value === 'string') {
    chargeStringSteps(value.length, meter);
    return codePointLength(value);
  }
  if (Array.isArray(value)) return value.length;
  if (value instanceof PyDict) return value.size;
  if (value instanceof PyTuple) return value.items.length;
  if (value instanceof PySet) return value.items.size;
  if (value instanceof PyDictView) return value.dict.size;
  if (value instanceof PyRange) return value.length;
  meter.step();
  throw typeError(`object of type '${getPythonTypeName(given)}' has no len()`);
}
