/**
 * The XML beside a visualisation, as Galaxy's client and the visualisation itself read it: what it is called, which data
 * it shows, and the forms of its settings. The forms are passed on as they stand, elements as JSON.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { elements, isElement, parseXml, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';

export interface DataTest {
  attr: string;
  type: string;
  result: string;
}

export interface Plugin {
  /** Its name in its package and in addresses. */
  name: string;
  /** What a person reads. */
  title: string;
  description: string;
  embeddable: boolean;
  hidden: boolean;
  help: string | null;
  tags: string[];
  dataSources: { modelClass: string; tests: DataTest[] }[];
  params: Record<string, { type: string; required: boolean; default?: string | null }>;
  /** Paths of its script and its style, from its own folder. */
  entry: { src?: string; css?: string };
  specs: JsonObject | null;
  settings: JsonValue[] | null;
  tracks: JsonValue[] | null;
  tests: JsonValue[] | null;
}

/**
 * Undefined when it is switched off. `notShown`: extensions that it names in vain. Errors: `toolbox/wrapper` for what is no
 * such XML.
 */
export function readPlugin(
  name: string,
  source: string,
  file: string,
  notShown: readonly string[] = [],
): Plugin | undefined {
  // The document type that some of them name is not read by anybody.
  const root = parseXml(source.replace(/<!DOCTYPE[^[>]*>/, ''), file);
  if (root.attributes.disabled !== undefined) return undefined;
  const part = (wanted: string) => elements(root, wanted)[0];
  const list = (wanted: string) => {
    const found = part(wanted);
    return found === undefined ? null : listOf(found);
  };
  const specs = part('specs');
  const { src, css } = part('entry_point')?.attributes ?? {};
  return {
    name,
    title: root.attributes.name ?? name,
    description: textOf(part('description')),
    embeddable: isTrue(root.attributes.embeddable),
    hidden: isTrue(root.attributes.hidden),
    help: textOf(part('help')) || null,
    tags: elements(part('tags'), 'tag').map(textOf),
    dataSources: elements(part('data_sources'), 'data_source').map((one) => ({
      modelClass: textOf(elements(one, 'model_class')[0]),
      tests: elements(one, 'test').flatMap((test) => {
        const result = textOf(test);
        return result === '' || notShown.includes(result)
          ? []
          : [{ attr: test.attributes.test_attr ?? '', type: test.attributes.type ?? 'eq', result }];
      }),
    })),
    params: Object.fromEntries(elements(part('params'), 'param').map((param) => [textOf(param), paramOf(param)])),
    entry: { ...(src === undefined ? {} : { src }), ...(css === undefined ? {} : { css }) },
    specs: specs === undefined ? null : objectOf(specs),
    settings: list('settings'),
    tracks: list('tracks'),
    tests: list('tests'),
  };
}

/** Whether it can show a dataset of a history with this extension. */
export function shows(plugin: Plugin, extension: string): boolean {
  return plugin.dataSources.some(
    ({ modelClass, tests }) =>
      modelClass === 'HistoryDatasetAssociation' &&
      (tests.length === 0 || tests.some(({ attr, type, result }) => attr === 'ext' && meets(type, result, extension))),
  );
}

function meets(type: string, result: string, extension: string): boolean {
  if (type === 'eq') return extension === result;
  return type === 'not_eq' && extension !== result;
}

function paramOf({ attributes }: XmlElement): Plugin['params'][string] {
  const type = attributes.type ?? 'str';
  return attributes.required === 'true'
    ? { type, required: true }
    : { type, required: false, default: attributes.default ?? null };
}

/** The children, one after the other. A child whose own children bear its name is a list again. */
function listOf(element: XmlElement): JsonValue[] {
  return elements(element).flatMap((child): JsonValue[] => {
    if (elements(child).length > 0) return [jsonOf(child)];
    const text = textOf(child);
    return text === '' ? [] : [text];
  });
}

/** Attributes and children by name; the last one of a name counts. */
function objectOf(element: XmlElement): JsonObject {
  const result: JsonObject = { ...element.attributes };
  for (const child of elements(element)) {
    if (elements(child).length > 0) result[child.name] = jsonOf(child);
    else if (Object.keys(child.attributes).length > 0) result[child.name] = { ...child.attributes };
    else result[child.name] = rawText(child) || null;
  }
  return result;
}

function jsonOf(element: XmlElement): JsonValue {
  return elements(element)[0]?.name === element.name ? listOf(element) : objectOf(element);
}

function textOf(element: XmlElement | undefined): string {
  return element === undefined ? '' : rawText(element).trim();
}

function rawText(element: XmlElement): string {
  return element.children.map((child) => (isElement(child) ? '' : child.text)).join('');
}

function isTrue(text: string | undefined): boolean {
  return text?.toLowerCase() === 'true';
}
