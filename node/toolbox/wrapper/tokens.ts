/**
 * Substitutes macro tokens such as `@VERSION@` in text, attribute values and attribute names. As in Galaxy, tokens are
 * applied in definition order and may contain other tokens, but not themselves. Each line retains its source location,
 * so errors inside a token point to the macro file.
 */
import { invalidWrapperError, toolErrors, type WrapperSourcePosition } from '../errors.js';
import { isElement, type XmlElement, type XmlText } from './wrapper-xml.js';

/** Maximum total number of characters that token substitution may produce for one wrapper. */
export const MACRO_TOKEN_EXPANSION_CHARS_MAX = 16 * 1024 * 1024;
const TOKEN_CHARS_EACH_MAX = 1024 * 1024;

export interface MacroToken extends XmlText {
  name: string;
}

/** The remaining limits for expanding one wrapper's macros. */
export interface MacroExpansionBudget {
  elements: number;
  /** Number of elements that token substitution may still visit. */
  steps: number;
  chars: number;
}

/** Expands the tokens inside other tokens' values. Throws if a token contains itself. */
export function expandNestedTokens(given: readonly MacroToken[], budget: MacroExpansionBudget): MacroToken[] {
  const tokens = [...given];
  // Like Galaxy, substitute each token into all others once. That resolves all nesting unless there is a cycle.
  for (const inner of tokens.keys()) {
    const { name } = tokens[inner] as MacroToken;
    for (const [index, outer] of tokens.entries()) {
      if (!outer.text.includes(name)) continue;
      if (index === inner) throw invalidWrapperError(`the token "${name}" contains itself`, outer);
      const text = replaceIn(outer, [tokens[inner] as MacroToken], budget);
      if (text.text.length > TOKEN_CHARS_EACH_MAX) throw limitError(outer, budget);
      tokens[index] = { ...text, name: outer.name };
    }
  }
  return tokens;
}

export class MacroTokenReplacer {
  /** The first characters of all token names, used to skip text that cannot contain a token. */
  private readonly firstChars: string[];

  constructor(
    private readonly tokens: readonly MacroToken[],
    private readonly budget: MacroExpansionBudget,
  ) {
    this.firstChars = [...new Set(tokens.map(({ name }) => name[0] ?? ''))];
  }

  /** Substitutes tokens in XML nodes. Returns the same array if nothing changed. */
  nodes(nodes: readonly (XmlElement | XmlText)[]): readonly (XmlElement | XmlText)[] {
    if (this.tokens.length === 0) return nodes;
    let changed: (XmlElement | XmlText)[] | undefined;
    for (let index = 0; index < nodes.length; index++) {
      const node = nodes[index] as XmlElement | XmlText;
      const replaced = isElement(node) ? this.element(node) : this.text(node);
      if (replaced === node) continue;
      changed ??= [...nodes];
      changed[index] = replaced;
    }
    return changed ?? nodes;
  }

  element(given: XmlElement): XmlElement {
    if (this.tokens.length === 0) return given;
    if (--this.budget.steps < 0) throw limitError(given, this.budget);
    const attributes = this.attributes(given);
    const children = this.nodes(given.children);
    if (attributes === given.attributes && children === given.children) return given;
    return { ...given, attributes, children };
  }

  private text(given: XmlText): XmlText {
    return this.mayContainToken(given.text) ? replaceIn(given, this.tokens, this.budget) : given;
  }

  private attributes(given: XmlElement): Readonly<Record<string, string>> {
    let changed: Record<string, string> | undefined;
    for (const key in given.attributes) {
      const value = given.attributes[key] as string;
      if (!this.mayContainToken(value) && !this.mayContainToken(key)) continue;
      changed ??= { ...given.attributes };
      const newKey = this.plain(key, given);
      if (newKey !== key) delete changed[key];
      if (newKey === '__proto__') throw invalidWrapperError('an attribute may not be called __proto__', given);
      changed[newKey] = this.plain(value, given);
    }
    return changed ?? given.attributes;
  }

  private plain(text: string, { file, line }: WrapperSourcePosition): string {
    return replaceIn({ text, file, line }, this.tokens, this.budget).text;
  }

  private mayContainToken(text: string): boolean {
    for (const beginning of this.firstChars) if (text.includes(beginning)) return true;
    return false;
  }
}

function replaceIn(given: XmlText, tokens: readonly MacroToken[], budget: MacroExpansionBudget): XmlText {
  let current = given;
  for (const token of tokens) {
    if (token.name === '' || !current.text.includes(token.name)) continue;
    current = replaceOne(current, token, budget);
  }
  return current;
}

function replaceOne(given: XmlText, token: MacroToken, budget: MacroExpansionBudget): XmlText {
  const parts = given.text.split(token.name);
  const length = given.text.length + (parts.length - 1) * (token.text.length - token.name.length);
  budget.chars -= length;
  if (budget.chars < 0) throw limitError(given, budget);
  const text = parts.join(token.text);
  const { file, line } = given;
  if (!given.lines && !token.text.includes('\n')) return { text, file, line };
  return { text, file, line, lines: mappedLines(given, token, parts) };
}

/** Returns the source location of each line of the text after a token is substituted. */
function mappedLines(given: XmlText, token: MacroToken, parts: readonly string[]): WrapperSourcePosition[] {
  const inside = (text: XmlText, count: number): WrapperSourcePosition =>
    text.lines?.[count] ?? { file: text.file, line: text.line + count };
  const lines: WrapperSourcePosition[] = [inside(given, 0)];
  const tokenLines = token.text.split('\n').length - 1;
  let at = 0;
  for (const [index, part] of parts.entries()) {
    const count = part.split('\n').length - 1;
    for (let i = 1; i <= count; i++) lines.push(inside(given, at + i));
    at += count;
    if (index === parts.length - 1) break;
    for (let i = 1; i <= tokenLines; i++) lines.push(inside(token, i));
  }
  return lines;
}

function limitError({ file, line }: WrapperSourcePosition, { chars, steps }: MacroExpansionBudget) {
  const excess = chars < 0 ? `more than ${MACRO_TOKEN_EXPANSION_CHARS_MAX} characters` : 'a token that is too long';
  const what = steps < 0 ? 'too many elements with tokens in them' : excess;
  return toolErrors('growth', { file, line, what });
}
