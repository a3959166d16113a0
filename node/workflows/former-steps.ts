/**
 * Migrates steps that use an earlier release's parameter and output names for a bundled tool, when their workflow is
 * read.
 */

import type { JsonObject } from '../../protocol/account/entry.js';
import { migrateLegacyToolOutputName, migrateParameterPath, migrateToolState } from '../toolbox/parameters/former.js';
import { shortToolId } from '../toolbox/tool-address.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';

/**
 * Returns a step's tool for looking up renamed parameters and outputs. Always marked as bundled, because the current
 * names also fit Galaxy's own wrapper.
 */
function toolOf(step: Pick<WorkflowStep, 'tool'> | undefined) {
  const { id = '', standInFor } = step?.tool ?? {};
  return { id: standInFor ? shortToolId(id) : id, bundled: true } as const;
}

/** Replaces legacy parameter and output names of bundled tools, changing the definition in place. */
export function migrateLegacyParamAndOutputNames({ steps }: WorkflowDefinition): void {
  for (const step of steps) {
    const tool = toolOf(step);
    step.state = migrateToolState(tool, step.state);
    if (step.tool?.standInFor) step.tool.standInFor.state = step.state;
    for (const one of [...step.outputs, ...step.actions]) one.output = migrateLegacyToolOutputName(tool, one.output);
    for (const one of step.connections) {
      one.input = migrateParameterPath(tool, one.input);
      const source = steps[one.from.step];
      // An output of a subworkflow that has no label is called `step:name`.
      const [, inner, name = ''] = (source?.subworkflow && /^(\d+):(.+)$/.exec(one.from.output)) || [];
      one.from.output = inner
        ? `${inner}:${migrateLegacyStepOutputName(source?.subworkflow?.steps[Number(inner)], name)}`
        : migrateLegacyStepOutputName(source, one.from.output);
    }
    if (step.subworkflow) migrateLegacyParamAndOutputNames(step.subworkflow);
  }
}

export function migrateLegacyStepOutputName(step: WorkflowStep | undefined, name: string): string {
  return migrateLegacyToolOutputName(toolOf(step), name);
}

/** Converts the parameters that a request gives for a step from legacy names to current ones. */
export function migrateRequestedParams(step: WorkflowStep, parameters: JsonObject = {}): JsonObject {
  return migrateToolState(toolOf(step), parameters);
}
