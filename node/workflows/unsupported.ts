/** Workflows that no installed tool would make runnable, and the files of imported ones that cannot be read. Pure. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { formatStepName } from './check.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { workflowErrors } from './errors.js';
import { serializeGaWorkflow } from './ga.js';
import { getPickState, isPickInput, PICK_MODES } from './pick-value.js';
import { isConditionOrOrderingInput } from './step-parameters.js';

/**
 * The id of the tool step whose state holds an unreadable workflow. In a step's state, every release withholds the
 * file's credentials from readers, and none can run it.
 */
export const UNREADABLE_WORKFLOW_TOOL_ID = '__UNREADABLE_WORKFLOW__';

const PROBLEMS_SHOWN_MAX = 20;

/** Builds the only step, in .ga format, of the workflow that takes the place of `file`. */
export function buildUnreadableWorkflowStep(file: JsonObject, reason: string): JsonObject {
  return {
    type: 'tool',
    tool_id: UNREADABLE_WORKFLOW_TOOL_ID,
    label: 'Original workflow',
    annotation: 'This workflow cannot be read here. Download it, correct the file, and import that.',
    tool_state: { reason, file },
  };
}

/** Like `serializeGaWorkflow`, but returns the original of a workflow that cannot be read. */
export function serializeWorkflowForDownload(definition: WorkflowDefinition): JsonObject {
  return findUnreadableOriginal(definition) ?? serializeGaWorkflow(definition);
}

/** Returns the .ga file that `definition` takes the place of, or undefined for an ordinary workflow. */
export function findUnreadableOriginal(definition: WorkflowDefinition): JsonObject | undefined {
  const [step, other] = definition.steps;
  const file = step?.tool?.id === UNREADABLE_WORKFLOW_TOOL_ID && !other ? step.state.file : undefined;
  if (!isObject(file)) return undefined;
  const { name, annotation, tags, rest } = definition;
  return { ...toExportedFile(file), ...rest, name, annotation, tags };
}

/** Galaxy reads a step's state as JSON text, and its actions from a mapping. */
function toExportedFile(file: JsonObject): JsonObject {
  const convert = (step: JsonValue): JsonValue => {
    if (!isObject(step)) return step;
    const { tool_state: state, post_job_actions: actions, subworkflow } = step;
    return {
      ...step,
      ...(isObject(state) && { tool_state: JSON.stringify(state) }),
      ...(Array.isArray(actions) && { post_job_actions: Object.fromEntries(actions.entries()) }),
      ...(isObject(subworkflow) && { subworkflow: toExportedFile(subworkflow) }),
    };
  };
  const steps = Object.entries(isObject(file.steps) ? file.steps : {}).map(([key, step]) => [key, convert(step)]);
  return { ...file, 'format-version': '0.1', steps: Object.fromEntries(steps) };
}

/** Returns a clause for each step that cannot run, whatever the tools and data. */
export function listUnsupportedSteps({ steps }: Pick<WorkflowDefinition, 'steps'>): string[] {
  return steps.flatMap((step, index) => {
    const inner = step.subworkflow ? listUnsupportedSteps(step.subworkflow).map((problem) => `> ${problem}`) : [];
    return [findStepProblem(step) ?? [], inner].flat().map((problem) => `${formatStepName(index, step)} ${problem}`);
  });
}

/** @throws `workflows/cannot-run` */
export function assertStepsSupported(definition: WorkflowDefinition): void {
  const problems = listUnsupportedSteps(definition).slice(0, PROBLEMS_SHOWN_MAX);
  if (problems.length > 0) throw workflowErrors('cannot-run', { reason: problems.join('; ') });
}

function findStepProblem(step: WorkflowStep): string | undefined {
  if (step.tool?.id === UNREADABLE_WORKFLOW_TOOL_ID) {
    const reason = typeof step.state.reason === 'string' ? step.state.reason.slice(0, 500) : 'the cause is unknown';
    return `cannot be read (${reason}), so download the workflow, correct the file and import it`;
  }
  if (step.type !== 'pick_value') return undefined;
  const { mode } = getPickState(step);
  if (!PICK_MODES.has(mode))
    return `has the unknown mode "${mode.slice(0, 100)}" instead of one of ${[...PICK_MODES.keys()].join(', ')}`;
  const seen = new Set<string>();
  for (const { input } of step.connections) {
    if (seen.has(input)) return `has several connections to "${input}", which takes one`;
    if (isPickInput(input)) seen.add(input);
    else if (!isConditionOrOrderingInput(step, input))
      return `has a connection to "${input.slice(0, 200)}", but its inputs are input_0, input_1 and so on`;
  }
  return undefined;
}
