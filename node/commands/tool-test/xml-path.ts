/**
 * Parses XML outputs and finds elements by Python ElementTree paths (`./a/b`, `.//b`, `*`, `..`, `[@x]`,
 * `[@x='1']`, `[b]`, `[b='text']`, `[.='text']`, `[2]`, `[last()]`, `{namespace}b`).
 */

import { escapeXml } from '../../../protocol/runtime/text/text.js';
import { childElements, isElement, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import { readXml, XmlParseError } from '../../toolbox/wrapper/xml-reader.js';

export class XmlAssertionError extends Error {}

export interface XmlElementUnderTest {
  /** The element's name, as `{namespace}name` if it has a namespace. */
  tag: string;
  attributes: Readonly<Record<string, string>>;
  /** The text before the first child element, as in ElementTree. */
  text: string;
  children: XmlElementUnderTest[];
  parent: XmlElementUnderTest | undefined;
  source: XmlElement;
}

/** Parses a tool's XML output. Any DOCTYPE is dropped, so external entities are never read. */
export function parseXmlDatasetUnderTest(text: string): XmlElementUnderTest {
  try {
    const root = readXml(withoutDoctype(text.replace(/^\ufeff/, '')), 'output');
    return build(root, undefined, new Map());
  } catch (error) {
    if (!(error instanceof XmlParseError)) throw error;
    throw new XmlAssertionError(`the output is not valid XML: ${error.reason} (line ${error.line})`);
  }
}

/** The element itself as text, for assertions inside `xml_element`. */
export function serializeXmlElementUnderTest(node: XmlElementUnderTest): string {
  const { source } = node;
  const attributes = Object.entries(source.attributes).map(([name, value]) => ` ${name}="${escapeXml(value)}"`);
  const inner = source.children.map((child, index) => {
    if (!isElement(child)) return escapeXml(child.text);
    const at = source.children.slice(0, index).filter(isElement).length;
    return serializeXmlElementUnderTest(node.children[at] as XmlElementUnderTest);
  });
  return `<${source.name}${attributes.join('')}>${inner.join('')}</${source.name}>`;
}

export function findXmlElements(root: XmlElementUnderTest, path: string): XmlElementUnderTest[] {
  let current: XmlElementUnderTest[] = [root];
  // Treat an absolute path as relative to the root element, as ElementTree does.
  const steps = splitSteps(path.replace(/^\/(?!\/)/, ''));
  for (const step of steps) {
    if (step === '' || step === '.') continue;
    if (step === '//') {
      current = unique(current.flatMap((node) => [node, ...descendants(node)]));
      continue;
    }
    if (step === '..') {
      current = unique(current.flatMap(({ parent }) => parent ?? []));
      continue;
    }
    const found = /^((?:\{[^}]*\})?[^[\]]+)((?:\[[^\]]*\])*)$/.exec(step);
    if (!found) throw new XmlAssertionError(`the path "${path}" has invalid syntax at "${step}"`);
    const [, name = '', predicates = ''] = found;
    const tests = [...predicates.matchAll(/\[([^\]]*)\]/g)].map(([, inner = '']) => inner.trim());
    current = unique(
      current.flatMap((node) => {
        let matching = node.children.filter((child) => sameTag(child.tag, name));
        for (const test of tests) matching = filtered(matching, test, path);
        return matching;
      }),
    );
  }
  return current;
}

function splitSteps(path: string): string[] {
  const steps: string[] = [];
  let step = '';
  let depth = 0;
  let quote = '';
  for (let i = 0; i < path.length; i++) {
    const char = path[i] as string;
    if (quote !== '') {
      if (char === quote) quote = '';
    } else if (depth > 0 && (char === "'" || char === '"')) quote = char;
    else if (char === '[' || char === '{') depth += 1;
    else if (char === ']' || char === '}') depth -= 1;
    else if (char === '/' && depth === 0) {
      steps.push(step);
      step = '';
      if (path[i + 1] === '/') {
        steps.push('//');
        i += 1;
      }
      continue;
    }
    step += char;
  }
  return [...steps, step];
}

function filtered(nodes: XmlElementUnderTest[], test: string, path: string): XmlElementUnderTest[] {
  if (/^\d+$/.test(test)) return nodes.slice(Number(test) - 1, Number(test));
  const last = /^last\(\)(?:\s*-\s*(\d+))?$/.exec(test);
  if (last) return nodes.slice(nodes.length - 1 - Number(last[1] ?? 0)).slice(0, 1);
  const found = /^(@?)([^=!\s]+)\s*(?:(!?=)\s*(?:'([^']*)'|"([^"]*)"))?$/.exec(test);
  if (!found) throw new XmlAssertionError(`the path "${path}" has invalid syntax at "[${test}]"`);
  const [, at, name = '', operator, single, double] = found;
  const wanted = single ?? double;
  return nodes.filter((node) => {
    const values = at ? valuesOf(node.attributes[name]) : name === '.' ? [innerText(node)] : texts(node, name);
    if (operator === undefined) return values.length > 0;
    return operator === '=' ? values.includes(wanted as string) : values.some((value) => value !== wanted);
  });
}

function valuesOf(value: string | undefined): string[] {
  return value === undefined ? [] : [value];
}

function texts(node: XmlElementUnderTest, name: string): string[] {
  return node.children.filter((child) => sameTag(child.tag, name)).map(innerText);
}

function innerText(node: XmlElementUnderTest): string {
  let text = '';
  let index = 0;
  for (const child of node.source.children) {
    text += isElement(child) ? innerText(node.children[index++] as XmlElementUnderTest) : child.text;
  }
  return text;
}

function sameTag(tag: string, name: string): boolean {
  if (name === '*' || name === tag) return true;
  return name.startsWith('{*}') && tag.replace(/^\{[^}]*\}/, '') === name.slice(3);
}

function descendants(node: XmlElementUnderTest): XmlElementUnderTest[] {
  return node.children.flatMap((child) => [child, ...descendants(child)]);
}

function unique(nodes: XmlElementUnderTest[]): XmlElementUnderTest[] {
  return [...new Set(nodes)];
}

function build(
  source: XmlElement,
  parent: XmlElementUnderTest | undefined,
  outer: ReadonlyMap<string, string>,
): XmlElementUnderTest {
  const spaces = new Map(outer);
  const attributes: Record<string, string> = {};
  for (const [name, value] of Object.entries(source.attributes)) {
    if (name === 'xmlns') spaces.set('', value);
    else if (name.startsWith('xmlns:')) spaces.set(name.slice(6), value);
    else attributes[name] = value;
  }
  const qualified = (name: string, bare: boolean) => {
    const colon = name.indexOf(':');
    const space = spaces.get(colon < 0 ? '' : name.slice(0, colon));
    if (space === undefined || space === '' || (colon < 0 && !bare)) return name;
    return `{${space}}${name.slice(colon + 1)}`;
  };
  const first = source.children[0];
  const node: XmlElementUnderTest = {
    tag: qualified(source.name, true),
    attributes: Object.fromEntries(Object.entries(attributes).map(([name, value]) => [qualified(name, false), value])),
    text: first !== undefined && !isElement(first) ? first.text : '',
    children: [],
    parent,
    source,
  };
  node.children = childElements(source).map((child) => build(child, node, spaces));
  return node;
}

function withoutDoctype(text: string): string {
  const found = /^(?:\s*<\?[\s\S]*?\?>|\s*<!--[\s\S]*?-->)*\s*<!DOCTYPE/i.exec(text);
  if (!found) return text;
  const start = found[0].length;
  let depth = 0;
  for (let i = start; i < text.length; i++) {
    if (text[i] === '[') depth += 1;
    else if (text[i] === ']') depth -= 1;
    else if (text[i] === '>' && depth <= 0) {
      return text.slice(0, start - '<!DOCTYPE'.length) + text.slice(i + 1);
    }
  }
  return text;
}
