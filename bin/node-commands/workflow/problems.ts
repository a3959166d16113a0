/** Asks the running node what would stop a workflow, before anything is uploaded. */
import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { WorkflowCheckRequest } from '../../../node/commands/workflow-check.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { serializeGaWorkflow } from '../../../node/workflows/ga.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import type { PlannedWorkflowInput } from './inputs.js';

export interface WorkflowCheckFlags {
  user?: string | undefined;
  allowToolStateCorrections?: boolean | undefined;
}

/** `corrections` names what `--allow-tool-state-corrections` changes, because a default may give another result. */
export async function queryWorkflowProblems(
  ...[folder, definition, flags, inputs]: Parameters<typeof queryObstacles>
): Promise<{ problems: string[]; corrections: string[] }> {
  const problems = await queryObstacles(folder, definition, flags, inputs);
  if (problems.length > 0 || !flags.allowToolStateCorrections) return { problems, corrections: [] };
  const corrected = await queryObstacles(folder, definition, { user: flags.user }, inputs);
  return {
    problems,
    corrections: corrected.map((one) => `Stored values are dropped or replaced by defaults: ${one}.`),
  };
}

async function queryObstacles(
  folder: string,
  definition: WorkflowDefinition,
  flags: WorkflowCheckFlags,
  inputs?: readonly PlannedWorkflowInput[],
): Promise<string[]> {
  const request: WorkflowCheckRequest = {
    workflow: serializeGaWorkflow(definition),
    login: flags.user ?? null,
    inputs:
      inputs && Object.fromEntries(inputs.flatMap((one) => (one.kind === 'value' ? [[one.step, one.value]] : []))),
    isCorrected: flags.allowToolStateCorrections ?? false,
  };
  const file = `workflow-check-${process.pid}.json`;
  try {
    // The node may run as another user. The data folder itself is private.
    rmSync(join(folder, file), { force: true });
    writeFileSync(join(folder, file), JSON.stringify(request), { flag: 'wx' });
    chmodSync(join(folder, file), 0o644);
    return ((await sendControlCommand(folder, 'workflow-check', { file })) as { problems: string[] }).problems;
  } finally {
    rmSync(join(folder, file), { force: true });
  }
}
