/** What the client's form for starting a workflow shows of each step: choices of a history, and what is asked for. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { inertText } from '../formats/markup/inert-text.js';
import type { LoadedParameter } from '../toolbox/loaded.js';
import { ParameterModels } from '../toolbox/parameters/parameter-model.js';
import { givenOf } from '../toolbox/parameters/parameters.js';
import type { ToolContext, ToolOption } from '../toolbox/tool.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { listedChoices } from './input-state.js';

/** The form of an input step has one field, called `input`. */
export function runInput(
  { steps }: Pick<WorkflowDefinition, 'steps'>,
  index: number,
  deps: { datatypes: Pick<Datatypes, 'accepts' | 'get'>; context: ToolContext },
  formats: readonly string[],
): JsonObject[] {
  const step = steps[index] as WorkflowStep;
  const inputs = new ParameterModels(deps).group([parameterOf(step, formats)], givenOf({}));
  return step.type === 'data_collection_input' ? inputs.map((input) => ({ ...input, ...wantedOf(step) })) : inputs;
}

/** What the form that makes a fitting collection asks for: the columns of a sample sheet, the parts of a record. */
function wantedOf({ state: { column_definitions: columns, fields } }: WorkflowStep): JsonObject {
  return { column_definitions: columns ?? null, fields: fields ?? null };
}

/** `formats`: what the steps take that it goes to, where the input itself does not say. */
function parameterOf({ type, label, state, annotation }: WorkflowStep, formats: readonly string[]): LoadedParameter {
  const common = {
    name: 'input',
    label: label ?? '',
    help: inertText(annotation),
    optional: state.optional === true,
    attributes: (typeof state.tag === 'string' ? { tag: state.tag } : {}) as Record<string, string>,
    spot: { file: 'workflow', line: 1 },
    validators: [],
    sanitize: (text: string) => text,
  };
  if (type === 'data_input' || type === 'data_collection_input') {
    const taken = Array.isArray(state.format) ? state.format.map(String) : formats.length > 0 ? [...formats] : ['data'];
    if (type === 'data_input') return { ...common, type: 'data', formats: taken };
    return {
      ...common,
      type: 'data_collection',
      formats: taken,
      collectionTypes: [String(state.collection_type ?? 'list')],
    };
  }
  return { ...common, ...valueField(state) };
}

function valueField(
  state: JsonObject,
): Pick<LoadedParameter, 'type' | 'value' | 'options' | 'multiple' | 'min' | 'max'> {
  const value = state.default ?? null;
  const said = value === null ? {} : { value };
  switch (state.parameter_type) {
    case 'integer':
    case 'float': {
      const { min, max } = rangeOf(state);
      return {
        type: state.parameter_type,
        ...said,
        ...(typeof min === 'number' ? { min } : {}),
        ...(typeof max === 'number' ? { max } : {}),
      };
    }
    case 'boolean':
      return { type: 'boolean', value: value === true };
    case 'color':
      return { type: 'color', ...said };
    default: {
      const options = optionsOf(state.restrictions, value);
      if (options.length > 0) return { type: 'select', options, multiple: state.multiple === true, ...said };
      return { type: 'text', options: optionsOf(state.suggestions, value), ...said };
    }
  }
}

function rangeOf({ validators }: JsonObject): JsonObject {
  const all = Array.isArray(validators) ? (validators as JsonObject[]) : [];
  return all.find((one) => one?.type === 'in_range') ?? {};
}

function optionsOf(choices: JsonValue | undefined, chosen: JsonValue): ToolOption[] {
  return listedChoices(choices).map(({ value, label }) => ({
    value,
    label: label || value,
    selected: value === chosen,
  }));
}
