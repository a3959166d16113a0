/**
 * Reads the `<filter>` of an authenticator, which Galaxy evaluates as Python. Only comparisons of texts are understood,
 * and a user's names are never part of what is parsed. Case is ignored, as it is in logins.
 */
import type { LoginNames } from '../vouching/password-rules.js';

export type AuthFilter = (names: LoginNames) => boolean;
type Text = (names: LoginNames) => string;

const TOKEN = /'[^'\\]*'|"[^"\\]*"|[=!]=|\w+|\S/g;
const FILTER_CHARS_MAX = 20_000;
const DEPTH_MAX = 50;

class UnknownSyntax extends Error {}

/** Returns undefined if the filter is not understood. */
export function parseAuthFilter(source: string): AuthFilter | undefined {
  if (source.length > FILTER_CHARS_MAX) return undefined;
  try {
    return new FilterReader(source.match(TOKEN) ?? []).readAll();
  } catch (error) {
    if (error instanceof UnknownSyntax) return undefined;
    throw error;
  }
}

class FilterReader {
  private at = 0;

  constructor(private readonly tokens: readonly string[]) {}

  readAll(): AuthFilter {
    const filter = this.readAlternatives(0);
    if (this.at < this.tokens.length) throw new UnknownSyntax();
    return filter;
  }

  private readAlternatives(depth: number): AuthFilter {
    const alternatives: AuthFilter[][] = [];
    do {
      const all = [this.readCondition(depth)];
      while (this.take('and')) all.push(this.readCondition(depth));
      alternatives.push(all);
    } while (this.take('or'));
    return (names) => alternatives.some((all) => all.every((condition) => condition(names)));
  }

  private readCondition(depth: number): AuthFilter {
    if (depth > DEPTH_MAX) throw new UnknownSyntax();
    if (this.take('True')) return () => true;
    if (this.take('False')) return () => false;
    if (this.take('not')) return negate(this.readCondition(depth + 1));
    if (this.take('(')) return this.close(this.readAlternatives(depth + 1), ')');
    const text = this.readText();
    if (this.take('==')) return isAmong(text, [this.readText()]);
    if (this.take('!=')) return negate(isAmong(text, [this.readText()]));
    if (this.take('in')) return this.readContainer(text);
    if (this.take('not', 'in')) return negate(this.readContainer(text));
    const method = this.take('.', 'endswith', '(') ? 'endsWith' : 'startsWith';
    if (method === 'startsWith' && !this.take('.', 'startswith', '(')) throw new UnknownSyntax();
    const parts = this.close(this.readList() ?? [this.readText()], ')');
    return (names) => parts.some((part) => text(names)[method](part(names)));
  }

  private readContainer(text: Text): AuthFilter {
    const list = this.readList();
    if (list !== undefined) return isAmong(text, list);
    const whole = this.readText();
    return (names) => whole(names).includes(text(names));
  }

  private readList(): Text[] | undefined {
    const end = this.take('(') ? ')' : this.take('[') ? ']' : undefined;
    if (end === undefined) return undefined;
    const texts = [this.readText()];
    // In Python, brackets without a comma make no tuple.
    if (end === ')' && this.tokens[this.at] !== ',') throw new UnknownSyntax();
    while (this.take(',') && this.tokens[this.at] !== end) texts.push(this.readText());
    return this.close(texts, end);
  }

  private readText(): Text {
    const isWrapped = this.take('str', '(');
    const [, , template] = /^(['"])(.*)\1$/s.exec(this.tokens[this.at++] ?? '') ?? [];
    if (template === undefined || /[{}]/.test(template.replace(/\{(email|username)\}/g, ''))) throw new UnknownSyntax();
    if (isWrapped) this.close(template, ')');
    this.take('.', 'lower', '(', ')');
    // Galaxy fills in "None" for the name that was not typed.
    return (names) =>
      template.replace(/\{(email|username)\}/g, (_, field: keyof LoginNames) => names[field] || 'None').toLowerCase();
  }

  private take(...wanted: string[]): boolean {
    const isNext = wanted.every((token, offset) => this.tokens[this.at + offset] === token);
    if (isNext) this.at += wanted.length;
    return isNext;
  }

  private close<T>(value: T, end: string): T {
    if (!this.take(end)) throw new UnknownSyntax();
    return value;
  }
}

function negate(filter: AuthFilter): AuthFilter {
  return (names) => !filter(names);
}

function isAmong(text: Text, list: readonly Text[]): AuthFilter {
  return (names) => list.some((one) => one(names) === text(names));
}
