/**
 * Generates JSON schemas of tool inputs, which external clients use to validate requests and build forms. One tree of
 * definitions yields four kinds of schema (`ToolInputSchemaKind`).
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { ParameterDefinition } from './definition-types.js';
import { excludeCwlParameters, getDefaultSelectOption } from './parameter-definitions.js';
import {
  buildDataParameterSchema,
  buildRulesParameterSchema,
  TOOL_INPUT_SCHEMA_DEFINITIONS,
  type ToolInputSchemaKind,
} from './parameter-schema-data.js';

type DefinitionOfType<Type extends ParameterDefinition['type']> = Extract<ParameterDefinition, { type: Type }>;

/** Builds the OpenAPI document that the user tool editor uses to autocomplete `inputs.`. */
export function buildUserToolAutocompleteSchema(parameters: readonly ParameterDefinition[]): JsonObject {
  const kind = 'job_runtime';
  return {
    openapi: '3.1.0',
    info: { title: 'Inputs of a tool, as its expressions see them', version: '1' },
    paths: {},
    components: { schemas: { inputs: group(parameters, kind), ...TOOL_INPUT_SCHEMA_DEFINITIONS[kind] } },
  };
}

export function buildParameterSchema(
  parameters: readonly ParameterDefinition[],
  kind: Exclude<ToolInputSchemaKind, 'job_runtime'>,
): JsonObject {
  return {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    title: 'Inputs',
    ...group(parameters, kind),
    $defs: TOOL_INPUT_SCHEMA_DEFINITIONS[kind],
  };
}

function group(
  parameters: readonly ParameterDefinition[],
  kind: ToolInputSchemaKind,
  test: JsonObject = {},
): JsonObject {
  const required = parameters.filter((parameter) => isRequired(parameter, kind)).map(({ name }) => name);
  return {
    type: 'object',
    properties: { ...test, ...Object.fromEntries(parameters.map((one) => [one.name, property(one, kind)])) },
    additionalProperties: false,
    required: [...Object.keys(test), ...required],
  };
}

function property(parameter: ParameterDefinition, kind: ToolInputSchemaKind): JsonObject {
  const { label, help, argument, parameter_type } = parameter;
  const description = [help, argument ? `(${argument})` : ''].filter(Boolean).join(' ');
  const standard = kind === 'job_runtime' ? undefined : defaultOf(parameter);
  return {
    ...(label ? { title: label } : {}),
    ...(description ? { description } : {}),
    gx_type: parameter_type,
    ...formHints(parameter),
    ...valueSchema(parameter, kind),
    ...(standard === undefined ? {} : { default: standard }),
  };
}

/** Galaxy's keywords for clients that build a form from the schema. */
function formHints(parameter: ParameterDefinition): JsonObject {
  const { min, max } = parameter.type !== 'repeat' && 'min' in parameter ? parameter : { min: null, max: null };
  return {
    ...(min == null ? {} : { gx_min: min }),
    ...(max == null ? {} : { gx_max: max }),
    ...('area' in parameter ? { gx_area: parameter.area ?? false } : {}),
    ...('extensions' in parameter ? { gx_extensions: parameter.extensions ?? [] } : {}),
    ...('multiple' in parameter ? { gx_multiple: parameter.multiple } : {}),
  };
}

/** Whether a request must provide the parameter. */
function isRequired(parameter: ParameterDefinition, kind: ToolInputSchemaKind): boolean {
  if (kind === 'job_runtime') return true;
  if (kind === 'landing_request') return false;
  const { optional } = parameter;
  switch (parameter.type) {
    case 'integer':
    case 'float':
      return !optional && parameter.value == null;
    case 'data':
    case 'data_collection':
    case 'group_tag':
      return !optional;
    case 'drill_down':
      return !optional && !anySelected(parameter.options ?? []);
    case 'section':
      return excludeCwlParameters(parameter.parameters).some((inner) => isRequired(inner, kind));
    case 'repeat':
      return (
        (parameter.min ?? 0) > 0 && excludeCwlParameters(parameter.parameters).some((inner) => isRequired(inner, kind))
      );
    case 'conditional':
      return parameter.whens.some(
        (when) => when.is_default_when && excludeCwlParameters(when.parameters).some((one) => isRequired(one, kind)),
      );
    default:
      return false;
  }
}

function defaultOf(parameter: ParameterDefinition): JsonValue | undefined {
  if (parameter.type === 'select') return parameter.multiple ? undefined : getDefaultSelectOption(parameter);
  if (parameter.type === 'data_collection' || !('value' in parameter)) return undefined;
  return (parameter.value as JsonValue | undefined) ?? undefined;
}

function valueSchema(parameter: ParameterDefinition, kind: ToolInputSchemaKind): JsonObject {
  switch (parameter.type) {
    case 'text':
    case 'hidden':
      // Expressions see a missing text value as an empty string, never as null.
      return kind === 'job_runtime' ? { type: 'string' } : textSchema(parameter);
    case 'integer':
    case 'float':
      return orNull({ type: parameter.type === 'integer' ? 'integer' : 'number', ...range(parameter) }, parameter);
    case 'boolean':
      return orNull({ type: 'boolean' }, parameter);
    case 'color':
      return orNull({ type: 'string', format: 'color' }, parameter);
    case 'select':
      return allowMultiple(choice(parameter.options?.map(({ value }) => value)), parameter, kind);
    case 'drill_down':
      return allowMultiple(
        choice(parameter.options ? leaves(parameter, parameter.options) : undefined),
        parameter,
        kind,
      );
    case 'data_column':
      return allowMultiple({ type: 'integer', minimum: 1 }, parameter, kind);
    case 'genomebuild':
    case 'group_tag':
      return allowMultiple({ type: 'string' }, parameter, kind);
    case 'baseurl':
    case 'directory':
      return { type: 'string', format: 'uri' };
    case 'rules':
      return buildRulesParameterSchema(kind);
    case 'data':
    case 'data_collection':
      return orNull(buildDataParameterSchema(parameter, kind), parameter);
    case 'section':
      return group(excludeCwlParameters(parameter.parameters), kind);
    case 'repeat':
      return {
        type: 'array',
        items: group(excludeCwlParameters(parameter.parameters), kind),
        ...instances(parameter, kind),
      };
    case 'conditional':
      return conditional(parameter, kind);
  }
}

/**
 * Builds a conditional's schema: one alternative per case, plus the default case for when the test value is omitted.
 */
function conditional(
  { test_parameter: test, whens }: DefinitionOfType<'conditional'>,
  kind: ToolInputSchemaKind,
): JsonObject {
  const { title, description } = property(test, kind);
  const labels = { ...(title ? { title } : {}), ...(description ? { description } : {}) } as JsonObject;
  const cases = whens.map(
    ({ discriminator, parameters }): JsonObject => ({
      title: `When ${test.name} = ${discriminator}`,
      ...group(excludeCwlParameters(parameters), kind, { [test.name]: { ...labels, const: discriminator } }),
    }),
  );
  const standard = kind === 'job_runtime' ? undefined : whens.find(({ is_default_when }) => is_default_when);
  const absent: JsonObject[] = standard
    ? [{ title: `When ${test.name} is absent`, ...group(excludeCwlParameters(standard.parameters), kind) }]
    : [];
  return { oneOf: [...cases, ...absent] };
}

function textSchema(parameter: DefinitionOfType<'text'> | DefinitionOfType<'hidden'>): JsonObject {
  const rules: JsonObject = { type: 'string' };
  for (const validator of parameter.validators) {
    if (validator.negate) continue;
    if (validator.type === 'length') {
      if (validator.min != null) rules.minLength = Math.max(validator.min, 0);
      if (validator.max != null) rules.maxLength = validator.max;
    } else if (validator.type === 'empty_field') rules.minLength ??= 1;
    else if (validator.type === 'regex') Object.assign(rules, patternOf(validator.expression));
  }
  if (!parameter.optional) return rules;
  // An optional text may be '' or null; validators apply to neither.
  return { anyOf: [rules, { const: '' }, { type: 'null' }] };
}

/**
 * Converts a Python regex to a schema pattern, anchored like `re.match`. Python-only syntax is checked by the node
 * alone.
 */
function patternOf(expression: string): { pattern?: string } {
  const pattern = `^(?:${expression})`;
  try {
    new RegExp(pattern, 'u');
    return { pattern };
  } catch {
    return {};
  }
}

function range({ min, max, validators }: DefinitionOfType<'integer'> | DefinitionOfType<'float'>): JsonObject {
  const rules: JsonObject = { ...(min == null ? {} : { minimum: min }), ...(max == null ? {} : { maximum: max }) };
  for (const validator of validators) {
    if (validator.negate) continue;
    if (validator.min != null) rules[validator.exclude_min ? 'exclusiveMinimum' : 'minimum'] = validator.min;
    if (validator.max != null) rules[validator.exclude_max ? 'exclusiveMaximum' : 'maximum'] = validator.max;
  }
  return rules;
}

function instances({ min, max }: DefinitionOfType<'repeat'>, kind: ToolInputSchemaKind): JsonObject {
  return {
    ...(min == null || kind === 'landing_request' ? {} : { minItems: min }),
    ...(max == null ? {} : { maxItems: max }),
  };
}

/** Returns an enum schema for static options, or a plain string schema for dynamic ones. */
function choice(values: readonly string[] | undefined): JsonObject {
  return values && values.length > 0 ? { enum: [...new Set(values)] } : { type: 'string' };
}

function allowMultiple(
  one: JsonObject,
  parameter: { multiple: boolean; optional: boolean },
  kind: ToolInputSchemaKind,
): JsonObject {
  if (!parameter.multiple) return orNull(one, parameter);
  const list: JsonObject = { type: 'array', items: one };
  if (kind === 'job_runtime') return list;
  // XML test cases give multiple values as one comma-separated string.
  const forms = kind === 'test_case_xml' ? [list, { type: 'string' }] : [list];
  return { anyOf: [...forms, { type: 'null' }] };
}

function orNull(schema: JsonObject, { optional }: { optional: boolean }): JsonObject {
  return optional ? { anyOf: [schema, { type: 'null' }] } : schema;
}

type Branches = NonNullable<DefinitionOfType<'drill_down'>['options']>;

/** Lists the selectable drill_down values. A single-value parameter with `hierarchy="recurse"` only accepts leaves. */
function leaves(
  parameter: Pick<DefinitionOfType<'drill_down'>, 'multiple' | 'hierarchy'>,
  branches: Branches,
): string[] {
  const { multiple, hierarchy } = parameter;
  return branches.flatMap(({ value, options }) => [
    ...(options.length === 0 || multiple || hierarchy === 'exact' ? [value] : []),
    ...leaves(parameter, options),
  ]);
}

function anySelected(branches: Branches): boolean {
  return branches.some(({ selected, options }) => selected || anySelected(options));
}
