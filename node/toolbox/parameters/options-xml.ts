/** Parses a parameter's options from the wrapper: static `<option>` lists, option trees and dynamic `<options>`. */
import type { RemoteFileRequest } from '../../remote/download.js';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import type { DrillDownOptionNode, ToolSelectOption } from '../tool.js';
import { parseColumnIndexes } from '../wrapper/columns.js';
import { compileAttributeTemplate } from '../wrapper/source-template.js';
import { childElement, childElements, elementText, parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { isObject, tryParseToolParameterJson } from './data-reference.js';
import { type DynamicOptionFilter, parseOptionFilter } from './option-filters.js';

export interface SelectOptionsUrlSource {
  kind: 'url';
  remote: RemoteFileRequest;
  /** JavaScript that turns the response into rows of a label and a value. */
  postprocess: string;
  /** The fetched rows. remote-choices.ts sets them in advance, because form building and validation are synchronous. */
  loaded?: { rows: string[][]; missing?: string };
}

/** A parsed `<options>` element: the source and filters of options that are computed at run time. */
export interface DynamicSelectOptionsSpec {
  source:
    | { kind: 'table'; table: string }
    /** A file in `tool-data`, as used before Galaxy had data tables. */
    | { kind: 'file'; file: string }
    | { kind: 'dataset'; reference: string }
    | SelectOptionsUrlSource
    | { kind: 'filters' };
  /** Column indexes from `<column>` elements, in addition to the data table's own columns. */
  columns: ReadonlyMap<string, number>;
  separator: string;
  /** If set, only source lines with this prefix are used. */
  startsWith: string | undefined;
  /** The metadata file that has the options, in place of the dataset itself. */
  metadataFile?: string | undefined;
  filters: DynamicOptionFilter[];
  /** Values added by `add_value` filters, which do not appear in the source. */
  addedValues?: string[];
  /** Whether a filter splits one field into several options. */
  splitsValues?: boolean;
  /** The parameters that the options depend on. The form is rebuilt when one of them changes. */
  depends: string[];
  /** For data parameters: the dataset attribute that must match one of the option values. */
  datasetAttribute: string | undefined;
}

const TREE_DEPTH_MAX = 20;
const TREE_OPTIONS_MAX = 10_000;

/** As in Galaxy, an option that repeats a value replaces the earlier one in place. */
export function parseStaticOptions(child: XmlElement): ToolSelectOption[] {
  const options = childElements(child, 'option').map((option) => {
    const label = elementText(option).trim();
    const value = option.attributes.value ?? label;
    return { value, label: label || value, selected: parseXmlBoolean(option.attributes.selected, false) };
  });
  return [...new Map(options.map((option) => [option.value, option])).values()];
}

/** Parses the nested `<option>` elements of a drill_down parameter. */
export function parseOptionTree(child: XmlElement): DrillDownOptionNode[] {
  const parent = childElement(child, 'options');
  const source = parent && Object.keys(parent.attributes).find((name) => name.startsWith('from_'));
  if (source)
    throw unsupportedFeatureError(`<options ${source}="${parent.attributes[source]}"> in a drill_down`, parent);
  let count = 0;
  const read = (at: XmlElement, depth: number): DrillDownOptionNode[] => {
    if (depth > TREE_DEPTH_MAX) throw invalidWrapperError(`choices are nested more than ${TREE_DEPTH_MAX} deep`, at);
    return childElements(at, 'option').map((option) => {
      if (++count > TREE_OPTIONS_MAX)
        throw invalidWrapperError(`there are more than ${TREE_OPTIONS_MAX} choices`, option);
      const { value, name } = option.attributes;
      if (value === undefined) throw invalidWrapperError('an <option> of a drill_down needs a value', option);
      return {
        value,
        label: name ?? value,
        selected: parseXmlBoolean(option.attributes.selected, false),
        children: read(option, depth + 1),
      };
    });
  };
  return parent ? read(parent, 0) : [];
}

/** Parses a dynamic `<options>` element. Returns undefined if it only contains static `<option>` elements. */
export function parseDynamicOptions(given: XmlElement): DynamicSelectOptionsSpec | undefined {
  const { attributes } = given;
  for (const refused of ['from_parameter', 'transform_lines']) {
    if (attributes[refused] !== undefined)
      throw unsupportedFeatureError(`<options ${refused}="${attributes[refused]}">`, given);
  }
  const unknown = Object.keys(attributes).find((name) => name.startsWith('from_') && !KNOWN_SOURCES.has(name));
  if (unknown) throw unsupportedFeatureError(`<options ${unknown}="${attributes[unknown]}">`, given);
  const { from_data_table: table, from_dataset: dataset } = attributes;
  const file = attributes.from_file?.trim();
  const filters = childElements(given, 'filter').map(parseOptionFilter);
  const url = urlSourceOf(given);
  if (!url && !table && !file && !dataset && filters.length === 0) return undefined;
  for (const child of childElements(given)) {
    if (!ALLOWED_CHILDREN.has(child.name)) throw unsupportedFeatureError(`<${child.name}> in <options>`, child);
  }
  const startsWith = attributes.startswith;
  const written = childElements(given, 'filter').map((filter) => filter.attributes);
  return {
    source: url ?? sourceOf(table, file, dataset),
    columns: parseColumnIndexes(given),
    separator: separatorOf(attributes.separator),
    startsWith,
    metadataFile: attributes.meta_file_key,
    filters,
    addedValues: written.flatMap(({ type, value }) => (type === 'add_value' ? (value ?? []) : [])),
    splitsValues: written.some(({ type }) => type?.endsWith('_splitter')),
    depends: [
      ...new Set([...(dataset ? [dataset] : []), ...filters.flatMap(({ depends }) => (depends ? [depends] : []))]),
    ],
    datasetAttribute: attributes.options_filter_attribute,
  };
}

function urlSourceOf(given: XmlElement): SelectOptionsUrlSource | undefined {
  const { from_url: url, request_method: method } = given.attributes;
  if (url === undefined) return undefined;
  const text = (name: string) => elementText(childElement(given, name)).trim();
  const written = tryParseToolParameterJson(renderForVisitor(text('request_headers'), given) || '{}');
  if (!isObject(written)) throw invalidWrapperError('<request_headers> must contain a JSON object', given);
  const headers = Object.fromEntries(
    Object.entries(written).map(([name, value]) => [name.toLowerCase(), String(value)]),
  );
  const post = {
    headers: { 'content-type': 'application/json', ...headers },
    form: renderForVisitor(text('request_body'), given),
  };
  return {
    kind: 'url',
    remote: { url: renderForVisitor(url, given), ...(method === 'POST' ? post : { headers }) },
    postprocess: text('postprocess_expression'),
  };
}

/**
 * Renders a part of the request for options as Galaxy does for a visitor, because the options are fetched once for all
 * users.
 * @throws `toolbox/unsupported` if the template needs a user
 */
function renderForVisitor(text: string, given: XmlElement): string {
  if (!/\$\{?__user/.test(text)) return text;
  try {
    return compileAttributeTemplate(text, given, { check: false, python: 3 }).render(new Map([['__user__', null]]));
  } catch {
    throw unsupportedFeatureError('<options from_url> that depends on the user', given);
  }
}

function sourceOf(table?: string, file?: string, dataset?: string): DynamicSelectOptionsSpec['source'] {
  if (table) return { kind: 'table', table };
  if (dataset) return { kind: 'dataset', reference: dataset };
  return file ? { kind: 'file', file } : { kind: 'filters' };
}

const KNOWN_SOURCES = new Set(['from_data_table', 'from_dataset', 'from_file', 'from_url']);
const ALLOWED_CHILDREN = new Set([
  'column',
  'filter',
  'validator',
  'option',
  'request_headers',
  'request_body',
  'postprocess_expression',
]);

/** Parses the `separator` attribute. The default, and the two-character escape `\t`, both mean a tab. */
function separatorOf(written: string | undefined): string {
  if (written === undefined || written === '') return '\t';
  return written === '\\t' ? '\t' : written;
}
