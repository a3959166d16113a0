/**
 * Parses a visualisation plugin's XML file: its name, the data that it can show, and its settings forms. The forms are
 * converted to JSON and passed to Galaxy's client and the plugin otherwise unchanged.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { childElements, isElement, parseXml, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';

export interface VisualizationDataSourceCondition {
  attr: string;
  type: string;
  result: string;
}

export interface VisualizationPlugin {
  /** The plugin's identifier, as used in its package and in URLs. */
  name: string;
  /** The plugin's display name. */
  title: string;
  description: string;
  embeddable: boolean;
  hidden: boolean;
  help: string | null;
  tags: string[];
  dataSources: { modelClass: string; tests: VisualizationDataSourceCondition[] }[];
  params: Record<string, { type: string; required: boolean; default?: string | null }>;
  /** Paths of the plugin's script and stylesheet, relative to its folder. */
  entry: { src?: string; css?: string };
  specs: JsonObject | null;
  settings: JsonValue[] | null;
  tracks: JsonValue[] | null;
  tests: JsonValue[] | null;
}

/**
 * Parses a plugin's XML; undefined if the plugin is disabled. `unsupported` lists datatypes that it declares but cannot
 * show.
 * @throws `toolbox/wrapper` if the XML is invalid
 */
export function parsePluginXml(
  name: string,
  source: string,
  file: string,
  unsupported: readonly string[] = [],
): VisualizationPlugin | undefined {
  // Strip the DOCTYPE that some plugins declare; it is not used.
  const root = parseXml(source.replace(/<!DOCTYPE[^[>]*>/, ''), file);
  if (root.attributes.disabled !== undefined) return undefined;
  const part = (wanted: string) => childElements(root, wanted)[0];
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
    tags: childElements(part('tags'), 'tag').map(textOf),
    dataSources: childElements(part('data_sources'), 'data_source').map((one) => ({
      modelClass: textOf(childElements(one, 'model_class')[0]),
      tests: childElements(one, 'test').flatMap((test) => {
        const result = textOf(test);
        return result === '' || unsupported.includes(result)
          ? []
          : [{ attr: test.attributes.test_attr ?? '', type: test.attributes.type ?? 'eq', result }];
      }),
    })),
    params: Object.fromEntries(childElements(part('params'), 'param').map((param) => [textOf(param), paramOf(param)])),
    entry: { ...(src === undefined ? {} : { src }), ...(css === undefined ? {} : { css }) },
    specs: specs === undefined ? null : objectOf(specs),
    settings: list('settings'),
    tracks: list('tracks'),
    tests: list('tests'),
  };
}

/** Whether the plugin can show a history dataset of this datatype. */
export function canPluginShowDatatype(plugin: VisualizationPlugin, extension: string): boolean {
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

function paramOf({ attributes }: XmlElement): VisualizationPlugin['params'][string] {
  const type = attributes.type ?? 'str';
  return attributes.required === 'true'
    ? { type, required: true }
    : { type, required: false, default: attributes.default ?? null };
}

/** Converts an element's children to a JSON array. A child whose own children share its name becomes a nested array. */
function listOf(element: XmlElement): JsonValue[] {
  return childElements(element).flatMap((child): JsonValue[] => {
    if (childElements(child).length > 0) return [jsonOf(child)];
    const text = textOf(child);
    return text === '' ? [] : [text];
  });
}

/** Converts an element's attributes and children to a JSON object. For duplicate names, the last one wins. */
function objectOf(element: XmlElement): JsonObject {
  const result: JsonObject = { ...element.attributes };
  for (const child of childElements(element)) {
    if (childElements(child).length > 0) result[child.name] = jsonOf(child);
    else if (Object.keys(child.attributes).length > 0) result[child.name] = { ...child.attributes };
    else result[child.name] = rawText(child) || null;
  }
  return result;
}

function jsonOf(element: XmlElement): JsonValue {
  return childElements(element)[0]?.name === element.name ? listOf(element) : objectOf(element);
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
