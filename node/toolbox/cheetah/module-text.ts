/** Python's `string`, `shlex` and `textwrap` modules, and a few harmless constants of `sys`. */

import { valueError } from './errors.js';
import { markLike, markText, unmarkText } from './file-text.js';
import { callPyValue, defineBuiltin, expectPyString } from './functions.js';
import { collectIterable } from './iterate.js';
import { pyStrMaketrans } from './string-methods.js';
import {
  PY_VALUE_MEMORY_WEIGHTS,
  PyCallable,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

const LOWER = 'abcdefghijklmnopqrstuvwxyz';
const UPPER = LOWER.toUpperCase();
const DIGITS = '0123456789';
const PUNCTUATION = '!"#$%&\'()*+,-./:;<=>?@[\\]^_`{|}~';
const WHITESPACE = ' \t\n\r\v\f';

/** Exposes a string method as a Python 2 module function, such as `string.upper(s)`. */
function old(name: string): [string, PyValue] {
  return [
    name,
    new PyCallable(name, ({ positional: [self = null, ...args] }, meter) =>
      callPyValue(meter.attribute(unwrapTemplateHostObject(self), name) ?? null, args, meter),
    ),
  ];
}

export const PY_STRING_MODULE: readonly [string, PyValue][] = [
  ['ascii_letters', LOWER + UPPER],
  ['ascii_lowercase', LOWER],
  ['ascii_uppercase', UPPER],
  ['letters', LOWER + UPPER],
  ['lowercase', LOWER],
  ['uppercase', UPPER],
  ['digits', DIGITS],
  ['hexdigits', `${DIGITS}abcdefABCDEF`],
  ['octdigits', '01234567'],
  ['punctuation', PUNCTUATION],
  ['whitespace', WHITESPACE],
  ['printable', DIGITS + LOWER + UPPER + PUNCTUATION + WHITESPACE],
  [
    'capwords',
    defineBuiltin('capwords', 's sep?', ([given, by], meter) => {
      const text = expectPyString(given, 'the text');
      const separator = by === undefined || by === null ? undefined : expectPyString(by, 'sep');
      const words = separator === undefined ? text.trim().split(/\s+/) : text.split(separator);
      meter.size(text.length, PY_VALUE_MEMORY_WEIGHTS.character);
      return words.map((word) => word.slice(0, 1).toUpperCase() + word.slice(1).toLowerCase()).join(separator ?? ' ');
    }),
  ],
  ['maketrans', new PyCallable('maketrans', ({ positional }) => pyStrMaketrans(positional))],
  [
    'join',
    defineBuiltin('join', 'words sep?', ([words = null, by = ' '], meter) =>
      callPyValue(meter.attribute(by, 'join') ?? null, [words], meter),
    ),
  ],
  ...['lower', 'upper', 'strip', 'lstrip', 'rstrip', 'split', 'replace', 'find', 'count', 'capitalize', 'zfill'].map(
    old,
  ),
];

/** Spells the word as `shlex.quote` does, so that a wrapper renders the same command as in Galaxy. */
export function quoteLikePython(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'"'"'`)}'`;
}

function quoted(text: string): string {
  return quoteLikePython(text.replaceAll(markText("'"), "'"));
}

/** Splits text into words like a POSIX shell. */
function words(text: string, comments: boolean, meter: TemplateEvaluationMeter): string[] {
  meter.size(text.length, PY_VALUE_MEMORY_WEIGHTS.character);
  const found: string[] = [];
  let word: string | undefined;
  for (let at = 0; at < text.length; at++) {
    const char = text[at] ?? '';
    if (/\s/.test(char)) {
      if (word !== undefined) found.push(word);
      word = undefined;
    } else if (char === "'" || char === '"') {
      const inner = (char === "'" ? /[^']*'/y : /(?:[^"\\]|\\[\s\S])*"/y) as RegExp;
      inner.lastIndex = at + 1;
      const rest = inner.exec(text);
      if (!rest) throw valueError('No closing quotation');
      const body = rest[0].slice(0, -1);
      word = (word ?? '') + (char === '"' ? body.replace(/\\(["\\])/g, '$1') : body);
      at += rest[0].length;
    } else if (char === '\\') {
      if (at + 1 >= text.length) throw valueError('No escaped character');
      word = (word ?? '') + text[++at];
    } else if (char === '#' && comments && word === undefined) {
      while (at < text.length && text[at] !== '\n') at++;
    } else word = (word ?? '') + char;
  }
  if (word !== undefined) found.push(word);
  return found;
}

export const SHLEX_MODULE: readonly [string, PyValue][] = [
  ['quote', defineBuiltin('quote', 's', ([text]) => quoted(expectPyString(text, 'the text')))],
  [
    'split',
    defineBuiltin('split', 's comments?', ([given, comments], meter) => {
      const text = expectPyString(given, 'the text');
      return words(unmarkText(text), comments === true, meter).map(markLike(text));
    }),
  ],
  [
    'join',
    defineBuiltin('join', 'split_command', ([items = null], meter) =>
      collectIterable(items, meter)
        .map((item) => quoted(expectPyString(item, 'a word')))
        .join(' '),
    ),
  ],
];

function dedented(text: string): string {
  const lines = text.replace(/^[ \t]+$/gm, '').split('\n');
  const margins = lines.filter((line) => line !== '').map((line) => /^[ \t]*/.exec(line)?.[0] ?? '');
  const [first = '', ...rest] = margins;
  let length = first.length;
  for (const other of rest) while (!other.startsWith(first.slice(0, length))) length--;
  return lines.map((line) => line.slice(line === '' ? 0 : length)).join('\n');
}

export const TEXTWRAP_MODULE: readonly [string, PyValue][] = [
  ['dedent', defineBuiltin('dedent', 'text', ([text]) => dedented(expectPyString(text, 'the text')))],
  [
    'indent',
    defineBuiltin('indent', 'text prefix', ([text, prefix], meter) => {
      const lines = expectPyString(text, 'the text').split(/(?<=\n)/);
      const lead = expectPyString(prefix, 'the prefix');
      meter.size(lines.length * lead.length, PY_VALUE_MEMORY_WEIGHTS.character);
      return lines.map((line) => (line.trim() === '' ? line : lead + line)).join('');
    }),
  ],
];

export const SYS_MODULE: readonly [string, PyValue][] = [
  ['maxsize', 9223372036854775807n],
  ['maxint', 9223372036854775807n],
  ['byteorder', 'little'],
  ['platform', 'linux'],
  ['version_info', new PyTuple([3, 11, 0, 'final', 0])],
];
