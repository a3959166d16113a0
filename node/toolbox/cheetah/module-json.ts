/** Python's `json` module, with the same spacing, escapes and number formats. */

import { formatPythonFloat } from './decimal.js';
import { createUnsupportedCheetahError, interpreterLimitError, PythonError, typeError } from './errors.js';
import { escapeMarked, hasMarks, markText, unmarkText } from './file-text.js';
import { callPyValue, defineBuiltin, expectPyInt, expectPyString } from './functions.js';
import { parseInteger } from './numbers.js';
import {
  getPythonTypeName,
  isSequence,
  isTruthy,
  mapStrings,
  PY_VALUE_MEMORY_WEIGHTS,
  PyCallable,
  PyDict,
  PyFloat,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  TemplateHostObject,
  toJsNumber,
  unwrapTemplateHostObject,
} from './values.js';

const DEPTH_MAX = 200;

interface Style {
  indent: string | undefined;
  item: string;
  pair: string;
  ascii: boolean;
  sort: boolean;
}

function quoted(text: string, ascii: boolean): string {
  return escapeMarked(text, (plain) => quotedPlain(plain, ascii));
}

function quotedPlain(text: string, ascii: boolean): string {
  const plainly = JSON.stringify(text);
  if (!ascii) return plainly;
  return plainly.replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

class Writer {
  private chars = 0;

  constructor(
    private readonly style: Style,
    private readonly meter: TemplateEvaluationMeter,
  ) {}

  write(given: PyValue, depth: number): string {
    if (depth > DEPTH_MAX)
      throw interpreterLimitError(`a value that is circular or nested more than ${DEPTH_MAX} levels deep`);
    this.meter.step();
    const text = this.one(given, depth);
    this.chars += text.length;
    this.meter.fits(Math.ceil(this.chars / (depth + 1)));
    return text;
  }

  private one(given: PyValue, depth: number): string {
    const value = given instanceof TemplateHostObject ? (given.iterate() ?? given.plain()) : given;
    if (value === null) return 'null';
    if (typeof value === 'string') return quoted(value, this.style.ascii);
    if (typeof value === 'boolean') return String(value);
    if (typeof value === 'number' || typeof value === 'bigint') return String(value);
    if (value instanceof PyFloat) return floatJson(value.value);
    if (isSequence(value)) {
      return this.wrapped(
        '[',
        ']',
        sequenceItems(value).map((item) => this.write(item, depth + 1)),
        depth,
      );
    }
    if (value instanceof PyDict) return this.wrapped('{', '}', this.pairs(value, depth), depth);
    throw typeError(`Object of type ${getPythonTypeName(given)} is not JSON serializable`);
  }

  private pairs(dict: PyDict, depth: number): string[] {
    const entries = [...dict.entries.values()].map(([key, value]) => ({ key: keyText(key), value }));
    if (this.style.sort) entries.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
    return entries.map(
      ({ key, value }) => `${quoted(key, this.style.ascii)}${this.style.pair}${this.write(value, depth + 1)}`,
    );
  }

  private wrapped(open: string, close: string, parts: readonly string[], depth: number): string {
    if (parts.length === 0) return open + close;
    const { indent, item } = this.style;
    if (indent === undefined) return open + parts.join(item) + close;
    const [inner, outer] = [indent.repeat(depth + 1), indent.repeat(depth)];
    return `${open}\n${inner}${parts.join(`${item}\n${inner}`)}\n${outer}${close}`;
  }
}

function floatJson(value: number): string {
  if (Number.isNaN(value)) return 'NaN';
  if (!Number.isFinite(value)) return value > 0 ? 'Infinity' : '-Infinity';
  return formatPythonFloat(value);
}

function keyText(given: PyValue): string {
  const key = unwrapTemplateHostObject(given);
  if (typeof key === 'string') return key;
  if (key === null) return 'null';
  if (typeof key === 'boolean') return String(key);
  if (key instanceof PyFloat) return floatJson(key.value);
  if (toJsNumber(key) !== undefined) return String(key);
  throw typeError(`keys must be str, int, float, bool or None, not ${getPythonTypeName(key)}`);
}

const dumps = defineBuiltin(
  'dumps',
  'obj skipkeys? ensure_ascii? check_circular? allow_nan? cls? indent? separators? default? sort_keys? encoding?',
  ([value = null, , ascii, , , cls, indent, separators, otherwise, sort], meter) => {
    if ((cls ?? null) !== null || (otherwise ?? null) !== null)
      throw createUnsupportedCheetahError('json.dumps() with cls or default');
    const level = unwrapTemplateHostObject(indent ?? null);
    const text =
      level === null
        ? undefined
        : typeof level === 'string'
          ? level
          : ' '.repeat(Math.min(100, Math.max(0, expectPyInt(level, 'indent'))));
    const given = separators === undefined || separators === null ? undefined : separators;
    const [item, pair] = isSequence(given ?? null) ? sequenceItems(given as PyValue[]) : [];
    const style: Style = {
      indent: text,
      item: item === undefined ? (text === undefined ? ', ' : ',') : expectPyString(item, 'separator'),
      pair: pair === undefined ? ': ' : expectPyString(pair, 'separator'),
      ascii: isTruthy(ascii ?? true),
      sort: isTruthy(sort ?? false),
    };
    const out = new Writer(style, meter).write(value, 0);
    meter.size(out.length, PY_VALUE_MEMORY_WEIGHTS.character);
    return out;
  },
);

const SPACE = /[ \t\n\r]*/y;
const NUMBER = /-?(?:0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y;
/** A JSON string, in which quotes, backslashes and control characters must be escaped (RFC 8259, section 7). */
const STRING = /"((?:[ !#-[\]-\uffff]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*)"/y;
const WORD = /null|true|false|NaN|-?Infinity/y;
const WORDS: ReadonlyMap<string, PyValue> = new Map<string, PyValue>([
  ['null', null],
  ['true', true],
  ['false', false],
  ['NaN', new PyFloat(Number.NaN)],
  ['Infinity', new PyFloat(Number.POSITIVE_INFINITY)],
  ['-Infinity', new PyFloat(Number.NEGATIVE_INFINITY)],
]);

class Reader {
  private at = 0;

  constructor(
    private readonly text: string,
    private readonly meter: TemplateEvaluationMeter,
  ) {}

  all(): PyValue {
    const value = this.value(0);
    this.match(SPACE);
    if (this.at < this.text.length) throw this.error('Extra data');
    return value;
  }

  private match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text);
    if (found) this.at += found[0].length;
    return found;
  }

  private error(what: string): PythonError {
    const before = this.text.slice(0, this.at).split('\n');
    const place = `line ${before.length} column ${(before.at(-1)?.length ?? 0) + 1} (char ${this.at})`;
    return new PythonError('JSONDecodeError', `${what}: ${place}`);
  }

  private accept(char: string): boolean {
    this.match(SPACE);
    if (this.text[this.at] !== char) return false;
    this.at++;
    return true;
  }

  private string(what: string): string {
    this.match(SPACE);
    const found = this.match(STRING);
    if (!found) throw this.error(what);
    return JSON.parse(found[0]) as string;
  }

  private value(depth: number): PyValue {
    if (depth > DEPTH_MAX) throw interpreterLimitError(`JSON nested more than ${DEPTH_MAX} levels deep`);
    this.meter.step();
    this.match(SPACE);
    const char = this.text[this.at];
    if (char === '"') return this.string('Unterminated string starting at');
    if (char === '[') return this.list(depth);
    if (char === '{') return this.dict(depth);
    const word = this.match(WORD);
    if (word) return WORDS.get(word[0]) ?? null;
    const number = this.match(NUMBER);
    if (!number) throw this.error('Expecting value');
    if (number[1] === undefined && number[2] === undefined) return parseInteger(number[0], 10) ?? null;
    return new PyFloat(Number(number[0]));
  }

  private list(depth: number): PyValue {
    this.at++;
    const items: PyValue[] = [];
    if (this.accept(']')) return items;
    do items.push(this.value(depth + 1));
    while (this.accept(','));
    if (!this.accept(']')) throw this.error("Expecting ',' delimiter");
    return items;
  }

  private dict(depth: number): PyValue {
    this.at++;
    const dict = new PyDict();
    if (this.accept('}')) return dict;
    do {
      const key = this.string('Expecting property name enclosed in double quotes');
      if (!this.accept(':')) throw this.error("Expecting ':' delimiter");
      dict.set(key, this.value(depth + 1));
    } while (this.accept(','));
    if (!this.accept('}')) throw this.error("Expecting ',' delimiter");
    return dict;
  }
}

const loads = defineBuiltin('loads', 's encoding?', ([given], meter) => {
  const text = unwrapTemplateHostObject(given ?? null);
  if (typeof text !== 'string') {
    throw typeError(`the JSON object must be str, bytes or bytearray, not ${getPythonTypeName(given ?? null)}`);
  }
  meter.size(text.length, PY_VALUE_MEMORY_WEIGHTS.character);
  const parsed = new Reader(unmarkText(text), meter).all();
  // An escape in a file can stand for any character.
  return hasMarks(text) ? mapStrings(parsed, markText) : parsed;
});

const dump = new PyCallable('dump', ({ positional, named }, meter) => {
  const options = new Map(named);
  const file = positional[1] ?? options.get('fp');
  if (file === undefined) throw typeError("dump() missing 1 required positional argument: 'fp'");
  options.delete('fp');
  const text = dumps.call({ positional: positional.filter((_, index) => index !== 1), named: options }, meter);
  callPyValue(meter.attribute(file, 'write') ?? null, [text], meter);
  return null;
});

export const JSON_MODULE: readonly [string, PyValue][] = [
  ['dump', dump],
  ['dumps', dumps],
  ['loads', loads],
  [
    'load',
    defineBuiltin('load', 'fp', ([file = null], meter) =>
      callPyValue(loads, [callPyValue(meter.attribute(file, 'read') ?? null, [], meter)], meter),
    ),
  ],
];
