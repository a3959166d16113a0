/**
 * Builds a tool's form for a workflow step. No history items are selected, and a value may come from another step
 * (`{__class__: 'ConnectedValue'}`) or be set when the workflow is run (`{__class__: 'RuntimeValue'}`).
 */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { buildNestedFormState } from '../toolbox/parameters/parameter-model.js';
import type { Tool, Toolbox, ToolParameterDataLookup } from '../toolbox/tool.js';

export type StepValuePlaceholder = 'ConnectedValue' | 'RuntimeValue';

/**
 * A connectable step input, in the format of Galaxy's editor. A type alias, because interfaces are not assignable to
 * JSON types.
 */
export type WorkflowEditorStepInput = {
  name: string;
  label: string;
  multiple: boolean;
  optional: boolean;
  input_type: 'dataset' | 'dataset_collection' | 'parameter';
  extensions?: string[];
  collection_types?: string[];
  type?: string;
};

export interface ToolStepForm {
  /** The tool form model, in the format that Galaxy's client expects. */
  form: JsonObject;
  /** The nested tool state, with a value for every parameter. */
  state: JsonObject;
  inputs: WorkflowEditorStepInput[];
  /**
   * The form's fields by parameter path, covering only the selected case of each conditional. `errors` holds their
   * validation errors, also by path.
   */
  fields: Map<string, JsonObject>;
  errors: JsonObject;
}

/**
 * Builds a tool step's form and state. `given` may be nested or flat; `connected` has the paths of the connected
 * parameters.
 */
export function buildToolStepForm(
  toolbox: Pick<Toolbox, 'form'>,
  tool: Tool,
  context: ToolParameterDataLookup,
  given: JsonObject,
  connected: ReadonlySet<string> = new Set(),
): ToolStepForm {
  const open = new Map<string, StepValuePlaceholder>();
  const form = toolbox.form(tool, context, withoutPlaceholders(given, open, ''));
  const inputs: WorkflowEditorStepInput[] = [];
  const fields = new Map<string, JsonObject>();
  const state = buildNestedFormState(form.inputs as JsonObject[], (model, path): JsonValue => {
    fields.set(path, model);
    const input = inputOf(model, path);
    const isData = input.input_type !== 'parameter';
    const found = connected.has(path) ? 'ConnectedValue' : (open.get(path) ?? (isData ? 'RuntimeValue' : undefined));
    if (found !== undefined) model.value = { __class__: found };
    if (!model.hidden && (isData || found === 'ConnectedValue')) inputs.push(input);
    return model.value ?? null;
  });
  // Hide errors from the form, because unset values are allowed while a workflow is being edited.
  return { form: { ...form, errors: {} }, state, inputs, fields, errors: isObject(form.errors) ? form.errors : {} };
}

function inputOf(model: JsonObject, name: string): WorkflowEditorStepInput {
  const { type, label, multiple, optional, extensions, collection_types: collections } = model;
  const common = {
    name,
    label: String(label || name),
    multiple: multiple === true && (type === 'data' || type === 'data_collection'),
    optional: optional === true,
  };
  if (type === 'data') return { ...common, input_type: 'dataset', extensions: extensions as string[] };
  if (type === 'data_collection') {
    const accepted = { extensions: extensions as string[], collection_types: collections as string[] };
    return { ...common, input_type: 'dataset_collection', ...accepted };
  }
  return { ...common, input_type: 'parameter', type: String(type) };
}

/** Replaces connected and runtime placeholders with null. Removing them could make a repeat instance disappear. */
function withoutPlaceholders(state: JsonObject, found: Map<string, StepValuePlaceholder>, prefix: string): JsonObject {
  const clean = (value: JsonValue, path: string): JsonValue => {
    const kind = placeholderIn(value);
    if (kind !== undefined) {
      found.set(path, kind);
      return null;
    }
    if (Array.isArray(value)) {
      return value.map((one, index) => (isObject(one) ? withoutPlaceholders(one, found, `${path}_${index}|`) : one));
    }
    return isObject(value) ? withoutPlaceholders(value, found, `${path}|`) : value;
  };
  return Object.fromEntries(Object.entries(state).map(([name, value]) => [name, clean(value, `${prefix}${name}`)]));
}

function placeholderIn(value: JsonValue | undefined): StepValuePlaceholder | undefined {
  const kind = isObject(value) ? value.__class__ : undefined;
  return kind === 'ConnectedValue' || kind === 'RuntimeValue' ? kind : undefined;
}
