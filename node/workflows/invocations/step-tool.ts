/** Finds the tool of a step, and checks a workflow's connections against the outputs that its tools have. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { loadAccountUserTool } from '../../toolbox/user-tool/user-tools.js';
import { getSubworkflowOutputs } from '../check.js';
import { ORDER_ONLY_CONNECTION, type WorkflowDefinition, type WorkflowStepToolRef } from '../definition.js';
import { resolveStepTool } from '../step-model.js';
import type { InvocationMessage } from './progress.js';
import {
  checkSubworkflowInputsConnected,
  createOutputNotFoundMessage,
  nestMessageUnderStep,
} from './step-readiness.js';

/** Returns the installed or user-defined tool for a step, or undefined if this node lacks it. */
export function findStepTool(
  toolbox: Pick<Toolbox, 'tool' | 'ofUser'>,
  view: AccountView | undefined,
  tool: WorkflowStepToolRef,
): Tool | undefined {
  return resolveStepTool({ tool }, { toolbox, ownTool: (uuid) => view && loadAccountUserTool(toolbox, view, uuid) })
    .tool;
}

/**
 * Returns a failure message for the first connection from an output that its tool or subworkflow lacks, or the
 * first subworkflow input without a required connection. Checked before any job starts.
 */
export function findUnknownOutput(
  toolbox: Pick<Toolbox, 'tool' | 'ofUser'>,
  view: AccountView | undefined,
  { steps }: WorkflowDefinition,
): InvocationMessage | undefined {
  const nestedOutputs = steps.map(({ subworkflow }) => subworkflow && getSubworkflowOutputs(subworkflow));
  for (const [step, { connections, subworkflow }] of steps.entries()) {
    for (const { from } of connections) {
      if (from.output === ORDER_ONLY_CONNECTION) continue;
      if (steps[from.step]?.type === 'pick_value' && from.output !== 'output')
        return createOutputNotFoundMessage(step, from);
      const named = steps[from.step]?.tool;
      const tool = named && findStepTool(toolbox, view, named);
      const [name] = from.output.split('|__part__|');
      const exists = tool?.outputs.some((output) => output.name === name) ?? nestedOutputs[from.step]?.has(from.output);
      if (exists === false) return createOutputNotFoundMessage(step, from);
    }
    const unconnected = subworkflow && checkSubworkflowInputsConnected(step, connections, subworkflow);
    if (unconnected) return unconnected;
    const inner = subworkflow && findUnknownOutput(toolbox, view, subworkflow);
    if (inner) return nestMessageUnderStep(step, inner);
  }
  return undefined;
}
