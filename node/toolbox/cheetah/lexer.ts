/**
 * Tokenises an expression in place in the template source, so that the template parser can resume exactly where it
 * ends. Outside brackets, an expression ends at a newline or `#`.
 */
import { createUnsupportedCheetahError, templateSyntaxError } from './errors.js';
import { parsePythonStringLiteralBody, type StringLiteralContent } from './literals.js';
import { parseInteger } from './numbers.js';
import { PyFloat, type PyValue } from './values.js';

export type PythonToken = { start: number; end: number } & (
  | { kind: 'end' }
  | { kind: 'name'; name: string; dollar: boolean }
  | { kind: 'number'; value: PyValue }
  | { kind: 'string'; body: StringLiteralContent }
  | { kind: 'operator'; text: string }
);

const OPERATOR = /\*\*=?|\/\/=?|<<=?|>>=?|<>|[-+*/%&|^=!<>]=|->|:=|[-+*/%&|^~<>=()[\]{},:.;`@]/y;
const NAME = /[A-Za-z_][A-Za-z0-9_]*/y;
const NUMBER =
  /0[xX](?:_?[0-9a-fA-F])+|0[oO](?:_?[0-7])+|0[bB](?:_?[01])+|(?:\d(?:_?\d)*\.?(?:\d(?:_?\d)*)?|\.\d(?:_?\d)*)(?:[eE][+-]?\d(?:_?\d)*)?/y;
const STRING_START = /([A-Za-z]{0,2})("""|'''|"|')/y;

export class PythonLexer {
  private ahead: PythonToken | undefined;
  private depth = 0;
  /** Offset after the last consumed token, where template parsing resumes. */
  position: number;
  /** Whether `#` starts a comment inside brackets too, as it does in plain Python. */
  hasComments = false;

  constructor(
    readonly source: string,
    start: number,
    readonly limit: number,
    readonly python: 2 | 3,
  ) {
    this.position = start;
  }

  peek(): PythonToken {
    this.ahead ??= this.read();
    return this.ahead;
  }

  take(): PythonToken {
    const token = this.peek();
    this.ahead = undefined;
    this.position = token.end;
    return token;
  }

  /** Continues reading at `position`, discarding the lookahead token. */
  moveTo(position: number): void {
    this.position = position;
    this.ahead = undefined;
  }

  /** Enters brackets. Until `leave` is called, newlines are whitespace and `#` does not end the expression. */
  enter(): void {
    this.depth++;
    this.ahead = undefined;
  }

  leave(): void {
    this.depth--;
    this.ahead = undefined;
  }

  isOperator(text: string): boolean {
    const token = this.peek();
    return token.kind === 'operator' && token.text === text;
  }

  isWord(name: string): boolean {
    const token = this.peek();
    return token.kind === 'name' && !token.dollar && token.name === name;
  }

  accept(text: string): boolean {
    if (!this.isOperator(text)) return false;
    this.take();
    return true;
  }

  acceptWord(name: string): boolean {
    if (!this.isWord(name)) return false;
    this.take();
    return true;
  }

  expect(text: string, why: string): PythonToken {
    const token = this.peek();
    if (!this.isOperator(text))
      throw templateSyntaxError(`expected '${text}' ${why}, found ${this.found()}`, token.start);
    return this.take();
  }

  expectWord(name: string): void {
    if (!this.acceptWord(name)) {
      throw templateSyntaxError(`expected '${name}', found ${this.found()}`, this.peek().start);
    }
  }

  /** Consumes a name token and returns the name without any `$`. */
  takeName(what: string): string {
    const token = this.peek();
    if (token.kind !== 'name') throw templateSyntaxError(`expected ${what}, found ${this.found()}`, token.start);
    this.take();
    return token.name;
  }

  /** Consumes all tokens up to the end of the expression. */
  skipRest(): void {
    let open = 0;
    for (let token = this.peek(); token.kind !== 'end'; token = this.peek()) {
      this.take();
      if (token.kind !== 'operator') continue;
      if ('([{'.includes(token.text)) {
        open++;
        this.enter();
      } else if (')]}'.includes(token.text) && open > 0) {
        open--;
        this.leave();
      }
    }
  }

  /** Describes the next token for an error message. */
  found(): string {
    const token = this.peek();
    if (token.kind === 'end') return 'the end of the expression';
    const text = this.source.slice(token.start, token.end);
    return `'${text.length > 40 ? `${text.slice(0, 40)}…` : text}'`;
  }

  private read(): PythonToken {
    const start = this.skipSpace(this.position);
    const char = this.source[start] ?? '';
    if (start >= this.limit || (this.depth === 0 && (char === '\n' || char === '\r' || char === '#'))) {
      return { kind: 'end', start, end: start };
    }
    if (char === '$') return this.readDollar(start);
    const text = this.match(STRING_START, start);
    if (text) return this.readString(start, text);
    const name = this.match(NAME, start)?.[0];
    if (name !== undefined) return { kind: 'name', name, dollar: false, start, end: start + name.length };
    const digits = this.match(NUMBER, start)?.[0];
    if (digits !== undefined) return this.readNumber(start, digits);
    const operator = this.match(OPERATOR, start)?.[0];
    if (operator === undefined) throw templateSyntaxError(`unexpected character '${char}'`, start);
    return { kind: 'operator', text: operator, start, end: start + operator.length };
  }

  private readDollar(start: number): PythonToken {
    const name = this.match(NAME, start + 1)?.[0];
    if (name !== undefined) return { kind: 'name', name, dollar: true, start, end: start + 1 + name.length };
    const bracket = this.source[start + 1] ?? '';
    if (bracket !== '' && '{(['.includes(bracket)) {
      throw templateSyntaxError(`'$${bracket}' within an expression (write $name, without brackets)`, start);
    }
    throw templateSyntaxError("a '$' without a name", start);
  }

  private match(pattern: RegExp, at: number): RegExpExecArray | null {
    pattern.lastIndex = at;
    const found = pattern.exec(this.source);
    return found && at + found[0].length <= this.limit ? found : null;
  }

  private skipSpace(from: number): number {
    let at = from;
    while (at < this.limit) {
      const char = this.source[at];
      if (char === ' ' || char === '\t' || char === '\f') at++;
      else if (this.depth > 0 && (char === '\n' || char === '\r')) at++;
      else if (this.depth > 0 && this.hasComments && char === '#') at = this.source.indexOf('\n', at) + 1 || this.limit;
      else if (char === '\\' && this.source[at + 1] === '\n') at += 2;
      else if (char === '\\' && this.source[at + 1] === '\r') at += this.source[at + 2] === '\n' ? 3 : 2;
      else break;
    }
    return at;
  }

  private readNumber(start: number, digits: string): PythonToken {
    let end = start + digits.length;
    const isFloat = !/^0[xXoObB]/.test(digits) && /[.eE]/.test(digits);
    const old = this.python === 2;
    if (old && !isFloat && /[lL]/.test(this.source[end] ?? '')) end++;
    if (/[A-Za-z_0-9]/.test(this.source[end] ?? '')) {
      if (/[jJ]/.test(this.source[end] ?? '')) throw createUnsupportedCheetahError('complex numbers', start);
      throw templateSyntaxError(`'${digits}${this.source[end]}…' is not a valid number`, start);
    }
    if (isFloat) return { kind: 'number', value: new PyFloat(Number(digits.replace(/_/g, ''))), start, end };
    const isOctal = /^0[0-7]+$/.test(digits) && /[1-7]/.test(digits);
    if (isOctal && !old)
      throw createUnsupportedCheetahError(`the octal number ${digits} (write 0o${digits.slice(1)})`, start);
    const value = isOctal ? Number.parseInt(digits, 8) : parseInteger(digits, /^0+$/.test(digits) ? 10 : 0);
    if (value === undefined) throw templateSyntaxError(`'${digits}' is not a valid number`, start);
    return { kind: 'number', value, start, end };
  }

  private readString(start: number, opening: RegExpExecArray): PythonToken {
    const prefix = (opening[1] ?? '').toLowerCase();
    if (!['', 'r', 'u', 'ur', 'f', 'rf', 'fr', 'b', 'br', 'rb'].includes(prefix))
      throw createUnsupportedCheetahError(`${prefix}-strings`, start);
    const from = start + opening[0].length;
    const { body, end } = parsePythonStringLiteralBody(this.source, from, this.limit, prefix, opening[2] ?? '"', start);
    return { kind: 'string', body, start, end };
  }
}
