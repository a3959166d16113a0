/** Serialises workflows for the run form (`download?style=run`) and for previews (`style=preview`). */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { withSharedDataOffers } from '../../toolbox/parameters/data-offers.js';
import { isInputStepType } from '../../workflows/check.js';
import type { PostJobAction, WorkflowDefinition, WorkflowStep } from '../../workflows/definition.js';
import { findNamed } from '../../workflows/editing/output-types.js';
import { workflowErrors } from '../../workflows/errors.js';
import { buildRunFormInput, ConnectedFieldReader, listStepConsumers } from '../../workflows/run-form.js';
import { getStepValueAtPath, isFileOrCollectionDefault } from '../../workflows/step-defaults.js';
import {
  buildEditorStepModel,
  findMissingWorkflowTools,
  generateStepOutlines,
  type WorkflowEditorStepModel,
  type WorkflowEditorStepModelDeps,
  type WorkflowStepOutline,
} from '../../workflows/step-model.js';
import { isConnectedOrRuntimeValue } from '../../workflows/step-parameters.js';
import { assertStepsSupported } from '../../workflows/unsupported.js';
import type { WorkflowWithVersions } from '../../workflows/workflows.js';
import { LazyJsonValue } from '../http/long-json.js';

/**
 * Builds the run form of a workflow, yielding after each form. Every step repeats the history's datasets, so the steps
 * of the result are lazy. They are first built once and dropped, which finds their errors before anything is sent.
 * @throws `workflows/cannot-run`, `workflows/tools-missing`
 */
export function* generateWorkflowRunForm(
  view: AccountView,
  { record, versions }: WorkflowWithVersions,
  { version, definition }: { version: number; definition: WorkflowDefinition },
  given: WorkflowEditorStepModelDeps & { datatypes: Pick<Datatypes, 'all' | 'accepts' | 'get'> },
  { isForClient }: { isForClient: boolean },
): Generator<void, { steps: LazyJsonValue<JsonObject>[]; [field: string]: unknown }> {
  const { steps } = definition;
  const deps = { ...given, context: withSharedDataOffers(given.context) };
  if (steps.length === 0) throw workflowErrors('cannot-run', { reason: 'it has no steps' });
  assertStepsSupported(definition);
  const missing = findMissingWorkflowTools(definition, deps);
  if (missing.length > 0) {
    const tools = missing.map(({ id, version: one }) => (one ? `${id} (${one})` : id)).join(', ');
    throw workflowErrors('tools-missing', { tools, install: deps.advise?.(missing.map(({ id }) => id)) ?? '' });
  }
  const outlines = yield* generateStepOutlines(steps, deps);
  const connected = new ConnectedFieldReader(deps);
  const shown: LazyJsonValue<JsonObject>[] = [];
  for (const [index, step] of steps.entries()) {
    const outline = outlines[index] as WorkflowStepOutline;
    let getForm = (): JsonObject => buildEditorStepModel(step, deps).form;
    if (isInputStepType(step.type)) {
      const choices = step.state.restrictOnConnections
        ? yield* connected.getSelectOptions(definition, index)
        : undefined;
      const formats = getAcceptedFormats(steps, outlines, index);
      getForm = () => ({ inputs: buildRunFormInput(definition, index, deps, formats, choices) });
      getForm();
      yield;
    } else if (step.type !== 'tool') {
      const inputs = yield* connected.getRuntimeFields(step);
      getForm = () => ({ inputs });
    }
    // The client rebuilds a step's form by its id, and only the UUID finds a user-defined tool.
    const declaredId = isForClient ? undefined : outline.tool?.declaredId;
    const naming: JsonObject = declaredId && step.tool?.uuid ? { id: declaredId, uuid: step.tool.uuid } : {};
    shown.push(new LazyJsonValue(() => ({ ...getForm(), ...naming, ...describeRunFormStep(steps, index, outline) })));
  }
  return {
    id: record.id,
    workflow_id: versions[version]?.id ?? null,
    history_id: deps.context.historyId || null,
    name: definition.name,
    owner: view.get('account', view.account)?.username ?? '',
    steps: shown,
    step_version_changes: outlines.flatMap(({ changes }) => changes),
    has_upgrade_messages: outlines.some(hasInvalidValues),
    workflow_resource_parameters: null,
    version,
  };
}

function hasInvalidValues({ invalidValues = {} }: WorkflowStepOutline): boolean {
  return Object.keys(invalidValues).length > 0;
}

function describeRunFormStep(steps: readonly WorkflowStep[], index: number, outline: WorkflowStepOutline): JsonObject {
  const step = steps[index] as WorkflowStep;
  const annotation = isFileOrCollectionDefault(step.state.default)
    ? `${step.annotation} Leave this empty to use the workflow's default data.`.trim()
    : step.annotation;
  return {
    ...(step.type === 'tool' ? { post_job_actions: step.actions.map(shownAction) } : {}),
    ...(hasInvalidValues(outline) ? { messages: { ...outline.invalidValues } } : {}),
    when: step.when ?? null,
    replacement_parameters: listReplacementParameters(step),
    step_type: step.type,
    step_label: step.label ?? null,
    step_name: outline.name,
    step_version: outline.tool?.version ?? null,
    step_index: index,
    output_connections: listStepConsumers(steps, index).map(({ input, from, to }) => ({
      input_step_index: to,
      output_step_index: index,
      input_name: input,
      output_name: from.output,
    })),
    ...(annotation ? { annotation: escapeActiveMarkup(annotation) } : {}),
  };
}

/** Returns the datatypes accepted by the steps that are connected to a workflow input. */
function getAcceptedFormats(
  steps: readonly WorkflowStep[],
  outlines: readonly WorkflowStepOutline[],
  index: number,
): string[] {
  const found = listStepConsumers(steps, index).flatMap(
    ({ input, to }) => findNamed(outlines[to]?.inputs, input)?.extensions ?? [],
  );
  return [...new Set(found)].filter((extension) => extension !== 'input');
}

function shownAction({ type, output, arguments: given }: PostJobAction): JsonObject {
  const words = type.replace(/Action$/, '').replace(/(?!^)([A-Z])/g, ' $1');
  return {
    short_str: output ? `${words}: ${output}` : words,
    action_type: type,
    output_name: output,
    action_arguments: given,
  };
}

/** Returns the `${name}` placeholders in a step's post-job actions, which the run form prompts for. */
export function listReplacementParameters({ actions, subworkflow }: WorkflowStep): string[] {
  const own = actions.flatMap(({ arguments: given }) =>
    Object.values(given).flatMap((value) =>
      typeof value === 'string' ? [...value.matchAll(/\$\{([^{}]+)\}/g)].map(([, name]) => name as string) : [],
    ),
  );
  const inner = subworkflow?.steps ?? [];
  const labels = new Set(inner.map(({ label }) => label));
  return [...new Set([...own, ...inner.flatMap(listReplacementParameters).filter((name) => !labels.has(name))])];
}

/** Builds the preview of a workflow, yielding after each form. */
export function* generateWorkflowPreview(
  { name, steps }: WorkflowDefinition,
  deps: WorkflowEditorStepModelDeps,
): Generator<void, JsonObject> {
  const shown: JsonObject[] = [];
  for (const [index, step] of steps.entries()) {
    const inner = step.subworkflow && (yield* generateWorkflowPreview(step.subworkflow, deps));
    shown.push({
      // The client numbers the steps by this.
      id: index,
      order_index: index,
      type: step.type,
      ...(step.annotation ? { annotation: escapeActiveMarkup(step.annotation) } : {}),
      ...(inner
        ? { label: step.label ?? (inner.name as string), inputs: inner.steps as JsonValue }
        : previewStep(step, buildEditorStepModel(step, deps))),
    });
    yield;
  }
  return { name, steps: shown };
}

function previewStep(step: WorkflowStep, model: WorkflowEditorStepModel): JsonObject {
  if (model.errors !== undefined && step.type === 'tool') return { label: `Unknown Tool with id '${step.tool?.id}'` };
  const sources = describeSources(step);
  const inputs = [
    ...model.inputs.map(({ input_type: type, label, name }) => ({ type, label, value: sources(name) })),
    ...previewValues(step, model, sources),
  ];
  const tool: JsonObject = step.tool ? { tool_id: step.tool.id, tool_version: step.tool.version } : {};
  return { ...tool, label: step.label ?? model.name, inputs };
}

/** Lists the values of the tool parameters that are neither connected nor data, with the labels of selected options. */
function previewValues(
  step: WorkflowStep,
  { fields = new Map(), inputs }: WorkflowEditorStepModel,
  sources: (name: string) => string,
): JsonObject[] {
  const connectable = new Set(inputs.map(({ name }) => name));
  return [...fields].flatMap(([path, { type = null, label, value: fallback = null, options, hidden }]) => {
    if (hidden || connectable.has(path)) return [];
    // The form lacks the options that depend on data, so prefer the stored value.
    const value = getStepValueAtPath(step.state, path) ?? fallback;
    const known = Array.isArray(options) ? options.filter((one) => Array.isArray(one)) : [];
    const texts = [value ?? []]
      .flat()
      .map((one) =>
        typeof one === 'object' ? JSON.stringify(one) : (known.find((option) => option[1] === one)?.[0] ?? one),
      );
    return [{ type, label: label || path, value: isConnectedOrRuntimeValue(value) ? sources(path) : texts.join(', ') }];
  });
}

/** Returns a function that describes where an input's value comes from. */
function describeSources({ connections }: WorkflowStep): (name: string) => string {
  const texts = new Map<string, string>();
  for (const { input, from } of connections) {
    const earlier = texts.has(input) ? `${texts.get(input)},` : '';
    texts.set(input, `${earlier}Output '${from.output}' from Step ${from.step + 1}.`);
  }
  return (name) => texts.get(name) ?? 'Select at Runtime.';
}
