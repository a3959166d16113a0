/**
 * Splits text into literal parts and JavaScript: `$(…)` is an expression and `${…}` a function body. `\$(` and `\${`
 * are escapes for the shell's own syntax. The scanner only finds where each expression ends, skipping strings, regular
 * expressions and comments.
 */
import { invalidWrapperError, type WrapperSourcePosition } from '../errors.js';

export interface EmbeddedJsExpression {
  kind: 'expression' | 'body';
  code: string;
  spot: WrapperSourcePosition;
}

export type TextOrJsExpression = { text: string } | { expression: EmbeddedJsExpression };

const EXPRESSIONS_MAX = 200;
const CLOSES: Readonly<Record<string, string>> = { '(': ')', '[': ']', '{': '}' };
/** Matches code after which a slash starts a regular expression rather than a division. */
const BEFORE_PATTERN = /(?:^|[(,=:[!&|?{};+\-*%~^<>]|\b(?:return|typeof|case|in|of|void|delete))\s*$/;

/**
 * Splits text into literals and expressions. `isBlock` means that its lines map to lines of the file.
 * @throws `toolbox/wrapper`
 */
export function parseExpressions(text: string, start: WrapperSourcePosition, isBlock: boolean): TextOrJsExpression[] {
  const parts: TextOrJsExpression[] = [];
  let literal = '';
  let count = 0;
  const spotAt = (index: number): WrapperSourcePosition => {
    if (!isBlock) return { file: start.file, line: start.line };
    return { file: start.file, line: start.line + (text.slice(0, index).match(/\n/g)?.length ?? 0) };
  };
  for (let at = 0; at < text.length;) {
    const two = text.slice(at, at + 2);
    if (two === '\\\\' && /^\$[({]/.test(text.slice(at + 2, at + 4))) {
      literal += '\\';
      at += 2;
    } else if (two === '\\$' && /[({]/.test(text[at + 2] ?? '')) {
      literal += text.slice(at + 1, at + 3);
      at += 3;
    } else if (two === '$(' || two === '${') {
      const spot = spotAt(at);
      const end = endOf(text, at + 1, spot);
      count += 1;
      if (count > EXPRESSIONS_MAX)
        throw invalidWrapperError(`more than ${EXPRESSIONS_MAX} expressions in one text`, spot);
      if (literal !== '') parts.push({ text: literal });
      literal = '';
      const code = text.slice(at + 2, end);
      if (code.trim() === '') throw invalidWrapperError('an expression is empty', spot);
      parts.push({ expression: { kind: two === '$(' ? 'expression' : 'body', code, spot } });
      at = end + 1;
    } else {
      literal += text[at];
      at += 1;
    }
  }
  if (literal !== '') parts.push({ text: literal });
  return parts;
}

/** Returns the offset of the bracket that closes the one at `open`. */
function endOf(text: string, open: number, spot: WrapperSourcePosition): number {
  const closers: string[] = [];
  for (let at = open; at < text.length; at++) {
    const char = text[at] as string;
    const closer = CLOSES[char];
    if (closer !== undefined) closers.push(closer);
    else if (char === ')' || char === ']' || char === '}') {
      const expected = closers.pop();
      if (expected !== char) throw invalidWrapperError(`an expression has an unmatched "${char}"`, spot);
      if (closers.length === 0) return at;
      // The template literal continues after its `${…}` substitution.
      if (char === '}' && closers.at(-1) === '`') at = endOfTemplate(text, at, closers, spot);
    } else if (char === '"' || char === "'") at = endOfText(text, at, spot);
    else if (char === '`') {
      closers.push('`');
      at = endOfTemplate(text, at, closers, spot);
    } else if (char === '/') at = endOfSlash(text, at, open, spot);
  }
  throw invalidWrapperError('an expression is not closed', spot);
}

function endOfText(text: string, open: number, spot: WrapperSourcePosition): number {
  for (let at = open + 1; at < text.length && text[at] !== '\n'; at++) {
    if (text[at] === '\\') at += 1;
    else if (text[at] === text[open]) return at;
  }
  throw invalidWrapperError('an expression has an unterminated string', spot);
}

/**
 * Scans template literal text from `from`, and returns the offset of its closing backtick or the next substitution's
 * brace.
 */
function endOfTemplate(text: string, from: number, closers: string[], spot: WrapperSourcePosition): number {
  for (let at = from + 1; at < text.length; at++) {
    if (text[at] === '\\') at += 1;
    else if (text[at] === '`') {
      closers.pop();
      return at;
    } else if (text[at] === '$' && text[at + 1] === '{') {
      closers.push('}');
      return at + 1;
    }
  }
  throw invalidWrapperError('an expression has an unterminated template literal', spot);
}

/** Returns the end offset of the comment or regular expression that starts at a slash, or `at` for a division. */
function endOfSlash(text: string, at: number, open: number, spot: WrapperSourcePosition): number {
  const next = text[at + 1];
  if (next === '/') {
    const end = text.indexOf('\n', at);
    if (end < 0) throw invalidWrapperError('an expression ends inside a comment', spot);
    return end;
  }
  if (next === '*') {
    const end = text.indexOf('*/', at + 2);
    if (end < 0) throw invalidWrapperError('an expression has an unterminated comment', spot);
    return end + 1;
  }
  if (!BEFORE_PATTERN.test(text.slice(Math.max(open + 1, at - 40), at))) return at;
  let inClass = false;
  for (let to = at + 1; to < text.length && text[to] !== '\n'; to++) {
    const char = text[to];
    if (char === '\\') to += 1;
    else if (char === '[') inClass = true;
    else if (char === ']') inClass = false;
    else if (char === '/' && !inClass) return to;
  }
  throw invalidWrapperError('an expression has an unterminated regular expression', spot);
}

/** Lists the names that the code reads as `inputs.NAME`, for static checks. Computed access is not detected. */
export function findToolInputNamesInJs(code: string): string[] {
  return [...code.matchAll(/(?<![\w$.])inputs\.([A-Za-z_]\w*)/g)].map(([, found]) => found as string);
}
