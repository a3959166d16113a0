/**
 * Compiles the part of Jinja that file source templates use: names, literals, filters, `~`, `or` and `A if B else C`.
 * Only a template's own text is parsed. Values are inserted as they are, and are never parsed again.
 */
import { badTemplateError, invalidSettingsError } from './errors.js';

export type TemplateValue = string | number | boolean;
/** Returns the value of a name such as `variables.host`, or undefined if it is not set. */
export type TemplateScope = (name: string) => TemplateValue | undefined;

export interface TemplatePart {
  /** The names that the part reads. */
  uses: readonly string[];
  /** Whether text that the administrator wrote can become part of the value. */
  hasText: boolean;
  evaluate(scope: TemplateScope): TemplateValue | undefined;
}

type Filter = (value: TemplateValue | undefined, ...given: (TemplateValue | undefined)[]) => TemplateValue | undefined;

const TOKEN = /'[^'\\]*'|"[^"\\]*"|\d+|[A-Za-z_][\w.]*|\S/g;
const TOKENS_MAX = 200;
const TRUE_WORDS = ['true', 'yes', 'on', 'y', 't', '1'];
const FALSE_WORDS = ['false', 'no', 'off', 'n', 'f', '0', 'none', ''];

const FILTERS = new Map<string, Filter>([
  ['ensure_path_component', (value) => requirePathComponent(toText(value), 'a value that names a folder')],
  ['asbool', (value) => toBoolean(value)],
  ['default', (value, fallback = '', isForEmpty) => (value === undefined || (isForEmpty && !value) ? fallback : value)],
  ['int', (value) => Number.parseInt(toText(value), 10) || 0],
  ['string', (value) => toText(value)],
  ['lower', (value) => toText(value).toLowerCase()],
  ['upper', (value) => toText(value).toUpperCase()],
  ['trim', (value) => toText(value).trim()],
]);

export function toText(value: TemplateValue | undefined): string {
  if (typeof value === 'boolean') return value ? 'True' : 'False';
  return String(value ?? '');
}

export function toBoolean(value: TemplateValue | undefined): boolean {
  const word = toText(value).trim().toLowerCase();
  if (!TRUE_WORDS.includes(word) && !FALSE_WORDS.includes(word))
    throw invalidSettingsError('a value must be true or false');
  return TRUE_WORDS.includes(word);
}

export function requirePathComponent(text: string, what: string): string {
  if (text !== '' && text !== '.' && !/\.\.|[/\0]/.test(text)) return text;
  throw invalidSettingsError(`${what} must be a single name, without "/" or ".."`);
}

/** @throws `user-sources/bad-template` */
export function compileTemplateText(text: string, start = '{{', end = '}}'): TemplatePart[] {
  if (!text.includes(start) || !text.includes(end)) return [literal(text)];
  if (/\{[%#]/.test(text)) throw badTemplateError("Jinja's statements and comments are not supported");
  // Jinja drops the line break that ends a YAML block.
  const [first = '', ...rest] = text.replace(/\n$/, '').split(start);
  const parts = rest.flatMap((piece) => {
    const at = piece.indexOf(end);
    if (at < 0) throw badTemplateError(`an expression has no closing ${end}`);
    return [new ExpressionParser(piece.slice(0, at)).parse(), literal(piece.slice(at + end.length))];
  });
  return [literal(first), ...parts].filter(
    ({ uses, hasText, evaluate }) => uses.length > 0 || hasText || evaluate(() => '') !== '',
  );
}

export function renderTemplateText(parts: readonly TemplatePart[], scope: TemplateScope): string {
  return parts.map((part) => toText(part.evaluate(scope))).join('');
}

function literal(value: TemplateValue): TemplatePart {
  return { uses: [], hasText: value !== '' && typeof value !== 'boolean', evaluate: () => value };
}

function combine(parts: readonly TemplatePart[], evaluate: TemplatePart['evaluate']): TemplatePart {
  return { uses: parts.flatMap(({ uses }) => uses), hasText: parts.some(({ hasText }) => hasText), evaluate };
}

class ExpressionParser {
  private readonly tokens: string[];

  constructor(source: string) {
    this.tokens = source.match(TOKEN) ?? [];
  }

  parse(): TemplatePart {
    if (this.tokens.length > TOKENS_MAX) throw badTemplateError('an expression is too long');
    const part = this.choice();
    if (this.tokens.length > 0) this.fail();
    return part;
  }

  private choice(): TemplatePart {
    const chosen = this.either();
    if (!this.take('if')) return chosen;
    const test = this.either();
    const other = this.take('else') ? this.choice() : literal('');
    return combine([chosen, test, other], (scope) => (test.evaluate(scope) ? chosen : other).evaluate(scope));
  }

  private either(): TemplatePart {
    const first = this.joined();
    if (!this.take('or')) return first;
    const second = this.either();
    return combine([first, second], (scope) => first.evaluate(scope) || second.evaluate(scope));
  }

  private joined(): TemplatePart {
    if (this.take('not')) {
      const negated = this.joined();
      return combine([negated], (scope) => !negated.evaluate(scope));
    }
    const first = this.filtered(this.operand());
    if (!this.take('~')) return first;
    const parts = [first, this.joined()];
    return combine(parts, (scope) => renderTemplateText(parts, scope));
  }

  private filtered(input: TemplatePart): TemplatePart {
    if (!this.take('|')) return input;
    const filter = FILTERS.get(this.tokens.shift() ?? '');
    if (filter === undefined) throw badTemplateError(`the only filters are ${[...FILTERS.keys()].join(', ')}`);
    const given: TemplatePart[] = [];
    if (this.take('(') && !this.take(')')) {
      do given.push(this.choice());
      while (this.take(','));
      if (!this.take(')')) this.fail();
    }
    return this.filtered(
      combine([input, ...given], (scope) => filter(input.evaluate(scope), ...given.map((one) => one.evaluate(scope)))),
    );
  }

  private operand(): TemplatePart {
    const token = this.tokens.shift() ?? '';
    if (token === '(') {
      const inner = this.choice();
      return this.take(')') ? inner : this.fail();
    }
    if (/^['"]./s.test(token)) return literal(token.slice(1, -1));
    if (/^\d/.test(token)) return literal(Number(token));
    if (/^(true|false)$/i.test(token)) return literal(token.toLowerCase() === 'true');
    if (/^none$/i.test(token)) return literal('');
    if (!/^[A-Za-z_]/.test(token)) this.fail();
    let name = token;
    if (this.take('[')) {
      name += `.${this.tokens.shift()?.slice(1, -1)}`;
      if (!this.take(']')) this.fail();
    }
    return { uses: [name], hasText: false, evaluate: (scope) => scope(name) };
  }

  private take(token: string): boolean {
    return this.tokens[0] === token && this.tokens.shift() !== undefined;
  }

  /** The message quotes nothing, because the expression may contain a secret. */
  private fail(): never {
    throw badTemplateError('an expression uses more of Jinja than names, literals, filters, ~, not, or, and if-else');
  }
}
