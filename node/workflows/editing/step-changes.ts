/**
 * This folder supports editing and exporting workflows where that needs the steps' tools. This file implements the
 * refactoring actions of that kind. They change the steps of a .ga file in place, and report each value or connection
 * that is dropped.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import type { Tool } from '../../toolbox/tool.js';
import { getSubworkflowInputs, getSubworkflowOutputs } from '../check.js';
import { ORDER_ONLY_CONNECTION, readStepToolUuid, type WorkflowDefinition } from '../definition.js';
import { workflowErrors } from '../errors.js';
import { parseStepToolState } from '../ga.js';
import { getStepValueAtPath, setStepValueAtPath } from '../step-defaults.js';
import { resolveStepTool, type WorkflowEditorStepModelDeps } from '../step-model.js';
import {
  findValuesWithoutToolParameter,
  isConditionOrOrderingInput,
  isConnectedOrRuntimeValue,
} from '../step-parameters.js';
import { buildToolStepForm } from '../tool-form.js';

/** The type of workflow input that can feed each type of tool parameter. */
const INPUT_TYPES = new Map([
  ...['data', 'data_collection', 'text', 'integer', 'float', 'boolean', 'color', 'directory_uri'].map(
    (type) => [type, type] as const,
  ),
  ['select', 'text'],
  ['genomebuild', 'text'],
  ['data_column', 'integer'],
]);

export class WorkflowStepRefactorer {
  /** Messages of the current action, in the format of Galaxy's `RefactorActionExecutionMessage`. */
  private readonly messages: JsonObject[] = [];
  private used: Map<unknown, JsonValue[]> | undefined;

  constructor(
    private readonly deps: WorkflowEditorStepModelDeps | undefined,
    private readonly steps: readonly JsonObject[],
    private readonly count?: (value: unknown) => void,
  ) {}

  /** Finishes the current action and returns its messages. */
  finish(): JsonObject[] {
    this.used = undefined;
    this.count?.(this.messages);
    return this.messages.splice(0);
  }

  /** Gives every parameter a value that the tool accepts, and removes the values that it has no parameter for. */
  fillDefaults(step: JsonObject): void {
    const stored = this.formOf(step);
    if (stored === undefined) return;
    const { tool, given } = stored;
    const adjusted = (path: string, text: string) =>
      this.report(step, 'tool_state_adjustment', text, { input_name: path });
    const reported = this.messages.length;
    const before = createParameterFinder(tool.inputs, stored.state);
    for (const [path, { value, default_value: fallback = null, is_dynamic: needsData }] of stored.fields) {
      const isAskedLater = isConnectedOrRuntimeValue(value) || (typeof value === 'string' && value.includes('${'));
      if (!stored.errors[path] || needsData || isAskedLater || value === fallback) continue;
      const isCase = before(path.slice(0, path.lastIndexOf('|'))).some(
        ({ test }) => test && path.endsWith(`|${test.name}`),
      );
      adjusted(
        path,
        `${isCase ? 'The selected case is unavailable. ' : ''}${stored.errors[path]} Using default: '${fallback}'.`,
      );
      setStepValueAtPath(given, path, fallback);
    }
    const { state, fields } =
      (this.messages.length > reported && this.formOf({ ...step, tool_state: given })) || stored;
    for (const [path, { label, value }] of fields) {
      if (getStepValueAtPath(given, path) !== undefined || isConnectedOrRuntimeValue(value)) continue;
      adjusted(path, `No value found for '${label || path}'. Using default: '${value}'.`);
    }
    for (const path of findValuesWithoutToolParameter(given, createParameterFinder(tool.inputs, state))) {
      adjusted(path, `Version ${tool.version} has no parameter '${path}', so its value was removed.`);
    }
    step.tool_state = state;
  }

  toolUpgraded(step: JsonObject): void {
    const { tool, change } = this.toolOf(step);
    if (change) this.report(step, 'tool_version_change', change);
    // Obsolete values and connections can only be identified if the requested tool version is installed.
    if (tool === undefined || change) return;
    this.fillDefaults(step);
    const finder = createParameterFinder(tool.inputs, parseStepToolState(step.tool_state));
    this.dropLost(step, (path) => finder(path).length > 0, new Set(tool.outputs.map(({ name }) => name)));
  }

  subworkflowUpgraded(step: JsonObject, definition: WorkflowDefinition): void {
    const inputs = getSubworkflowInputs(definition);
    // The subworkflow's input steps may have been renumbered, so match connections to them by name again.
    for (const [, sources] of connectionsOf(step)) for (const one of sources) delete one.input_subworkflow_step_id;
    this.dropLost(
      step,
      (name) => inputs.has(name) || inputs.has(name.split(':')[0] as string),
      getSubworkflowOutputs(definition),
    );
  }

  /**
   * Returns the settings for a workflow input that can feed the given tool parameter.
   * @throws `workflows/bad-step`
   */
  inputFor(step: JsonObject, path: string): JsonObject & { type: string } {
    const { tool } = this.toolOf(step);
    const [parameter] = createParameterFinder(tool?.inputs ?? [], parseStepToolState(step.tool_state))(path);
    const type = INPUT_TYPES.get(parameter?.type ?? '');
    if (parameter === undefined || type === undefined) {
      const reason = `has no parameter "${path.slice(0, 200)}" that can become an input`;
      throw workflowErrors('bad-step', { step: `step ${Number(step.id) + 1}`, reason });
    }
    return {
      type,
      optional: parameter.optional,
      collection_type: parameter.collectionTypes?.[0] ?? null,
      multiple: (type === 'text' && parameter.multiple) || null,
    };
  }

  /**
   * Prepares to replace the workflow variable `${name}` with a workflow input labelled `label`. Yields after each step.
   * @returns the parameters to connect, and the type of the input.
   * @throws `workflows/bad-step`
   */
  *extractVariable(
    name: string,
    label: string,
  ): Generator<void, { type: string; uses: { step: JsonObject; path: string }[] }> {
    const variable = `\${${name}}`;
    const uses: { step: JsonObject; path: string }[] = [];
    let isInAction = false;
    for (const step of this.steps) {
      const { given = {}, fields = [] } = this.formOf(step) ?? {};
      for (const [path] of fields) {
        if (getStepValueAtPath(given, path) !== variable) continue;
        setStepValueAtPath(given, path, { __class__: 'ConnectedValue' });
        step.tool_state = given;
        uses.push({ step, path });
      }
      for (const action of Object.values(step.post_job_actions ?? {}) as JsonObject[]) {
        const renamed = Object.entries(action.action_arguments ?? {}).map(([key, text]) => {
          if (typeof text !== 'string' || !text.includes(variable)) return [key, text];
          isInAction = true;
          this.count?.(text.split(variable).map(() => label));
          return [key, text.split(variable).join(`\${${label}}`)];
        });
        action.action_arguments = Object.fromEntries(renamed);
      }
      yield;
    }
    const [type = 'text', other] = new Set(uses.map(({ step, path }) => this.inputFor(step, path).type));
    if (other === undefined && (uses.length > 0 || isInAction)) return { type, uses };
    const reason = other ? `is used both as ${type} and as ${other}` : 'is not used in any step';
    throw workflowErrors('bad-step', { step: `the parameter ${variable}`, reason });
  }

  private dropLost(step: JsonObject, hasInput: (path: string) => boolean, outputs: Pick<Set<string>, 'has'>): void {
    const when = typeof step.when === 'string' ? step.when : undefined;
    const isGone = (name: JsonValue | undefined) =>
      Boolean(name) && name !== ORDER_ONLY_CONNECTION && !outputs.has(String(name));
    // Scan the whole workflow for broken connections only if this step lost a connected output, which is rare.
    this.used ??= usedOutputs(this.steps);
    for (const target of this.used.get(step.id)?.some(isGone) ? this.steps : [step]) {
      for (const [path, sources] of connectionsOf(target)) {
        const isInputGone = target === step && !hasInput(path) && !isConditionOrOrderingInput({ when }, path);
        const lost = new Set(
          sources.filter(({ id, output_name }) => isInputGone || (id === step.id && isGone(output_name))),
        );
        for (const { id = null, output_name = null } of lost) {
          const end = isInputGone ? `input '${path}'` : `output '${output_name}'`;
          const details = {
            input_name: path,
            output_name,
            from_order_index: id,
            from_step_label: this.steps[Number(id)]?.label ?? null,
          };
          this.report(
            target,
            'connection_drop_forced',
            `The ${end} no longer exists, so its connection was removed.`,
            details,
          );
        }
        if (lost.size > 0) (target.input_connections as JsonObject)[path] = sources.filter((one) => !lost.has(one));
      }
    }
    step.workflow_outputs = (step.workflow_outputs as JsonObject[]).filter(({ output_name = null, label = null }) => {
      if (!isGone(output_name)) return true;
      const text = `The output '${output_name}' no longer exists, so it was removed from the workflow's outputs.`;
      this.report(step, 'workflow_output_drop_forced', text, { output_name, output_label: label });
      return false;
    });
  }

  private toolOf(step: JsonObject): {
    tool?: Tool | undefined;
    change?: string;
  } {
    const { type, tool_id: id, tool_version: version } = step;
    const uuid = readStepToolUuid(step);
    if (type !== 'tool' || this.deps === undefined) return {};
    return resolveStepTool(
      { tool: { id: String(id), version: String(version ?? ''), ...(uuid ? { uuid } : {}) } },
      this.deps,
    );
  }

  private formOf(step: JsonObject) {
    const { tool } = this.toolOf(step);
    if (tool === undefined || this.deps === undefined) return undefined;
    this.count?.(step.tool_state);
    const given = parseStepToolState(step.tool_state) ?? {};
    const connected = new Set(connectionsOf(step).flatMap(([path, sources]) => (sources.length > 0 ? path : [])));
    return { tool, given, ...buildToolStepForm(this.deps.toolbox, tool, this.deps.context, given, connected) };
  }

  private report(
    { id = null, label = null }: JsonObject,
    type: string,
    message: string,
    details: JsonObject = {},
  ): void {
    this.messages.push({
      message,
      message_type: type,
      order_index: id,
      step_label: label,
      input_name: null,
      output_name: null,
      output_label: null,
      from_order_index: null,
      from_step_label: null,
      ...details,
    });
  }
}

/** The names of the connected outputs, by the id of their step. */
function usedOutputs(steps: readonly JsonObject[]): Map<unknown, JsonValue[]> {
  const used = new Map<unknown, JsonValue[]>(steps.map(({ id }) => [id, []]));
  for (const [, sources] of steps.flatMap(connectionsOf))
    for (const { id, output_name = null } of sources) used.get(id)?.push(output_name);
  return used;
}

function connectionsOf(step: JsonObject): [string, JsonObject[]][] {
  return Object.entries(step.input_connections as JsonObject).map(([path, sources]) => [
    path,
    (Array.isArray(sources) ? sources : [sources]).filter(isObject),
  ]);
}
