/**
 * The state of workflow input steps, which defines what they accept. It is stored in Galaxy's flat, typed form. The
 * editor's forms send it as nested conditionals, which this file converts.
 */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { WorkflowStepType } from './definition.js';

export const WORKFLOW_PARAMETER_TYPES = ['text', 'integer', 'float', 'boolean', 'color', 'directory_uri'] as const;
export type WorkflowParameterType = (typeof WORKFLOW_PARAMETER_TYPES)[number];

/** Normalises an input step's state, given either as stored in a file or as sent by the editor's form. */
export function normalizeInputStepState(type: WorkflowStepType, state: JsonObject): JsonObject {
  if (type === 'parameter_input') return parameterState(state);
  if (type !== 'data_input' && type !== 'data_collection_input') return state;
  const { optional, format, tag, ...others } = state;
  const formats = listOf(format);
  return {
    ...others,
    optional: isTrue(optional),
    ...(formats.length > 0 ? { format: formats } : {}),
    tag: tag || null,
    ...(type === 'data_collection_input' ? { collection_type: state.collection_type || 'list' } : {}),
  };
}

function parameterState(state: JsonObject): JsonObject {
  const given = objectOf(state.parameter_definition);
  if (given === undefined) {
    const { parameter_type: type, optional, ...others } = state;
    return { ...others, parameter_type: typeOf(type), optional: isTrue(optional) };
  }
  const type = typeOf(given.parameter_type);
  const { optional, specify_default: chosen } = objectOf(given.optional) ?? {};
  const { specify_default: hasDefault, default: value = null } = objectOf(chosen) ?? {};
  const { how, restrictions, suggestions } = objectOf(given.restrictions) ?? {};
  const others = Array.isArray(given.other_validators) ? given.other_validators : [];
  const validators = [...others, ...rangeIn(given), ...patternsIn(given)];
  return {
    ...(isTrue(hasDefault) ? { default: typed(type, value) } : {}),
    ...(given.multiple === undefined ? {} : { multiple: isTrue(given.multiple) }),
    ...(validators.length > 0 ? { validators } : {}),
    ...(how === 'onConnections' ? { restrictOnConnections: true } : {}),
    ...(how === 'staticRestrictions' ? { restrictions: choicesIn(restrictions) } : {}),
    ...(how === 'staticSuggestions' ? { suggestions: choicesIn(suggestions) } : {}),
    parameter_type: type,
    optional: isTrue(optional),
  };
}

function typed(type: WorkflowParameterType, value: JsonValue): JsonValue {
  if (type === 'boolean') return isTrue(value);
  if (type !== 'integer' && type !== 'float') return value;
  const number = typeof value === 'string' && value.trim() !== '' ? Number(value) : value;
  return typeof number === 'number' && Number.isFinite(number) ? number : value;
}

function rangeIn({ min, max }: JsonObject): JsonObject[] {
  const bound = (value: JsonValue | undefined) => (value == null || value === '' ? null : typed('float', value));
  const [from, to] = [bound(min), bound(max)];
  return from === null && to === null ? [] : [{ type: 'in_range', min: from, max: to, negate: false }];
}

/** Reads regex validators from a list, or from a flat form's `validators_0`, `validators_1`, … fields. */
function patternsIn(given: JsonObject): JsonObject[] {
  const listed = Array.isArray(given.validators) ? given.validators : [];
  const named = Object.entries(given).flatMap(([name, value]) => (/^validators_\d+$/.test(name) ? [value] : []));
  return [...listed, ...named].flatMap((one) => {
    const { regex_match: expression, regex_doc: message } = objectOf(one) ?? {};
    return expression ? [{ type: 'regex', expression, message: message ?? null, negate: false }] : [];
  });
}

/** Parses comma-separated values with optional labels, such as `a,b:Letter B`. */
function choicesIn(text: JsonValue | undefined): JsonValue[] {
  return String(text ?? '')
    .split(',')
    .map((one) => one.trim())
    .filter((one) => one !== '')
    .map((one) => {
      const cut = one.indexOf(':');
      return cut < 0 ? one : { value: one.slice(0, cut), label: one.slice(cut + 1) };
    });
}

export interface WorkflowParameterSelectOption {
  value: string;
  label?: string;
}

/** Normalises an input's stored restrictions or suggestions to values with optional labels. */
export function normalizeInputChoices(choices: JsonValue | undefined): WorkflowParameterSelectOption[] {
  return listOf(choices).map((one) => {
    const { value, label } = objectOf(one) ?? { value: one };
    return { value: String(value ?? ''), ...(label == null ? {} : { label: String(label) }) };
  });
}

/** Formats choices as the comma-separated `value:label` text that the editor's form shows. */
export function formatInputChoices(choices: JsonValue | undefined): string {
  return normalizeInputChoices(choices)
    .map(({ value, label }) => (label === undefined ? value : `${value}:${label}`))
    .join(',');
}

/** Converts flat form fields to nested objects: the key `a|b` becomes `{a: {b: …}}`. */
export function unflattenFormFields(fields: JsonObject): JsonObject {
  const state: JsonObject = {};
  for (const [path, value] of Object.entries(fields)) {
    const names = path.split('|');
    if (names.includes('__proto__')) continue;
    let group = state;
    for (const name of names.slice(0, -1)) {
      const inner = Object.hasOwn(group, name) ? objectOf(group[name]) : undefined;
      group[name] = inner ?? {};
      group = group[name] as JsonObject;
    }
    group[names.at(-1) as string] = value;
  }
  return state;
}

export function isTrue(value: JsonValue | undefined): boolean {
  return value === true || (typeof value === 'string' && value.toLowerCase() === 'true');
}

function typeOf(value: JsonValue | undefined): WorkflowParameterType {
  return WORKFLOW_PARAMETER_TYPES.find((type) => type === value) ?? 'text';
}

function listOf(value: JsonValue | undefined): JsonValue[] {
  if (typeof value === 'string') return value.split(',').flatMap((one) => one.trim() || []);
  return Array.isArray(value) ? value : [];
}

function objectOf(value: JsonValue | undefined): JsonObject | undefined {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : undefined;
}
