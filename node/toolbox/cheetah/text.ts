/** Converts Python values to text: `str()`, `repr()` and placeholder output. */

import { formatPythonFloat } from './decimal.js';
import { interpreterLimitError, valueError } from './errors.js';
import { escapeMarked } from './file-text.js';
import {
  getPythonObjectId,
  PyCallable,
  PyDict,
  PyDictView,
  PyFloat,
  PyIterator,
  PyRange,
  PySet,
  PyTuple,
  type PyValue,
  TemplateHostObject,
} from './values.js';

const DEPTH_MAX = 100;
/** Maximum length of a `repr`. Lists that contain each other many times expand exponentially. */
const CHARS_MAX = 4 * 1024 * 1024;

/** Implements Python's `str(value)`. */
export function str(value: PyValue, python: 2 | 3 = 3): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number') return String(value);
  if (value instanceof TemplateHostObject) return value.text();
  if (value instanceof PyFloat) return formatPythonFloat(value.value, python === 2);
  return repr(value);
}

/** Returns the text that a placeholder writes for a value. None gives an empty string. */
export function toCheetahPlaceholderText(value: PyValue, python: 2 | 3): string {
  if (typeof value === 'string') return value;
  return value === null ? '' : str(value, python);
}

export function repr(value: PyValue): string {
  return new Writer().write(value, 0);
}

class Writer {
  private chars = 0;
  private readonly open: PyValue[] = [];

  write(value: PyValue, depth: number): string {
    const text = this.one(value, depth);
    this.chars += text.length;
    if (this.chars > CHARS_MAX) throw interpreterLimitError(`a value of more than ${CHARS_MAX} characters`);
    return text;
  }

  private one(value: PyValue, depth: number): string {
    if (value === null) return 'None';
    if (typeof value === 'string') return quotePythonString(value);
    if (typeof value === 'boolean') return value ? 'True' : 'False';
    if (typeof value === 'number' || typeof value === 'bigint') return String(value);
    if (value instanceof PyFloat) return formatPythonFloat(value.value);
    if (value instanceof PyRange) {
      const step = value.step === 1 ? '' : `, ${value.step}`;
      return `range(${value.start}, ${value.stop}${step})`;
    }
    if (value instanceof PyIterator) return `<${value.kind} object at 0x${address(value)}>`;
    if (value instanceof PyCallable) {
      return value.isType ? `<class '${value.name}'>` : `<function ${value.name} at 0x${address(value)}>`;
    }
    if (value instanceof TemplateHostObject) return value.repr() ?? quotePythonString(value.text());
    if (this.open.includes(value)) return value instanceof PyDict ? '{...}' : Array.isArray(value) ? '[...]' : '(...)';
    if (depth > DEPTH_MAX) throw interpreterLimitError(`a value nested more than ${DEPTH_MAX} levels deep`);
    this.open.push(value);
    const text = this.container(value, depth + 1);
    this.open.pop();
    return text;
  }

  private container(value: PyValue[] | PyTuple | PyDict | PySet | PyDictView, depth: number): string {
    const list = (items: Iterable<PyValue>) => Array.from(items, (item) => this.write(item, depth)).join(', ');
    if (Array.isArray(value)) return `[${list(value)}]`;
    if (value instanceof PyTuple)
      return value.items.length === 1 ? `(${list(value.items)},)` : `(${list(value.items)})`;
    if (value instanceof PyDictView) return `dict_${value.kind}([${list(value.list())}])`;
    if (value instanceof PySet) {
      const items = list(value.items.values());
      if (value.frozen) return items === '' ? 'frozenset()' : `frozenset({${items}})`;
      return items === '' ? 'set()' : `{${items}}`;
    }
    if (value.kind === 'OrderedDict')
      return value.size === 0 ? 'OrderedDict()' : `OrderedDict([${list(value.items())}])`;
    const pairs = value.items().map(({ items: [key = null, held = null] }) => {
      return `${this.write(key, depth)}: ${this.write(held, depth)}`;
    });
    const body = `{${pairs.join(', ')}}`;
    return value.kind === 'Counter' ? (value.size === 0 ? 'Counter()' : `Counter(${body})`) : body;
  }
}

/** Returns a unique fake address for an object's `repr`, without revealing real memory addresses. */
function address(value: object): string {
  return getPythonObjectId(value).toString(16).padStart(12, '0');
}

export function quotePythonString(text: string): string {
  return escapeMarked(text, quotePlainString);
}

function quotePlainString(text: string): string {
  const mark = text.includes("'") && !text.includes('"') ? '"' : "'";
  if (/^[ -&(-[\]-~]*$/.test(text)) return mark + text + mark;
  let out = mark;
  for (const char of text) {
    const code = char.codePointAt(0) ?? 0;
    if (char === mark || char === '\\') out += `\\${char}`;
    else if (char === '\n') out += '\\n';
    else if (char === '\r') out += '\\r';
    else if (char === '\t') out += '\\t';
    else if (char !== ' ' && /[\p{C}\p{Z}]/u.test(char)) out += escaped(code);
    else out += char;
  }
  return out + mark;
}

function escaped(code: number): string {
  const hex = code.toString(16);
  if (code < 0x100) return `\\x${hex.padStart(2, '0')}`;
  return code < 0x10000 ? `\\u${hex.padStart(4, '0')}` : `\\U${hex.padStart(8, '0')}`;
}

/** Returns a string in a form indexable by code point: unchanged if it has no surrogates, otherwise as an array. */
export function indexByCodePoint(text: string): readonly string[] | string {
  return /[\ud800-\udfff]/.test(text) ? Array.from(text) : text;
}

/** Returns a string's length in code points. */
export function codePointLength(text: string): number {
  return indexByCodePoint(text).length;
}

/** Converts a code point to a string. Raises ValueError if it is out of range. */
export function charFromCodePoint(code: number, what: string): string {
  if (!Number.isInteger(code) || code < 0 || code > 0x10ffff) throw valueError(`${what} arg not in range(0x110000)`);
  return String.fromCodePoint(code);
}
