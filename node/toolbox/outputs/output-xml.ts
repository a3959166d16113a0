/** Parses a wrapper's `<outputs>`: datasets, collections and discovery rules. */

import { isAbsolute } from 'node:path';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { EvaluablePythonExpression } from '../cheetah/template.js';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import type { CompiledToolOutputDefinition } from '../loaded.js';
import type { ToolWrapperWarning } from '../problem.js';
import {
  compileAttributeTemplate,
  compileElementExpression,
  type ToolTemplateCompileOptions,
} from '../wrapper/source-template.js';
import { childElement, childElements, elementText, parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { parseDiscoverDatasets } from './discover-xml.js';
import { parseOutputActions } from './output-actions.js';

export interface ToolOutputXmlParseOptions extends ToolTemplateCompileOptions {
  trimFromWorkDir: boolean;
  /** Whether outputs may be plain values, which only expression tools allow. */
  takesValues?: boolean;
  /** Whether labels are not Cheetah, as in YAML tools. */
  hasPlainLabels?: boolean;
  /** The command of a wrapper whose profile finds `primary_…` files without `<discover_datasets>`. */
  oldCommand?: string | undefined;
  /** Collects warnings about invalid constructs that are ignored. */
  notes?: ToolWrapperWarning[];
}

const STRINGS_AND_COMMENTS = /'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|#.*/g;

/** Attributes that elements inherit from their output collection. */
interface InheritedAttributes {
  format?: string | undefined;
  formatSource?: string | undefined;
  metadataSource?: string | undefined;
}

const OUTPUTS_MAX = 1000;
const NAME_CHARS_MAX = 200;

export function parseOutputs(
  parent: XmlElement | undefined,
  options: ToolOutputXmlParseOptions,
): CompiledToolOutputDefinition[] {
  const parsed = childElements(parent).flatMap((child) => parseOutput(child, options) ?? []);
  // If two outputs share a name, the later one wins, as in Galaxy.
  const outputs = [...new Map(parsed.map((output) => [output.name, output])).values()];
  if (parent && outputs.length > OUTPUTS_MAX)
    throw invalidWrapperError(`the tool has more than ${OUTPUTS_MAX} outputs`, parent);
  return outputs;
}

/** Returns the name of the file in which the tool may describe its outputs, by default `galaxy.json`. */
export function getProvidedMetadataFileName(parent: XmlElement | undefined): string {
  const written = parent?.attributes.provided_metadata_file;
  if (parent === undefined || written === undefined) return 'galaxy.json';
  checkInside(written, 'provided_metadata_file', parent);
  return written;
}

/** Parses one child of `<outputs>`. Returns undefined for elements that Galaxy also ignores. */
function parseOutput(child: XmlElement, options: ToolOutputXmlParseOptions): CompiledToolOutputDefinition | undefined {
  const kind = child.name === 'output' ? (child.attributes.type ?? 'data').replace(/^bool$/, 'boolean') : child.name;
  if (options.takesValues && ['data', 'text', 'integer', 'float', 'boolean'].includes(kind)) {
    const output = { ...parseData(child, options, {}), from: child.attributes.from ?? outputName(child) };
    return kind === 'data' ? output : { ...output, format: 'expression.json', valueType: kind };
  }
  if (kind === 'data') return parseData(child, options, {});
  if (kind === 'collection') return parseCollection(child, options);
  if (child.name === 'output') throw unsupportedFeatureError(`<output type="${kind}">`, child);
  return undefined;
}

function parseData(
  child: XmlElement,
  options: ToolOutputXmlParseOptions,
  inherited: InheritedAttributes,
): CompiledToolOutputDefinition {
  const name = outputName(child);
  const settings = parseCommonSettings(child, options, inherited);
  // The names of such files contain the output's id, so only a command that reads it can write them.
  if (settings.discover.length === 0 && options.oldCommand?.includes(`${name}.id`))
    settings.discover = [parseDiscoverDatasets({ ...child, attributes: {} }, settings)];
  return { ...settings, name, kind: 'data', elements: [] };
}

function parseCollection(child: XmlElement, options: ToolOutputXmlParseOptions): CompiledToolOutputDefinition {
  const { type, type_source: typeSource, structured_like: structuredLike } = child.attributes;
  const name = outputName(child);
  const base = parseCommonSettings(child, options, {});
  const inherited = {
    format: child.attributes.format,
    formatSource: base.formatSource,
    metadataSource: base.metadataSource,
  };
  const members = childElements(child, 'data').map((one) => parseElement(one, options, inherited));
  if (new Set(members.map((one) => one.name)).size < members.length) {
    throw invalidWrapperError(`two elements of ${name} have the same name`, child);
  }
  if (type === undefined && typeSource === undefined && structuredLike === undefined) {
    throw invalidWrapperError(`the collection ${name} has neither type, type_source nor structured_like`, child);
  }
  if (
    type !== undefined &&
    !/^(?:list|paired|paired_or_unpaired|record)(?::(?:list|paired|paired_or_unpaired|record))*$/.test(type)
  ) {
    throw invalidWrapperError(`"${type}" is not a valid collection type`, child);
  }
  return {
    ...base,
    name,
    kind: 'collection',
    elements: members,
    ...(type === undefined ? {} : { collectionType: type }),
    ...(typeSource === undefined ? {} : { typeSource }),
    ...(structuredLike === undefined ? {} : { structuredLike }),
  };
}

/** Parses a static collection element. Its name need not be a Python identifier: `$pair['my.reads']` works. */
function parseElement(
  child: XmlElement,
  options: ToolOutputXmlParseOptions,
  inherited: InheritedAttributes,
): CompiledToolOutputDefinition {
  const { name } = child.attributes;
  if (!name || name.length > NAME_CHARS_MAX || name.includes('/')) {
    throw invalidWrapperError(`"${name ?? ''}" is not a valid element name`, child);
  }
  return { ...parseCommonSettings(child, options, inherited), name, kind: 'data', elements: [] };
}

/**
 * Validates and returns an output's name. It need not be a Python identifier, since `from_work_dir` needs no template.
 */
function outputName(child: XmlElement): string {
  const { name = '' } = child.attributes;
  const impossible = name === '' || name.length > NAME_CHARS_MAX || /[|/\\]/.test(name) || hasControlCharacters(name);
  if (impossible || name === '__proto__') throw invalidWrapperError(`"${name}" is not a valid output name`, child);
  return name;
}

/** Parses the settings shared by dataset and collection outputs. */
function parseCommonSettings(
  child: XmlElement,
  { trimFromWorkDir, notes, hasPlainLabels, ...rendering }: ToolOutputXmlParseOptions,
  inherited: InheritedAttributes,
): Omit<CompiledToolOutputDefinition, 'name' | 'kind' | 'elements'> {
  const { label, default_identifier_source: defaultIdentifierSource } = child.attributes;
  const formatSource = child.attributes.format_source ?? inherited.formatSource;
  const metadataSource = child.attributes.metadata_source ?? inherited.metadataSource;
  const written = child.attributes.from_work_dir;
  const fromWorkDir = trimFromWorkDir ? written?.trim() : written;
  if (fromWorkDir) checkInside(fromWorkDir, 'from_work_dir', child);
  const format = parseXmlBoolean(child.attributes.auto_format, false)
    ? '_sniff_'
    : (child.attributes.format ?? child.attributes.ext ?? inherited.format ?? 'data').trim();
  const filters = childElements(child, 'filter').filter((filter) => elementText(filter).trim() !== '');
  const changes = childElements(child, 'change_format').flatMap((change) => childElements(change, 'when'));
  const labelText = label ?? (childElement(child, 'label') ? elementText(childElement(child, 'label')) : undefined);
  const { discover, refusal } = parseDiscoveryRules(child, format, filters.length > 0);
  return {
    format,
    ...(refusal && { refusal }),
    ...(formatSource === undefined ? {} : { formatSource }),
    ...(metadataSource ? { metadataSource } : {}),
    ...(labelText === undefined ? {} : { label: labelText }),
    ...(fromWorkDir ? { fromWorkDir } : {}),
    ...(defaultIdentifierSource === undefined ? {} : { defaultIdentifierSource }),
    hidden: parseXmlBoolean(child.attributes.hidden, false),
    discover,
    precreateFolder: parseXmlBoolean(child.attributes.precreate_directory, false),
    inheritFormat: parseXmlBoolean(child.attributes.inherit_format, false),
    actions: childElements(child, 'actions').flatMap((one) => parseOutputActions(one, rendering)),
    labelTemplate:
      labelText === undefined || hasPlainLabels
        ? undefined
        : compileAttributeTemplate(labelText, { file: child.file, line: child.line }, rendering),
    filterExpressions: filters.flatMap((filter) => compileFilter(filter, rendering.check, notes) ?? []),
    formatChanges: changes.map((when) => {
      const change = { value: required(when, 'value'), format: required(when, 'format') };
      const { input_dataset: dataset, attribute = 'ext' } = when.attributes;
      if (dataset !== undefined) return { ...change, dataset, attribute };
      const input = required(when, 'input');
      const source = input.includes('$') ? input : `\${${input}}`;
      return { ...change, input: compileAttributeTemplate(source, { file: when.file, line: when.line }, rendering) };
    }),
  };
}

/**
 * Compiles an output filter. As in Galaxy, invalid Python is ignored and the output is created; unsupported Python
 * throws.
 */
function compileFilter(
  filter: XmlElement,
  check: boolean,
  notes: ToolWrapperWarning[] = [],
): EvaluablePythonExpression | undefined {
  let reason = 'a filter is Python, in which names have no $';
  try {
    if (!elementText(filter).replace(STRINGS_AND_COMMENTS, '').includes('$'))
      return compileElementExpression(filter, check);
  } catch (error) {
    if (!isDomainError(error) || error.code !== 'toolbox/template') throw error;
    reason = String(error.data.reason);
  }
  const message = `the output is always created, because its filter is not a valid expression: ${reason}`;
  notes.push({ file: filter.file, line: filter.line, message, mend: 'Correct or remove the filter.' });
  return undefined;
}

function checkInside(path: string, attribute: string, at: XmlElement): void {
  if (isAbsolute(path) || path.split('/').includes('..') || path.includes('\u0000')) {
    throw invalidWrapperError(`${attribute}="${path}" is outside the working folder`, at);
  }
}

function required(when: XmlElement, name: string): string {
  const value = when.attributes[name];
  if (value === undefined) throw invalidWrapperError(`a <when> in <change_format> has no ${name} attribute`, when);
  return value;
}

/**
 * Parses discovery rules, deferring pattern errors of filtered outputs until they are used. Galaxy compiles patterns
 * lazily, so published wrappers have invalid ones on rarely selected outputs.
 */
function parseDiscoveryRules(
  output: XmlElement,
  format: string,
  isFiltered: boolean,
): Pick<CompiledToolOutputDefinition, 'discover' | 'refusal'> {
  try {
    return {
      discover: childElements(output, 'discover_datasets').map((one) => parseDiscoverDatasets(one, { format })),
    };
  } catch (error) {
    if (!isFiltered || !isDomainError(error, 'toolbox/unsupported')) throw error;
    return { discover: [], refusal: error };
  }
}
