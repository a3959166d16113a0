/**
 * Expands `<expand macro="x">` elements by Galaxy's rules:
 * - `<yield name="a"/>` is replaced by the content of `<token name="a">` in the `<expand>`, in token order. Remaining
 *   yields are replaced by the rest of the `<expand>`.
 * - Parameters (`tokens="x"` is required, `token_x="…"` has a default) are substituted next, also in yielded content.
 *   `token_quote` sets their delimiter.
 * - Nested `<expand>` elements are expanded last. Recursive macros are rejected.
 * - Imported definitions come first, and a later definition of the same name wins.
 * Expansion builds new trees that retain source locations. It is a separate pass before parsing, because a yield can
 * appear anywhere, even in a token.
 */
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';
import { invalidWrapperError, toolErrors } from '../errors.js';
import {
  expandNestedTokens,
  MACRO_TOKEN_EXPANSION_CHARS_MAX,
  type MacroExpansionBudget,
  type MacroToken,
  MacroTokenReplacer,
} from './tokens.js';
import {
  childElements,
  elementText,
  getTextLineLocation,
  isElement,
  type XmlElement,
  type XmlText,
} from './wrapper-xml.js';

const ELEMENTS_MAX = 100_000;
/** Maximum number of elements visited during token substitution. */
const STEPS_MAX = 2_000_000;
const DEPTH_MAX = 200;

type Nodes = readonly (XmlElement | XmlText)[];

export interface MacroDefinitions {
  macros: Map<string, XmlElement>;
  tokens: Map<string, MacroToken>;
  /** The texts of the `<template>` macros by name, which Cheetah templates can include. */
  templates: Map<string, string>;
}

export interface MacroExpandedToolXml {
  root: XmlElement;
  templates: ReadonlyMap<string, string>;
  /** The text of the file that a `<code>` names; undefined if it cannot be read. */
  codeText?: (code: XmlElement) => string | undefined;
}

/** Resolves an `<import>` to the `<macros>` element of the imported file. Throws if the file is unavailable. */
export type MacroImportResolver = (importing: XmlElement) => XmlElement;

/** Returns the wrapper's XML tree with all macros and tokens expanded. */
export function expandMacros(root: XmlElement, imported: MacroImportResolver): MacroExpandedToolXml {
  const definitions: MacroDefinitions = { macros: new Map(), tokens: new Map(), templates: new Map() };
  const own = childElements(root, 'macros');
  for (const macros of own) collectMacroDefinitions(macros, definitions, imported, [root.file]);
  const budget: MacroExpansionBudget = {
    elements: ELEMENTS_MAX,
    steps: STEPS_MAX,
    chars: MACRO_TOKEN_EXPANSION_CHARS_MAX,
  };
  const expander = new Expander(definitions.macros, budget);
  const rest = root.children.filter((child) => !isElement(child) || child.name !== 'macros');
  const replacer = new MacroTokenReplacer(expandNestedTokens([...definitions.tokens.values()], budget), budget);
  const expanded = replacer.element({ ...root, children: expander.children(rest, []) });
  const templates = new Map<string, string>();
  for (const [name, text] of definitions.templates) {
    const [replaced] = replacer.nodes([{ text, file: root.file, line: root.line }]) as XmlText[];
    templates.set(name, replaced?.text ?? text);
  }
  return { root: expanded, templates };
}

/** Adds the definitions in `<macros>` to `definitions`, imports first. Other elements are ignored, as in Galaxy. */
export function collectMacroDefinitions(
  macros: XmlElement,
  definitions: MacroDefinitions,
  imported: MacroImportResolver,
  stack: string[],
): void {
  for (const importing of childElements(macros, 'import')) {
    const found = imported(importing);
    if (stack.includes(found.file)) {
      throw toolErrors('import', {
        file: importing.file,
        line: importing.line,
        name: elementText(importing).trim(),
        reason: 'it imports itself',
      });
    }
    collectMacroDefinitions(found, definitions, imported, [...stack, found.file]);
  }
  // Galaxy reads <macro> first, then the short forms.
  const all = childElements(macros);
  for (const child of all) if (child.name === 'macro') defineOne(child, child.attributes.type ?? 'xml', definitions);
  for (const type of ['template', 'xml', 'token']) {
    for (const child of all) if (child.name === type) defineOne(child, type, definitions);
  }
}

function defineOne(child: XmlElement, type: string, definitions: MacroDefinitions): void {
  const { name } = child.attributes;
  // An unnamed definition cannot be referenced, so skip it.
  if (name === undefined || name === '') return;
  if (type === 'xml') definitions.macros.set(name, child);
  else if (type === 'token') definitions.tokens.set(name, tokenOf(child, name));
  else if (type === 'template') definitions.templates.set(name, elementText(child));
  else throw invalidWrapperError(`unknown macro type "${type}"; expected xml, token or template`, child);
}

function tokenOf(child: XmlElement, name: string): MacroToken {
  const text = elementText(child);
  const lines = text.split('\n').map((_, index) => getTextLineLocation(child, index));
  return { name, text, file: child.file, line: lines[0]?.line ?? child.line, ...(lines.length > 1 ? { lines } : {}) };
}

class Expander {
  constructor(
    private readonly macros: ReadonlyMap<string, XmlElement>,
    private readonly budget: MacroExpansionBudget,
  ) {}

  /** Expands the macros in a list of nodes. `active` is the stack of macros being expanded, outermost first. */
  children(nodes: Nodes, active: readonly string[], depth = 0): Nodes {
    const result: (XmlElement | XmlText)[] = [];
    for (const node of nodes) {
      if (!isElement(node)) {
        result.push(node);
        continue;
      }
      if (--this.budget.elements < 0) this.throwLimitError(node, `more than ${ELEMENTS_MAX} elements`);
      if (depth > DEPTH_MAX) this.throwLimitError(node, `elements that are nested more than ${DEPTH_MAX} deep`);
      if (node.name === 'expand') result.push(...this.expand(node, active, depth));
      else if (node.children.length === 0) result.push(node);
      else result.push({ ...node, children: this.children(node.children, active, depth + 1) });
    }
    return result;
  }

  private expand(node: XmlElement, active: readonly string[], depth: number): Nodes {
    const name = node.attributes.macro;
    if (name === undefined) throw invalidWrapperError('an <expand> has no macro attribute', node);
    if (active.includes(name)) {
      throw toolErrors('recursion', { file: node.file, line: node.line, chain: [...active, name].join(' → ') });
    }
    const macro = this.macros.get(name);
    if (!macro) throw invalidWrapperError(`there is no macro "${name}"${suggestName(name, this.macros.keys())}`, node);
    const body = this.fillYields(macro.children, node);
    const parameters = parametersOf(macro, node);
    const replaced = parameters.length === 0 ? body : new MacroTokenReplacer(parameters, this.budget).nodes(body);
    return this.children(replaced, [...active, name], depth + 1);
  }

  /** Returns the macro's body with each `<yield>` replaced by content from the `<expand>`. */
  private fillYields(macro: Nodes, expand: XmlElement): Nodes {
    let body = macro;
    const isToken = (child: XmlElement | XmlText) => isElement(child) && child.name === 'token';
    for (const token of expand.children) {
      if (!isElement(token) || token.name !== 'token') continue;
      const { name } = token.attributes;
      if (name === undefined) throw invalidWrapperError('a <token> in an <expand> has no name', token);
      body = this.replaceYields(body, token.children, (at) => at.attributes.name === name);
    }
    return this.replaceYields(
      body,
      expand.children.filter((child) => !isToken(child)),
      () => true,
    );
  }

  private replaceYields(nodes: Nodes, content: Nodes, matches: (at: XmlElement) => boolean): Nodes {
    if (!nodes.some(isElement)) return nodes;
    const result: (XmlElement | XmlText)[] = [];
    let changed = false;
    for (const node of nodes) {
      if (!isElement(node)) result.push(node);
      else if (node.name === 'yield' && matches(node)) {
        this.budget.elements -= content.length;
        if (this.budget.elements < 0) this.throwLimitError(node, `more than ${ELEMENTS_MAX} elements`);
        result.push(...content);
        changed = true;
      } else {
        const children = this.replaceYields(node.children, content, matches);
        result.push(children === node.children ? node : { ...node, children });
        changed ||= children !== node.children;
      }
    }
    return changed ? result : nodes;
  }

  private throwLimitError({ file, line }: XmlElement, what: string): never {
    throw toolErrors('growth', { file, line, what });
  }
}

/** Returns a macro's parameters as tokens, with values from `<expand x="…">` or the macro's defaults. */
function parametersOf(macro: XmlElement, expand: XmlElement): MacroToken[] {
  const defaults = new Map<string, string | undefined>();
  let quote = '@';
  for (const [key, value] of Object.entries(macro.attributes)) {
    if (key === 'token_quote') quote = value;
    else if (key === 'tokens') {
      for (const name of value.split(',')) if (name.trim() !== '') defaults.set(name.trim(), defaults.get(name.trim()));
    } else if (key.startsWith('token_')) defaults.set(key.slice('token_'.length), value);
  }
  return [...defaults].map(([name, fallback]) => {
    const text = Object.hasOwn(expand.attributes, name) ? expand.attributes[name] : fallback;
    if (text === undefined) {
      throw invalidWrapperError(
        `<expand macro="${expand.attributes.macro ?? ''}"> needs ${name}="…", a parameter of that macro`,
        expand,
      );
    }
    return { name: `${quote}${name.toUpperCase()}${quote}`, text, file: expand.file, line: expand.line };
  });
}

/** Returns a "did you mean" suffix if there is a similar name, otherwise ''. */
function suggestName(name: string, names: Iterable<string>): string {
  const near = findClosestName(name, names);
  return near === undefined ? '' : ` (did you mean "${near}"?)`;
}
