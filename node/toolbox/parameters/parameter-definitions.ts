/**
 * Builds a tool's parameter definitions for GET /api/tools/{id}/inputs. Unlike the form (parameter-model.ts), they
 * contain nothing user-specific, such as datasets or options derived from them.
 */
import type { LoadedToolParameter } from '../loaded.js';
import type { DrillDownOptionNode } from '../tool.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import type {
  GalaxyOpenApiSchemas,
  ParameterDefinition,
  ToolParameterDefinitionsResponse,
} from './definition-types.js';
import type { ToolParameterValidatorModel } from './validator-model.js';

type TestDefinition = GalaxyOpenApiSchemas['ConditionalParameterModel']['test_parameter'];
type When = GalaxyOpenApiSchemas['ConditionalWhen'];

/** Narrows a group's parameters to Galaxy's own types; the API type also allows CWL parameters. */
export function excludeCwlParameters(parameters: ToolParameterDefinitionsResponse): ParameterDefinition[] {
  return parameters.filter((one): one is ParameterDefinition => one.parameter_type.startsWith('gx_'));
}

export function buildParameterDefinitions(parameters: readonly LoadedToolParameter[]): ParameterDefinition[] {
  return parameters.map(definition);
}

const HIDDEN: ReadonlySet<string> = new Set(['hidden', 'hidden_data', 'baseurl']);

function definition(parameter: LoadedToolParameter): ParameterDefinition {
  const { type, attributes, value, multiple = false } = parameter;
  const common = commonOf(parameter);
  const [min, max] = [parameter.min ?? null, parameter.max ?? null];
  switch (type) {
    case 'text':
      // A select with Python `dynamic_options` is loaded as a text parameter (parameter-xml.ts), but described as a
      // select.
      if (attributes.type === 'select') return select(parameter, null);
      return {
        ...common,
        parameter_type: 'gx_text',
        type,
        area: parseXmlBoolean(attributes.area, false),
        value: textOrNull(value),
        default_options: options(parameter),
        validators: validators(parameter, ['length', 'regex', 'expression', 'empty_field']),
      };
    case 'integer':
    case 'float': {
      const initial = value === undefined || value === null ? null : Number(value);
      const ranges = validators(parameter, ['in_range']);
      return type === 'integer'
        ? { ...common, parameter_type: 'gx_integer', type, value: initial, min, max, validators: ranges }
        : { ...common, parameter_type: 'gx_float', type, value: initial, min, max, validators: ranges };
    }
    case 'boolean':
      return boolean(parameter);
    case 'select':
      return select(parameter, parameter.dynamic ? null : options(parameter));
    case 'data':
    case 'hidden_data': {
      const extensions = parameter.formats ?? ['data'];
      return { ...common, parameter_type: 'gx_data', type: 'data', extensions, multiple, min, max };
    }
    case 'data_collection':
      return {
        ...common,
        parameter_type: 'gx_data_collection',
        type,
        collection_type: parameter.collectionTypes?.join(',') || null,
        extensions: parameter.formats ?? ['data'],
        value: null,
      };
    case 'data_column':
      return { ...common, parameter_type: 'gx_data_column', type, multiple, value: columns(parameter) };
    case 'drill_down': {
      const hierarchy = attributes.hierarchy === 'recurse' ? 'recurse' : 'exact';
      return {
        ...common,
        parameter_type: 'gx_drill_down',
        type,
        multiple,
        hierarchy,
        options: branches(parameter.tree ?? []),
      };
    }
    case 'genomebuild':
      return { ...common, parameter_type: 'gx_genomebuild', type, multiple };
    case 'group_tag':
      return { ...common, parameter_type: 'gx_group_tag', type, multiple };
    case 'color':
      return { ...common, parameter_type: 'gx_color', type, value: textOrNull(value) };
    case 'rules':
      return { ...common, parameter_type: 'gx_rules', type };
    case 'directory_uri':
      return {
        ...common,
        parameter_type: 'gx_directory_uri',
        type: 'directory',
        validators: validators(parameter, ['length', 'regex', 'expression', 'empty_field']),
      };
    case 'baseurl':
      return { ...common, parameter_type: 'gx_baseurl', type };
    case 'hidden':
      return {
        ...common,
        parameter_type: 'gx_hidden',
        type,
        value: textOrNull(value),
        validators: validators(parameter, ['length', 'regex', 'expression', 'empty_field']),
      };
    case 'section':
      return {
        ...common,
        parameter_type: 'gx_section',
        type,
        parameters: buildParameterDefinitions(parameter.inputs ?? []),
      };
    case 'repeat': {
      const inner = buildParameterDefinitions(parameter.inputs ?? []);
      return { ...common, parameter_type: 'gx_repeat', type, parameters: inner, min, max };
    }
    case 'conditional': {
      const test_parameter = testDefinition(parameter);
      return {
        ...common,
        parameter_type: 'gx_conditional',
        type,
        test_parameter,
        whens: whens(parameter, test_parameter),
      };
    }
  }
}

function commonOf({ name, type, label, help, optional, attributes, dynamic }: LoadedToolParameter) {
  return {
    name,
    label: label || null,
    help: help || null,
    argument: attributes.argument ?? null,
    optional,
    hidden: HIDDEN.has(type),
    is_dynamic: dynamic !== undefined,
  };
}

function boolean(parameter: LoadedToolParameter): GalaxyOpenApiSchemas['BooleanParameterModel'] {
  const { attributes, value, optional } = parameter;
  const hasDefault = attributes.checked !== undefined || attributes.value !== undefined;
  return {
    ...commonOf(parameter),
    parameter_type: 'gx_boolean',
    type: 'boolean',
    value: optional && !hasDefault ? null : value === true,
    truevalue: attributes.truevalue ?? null,
    falsevalue: attributes.falsevalue ?? null,
  };
}

function select(
  parameter: LoadedToolParameter,
  choices: GalaxyOpenApiSchemas['LabelValue'][] | null,
): GalaxyOpenApiSchemas['SelectParameterModel'] {
  return {
    ...commonOf(parameter),
    is_dynamic: choices === null,
    parameter_type: 'gx_select',
    type: 'select',
    options: choices,
    multiple: parameter.multiple ?? false,
    validators: validators(parameter, ['no_options']),
  };
}

/**
 * Builds the definition of a conditional's test parameter. Types other than boolean become a select of the possible
 * cases.
 */
function testDefinition({ test, cases = [] }: LoadedToolParameter): TestDefinition {
  if (!test) throw new Error('the conditional has no test parameter');
  if (test.type === 'boolean') return boolean(test);
  if (test.type === 'select' && !test.dynamic) return select(test, options(test));
  if (test.type === 'select') return select(test, null);
  const initial = String(test.value ?? '');
  return select(
    test,
    cases.map(({ value }) => ({ label: value, value, selected: value === initial })),
  );
}

/** Returns a conditional's cases, plus an empty case for each option that has no `<when>`. */
function whens({ cases = [] }: LoadedToolParameter, test: TestDefinition): When[] {
  const defaultCase = test.type === 'boolean' ? (test.value ?? false) : getDefaultSelectOption(test);
  const found = new Map<boolean | string, When['parameters']>();
  for (const { value, inputs } of cases) {
    const chosen = test.type === 'boolean' ? value === test.truevalue || parseXmlBoolean(value, false) : value;
    if (!found.has(chosen)) found.set(chosen, buildParameterDefinitions(inputs));
  }
  const choices = test.type === 'boolean' ? [true, false] : (test.options ?? []).map(({ value }) => value);
  for (const choice of choices) if (!found.has(choice)) found.set(choice, []);
  return [...found].map(([discriminator, parameters]) => ({
    discriminator,
    parameters,
    is_default_when: discriminator === defaultCase,
  }));
}

export function getDefaultSelectOption({
  options,
  optional,
}: GalaxyOpenApiSchemas['SelectParameterModel']): string | undefined {
  return options?.find(({ selected }) => selected)?.value ?? (optional ? undefined : options?.[0]?.value);
}

function options({ options = [] }: LoadedToolParameter): GalaxyOpenApiSchemas['LabelValue'][] {
  return options.map(({ label, value, selected }) => ({ label, value, selected }));
}

function branches(tree: readonly DrillDownOptionNode[]): GalaxyOpenApiSchemas['DrillDownOptionsDict'][] {
  return tree.map(({ label, value, selected, children }) => ({
    name: label,
    value,
    selected,
    options: branches(children),
  }));
}

function columns({ value, multiple }: LoadedToolParameter): number | number[] | null {
  const numbers = String(value ?? '')
    .split(',')
    .map((one) => Number.parseInt(one, 10))
    .filter((one) => !Number.isNaN(one));
  return multiple && numbers.length > 0 ? numbers : (numbers[0] ?? null);
}

function textOrNull(value: LoadedToolParameter['value']): string | null {
  return value === undefined || value === null ? null : String(value);
}

function validators<Type extends ToolParameterValidatorModel['type']>(
  { validatorModels = [] }: LoadedToolParameter,
  types: readonly Type[],
): Extract<ToolParameterValidatorModel, { type: Type }>[] {
  const wanted: readonly string[] = types;
  return validatorModels.filter((model): model is Extract<ToolParameterValidatorModel, { type: Type }> =>
    wanted.includes(model.type),
  );
}
