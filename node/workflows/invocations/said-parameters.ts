/**
 * What was said of tools' parameters when a workflow is started, looked at before anything of it exists. Only what can be
 * judged without data: choices that a dataset offers are left to the tool. Pure.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Toolbox, ToolContext, ToolParameter } from '../../toolbox/tool.js';
import { nameOfStep } from '../check.js';
import type { WorkflowDefinition } from '../definition.js';
import { invocationErrors } from './errors.js';
import { innerParameters, toolOf } from './step-run.js';
import { parameterAt, stepState } from './step-state.js';

const JUDGED: ReadonlySet<ToolParameter['type']> = new Set(['integer', 'float', 'boolean', 'color']);

/** `parameters`: flat, by the index of their step. Errors: `invocations/cannot-run`, naming the step. */
export function checkParameters(
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand'>,
  view: AccountView,
  context: ToolContext,
  { steps }: WorkflowDefinition,
  parameters: { [step: string]: JsonObject },
): void {
  for (const [index, step] of steps.entries()) {
    const said = parameters[index];
    if (said === undefined) continue;
    if (step.subworkflow) {
      const inner = innerParameters(said) as { [step: string]: JsonObject };
      checkParameters(toolbox, view, context, step.subworkflow, inner);
    }
    const tool = step.tool && toolOf(toolbox, view, step.tool);
    if (tool === undefined) continue;
    const { errors } = toolbox.expand(tool, stepState(step.state, said, new Map(), tool.inputs), context);
    const wrong = Object.entries(errors).find(([path]) => Object.hasOwn(said, path) && isJudged(tool.inputs, path));
    if (wrong === undefined) continue;
    const [path, reason] = wrong;
    const sentence = `${nameOfStep(index, step)} does not take what was given for ${path}: ${reason.replace(/\.$/, '')}`;
    throw invocationErrors('cannot-run', { reason: sentence });
  }
}

function isJudged(inputs: readonly ToolParameter[], path: string): boolean {
  const parameter = parameterAt(inputs, path);
  if (parameter === undefined) return false;
  return JUDGED.has(parameter.type) || (parameter.type === 'select' && (parameter.options?.length ?? 0) > 0);
}
