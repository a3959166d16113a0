/** Finds what would stop a run of a workflow whatever its data, so that a command can say so before it uploads any. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Toolbox, ToolParameterDataLookup } from '../../toolbox/tool.js';
import { formatStepName } from '../check.js';
import type { WorkflowDefinition } from '../definition.js';
import { listUnsupportedSteps } from '../unsupported.js';
import type { InvocationMessage } from './progress.js';
import { findStepTool, findUnknownOutput } from './step-tool.js';
import { generateParameterValidation } from './validate-steps.js';

export interface WorkflowObstacleDeps {
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand' | 'lacks'>;
  /** The account that would run the workflow. Without one, steps with user-defined tools are not checked. */
  view: AccountView | undefined;
  context: ToolParameterDataLookup;
}

/**
 * Returns a clause for each kind of obstacle, yielding after each step. `inputs` has the values of parameter inputs by
 * step index; without it, they count as unknown.
 */
export function* generateWorkflowObstacles(
  deps: WorkflowObstacleDeps,
  definition: WorkflowDefinition,
  options: { inputs?: { [step: string]: JsonValue }; isCorrected?: boolean },
): Generator<void, string[]> {
  const { toolbox, view, context } = deps;
  const obstacles = listUnsupportedSteps(definition);
  try {
    yield* generateParameterValidation(toolbox, view, context, definition, {}, options);
  } catch (error) {
    if (!isDomainError(error, 'invocations/cannot-run')) throw error;
    obstacles.push(error.message.replace(/^The workflow cannot be run: |\.$/g, ''));
  }
  const unknown = findUnknownOutput(toolbox, view, definition);
  if (unknown) obstacles.push(describeConnection(unknown));
  return [...obstacles, ...listMissingPrograms(deps, definition)];
}

function describeConnection(message: InvocationMessage): string {
  const { workflow_step_id: step, dependent_workflow_step_id: source, workflow_step_index_path: outer } = message;
  const place = [outer ?? [], step].flat().map((index) => formatStepName(Number(index)));
  const problem = message.details
    ? `cannot start: ${String(message.details).replace(/\.$/, '')}`
    : `is connected to the output "${message.output_name}" of ${formatStepName(Number(source))}, which has no such output`;
  return `${place.join(' > ')} ${problem}`;
}

/** A step with a condition is left out, because a skipped job needs no programs. */
function listMissingPrograms(deps: WorkflowObstacleDeps, { steps }: WorkflowDefinition): string[] {
  return steps.flatMap((step, index) => {
    if (step.when !== undefined) return [];
    const name = formatStepName(index, step);
    if (step.subworkflow) return listMissingPrograms(deps, step.subworkflow).map((inner) => `${name} > ${inner}`);
    const tool = step.tool && findStepTool(deps.toolbox, deps.view, step.tool);
    const reason = tool && deps.toolbox.lacks?.(tool);
    return reason ? [`${name} cannot run on this node: ${reason}`] : [];
  });
}
