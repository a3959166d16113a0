/**
 * A lightweight XML tree in which every node has its file and line, so that errors can be located after macro
 * expansion.
 */
import { invalidWrapperError, type WrapperSourcePosition } from '../errors.js';
import { decodeWrapperXmlBytes, TOOL_WRAPPER_FILE_BYTES_MAX } from './xml-bytes.js';
import { readXml, XmlParseError } from './xml-reader.js';

export { TOOL_WRAPPER_FILE_BYTES_MAX } from './xml-bytes.js';

export interface XmlText extends WrapperSourcePosition {
  text: string;
  /** The source location of each line. Set after multi-line tokens have been substituted. */
  lines?: readonly WrapperSourcePosition[];
}

export interface XmlElement extends WrapperSourcePosition {
  name: string;
  column?: number;
  attributes: Readonly<Record<string, string>>;
  children: readonly (XmlElement | XmlText)[];
}

export function isElement(node: XmlElement | XmlText): node is XmlElement {
  return 'name' in node;
}

/**
 * Parses an XML file and returns its root element.
 * @throws `toolbox/wrapper`
 */
export function parseXml(source: string | Uint8Array, file: string): XmlElement {
  const text = typeof source === 'string' ? source : decodeWrapperXmlBytes(source, file);
  if (text.length > TOOL_WRAPPER_FILE_BYTES_MAX) {
    throw invalidWrapperError(`it is larger than ${TOOL_WRAPPER_FILE_BYTES_MAX} bytes`, { file, line: 1 });
  }
  try {
    return readXml(text, file);
  } catch (error) {
    if (!(error instanceof XmlParseError)) throw error;
    const { line, column, reason } = error;
    throw invalidWrapperError(`it is not well-formed XML: ${reason}`, { file, line, column });
  }
}

export function childElements(parent: XmlElement | undefined, name?: string): XmlElement[] {
  const found: XmlElement[] = [];
  for (const child of parent?.children ?? []) {
    if (isElement(child) && (name === undefined || child.name === name)) found.push(child);
  }
  return found;
}

export function childElement(parent: XmlElement | undefined, name: string): XmlElement | undefined {
  for (const child of parent?.children ?? []) if (isElement(child) && child.name === name) return child;
  return undefined;
}

/** Returns the concatenated text and CDATA directly inside an element. */
export function elementText(parent: XmlElement | undefined): string {
  let text = '';
  for (const child of parent?.children ?? []) if (!isElement(child)) text += child.text;
  return text;
}

/** Returns an element's text and the location where that text starts. */
export function getTextWithLocation(parent: XmlElement): { text: string; place: WrapperSourcePosition } {
  const first = parent.children.find((child): child is XmlText => !isElement(child));
  return { text: elementText(parent), place: { file: first?.file ?? parent.file, line: first?.line ?? parent.line } };
}

/** Returns the source location of a zero-based line of an element's text, accounting for tokens and comments. */
export function getTextLineLocation(parent: XmlElement, index: number): WrapperSourcePosition {
  let left = index;
  let last: WrapperSourcePosition = parent;
  for (const child of parent.children) {
    if (isElement(child)) continue;
    const count = child.text.split('\n').length - 1;
    if (left <= count) return child.lines?.[left] ?? { file: child.file, line: child.line + left };
    left -= count;
    last = child;
  }
  return { file: last.file, line: last.line + Math.max(0, left) };
}

/** Parses a boolean attribute as Galaxy does. */
export function parseXmlBoolean(value: string | undefined, otherwise: boolean): boolean {
  if (value === undefined) return otherwise;
  return ['true', 'yes', 'on', '1'].includes(value.trim().toLowerCase());
}
