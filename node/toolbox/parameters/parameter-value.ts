/** Validates and normalises the submitted value of a non-data parameter, returning the value or an error message. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { DrillDownOptionNode, ToolSelectOption } from '../tool.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import { findDefaultColumn, hasOnlyEmptyData, resolveColumnSources } from './column-choices.js';
import { isObject, tryParseToolParameterJson } from './data-reference.js';
import { type DynamicOptionsContext, explainMissingChoices, getSelectChoices } from './dynamic-options.js';
import { encodeFloatForJson, parsePythonFloat } from './python-number.js';
import { EMPTY_PARAMETER_SCOPE, resolveParameterDatasets } from './scope.js';

export type ParameterCheckResult = { value: JsonValue } | { wrong: string };

const TEXT_CHARS_MAX = 32_768;
const CHOICES_SHOWN_MAX = 10;
const CHOICES_MAX = 20_000;
/** Galaxy accepts any text as a column of empty data. Only a word is safe, because wrappers do not quote columns. */
const COLUMN_WORD = /^[a-z]\w{0,99}$/i;
const TRUE = new Set(['true', 'yes', 'on', '1']);
const FALSE = new Set(['false', 'no', 'off', '0', '', 'none']);

/** The context for computing select options when the caller has no history and no data tables. */
export const EMPTY_DYNAMIC_OPTIONS_CONTEXT: DynamicOptionsContext = {
  context: undefined,
  scope: EMPTY_PARAMETER_SCOPE,
};

/** Returns a parameter's default value, or undefined if the user must provide one. */
export function getToolParameterDefault(
  parameter: LoadedToolParameter,
  source: DynamicOptionsContext = EMPTY_DYNAMIC_OPTIONS_CONTEXT,
): JsonValue | undefined {
  switch (parameter.type) {
    case 'select':
      return defaultChoice(parameter, getSelectChoices(parameter, source).options);
    case 'group_tag':
      return defaultChoice(parameter, listGroupTagOptions(parameter, source));
    case 'drill_down':
      return (
        defaultChoice({ ...parameter, optional: true }, flattenOptionTree(parameter.tree ?? [])) ?? noChoice(parameter)
      );
    case 'data_column': {
      if (parameter.value !== undefined)
        return parameter.multiple ? String(parameter.value).split(',') : String(parameter.value);
      if (parameter.optional) return null;
      const first = findDefaultColumn(parameter, source);
      if (first === undefined) return undefined;
      return parameter.multiple ? [first] : first;
    }
    case 'integer':
    case 'float':
      return parameter.value ?? (parameter.optional ? null : undefined);
    case 'genomebuild':
      if (parameter.optional && !parameter.value) return null;
      return parameter.multiple ? String(parameter.value || '?').split(',') : parameter.value || '?';
    case 'text':
      return parameter.value ?? (parameter.emptyIsNone ? null : '');
    default:
      return parameter.value ?? (parameter.optional ? null : '');
  }
}

function noChoice({ optional }: LoadedToolParameter): JsonValue | undefined {
  return optional ? null : undefined;
}

function defaultChoice(parameter: LoadedToolParameter, options: readonly ToolSelectOption[]): JsonValue | undefined {
  const selected = options.filter((option) => option.selected).map(({ value }) => value);
  if (parameter.multiple) return selected.length > 0 ? selected : parameter.optional ? null : [];
  return selected[0] ?? (parameter.optional ? null : options[0]?.value);
}

/** Flattens a drill_down option tree, with parents before their children. */
export function flattenOptionTree(tree: readonly DrillDownOptionNode[]): ToolSelectOption[] {
  return tree.flatMap(({ children, ...option }) => [option, ...flattenOptionTree(children)]);
}

/** Returns the `group:` tags of the parameter's `data_ref` datasets as options. */
export function listGroupTagOptions(
  parameter: LoadedToolParameter,
  { context, scope }: DynamicOptionsContext,
): ToolSelectOption[] {
  const datasets = resolveParameterDatasets(scope.find(parameter.attributes.data_ref ?? ''), context);
  const names = datasets.flatMap(({ record }) =>
    (record.tags ?? []).flatMap((tag) => (tag.startsWith('group:') ? [tag.slice('group:'.length)] : [])),
  );
  return [...new Set(names)].sort().map((name) => ({ value: name, label: name, selected: false }));
}

/** Checks a value against the parameter's type and validators. If `raw` is undefined, the default is used. */
export function checkParameterValue(
  parameter: LoadedToolParameter,
  raw: JsonValue | undefined,
  source: DynamicOptionsContext = EMPTY_DYNAMIC_OPTIONS_CONTEXT,
): ParameterCheckResult {
  const given = raw === undefined ? getToolParameterDefault(parameter, source) : raw;
  if (given === undefined) return { wrong: missingValue(parameter, source) };
  const typed = checkType(parameter, given, source);
  if ('wrong' in typed) return typed;
  const wrong = runValidators(parameter, typed.value, source);
  return wrong === undefined ? typed : { wrong };
}

function missingValue(parameter: LoadedToolParameter, source: DynamicOptionsContext): string {
  const missing = parameter.type === 'select' ? explainMissingChoices(parameter, source) : undefined;
  return `“${parameter.label || parameter.name}” needs a value.${missing ? ` ${missing}` : ''}`;
}

/** Runs the parameter's validators on the value, or on each value of a list, and returns the first error message. */
function runValidators(
  parameter: LoadedToolParameter,
  value: JsonValue,
  { context, scope }: DynamicOptionsContext,
): string | undefined {
  // As in Galaxy, an empty optional value is not validated. Only bundled tools ask for that.
  const validatesEmpty = parseXmlBoolean(parameter.attributes.validate_empty, false);
  if ((value === null || value === '') && parameter.optional && !validatesEmpty) return undefined;
  const values = Array.isArray(value) && value.length > 0 ? value : [Array.isArray(value) ? null : value];
  for (const validate of parameter.validators) {
    for (const one of values) {
      const wrong = validate(typeof one === 'object' ? null : one, context, scope.effort);
      if (wrong !== undefined) return wrong;
    }
  }
  return undefined;
}

function checkType(
  parameter: LoadedToolParameter,
  given: JsonValue,
  source: DynamicOptionsContext,
): ParameterCheckResult {
  switch (parameter.type) {
    case 'integer':
    case 'float':
      return checkNumber(parameter, given);
    case 'boolean':
      return checkBoolean(parameter, given);
    case 'select':
      return checkSelect(parameter, given, source);
    case 'group_tag':
      return checkChoice(parameter, given, listGroupTagOptions(parameter, source));
    case 'drill_down':
      return checkChoice(parameter, given, flattenOptionTree(parameter.tree ?? []));
    case 'data_column':
      return checkColumn(
        parameter,
        (given === null || given === '') && parseXmlBoolean(parameter.attributes.accept_default, false)
          ? (parameter.value ?? 1)
          : given,
        source,
      );
    case 'color':
      if (typeof given === 'string' && /^#?[0-9a-fA-F]{6}$/.test(given)) return { value: given };
      if ((given === null || given === '') && parameter.optional) return { value: null };
      // Programs know colours by name too, but only digits can be converted.
      if (typeof given === 'string' && /^#?\w{1,64}$/.test(given) && !parseXmlBoolean(parameter.attributes.rgb, false))
        return { value: given };
      return { wrong: `${quoteValueForMessage(given)} is not a colour: write it as #rrggbb.` };
    case 'genomebuild':
      return checkBuild(parameter, given);
    case 'rules':
      return checkRules(given);
    default:
      return checkText(parameter, given);
  }
}

function checkBuild(parameter: LoadedToolParameter, given: JsonValue): ParameterCheckResult {
  const isBuild = (one: JsonValue) => typeof one === 'string' && /^[\w.?+-]{1,255}$/.test(one);
  if (given === null && parameter.optional) return { value: null };
  const values = Array.isArray(given)
    ? given
    : parameter.multiple && typeof given === 'string'
      ? given.split(',')
      : [given];
  const wrong = values.find((one) => !isBuild(one));
  if (wrong !== undefined) return { wrong: `${quoteValueForMessage(wrong)} is not a genome build.` };
  if (parameter.multiple) return { value: values };
  return values.length === 1 ? { value: values[0] ?? null } : { wrong: 'Select exactly one genome build.' };
}

/** Checks only that the rules are an object. Their contents are validated when they are applied. */
function checkRules(given: JsonValue): ParameterCheckResult {
  const rules = typeof given === 'string' ? tryParseToolParameterJson(given) : given;
  return isObject(rules)
    ? { value: rules }
    : { wrong: 'The rules must be an object with the keys "rules" and "mapping".' };
}

function checkText(parameter: LoadedToolParameter, given: JsonValue): ParameterCheckResult {
  if (given === null) return { value: parameter.optional ? null : '' };
  if (typeof given === 'object') return { wrong: 'The value must be text.' };
  const text = String(given);
  if (text.length > TEXT_CHARS_MAX) return { wrong: `The text is longer than ${TEXT_CHARS_MAX} characters.` };
  if (text.includes('\u0000')) return { wrong: 'The text contains a NUL character.' };
  return { value: text };
}

function checkNumber(parameter: LoadedToolParameter, given: JsonValue): ParameterCheckResult {
  const whole = parameter.type === 'integer';
  const text = typeof given === 'number' ? String(given) : typeof given === 'string' ? given.trim() : given;
  if (text === null || text === '') {
    if (parameter.optional) return { value: null };
    return { wrong: `Enter a ${whole ? 'whole ' : ''}number.` };
  }
  const isNumber = typeof text === 'string' && (!whole || /^[+-]?\d+(?:\.0*)?$/.test(text));
  const number = isNumber ? parsePythonFloat(text) : Number.NaN;
  if (Number.isNaN(number) || (whole && !Number.isSafeInteger(number))) {
    return { wrong: `${quoteValueForMessage(given)} is not a ${whole ? 'whole ' : ''}number.` };
  }
  const { min, max } = parameter;
  if (min !== undefined && number < min) return { wrong: `The value must be at least ${min}; it is ${number}.` };
  if (max !== undefined && number > max) return { wrong: `The value must be at most ${max}; it is ${number}.` };
  return { value: encodeFloatForJson(number) };
}

function checkBoolean(parameter: LoadedToolParameter, given: JsonValue): ParameterCheckResult {
  if (typeof given === 'boolean' || (given === null && parameter.optional)) return { value: given };
  const text = given === null ? '' : typeof given === 'object' ? undefined : String(given);
  const { truevalue, falsevalue } = parameter.attributes;
  if (text !== undefined) {
    if (text === truevalue && text !== falsevalue) return { value: true };
    if (TRUE.has(text.toLowerCase())) return { value: true };
    if (text === falsevalue || FALSE.has(text.toLowerCase())) return { value: false };
  }
  return { wrong: `The value must be true or false, not ${quoteValueForMessage(given)}.` };
}

function checkSelect(
  parameter: LoadedToolParameter,
  given: JsonValue,
  source: DynamicOptionsContext,
): ParameterCheckResult {
  const { options, known } = getSelectChoices(parameter, source);
  const checked = checkChoice(parameter, given, options);
  if (!('wrong' in checked)) return checked;
  // The options come from a dataset that cannot be read yet, so accept the value without checking it against them.
  if (!known && given !== null && given !== '') return acceptUnverifiedChoice(parameter, given);
  const missing = explainMissingChoices(parameter, source);
  return missing === undefined ? checked : { wrong: `${checked.wrong} ${missing}` };
}

function acceptUnverifiedChoice(parameter: LoadedToolParameter, given: JsonValue): ParameterCheckResult {
  const values = Array.isArray(given) ? given : parameter.multiple ? String(given).split(',') : [given];
  if (values.length > CHOICES_MAX) return { wrong: `Select at most ${CHOICES_MAX} options.` };
  for (const value of values) {
    if (typeof value === 'object') return { wrong: 'Each selected option must be a text value.' };
    const checked = checkText(parameter, value);
    if ('wrong' in checked) return checked;
  }
  if (parameter.multiple) return { value: values.map(String) };
  return values.length === 1 ? { value: String(values[0]) } : { wrong: 'Select exactly one option.' };
}

function checkChoice(
  parameter: LoadedToolParameter,
  given: JsonValue,
  options: readonly ToolSelectOption[],
): ParameterCheckResult {
  const values = new Set(options.map(({ value }) => value));
  // Older requests may send an option's label instead of its value.
  const resolveOption = (submitted: JsonValue) =>
    values.has(String(submitted)) ? String(submitted) : options.find(({ label }) => label === submitted)?.value;
  const wrong = (value: JsonValue) => {
    const names = options.slice(0, CHOICES_SHOWN_MAX).map(({ label }) => quoteValueForMessage(label));
    const more = options.length > CHOICES_SHOWN_MAX ? ', …' : '';
    return {
      wrong: `${quoteValueForMessage(value)} is not a valid option.${names.length > 0 ? ` Choose from: ${names.join(', ')}${more}.` : ''}`,
    };
  };
  const isEmpty = (submitted: JsonValue) =>
    submitted === null ||
    ((submitted === '' || (submitted === 'None' && parameter.optional)) && !values.has(submitted));
  if (!parameter.multiple) {
    const value = Array.isArray(given) && given.length <= 1 ? (given[0] ?? null) : given;
    if (isEmpty(value)) return parameter.optional ? { value: null } : { wrong: 'Choose one of the options.' };
    if (typeof value === 'object') return { wrong: 'Select exactly one option.' };
    const resolved = resolveOption(value);
    return resolved === undefined ? wrong(value) : { value: resolved };
  }
  if (isEmpty(given)) return parameter.optional ? { value: null } : chooseSome();
  const submitted = Array.isArray(given)
    ? given
    : resolveOption(given) !== undefined
      ? [given]
      : String(given).split(',');
  if (submitted.length === 0) return parameter.optional ? { value: null } : chooseSome();
  const resolved: string[] = [];
  for (const value of submitted) {
    const one = value === null || typeof value === 'object' ? undefined : resolveOption(value);
    if (one === undefined) return wrong(value);
    resolved.push(one);
  }
  return { value: resolved };
}

function chooseSome(): ParameterCheckResult {
  return { wrong: 'Choose at least one of the options.' };
}

function checkColumn(
  parameter: LoadedToolParameter,
  given: JsonValue,
  source: DynamicOptionsContext,
): ParameterCheckResult {
  const values = Array.isArray(given)
    ? given
    : given === null || given === ''
      ? []
      : String(given).trim().split(/[,\n]/);
  if (values.length === 0) return parameter.optional ? { value: null } : { wrong: 'Choose a column.' };
  if (values.length > 1 && !parameter.multiple) return { wrong: 'Select exactly one column.' };
  const columns: string[] = [];
  const acceptsWords = hasOnlyEmptyData(resolveColumnSources(parameter, source));
  for (const value of values) {
    // The form shows a column as `c1: name`, and workflows may store that label.
    const number = /^c?(\d+)(?::.*)?$/i.exec(String(value).trim())?.[1];
    if (Number(number) >= 1) columns.push(String(Number(number)));
    else if (acceptsWords && typeof value === 'string' && COLUMN_WORD.test(value.trim())) columns.push(value.trim());
    else return { wrong: `${quoteValueForMessage(value)} is not a column number.` };
  }
  return { value: parameter.multiple ? columns : (columns[0] ?? null) };
}

/** Quotes and truncates an untrusted value for use in an error message. */
export function quoteValueForMessage(value: JsonValue): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  const clean = withoutControlCharacters(text);
  return `“${clean.length > 60 ? `${clean.slice(0, 60)}…` : clean}”`;
}
