/**
 * Finds the jobs of a workflow invocation. A job does not reference its invocation, but its id is derived from the
 * invocation and step (see node/workflows/invocations/), so the ids can be computed from the step count.
 */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import type { WorkflowVersionRecord } from '../../account/records.js';
import { deriveEntityId } from '../../wire/ids.js';

/** Upper limit on the steps of a workflow and on the jobs of a step, well above real values. */
export const WORKFLOW_STEPS_OR_STEP_JOBS_MAX = 100_000;
const DEFINITION_BYTES_MAX = 16 * 1024 * 1024;

interface Definition {
  steps?: Record<string, { subworkflow?: Definition } | null> | null;
}

export function computeWorkflowStepJobId(run: string, step: number | string, number: number): string {
  return deriveEntityId(run, `step/${step}/job/${number}`);
}

/**
 * The number of steps of the subworkflow that `path` leads to, from the outermost step inwards. It is undefined while
 * parts of the definition are missing, and 0 for a definition that cannot be read.
 */
export async function countSubworkflowSteps(
  version: WorkflowVersionRecord,
  path: readonly number[],
): Promise<number | undefined> {
  if (path.length === 0) return Math.min(version.steps, WORKFLOW_STEPS_OR_STEP_JOBS_MAX);
  const parts = version.definition ?? [];
  if (parts.length < version.parts) return undefined;
  try {
    const compressed = Buffer.from(parts.join(''), 'base64');
    const bytes = await promisify(gunzip)(compressed, { maxOutputLength: DEFINITION_BYTES_MAX });
    let inner = JSON.parse(bytes.toString()) as Definition | undefined;
    for (const step of path) inner = inner?.steps?.[step]?.subworkflow;
    return Math.min(Object.keys(inner?.steps ?? {}).length, WORKFLOW_STEPS_OR_STEP_JOBS_MAX);
  } catch {
    return 0;
  }
}
