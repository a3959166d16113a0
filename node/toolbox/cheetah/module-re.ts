/** Python's `re` module: pattern objects, match objects and the module-level functions. */

import { indexError, PythonError, typeError } from './errors.js';
import { escapeMarked, unmarkText } from './file-text.js';
import { callPyValue, defineBuiltin, expectPyInt, expectPyString } from './functions.js';
import { toIteratorOrPy2List } from './iterate.js';
import { RegexEngineInputText, type RegexMatchMode, runRegex } from './regex-machine.js';
import { compileRegexCached, type RegexProgram } from './regex-program.js';
import { createPythonRegexError, REGEX_FLAGS } from './regex-syntax.js';
import { codePointLength, quotePythonString } from './text.js';
import {
  PY_VALUE_MEMORY_WEIGHTS,
  PyCallable,
  PyDict,
  PyObject,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

class MatchValue extends PyObject {
  readonly typeName = 're.Match';
  constructor(
    readonly pattern: PyRegexPattern,
    readonly input: RegexEngineInputText,
    readonly slots: readonly number[],
  ) {
    super();
  }

  override repr(): string {
    return `<re.Match object; span=(${this.slots[0]}, ${this.slots[1]}), match=${quotePythonString(this.part(0) ?? '')}>`;
  }

  part(index: number): string | undefined {
    const [from = -1, to = -1] = [this.slots[index * 2], this.slots[index * 2 + 1]];
    return from < 0 || to < 0 ? undefined : this.input.slice(from, to);
  }

  indexOf(given: PyValue): number {
    const value = unwrapTemplateHostObject(given);
    const { program } = this.pattern;
    const index = typeof value === 'string' ? program.names.get(value) : value;
    if (typeof index !== 'number' || index < 0 || index > program.groups) throw indexError('no such group');
    return index;
  }

  override item(key: PyValue): PyValue {
    return this.part(this.indexOf(key)) ?? null;
  }

  groups(otherwise: PyValue): PyTuple {
    const { groups } = this.pattern.program;
    return new PyTuple(Array.from({ length: groups }, (_, i) => this.part(i + 1) ?? otherwise));
  }

  attribute(name: string): PyValue | undefined {
    const at = (which: 0 | 1) => (given: PyValue | undefined) => this.slots[this.indexOf(given ?? 0) * 2 + which] ?? -1;
    switch (name) {
      case 'group':
        return new PyCallable('group', ({ positional }) => {
          if (positional.length <= 1) return this.item(positional[0] ?? 0);
          return new PyTuple(positional.map((one) => this.item(one)));
        });
      case 'groups':
        return defineBuiltin('groups', 'default?', ([otherwise = null]) => this.groups(otherwise));
      case 'groupdict':
        return defineBuiltin('groupdict', 'default?', ([otherwise = null]) => {
          const pairs = [...this.pattern.program.names];
          return new PyDict(pairs.map(([key, index]): [PyValue, PyValue] => [key, this.part(index) ?? otherwise]));
        });
      case 'start':
        return defineBuiltin('start', 'group?', ([group]) => at(0)(group));
      case 'end':
        return defineBuiltin('end', 'group?', ([group]) => at(1)(group));
      case 'span':
        return defineBuiltin('span', 'group?', ([group]) => new PyTuple([at(0)(group), at(1)(group)]));
      case 'expand':
        return defineBuiltin('expand', 'template', ([template]) =>
          expander(expectPyString(template, 'template'), this.pattern.program)(this),
        );
      case 'string':
        return this.input.text;
      case 're':
        return this.pattern;
      case 'pos':
        return 0;
      case 'endpos':
        return this.input.codes.length;
      case 'lastindex': {
        const last = this.groups(null).items.findLastIndex((item) => item !== null);
        return last < 0 ? null : last + 1;
      }
      default:
        return undefined;
    }
  }
}

export class PyRegexPattern extends PyObject {
  readonly typeName = 're.Pattern';
  constructor(
    readonly program: RegexProgram,
    /** The pattern with the marks of text from files. */
    private readonly source = program.pattern,
  ) {
    super();
  }

  override repr(): string {
    return `re.compile(${quotePythonString(this.source)})`;
  }

  match(
    text: string,
    start: number,
    search: boolean,
    mode: RegexMatchMode,
    meter: TemplateEvaluationMeter,
  ): MatchValue | undefined {
    return this.from(new RegexEngineInputText(text), start, search, mode, meter);
  }

  from(
    input: RegexEngineInputText,
    start: number,
    search: boolean,
    mode: RegexMatchMode,
    meter: TemplateEvaluationMeter,
  ): MatchValue | undefined {
    const slots = runRegex(this.program, input, start, search, mode, meter);
    return slots && new MatchValue(this, input, slots);
  }

  /** Yields up to `most` non-overlapping matches; 0 means no limit. */
  *all(input: RegexEngineInputText, most: number, meter: TemplateEvaluationMeter): Generator<MatchValue> {
    meter.size(input.codes.length, PY_VALUE_MEMORY_WEIGHTS.character);
    let at = 0;
    let advance = false;
    for (let count = 0; at <= input.codes.length && (most === 0 || count < most); count++) {
      const found = this.from(input, at, true, { advance }, meter);
      if (!found) return;
      yield found;
      at = found.slots[1] ?? 0;
      advance = found.slots[0] === at;
    }
  }

  attribute(name: string): PyValue | undefined {
    if (name === 'pattern') return this.source;
    if (name === 'flags') return this.program.flags | REGEX_FLAGS.U;
    if (name === 'groups') return this.program.groups;
    if (name === 'groupindex') return new PyDict(this.program.names);
    const method = METHODS.get(name);
    if (!method) return undefined;
    return defineBuiltin(name, method.signature, (args, meter) => method.body(this, args, meter));
  }
}

interface PatternMethod {
  signature: string;
  body: (pattern: PyRegexPattern, args: (PyValue | undefined)[], meter: TemplateEvaluationMeter) => PyValue;
}

function matcher(search: boolean, full: boolean): PatternMethod['body'] {
  return (pattern, [given, from, to], meter) => {
    const whole = expectPyString(given, 'expected string or bytes-like object: the input');
    const text = to === undefined ? whole : Array.from(whole).slice(0, expectPyInt(to, 'endpos')).join('');
    const start = Math.min(codePointLength(text), Math.max(0, from === undefined ? 0 : expectPyInt(from, 'pos')));
    meter.size(text.length, PY_VALUE_MEMORY_WEIGHTS.character);
    return pattern.match(text, start, search, { full }, meter) ?? null;
  };
}

const countOf = (given: PyValue | undefined) => (given === undefined ? 0 : Math.max(0, expectPyInt(given, 'count')));

const METHODS: ReadonlyMap<string, PatternMethod> = new Map([
  ['match', { signature: 'string pos? endpos?', body: matcher(false, false) }],
  ['fullmatch', { signature: 'string pos? endpos?', body: matcher(false, true) }],
  ['search', { signature: 'string pos? endpos?', body: matcher(true, false) }],
  [
    'findall',
    {
      signature: 'string',
      body: (pattern, [text], meter) => {
        const { groups } = pattern.program;
        const found: PyValue[] = [];
        for (const match of pattern.all(new RegexEngineInputText(expectPyString(text, 'the text')), 0, meter)) {
          meter.fits(found.length + 1);
          found.push(groups === 0 ? (match.part(0) ?? '') : groups === 1 ? (match.part(1) ?? '') : match.groups(''));
        }
        return found;
      },
    },
  ],
  [
    'finditer',
    {
      signature: 'string',
      body: (pattern, [text], meter) => {
        const all = pattern.all(new RegexEngineInputText(expectPyString(text, 'the text')), 0, meter);
        return toIteratorOrPy2List('callable_iterator', meter, () => {
          const { done, value } = all.next();
          return done ? undefined : value;
        });
      },
    },
  ],
  ['sub', { signature: 'repl string count?', body: (pattern, args, meter) => substituted(pattern, args, meter).text }],
  [
    'subn',
    {
      signature: 'repl string count?',
      body: (pattern, args, meter) => {
        const { text, count } = substituted(pattern, args, meter);
        return new PyTuple([text, count]);
      },
    },
  ],
  [
    'split',
    {
      signature: 'string maxsplit?',
      body: (pattern, [given, most], meter) => {
        const parts: PyValue[] = [];
        let from = 0;
        const input = new RegexEngineInputText(expectPyString(given, 'the text'));
        for (const match of pattern.all(input, countOf(most), meter)) {
          parts.push(input.slice(from, match.slots[0] ?? 0), ...match.groups(null).items);
          meter.fits(parts.length);
          from = match.slots[1] ?? 0;
        }
        parts.push(input.slice(from, input.codes.length));
        return parts;
      },
    },
  ],
]);

function substituted(
  pattern: PyRegexPattern,
  [by, given, count]: (PyValue | undefined)[],
  meter: TemplateEvaluationMeter,
): { text: string; count: number } {
  const input = new RegexEngineInputText(expectPyString(given, 'expected string or bytes-like object: the input'));
  const replacement = unwrapTemplateHostObject(by ?? null);
  const expand = typeof replacement === 'string' ? expander(replacement, pattern.program) : undefined;
  const parts: string[] = [];
  let from = 0;
  let length = 0;
  let times = 0;
  for (const match of pattern.all(input, countOf(count), meter)) {
    const result = expand ? expand(match) : expectPyString(callPyValue(replacement, [match], meter), 'the replacement');
    const before = input.slice(from, match.slots[0] ?? 0);
    parts.push(before, result);
    length += before.length + result.length;
    meter.fits(length);
    meter.step(1 + Math.floor(result.length / 100));
    from = match.slots[1] ?? 0;
    times++;
  }
  parts.push(input.slice(from, input.codes.length));
  return { text: parts.join(''), count: times };
}

const REFERENCE = /\\(?:g<([^>]*)>|(0[0-7]{0,2}|[0-3][0-7]{2})|(\d{1,2})|([\s\S]?))/g;

function expander(template: string, program: RegexProgram): (match: MatchValue) => string {
  if (!template.includes('\\')) return () => template;
  const parts = parseRegexReplacement(template, program);
  return (match) => parts.map((part) => (typeof part === 'string' ? part : (match.part(part) ?? ''))).join('');
}

/** Parses a replacement with `\1`, `\g<name>` and escapes into literal texts and group numbers. */
export function parseRegexReplacement(template: string, program: RegexProgram): (string | number)[] {
  const parts: (string | number)[] = [];
  let from = 0;
  for (const found of template.matchAll(REFERENCE)) {
    parts.push(template.slice(from, found.index));
    from = found.index + found[0].length;
    const [, name, octal, digits, char] = found;
    if (octal !== undefined) parts.push(String.fromCharCode(Number.parseInt(octal, 8) & 255));
    else if (name !== undefined || digits !== undefined) parts.push(groupIndex(name ?? digits ?? '', program));
    else parts.push(escapeOf(char ?? ''));
  }
  parts.push(template.slice(from));
  return parts;
}

function groupIndex(name: string, program: RegexProgram): number {
  const index = /^\d+$/.test(name) ? Number(name) : program.names.get(name);
  if (index === undefined) throw indexError(`unknown group name '${name}'`);
  if (index > program.groups) throw createPythonRegexError(`invalid group reference ${index}`);
  return index;
}

function escapeOf(char: string): string {
  const known = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v', '\\': '\\' }[char];
  if (known !== undefined) return known;
  if (char === '') throw createPythonRegexError('bad escape (end of pattern)');
  if (/[A-Za-z]/.test(char)) throw createPythonRegexError(`bad escape \\${char}`);
  return `\\${char}`;
}

function patternOf(given: PyValue | undefined, flags: PyValue | undefined): PyRegexPattern {
  const number = flags === undefined ? 0 : expectPyInt(flags, 'flags');
  if (given instanceof PyRegexPattern) {
    if (number !== 0) throw new PythonError('ValueError', 'cannot process flags argument with a compiled pattern');
    return given;
  }
  const pattern = unwrapTemplateHostObject(given ?? null);
  if (typeof pattern !== 'string') throw typeError('first argument must be string or compiled pattern');
  return new PyRegexPattern(compileRegexCached(unmarkText(pattern), number), pattern);
}

function functions(): [string, PyValue][] {
  return [...METHODS].map(([name, { body, signature }]): [string, PyValue] => {
    // Module-level functions take the pattern first, and `flags` instead of `pos` and `endpos`.
    const words = `pattern ${signature.replace(/ pos\? endpos\?/, '')} flags?`;
    const result = defineBuiltin(name, words, ([pattern, ...args], meter) =>
      body(patternOf(pattern, args.pop()), args, meter),
    );
    return [name, result];
  });
}

const LETTERS = {
  A: 'ASCII',
  I: 'IGNORECASE',
  L: 'LOCALE',
  M: 'MULTILINE',
  S: 'DOTALL',
  U: 'UNICODE',
  X: 'VERBOSE',
} as const;

/**
 * Implements `re.escape`. Python 2 escapes all non-alphanumerics; Python 3.7 and later escape only special characters.
 */
const escapeText = defineBuiltin('escape', 'pattern', ([given], meter) => {
  const text = expectPyString(given, 'the text');
  meter.size(text.length * 2, PY_VALUE_MEMORY_WEIGHTS.character);
  const special = meter.python === 2 ? /[^A-Za-z0-9]/g : /[()[\]{}?*+\-|^$\\.&~# \t\n\r\v\f]/g;
  return escapeMarked(text, (plain) => plain.replace(special, (char) => `\\${char}`));
});

export function createReModule(error: PyValue): [string, PyValue][] {
  return [
    ...functions(),
    ['compile', defineBuiltin('compile', 'pattern flags?', ([pattern, flags]) => patternOf(pattern, flags))],
    ['escape', escapeText],
    ['purge', defineBuiltin('purge', '', () => null)],
    ['error', error],
    ...(Object.keys(LETTERS) as (keyof typeof LETTERS)[]).flatMap((letter): [string, PyValue][] => [
      [letter, REGEX_FLAGS[letter]],
      [LETTERS[letter], REGEX_FLAGS[letter]],
    ]),
  ];
}
