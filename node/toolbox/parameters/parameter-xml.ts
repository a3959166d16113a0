/** Parses a wrapper's `<inputs>` into parameters and their constraints, which parameters.ts applies to requests. */

import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { invalidWrapperError, unsupportedFeatureError, type WrapperSourcePosition } from '../errors.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolParameter } from '../tool.js';
import type { ToolProfileBehaviour } from '../wrapper/profile.js';
import {
  childElement,
  childElements,
  elementText,
  isElement,
  parseXmlBoolean,
  type XmlElement,
} from '../wrapper/wrapper-xml.js';
import { sampleSheetToListType } from './collection-type.js';
import {
  type DynamicSelectOptionsSpec,
  parseDynamicOptions,
  parseOptionTree,
  parseStaticOptions,
} from './options-xml.js';
import { encodeFloatForJson, parsePythonFloat } from './python-number.js';
import {
  defaultToolParameterSanitizer,
  parseSanitizer,
  passThroughParameterSanitizer,
  sanitizeDatasetName,
  type ToolParameterSanitizer,
} from './sanitizer.js';
import { type ParsedToolParameterValidator, parseValidator } from './validator.js';

const SIMPLE_TYPES = [
  'data',
  'data_collection',
  'text',
  'integer',
  'float',
  'boolean',
  'select',
  'hidden',
  'data_column',
  'color',
  'directory_uri',
  'baseurl',
  'hidden_data',
  'genomebuild',
  'drill_down',
  'group_tag',
  'rules',
] as const satisfies readonly ToolParameter['type'][];
type SimpleType = (typeof SIMPLE_TYPES)[number];

const NAME_CHARS_MAX = 255;
/** Maximum nesting depth of parameter groups. */
const DEPTH_MAX = 20;
/** Parameter types allowed as the test of a `<conditional>`. */
const CONDITIONAL_TEST_TYPES: ReadonlySet<string> = new Set([
  'select',
  'boolean',
  'hidden',
  'text',
  'integer',
  'genomebuild',
]);

export interface ToolParameterXmlParseOptions {
  /** Whether an optional boolean starts as None instead of false. Expression tools pick the values that are set. */
  leavesBooleansUnset?: boolean;
  /** Whether text values are sanitised. False for tools with `<options sanitize="false">`. */
  sanitize: boolean;
  /** Whether datasets in the error state are accepted as inputs. */
  takesFailed?: boolean;
  /** Whether to reject unsupported features in validator expressions at parse time. */
  check?: boolean;
  /** The words in the tool's output filters. */
  filterWords?: ReadonlySet<string>;
  rules?: Pick<ToolProfileBehaviour, 'emptyTextIsNone' | 'dataRefRequired'>;
}

const LENIENT = { emptyTextIsNone: false, dataRefRequired: false };

export function parseInputs(
  parent: XmlElement | undefined,
  options: ToolParameterXmlParseOptions,
  depth = 0,
): LoadedToolParameter[] {
  if (!parent) return [];
  if (depth > DEPTH_MAX) throw invalidWrapperError(`parameters are nested more than ${DEPTH_MAX} deep`, parent);
  const parameters = withoutPages(parent).flatMap((child) => parseOne(child, options, depth) ?? []);
  // As in Galaxy, a parameter with a duplicate name replaces the earlier one in place. The linter warns about it.
  return [...new Map(parameters.map((parameter) => [parameter.name, parameter])).values()];
}

/** Returns the child elements, with legacy `<page>` elements replaced by their contents and `<display>` removed. */
function withoutPages(parent: XmlElement): XmlElement[] {
  return childElements(parent)
    .filter(({ name }) => name !== 'display')
    .flatMap((child) =>
      child.name === 'page' ? childElements(child).filter(({ name }) => name !== 'display') : [child],
    );
}

function parseOne(
  child: XmlElement,
  options: ToolParameterXmlParseOptions,
  depth: number,
): LoadedToolParameter | undefined {
  switch (child.name) {
    case 'param':
      return parseParam(child, options);
    case 'conditional':
      return parseConditional(child, options, depth);
    case 'repeat': {
      const [min, max] = [wholeAttribute(child, 'min'), wholeAttribute(child, 'max')];
      if (min !== undefined && max !== undefined && min > max) {
        throw invalidWrapperError(`a <repeat> has min="${min}" greater than max="${max}"`, child);
      }
      return {
        ...group(child, 'repeat'),
        inputs: parseInputs(withoutHelp(child), options, depth + 1),
        ...(min === undefined ? {} : { min }),
        ...(max === undefined ? {} : { max }),
      };
    }
    case 'section':
      return { ...group(child, 'section'), inputs: parseInputs(withoutHelp(child), options, depth + 1) };
    case 'upload_dataset':
      throw unsupportedFeatureError(`<${child.name}> among the inputs`, child);
    default:
      // Like Galaxy, ignore stray elements, such as a <sanitizer> or <validator> outside its <param>.
      return undefined;
  }
}

function withoutHelp(parent: XmlElement): XmlElement {
  return { ...parent, children: parent.children.filter((child) => !isElement(child) || child.name !== 'help') };
}

function group(child: XmlElement, type: 'conditional' | 'repeat' | 'section'): LoadedToolParameter {
  return {
    name: nameOf(child),
    type,
    label: child.attributes.title ?? child.attributes.label ?? '',
    help: child.attributes.help ?? elementText(childElement(child, 'help')).trim(),
    optional: false,
    attributes: child.attributes,
    spot: getLocation(child),
    validators: [],
    sanitize: passThroughParameterSanitizer,
  };
}

function parseConditional(
  child: XmlElement,
  options: ToolParameterXmlParseOptions,
  depth: number,
): LoadedToolParameter {
  for (const attribute of ['value_from', 'value_ref', 'value_ref_in_group']) {
    if (child.attributes[attribute] !== undefined)
      throw unsupportedFeatureError(`a conditional with ${attribute}`, child);
  }
  const first = childElement(child, 'param');
  if (!first) throw invalidWrapperError('a <conditional> has no test <param>', child);
  const test = parseParam(first, options);
  if (!CONDITIONAL_TEST_TYPES.has(test.type)) {
    throw unsupportedFeatureError(`a conditional on a parameter of type ${test.type}`, first);
  }
  if (test.multiple) throw unsupportedFeatureError('a conditional on a parameter with multiple="true"', first);
  const cases = childElements(child, 'when').map((when) => {
    const { value } = when.attributes;
    if (value === undefined) throw invalidWrapperError('a <when> has no value', when);
    return { value, inputs: parseInputs(when, options, depth + 1) };
  });
  return { ...group(child, 'conditional'), test, cases };
}

function parseParam(child: XmlElement, options: ToolParameterXmlParseOptions): LoadedToolParameter {
  const type = typeOf(child);
  const multiple = parseXmlBoolean(child.attributes.multiple, false);
  // As in Galaxy, multi-selects are optional by default, but columns only if the wrapper accepts a default.
  const several =
    multiple &&
    (type === 'data_column'
      ? parseXmlBoolean(child.attributes.accept_default, false)
      : ['select', 'genomebuild'].includes(type));
  const optionsElement = childElement(child, 'options');
  const parsed = [...childElements(child, 'validator'), ...childElements(optionsElement, 'validator')].map((one) =>
    parseValidator(one, options.check ?? true, type === 'float'),
  );
  const base: LoadedToolParameter = {
    name: nameOf(child),
    type,
    label: child.attributes.label ?? elementText(childElement(child, 'label')).trim(),
    help: child.attributes.help ?? elementText(childElement(child, 'help')).trim(),
    optional: parseXmlBoolean(child.attributes.optional, several),
    attributes: child.attributes,
    spot: getLocation(child),
    ...validatorsOf(parsed),
    ...(options.takesFailed ? { takesFailed: true } : {}),
    sanitize: sanitizerOf(child, type, options),
  };
  const known = new Set<string>();
  const extra = extras(child, type, known, options.rules ?? LENIENT);
  rejectUnsupportedOptions(child, type, known);
  const parameter = { ...base, ...extra };
  if (type === 'boolean' && !options.leavesBooleansUnset) parameter.value ??= false;
  return type === 'text' ? inferOptional(parameter, options) : parameter;
}

function validatorsOf(
  parsed: readonly ParsedToolParameterValidator[],
): Pick<LoadedToolParameter, 'validators' | 'validatorModels' | 'datasetValidators'> {
  const datasets = parsed.flatMap((one) => (one.on === 'dataset' ? [one.check] : []));
  const models = parsed.flatMap((one) => (one.on === 'value' && one.model ? [one.model] : []));
  return {
    validators: parsed.flatMap((one) => (one.on === 'value' ? [one.check] : [])),
    ...(models.length > 0 ? { validatorModels: models } : {}),
    ...(datasets.length > 0 ? { datasetValidators: datasets } : {}),
  };
}

/**
 * Makes a text parameter optional if no validator rejects the empty string. In newer profiles it then defaults to None.
 */
function inferOptional(parameter: LoadedToolParameter, options: ToolParameterXmlParseOptions): LoadedToolParameter {
  const isExplicit = parameter.attributes.optional !== undefined;
  const optional = isExplicit
    ? parameter.optional
    : parameter.validators.every((validate) => validate('') === undefined);
  const emptyIsNone = optional && (isExplicit || (options.rules ?? LENIENT).emptyTextIsNone);
  const isNoneInFilters = optional && parameter.value === undefined && options.filterWords?.has(parameter.name);
  return {
    ...parameter,
    optional,
    optionalInferred: optional && !isExplicit,
    ...(emptyIsNone ? { emptyIsNone } : isNoneInFilters ? { isNoneInFilters } : {}),
  };
}

/** Parses the type-specific settings of a parameter, and adds the child elements that it consumed to `known`. */
function extras(
  child: XmlElement,
  type: SimpleType,
  known: Set<string>,
  rules: NonNullable<ToolParameterXmlParseOptions['rules']>,
): Partial<LoadedToolParameter> {
  const { value } = child.attributes;
  switch (type) {
    case 'data':
    case 'hidden_data':
      known.add('options');
      return {
        formats: formatsOf(child),
        multiple: type === 'data' && parseXmlBoolean(child.attributes.multiple, false),
        ...conversionsOf(child),
        ...dynamicOf(child),
        ...numberAttributes(child),
      };
    case 'data_collection':
      known.add('options');
      return {
        ...dynamicOf(child),
        formats: formatsOf(child),
        collectionTypes: splitList(child.attributes.collection_type).map(sampleSheetToListType),
      };
    case 'select':
      return selectExtras(child, known);
    case 'group_tag':
    case 'genomebuild':
      if (type === 'group_tag' && !child.attributes.data_ref)
        throw invalidWrapperError('a group_tag needs a data_ref', child);
      return { multiple: parseXmlBoolean(child.attributes.multiple, false), ...(value === undefined ? {} : { value }) };
    case 'drill_down':
      known.add('options');
      if (!['exact', 'recurse', undefined].includes(child.attributes.hierarchy)) {
        throw invalidWrapperError(`hierarchy="${child.attributes.hierarchy}" is neither exact nor recurse`, child);
      }
      return { tree: parseOptionTree(child), multiple: parseXmlBoolean(child.attributes.multiple, false) };
    case 'data_column': {
      if (!child.attributes.data_ref && rules.dataRefRequired)
        throw invalidWrapperError('a data_column needs a data_ref', child);
      const initial = child.attributes.default_value ?? value;
      const { force_select: isForced } = child.attributes;
      return {
        // The older way to say `optional`.
        ...(isForced === undefined || parseXmlBoolean(isForced, true) ? {} : { optional: true }),
        multiple: parseXmlBoolean(child.attributes.multiple, false),
        ...(initial === undefined || initial === '' ? {} : { value: initial }),
      };
    }
    case 'boolean': {
      const { checked } = child.attributes;
      const isUnset = /^(?:none|null)$/i.test(checked ?? 'none') && parseXmlBoolean(child.attributes.optional, false);
      return isUnset ? {} : { value: parseXmlBoolean(checked, false) };
    }
    case 'integer':
    case 'float':
      return numberExtras(child, type);
    case 'text':
      known.add('option');
      return { ...(value === undefined ? {} : { value }), options: parseStaticOptions(child) };
    case 'color':
      return { value: value?.toLowerCase() ?? '#000000' };
    case 'rules':
      return { value: { rules: [], mapping: [] } };
    default:
      return { value: value ?? '' };
  }
}

/**
 * Parses elements such as `<conversion name="index" type="bai"/>`, which expose a converted dataset under another name.
 */
function conversionsOf(child: XmlElement): Pick<LoadedToolParameter, 'conversions'> {
  const conversions = childElements(child, 'conversion').flatMap(({ attributes: { name, type } }) =>
    name && type ? [{ name, formats: splitList(type.toLowerCase()) }] : [],
  );
  return conversions.length > 0 ? { conversions } : {};
}

function selectExtras(child: XmlElement, known: Set<string>): Partial<LoadedToolParameter> {
  known.add('option');
  known.add('options');
  const inner = childElement(child, 'options');
  const options = [...parseStaticOptions(child), ...(inner ? parseStaticOptions(inner) : [])];
  return { options, multiple: parseXmlBoolean(child.attributes.multiple, false), ...dynamicOf(child) };
}

function dynamicOf(child: XmlElement): { dynamic?: DynamicSelectOptionsSpec } {
  const given = childElement(child, 'options');
  const dynamic = given && parseDynamicOptions(given);
  return dynamic ? { dynamic } : {};
}

/** As in Galaxy, a default outside `min` and `max` is rejected only in a request that leaves it unchanged. */
function numberExtras(child: XmlElement, type: 'integer' | 'float'): Partial<LoadedToolParameter> {
  const { value } = child.attributes;
  const numbers = numberAttributes(child);
  if (value === undefined || value.trim() === '') return numbers;
  const number = parsePythonFloat(value);
  if (Number.isNaN(number) || (type === 'integer' && !Number.isInteger(number))) {
    throw invalidWrapperError(`value="${value}" is not ${type === 'integer' ? 'a whole' : 'a'} number`, child);
  }
  return { ...numbers, value: encodeFloatForJson(number) };
}

function formatsOf(child: XmlElement): string[] {
  const formats = splitList(child.attributes.format).map((format) => format.toLowerCase());
  return formats.length > 0 ? formats : ['data'];
}

function splitList(written: string | undefined): string[] {
  return (written ?? '')
    .split(',')
    .map((one) => one.trim())
    .filter((one) => one !== '');
}

/**
 * Rejects dynamic `<options>` on parameter types that do not support them. Galaxy ignores other unknown children too.
 */
function rejectUnsupportedOptions(child: XmlElement, type: string, known: ReadonlySet<string>): void {
  const options = known.has('options') ? undefined : childElement(child, 'options');
  const source = options && Object.keys(options.attributes).find((name) => name.startsWith('from_'));
  if (source)
    throw unsupportedFeatureError(
      `<options ${source}="${options.attributes[source]}"> in a ${type} parameter`,
      options,
    );
}

function typeOf(child: XmlElement): SimpleType {
  const { type } = child.attributes;
  if (type === undefined) throw invalidWrapperError('a <param> has no type', child);
  // `dynamic_options` would need the wrapper's Python code, so the user enters the value as text instead.
  if (type === 'select' && child.attributes.dynamic_options !== undefined) return 'text';
  const found = SIMPLE_TYPES.find((known) => known === type);
  if (!found) throw unsupportedFeatureError(`the parameter type "${type}"`, child);
  return found;
}

/** Returns a parameter's `name`, or derives it from `argument` as Galaxy does. Templates cannot refer to `name=""`. */
export function getParameterName({ attributes }: XmlElement): string | undefined {
  return attributes.name || attributes.argument?.replace(/^-+/, '').replace(/-/g, '_') || attributes.name;
}

function nameOf(child: XmlElement): string {
  const name = getParameterName(child);
  if (name === undefined) throw invalidWrapperError(`<${child.name}> has no name`, child);
  const impossible = name.length > NAME_CHARS_MAX || name.includes('|') || hasControlCharacters(name);
  if (impossible || name === '__proto__') throw invalidWrapperError(`"${name}" is not a valid parameter name`, child);
  return name;
}

function getLocation({ file, line }: XmlElement): WrapperSourcePosition {
  return { file, line };
}

function sanitizerOf(
  child: XmlElement,
  type: SimpleType,
  options: ToolParameterXmlParseOptions,
): ToolParameterSanitizer {
  const given = childElement(child, 'sanitizer');
  if (given) return parseSanitizer(given);
  if (!options.sanitize) return passThroughParameterSanitizer;
  // A group tag names samples.
  return type === 'group_tag' ? sanitizeDatasetName : defaultToolParameterSanitizer;
}

function numberAttributes(child: XmlElement): { min?: number; max?: number } {
  const result: { min?: number; max?: number } = {};
  for (const name of ['min', 'max'] as const) {
    const text = child.attributes[name];
    if (text === undefined || text === '') continue;
    const number = parsePythonFloat(text);
    if (Number.isNaN(number)) throw invalidWrapperError(`${name}="${text}" is not a number`, child);
    // `max="inf"` means no limit.
    if (Number.isFinite(number)) result[name] = number;
  }
  return result;
}

function wholeAttribute(child: XmlElement, name: 'min' | 'max'): number | undefined {
  const text = child.attributes[name];
  if (text === undefined || text === '') return undefined;
  const number = Number(text);
  if (!Number.isInteger(number) || number < 0)
    throw invalidWrapperError(`${name}="${text}" is not a whole number`, child);
  return number;
}
