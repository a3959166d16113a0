/** Serialises workflows for the run form (`download?style=run`) and for previews (`style=preview`). */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { buildToolInstallHint } from '../../toolbox/shed/names.js';
import { isInputStepType } from '../../workflows/check.js';
import type { PostJobAction, WorkflowDefinition, WorkflowStep } from '../../workflows/definition.js';
import { workflowErrors } from '../../workflows/errors.js';
import {
  buildRunFormInput,
  createWorkflowStepFormFieldLookup,
  getConnectedSelectOptions,
  getSubworkflowRuntimeFields,
} from '../../workflows/run-form.js';
import { getStepValueAtPath, isFileOrCollectionDefault } from '../../workflows/step-defaults.js';
import {
  buildEditorStepModel,
  findMissingWorkflowTools,
  type WorkflowEditorStepModel,
  type WorkflowEditorStepModelDeps,
} from '../../workflows/step-model.js';
import { isConnectedOrRuntimeValue } from '../../workflows/step-parameters.js';
import type { WorkflowWithVersions } from '../../workflows/workflows.js';

/**
 * Builds the run form of a workflow.
 * @throws `workflows/cannot-run`, `workflows/tools-missing`
 */
export function buildWorkflowRunForm(
  view: AccountView,
  { record, versions }: WorkflowWithVersions,
  { version, definition }: { version: number; definition: WorkflowDefinition },
  deps: WorkflowEditorStepModelDeps & { datatypes: Pick<Datatypes, 'all' | 'accepts' | 'get'> },
): JsonObject {
  const { steps } = definition;
  if (steps.length === 0) throw workflowErrors('cannot-run', { reason: 'it has no steps' });
  const missing = findMissingWorkflowTools(definition, deps);
  if (missing.length > 0) {
    const tools = missing.map(({ id, version: one }) => (one ? `${id} (${one})` : id)).join(', ');
    throw workflowErrors('tools-missing', { tools, install: buildToolInstallHint(missing.map(({ id }) => id)) });
  }
  const models = steps.map((step) => buildEditorStepModel(step, deps));
  const fieldsOf = createWorkflowStepFormFieldLookup(deps);
  const shown = steps.map((step, index): JsonObject => {
    const model = models[index] as WorkflowEditorStepModel;
    const annotation = isFileOrCollectionDefault(step.state.default)
      ? `${step.annotation} Leave this empty to use the workflow's default data.`.trim()
      : step.annotation;
    const choices = step.state.restrictOnConnections
      ? getConnectedSelectOptions(definition, index, fieldsOf)
      : undefined;
    const inputs = isInputStepType(step.type)
      ? buildRunFormInput(definition, index, deps, getAcceptedFormats(steps, models, index), choices)
      : getSubworkflowRuntimeFields(step, fieldsOf);
    return {
      ...(step.type === 'tool' ? model.form : { inputs }),
      ...(step.type === 'tool' ? { post_job_actions: step.actions.map(shownAction) } : {}),
      ...(Object.keys(model.invalidValues ?? {}).length > 0 ? { messages: { ...model.invalidValues } } : {}),
      when: step.when ?? null,
      replacement_parameters: listReplacementParameters(step),
      step_type: step.type,
      step_label: step.label ?? null,
      step_name: model.name,
      step_version: model.tool?.version ?? null,
      step_index: index,
      output_connections: steps.flatMap(({ connections }, to) =>
        connections
          .filter(({ from }) => from.step === index)
          .map(({ input, from }) => ({
            input_step_index: to,
            output_step_index: index,
            input_name: input,
            output_name: from.output,
          })),
      ),
      ...(annotation ? { annotation: escapeActiveMarkup(annotation) } : {}),
    };
  });
  const changes = models.flatMap((model) => model.changes);
  return {
    id: record.id,
    workflow_id: versions[version]?.id ?? null,
    history_id: deps.context.historyId || null,
    name: definition.name,
    owner: view.get('account', view.account)?.username ?? '',
    steps: shown,
    step_version_changes: changes,
    has_upgrade_messages: shown.some(({ messages }) => messages !== undefined),
    workflow_resource_parameters: null,
    version,
  };
}

/** Returns the datatypes accepted by the steps that are connected to a workflow input. */
function getAcceptedFormats(
  steps: readonly WorkflowStep[],
  models: readonly WorkflowEditorStepModel[],
  index: number,
): string[] {
  const found = steps.flatMap(({ connections }, to) =>
    connections
      .filter(({ from }) => from.step === index)
      .flatMap(({ input }) => models[to]?.inputs.find(({ name }) => name === input)?.extensions ?? []),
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

export function previewWorkflow({ name, steps }: WorkflowDefinition, deps: WorkflowEditorStepModelDeps): JsonObject {
  return {
    name,
    steps: steps.map((step, index): JsonObject => {
      const model = buildEditorStepModel(step, deps);
      const common = {
        order_index: index,
        type: step.type,
        ...(step.annotation ? { annotation: escapeActiveMarkup(step.annotation) } : {}),
      };
      if (model.errors !== undefined && step.type === 'tool') {
        return { ...common, label: `Unknown Tool with id '${step.tool?.id}'` };
      }
      const inputs = step.subworkflow
        ? (previewWorkflow(step.subworkflow, deps).steps as JsonValue)
        : [
            ...model.inputs.map((input) => ({
              type: input.input_type,
              label: input.label,
              value: sourceOf(step, input.name),
            })),
            ...previewValues(step, model),
          ];
      const tool: JsonObject = step.tool ? { tool_id: step.tool.id, tool_version: step.tool.version } : {};
      return { ...common, ...tool, label: step.label ?? model.name, inputs };
    }),
  };
}

/** Lists the values of the tool parameters that are neither connected nor data, with the labels of selected options. */
function previewValues(step: WorkflowStep, { fields = new Map(), inputs }: WorkflowEditorStepModel): JsonObject[] {
  return [...fields].flatMap(([path, { type = null, label, value: fallback = null, options, hidden }]) => {
    if (hidden || inputs.some(({ name }) => name === path)) return [];
    // The form lacks the options that depend on data, so prefer the stored value.
    const value = getStepValueAtPath(step.state, path) ?? fallback;
    const known = Array.isArray(options) ? options.filter((one) => Array.isArray(one)) : [];
    const texts = [value ?? []]
      .flat()
      .map((one) =>
        typeof one === 'object' ? JSON.stringify(one) : (known.find((option) => option[1] === one)?.[0] ?? one),
      );
    return [
      { type, label: label || path, value: isConnectedOrRuntimeValue(value) ? sourceOf(step, path) : texts.join(', ') },
    ];
  });
}

function sourceOf({ connections }: WorkflowStep, name: string): string {
  const sources = connections.filter(({ input }) => input === name);
  if (sources.length === 0) return 'Select at Runtime.';
  return sources.map(({ from }) => `Output '${from.output}' from Step ${from.step + 1}.`).join(',');
}
