/** Parses the contents of string literals: escape sequences, and the source ranges of f-string fields. */
import { createUnsupportedCheetahError, templateSyntaxError } from './errors.js';

/** A plain string, or an f-string's pieces; a field is kept as the range of its source. */
export type StringLiteralContent = string | (string | FStringFieldRange)[];

export interface FStringFieldRange {
  start: number;
  end: number;
  conversion: string | undefined;
  spec: (string | FStringFieldRange)[];
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['n', '\n'],
  ['t', '\t'],
  ['r', '\r'],
  ['\\', '\\'],
  ["'", "'"],
  ['"', '"'],
  ['a', '\x07'],
  ['b', '\b'],
  ['f', '\f'],
  ['v', '\v'],
  ['\n', ''],
]);

export function parsePythonStringLiteralBody(
  source: string,
  from: number,
  limit: number,
  prefix: string,
  quote: string,
  start: number,
): { body: StringLiteralContent; end: number } {
  const close = closingQuote(source, from, limit, quote, start);
  const raw = prefix.includes('r');
  const body = prefix.includes('f')
    ? new Fields(source, raw).read(from, close, 0)
    : raw
      ? source.slice(from, close)
      : unescaped(source.slice(from, close), from);
  return { body, end: close + quote.length };
}

function closingQuote(source: string, from: number, limit: number, quote: string, start: number): number {
  const long = quote.length === 3;
  const stop = long ? /\\[\s\S]|"""|'''/g : /\\(?:\r\n|[\s\S])|["'\n]/g;
  stop.lastIndex = from;
  for (let found = stop.exec(source); found; found = stop.exec(source)) {
    if (found.index + found[0].length > limit) break;
    if (found[0] === quote) return found.index;
    if (found[0] === '\n') throw templateSyntaxError('unterminated string literal', start);
    // Skip only one character of a triple quote of the other kind, so that no closing quote is missed.
    if (long && found[0].length === 3) stop.lastIndex = found.index + 1;
  }
  throw templateSyntaxError('unterminated string literal', start);
}

function unescaped(text: string, from: number): string {
  if (!text.includes('\\')) return text;
  return text.replace(
    /\\(?:x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([0-7]{1,3})|(\r\n|[\s\S]))/g,
    (all, x, u, long, octal, char, at: number) => {
      const hex = x ?? u ?? long;
      if (hex !== undefined || octal !== undefined) {
        const code = hex === undefined ? Number.parseInt(octal, 8) : Number.parseInt(hex, 16);
        if (code > 0x10ffff) throw templateSyntaxError('illegal Unicode character', from + at);
        return String.fromCodePoint(code);
      }
      if (char === '\r\n') return '';
      if (char === 'N') throw createUnsupportedCheetahError('characters by their Unicode name', from + at);
      if (char === 'x' || char === 'u' || char === 'U')
        throw templateSyntaxError(`truncated \\${char} escape`, from + at);
      return ESCAPES.get(char) ?? all;
    },
  );
}

class Fields {
  constructor(
    private readonly source: string,
    private readonly raw: boolean,
  ) {}

  /** Splits a source range into literal text and fields. Doubled braces are escapes, except in a format spec. */
  read(from: number, to: number, depth: number): (string | FStringFieldRange)[] {
    if (depth > 2) throw templateSyntaxError('f-string: expressions nested too deeply', from);
    const parts: (string | FStringFieldRange)[] = [];
    let text = '';
    let at = from;
    const flush = () => {
      if (text !== '') parts.push(this.raw ? text : unescaped(text, from));
      text = '';
    };
    while (at < to) {
      const char = this.source[at] ?? '';
      if (char === '\\' && !this.raw) {
        text += this.source.slice(at, at + 2);
        at += 2;
      } else if ((char === '{' || char === '}') && this.source[at + 1] === char && depth === 0) {
        text += char;
        at += 2;
      } else if (char === '}') throw templateSyntaxError("f-string: single '}' is not allowed", at);
      else if (char === '{') {
        flush();
        const { field, end } = this.field(at, to, depth);
        parts.push(field);
        at = end;
      } else {
        text += char;
        at++;
      }
    }
    flush();
    return parts;
  }

  private field(open: number, to: number, depth: number): { field: FStringFieldRange; end: number } {
    let at = this.skip(open + 1, to, /[!:}]/y);
    const field: FStringFieldRange = { start: open + 1, end: at, conversion: undefined, spec: [] };
    if (this.source.slice(open + 1, at).trim() === '') throw templateSyntaxError('f-string: empty expression', open);
    if (this.source[at] === '!') {
      field.conversion = this.source[at + 1] ?? '';
      if (!['s', 'r', 'a'].includes(field.conversion)) throw templateSyntaxError('f-string: invalid conversion', at);
      at += 2;
    }
    if (this.source[at] === ':') {
      const from = at + 1;
      at = this.skipSpec(from, to);
      field.spec = this.read(from, at, depth + 1);
    }
    if (at >= to || this.source[at] !== '}') throw templateSyntaxError("f-string: expecting '}'", open);
    return { field, end: at + 1 };
  }

  /** Returns the offset where a field's expression ends, skipping nested brackets and strings. */
  private skip(from: number, to: number, stop: RegExp): number {
    let depth = 0;
    let at = from;
    while (at < to) {
      const char = this.source[at] ?? '';
      stop.lastIndex = at;
      if (char === '\\') throw templateSyntaxError('f-string expression part cannot include a backslash', at);
      if (char === '"' || char === "'") {
        const close = this.source.indexOf(char, at + 1);
        if (close < 0 || close >= to) throw templateSyntaxError('f-string: unterminated string', at);
        at = close + 1;
      } else if ('([{'.includes(char)) {
        depth++;
        at++;
      } else if (depth > 0 && ')]}'.includes(char)) {
        depth--;
        at++;
      } else if (depth === 0 && (char === '!' || char === '=') && this.source[at + 1] === '=') at += 2;
      else if (depth === 0 && stop.test(this.source)) return at;
      else at++;
    }
    throw templateSyntaxError("f-string: expecting '}'", from - 1);
  }

  private skipSpec(from: number, to: number): number {
    let depth = 0;
    for (let at = from; at < to; at++) {
      if (this.source[at] === '{') depth++;
      else if (this.source[at] === '}' && depth-- === 0) return at;
    }
    return to;
  }
}
