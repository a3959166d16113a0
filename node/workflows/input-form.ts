/** The forms in which Galaxy's editor configures a workflow input. input-state.ts parses their values. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { WorkflowStepType } from './definition.js';
import { formatInputChoices, WORKFLOW_PARAMETER_TYPES, type WorkflowParameterType } from './input-state.js';
import { PICK_MODES } from './pick-value.js';

const TYPE_LABELS: Record<WorkflowParameterType, string> = {
  text: 'Text',
  integer: 'Integer',
  float: 'Float',
  boolean: 'Boolean (True or False)',
  color: 'Color',
  directory_uri: 'Directory URI',
};

const RESTRICTIONS: [label: string, value: string][] = [
  ['Any text', 'none'],
  ['Only the options of the connected parameter', 'onConnections'],
  ['Only values from a list', 'staticRestrictions'],
  ['Any text, with a list of suggestions', 'staticSuggestions'],
];

const COLLECTIONS: [label: string, value: string][] = [
  ['List of datasets', 'list'],
  ['Dataset pair', 'paired'],
  ['List of dataset pairs', 'list:paired'],
];

/** Builds the editor's form for a workflow input step. `extensions` are the datatypes offered as formats. */
export function buildInputStepForm(
  type: WorkflowStepType,
  state: JsonObject,
  extensions: readonly string[],
): JsonObject {
  if (type === 'parameter_input') return { title: 'Input parameter', inputs: [definitionField(state)] };
  const shared = [
    yesOrNo('optional', 'Optional', state.optional === true),
    {
      ...text('format', 'Format(s)', Array.isArray(state.format) ? state.format.join(',') : ''),
      help: 'Leave empty to infer the formats from the connected steps.',
      datalist: extensions.map((value) => ({ label: value, value })),
    },
    { ...text('tag', 'Tag filter', state.tag ?? ''), help: 'Datasets with this tag are offered first.' },
  ];
  if (type === 'data_input') return { title: 'Input dataset', inputs: shared };
  const kind = {
    ...text('collection_type', 'Collection type', state.collection_type ?? 'list'),
    optional: false,
    datalist: COLLECTIONS.map(([label, value]) => ({ label, value })),
  };
  return { title: 'Input dataset collection', inputs: [kind, ...shared] };
}

/** Builds the editor's form for a `pick_value` step. */
export function buildPickStepForm({ mode, num_inputs: count }: { mode: string; num_inputs: number }): JsonObject {
  const modes = Array.from(PICK_MODES, ([value, label]): [string, string] => [label, value]);
  const number = { ...text('num_inputs', 'Number of inputs', count), type: 'integer', optional: false };
  return { title: 'Pick Value', inputs: [choice('mode', 'What to pick', mode, modes), number] };
}

function definitionField(state: JsonObject): JsonObject {
  const chosen = String(state.parameter_type ?? 'text');
  const types = WORKFLOW_PARAMETER_TYPES.map((type): [string, string] => [TYPE_LABELS[type], type]);
  const cases = WORKFLOW_PARAMETER_TYPES.map((type) => [type, fieldsOf(type, type === chosen ? state : {})] as const);
  return conditional('parameter_definition', choice('parameter_type', 'Parameter type', chosen, types), cases);
}

function fieldsOf(type: WorkflowParameterType, state: JsonObject): JsonObject[] {
  const { range, regexes, others } = sortValidators(type, state);
  // The editor rebuilds the step from its fields, so it would lose the validators that have none.
  const kept = { ...text('other_validators', '', others), type: 'hidden', hidden: true };
  const fields: JsonObject[] = others.length > 0 ? [kept] : [];
  if (type === 'text') {
    const help = 'Applies only if this input is connected to a parameter that accepts multiple values.';
    fields.push({ ...yesOrNo('multiple', 'Allow multiple selection', state.multiple === true), help });
  }
  if (type === 'text' || type === 'directory_uri') fields.push(patterns(regexes));
  fields.push(optionalField(type, state));
  if (type === 'text') fields.push(restrictions(state));
  if (type === 'integer' || type === 'float') {
    fields.push(
      { ...text('min', 'Minimum value', range?.min ?? ''), type, model_class: NUMBERS[type] },
      { ...text('max', 'Maximum value', range?.max ?? ''), type, model_class: NUMBERS[type] },
    );
  }
  return fields;
}

const NUMBERS = { integer: 'IntegerToolParameter', float: 'FloatToolParameter' };

function optionalField(type: WorkflowParameterType, state: JsonObject): JsonObject {
  const hasDefault = Object.hasOwn(state, 'default');
  const value = state.default ?? null;
  const shown = type === 'directory_uri' ? 'text' : type;
  const field =
    type === 'boolean'
      ? yesOrNo('default', 'Default value', value === true)
      : { ...text('default', 'Default value', value === null ? '' : String(value)), type: shown };
  const specify = conditional('specify_default', yesOrNo('specify_default', 'Specify a default value', hasDefault), [
    ['true', [field]],
    ['false', []],
  ]);
  return conditional('optional', yesOrNo('optional', 'Optional', state.optional === true), [
    ['true', [specify]],
    ['false', [specify]],
  ]);
}

function restrictions(state: JsonObject): JsonObject {
  const how = state.restrictions
    ? 'staticRestrictions'
    : state.suggestions
      ? 'staticSuggestions'
      : state.restrictOnConnections
        ? 'onConnections'
        : 'none';
  // The form's "restrictions" and "suggestions" options show the same list of values, so it survives switching between
  // them.
  const list = formatInputChoices(state.restrictions ?? state.suggestions);
  const help = 'Separate values with commas. Write "value:label" to show a different label for a value.';
  return conditional('restrictions', choice('how', 'Allowed values', how, RESTRICTIONS), [
    ['none', []],
    ['onConnections', []],
    ['staticRestrictions', [{ ...text('restrictions', 'Values', list), help }]],
    ['staticSuggestions', [{ ...text('suggestions', 'Values', list), help }]],
  ]);
}

function patterns(known: readonly JsonObject[]): JsonObject {
  const fields = ({ expression = '', message = '' }: JsonObject) => [
    text('regex_match', 'Regular expression', expression),
    text('regex_doc', 'Message to show if the value does not match', message ?? ''),
  ];
  return {
    model_class: 'Repeat',
    type: 'repeat',
    name: 'validators',
    title: 'Regular expressions that the value must match',
    help: '',
    min: 0,
    max: null,
    default: 0,
    inputs: fields({}),
    cache: known.map(fields),
  };
}

/** Separates the validators that the form's fields can express from the others. */
function sortValidators(type: WorkflowParameterType, { validators }: JsonObject) {
  const all = Array.isArray(validators) ? (validators as JsonObject[]) : [];
  const plain = all.filter((one) => one && !one.negate && !one.exclude_min && !one.exclude_max);
  const range = type === 'integer' || type === 'float' ? plain.find((one) => one.type === 'in_range') : undefined;
  const regexes = type === 'text' || type === 'directory_uri' ? plain.filter((one) => one.type === 'regex') : [];
  return { range, regexes, others: all.filter((one) => one !== range && !regexes.includes(one)) };
}

const COMMON = {
  help: '',
  help_format: 'html',
  argument: null,
  refresh_on_change: true,
  optional: true,
  hidden: false,
};

function text(name: string, label: string, value: JsonValue): JsonObject {
  return { ...COMMON, model_class: 'TextToolParameter', type: 'text', name, label, value, area: false, datalist: [] };
}

function yesOrNo(name: string, label: string, value: boolean): JsonObject {
  const words = { truevalue: 'true', falsevalue: 'false' };
  return { ...COMMON, model_class: 'BooleanToolParameter', type: 'boolean', name, label, value, ...words };
}

function choice(name: string, label: string, value: string, options: [label: string, value: string][]): JsonObject {
  return {
    ...COMMON,
    model_class: 'SelectToolParameter',
    type: 'select',
    optional: false,
    name,
    label,
    value,
    multiple: false,
    display: null,
    options: options.map(([words, one]) => [words, one, one === value]),
  };
}

function conditional(name: string, test: JsonObject, cases: readonly (readonly [string, JsonObject[]])[]): JsonObject {
  return {
    model_class: 'Conditional',
    type: 'conditional',
    name,
    help: '',
    test_param: test,
    cases: cases.map(([value, inputs]) => ({ model_class: 'ConditionalWhen', value, inputs })),
  };
}
