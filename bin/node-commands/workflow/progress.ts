/** Pure functions that derive an invocation's progress from API responses. */
import { formatStepName, isInputStepType } from '../../../node/workflows/check.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';

export interface InvocationResponse {
  id: string;
  state: string;
  history_id: string;
  workflow_id: string;
  steps: {
    order_index: number;
    state: string;
    action: boolean | null;
    job_id: string | null;
    implicit_collection_jobs_id: string | null;
    subworkflow_invocation_id: string | null;
    jobs?: { id: string; state: string; tool_id: string }[];
    outputs: Record<string, { id: string }>;
    output_collections: Record<string, { id: string }>;
  }[];
  outputs: Record<string, { id: string }>;
  output_collections: Record<string, { id: string }>;
  output_values: Record<string, unknown>;
  /** The steps that wait for a tool or reference data. */
  waiting?: { reason: string }[];
  messages: { reason: string; workflow_step_id?: unknown; details?: string | null; output_name?: string }[];
}

export interface StepJobStateCounts {
  id: string;
  states: Record<string, number>;
}

export interface WorkflowRunProgress {
  isOver: boolean;
  /** Whether the invocation has finished and all its jobs succeeded or were skipped. */
  isWell: boolean;
  done: number;
  total: number;
  /** Name of the step in progress, or undefined once the invocation has finished. */
  at: string | undefined;
  /** Names of the pause steps that are waiting for the user. */
  waiting: string[];
}

/** Job states that advance without user action. `paused` is excluded, because such a job needs its inputs fixed. */
const ACTIVE_JOB_STATES = new Set(['new', 'resubmitted', 'upload', 'waiting', 'queued', 'running', 'stop', 'deleting']);
const SUCCESSFUL_JOB_STATES = new Set(['ok', 'skipped']);
const FINAL_INVOCATION_STATES = new Set(['scheduled', 'completed', 'cancelled', 'failed']);

export function hasActiveJobs({ states }: StepJobStateCounts): boolean {
  return Object.entries(states).some(([state, count]) => count > 0 && ACTIVE_JOB_STATES.has(state));
}

export function computeInvocationProgress(
  { steps: definitions }: WorkflowDefinition,
  { state, steps }: Pick<InvocationResponse, 'state' | 'steps'>,
  jobs: readonly StepJobStateCounts[],
): WorkflowRunProgress {
  const open = new Set(jobs.filter(hasActiveJobs).map(({ id }) => id));
  const known = new Map(steps.map((step) => [step.order_index, step]));
  const work = definitions.flatMap((step, index) => (isInputStepType(step.type) ? [] : [{ step, index }]));
  const undone = work.filter(({ index }) => {
    const found = known.get(index);
    if (found === undefined || found.state === 'new') return !FINAL_INVOCATION_STATES.has(state);
    return open.has(found.implicit_collection_jobs_id ?? found.job_id ?? '');
  });
  const isOver = FINAL_INVOCATION_STATES.has(state) && open.size === 0;
  const first = undone[0];
  const isWell = jobs.every(({ states }) =>
    Object.keys(states).every((one) => SUCCESSFUL_JOB_STATES.has(one) || !states[one]),
  );
  return {
    isOver,
    isWell: isOver && isWell && (state === 'scheduled' || state === 'completed'),
    done: isOver ? work.length : work.length - undone.length,
    total: work.length,
    at: isOver ? undefined : first ? formatStepName(first.index, first.step) : 'subworkflow steps',
    waiting: work
      .filter(({ step, index }) => step.type === 'pause' && known.get(index)?.state === 'new')
      .map(({ step, index }) => formatStepName(index, step)),
  };
}

/** Formats the messages that explain why an invocation stopped. */
export function formatInvocationMessages({ messages }: Pick<InvocationResponse, 'messages'>): string[] {
  return messages.map(({ reason, workflow_step_id: step, details, output_name: output }) => {
    const place = typeof step === 'number' ? `step ${step + 1}: ` : '';
    return `${place}${reason.replaceAll('_', ' ')}${output ? ` "${output}"` : ''}${details ? `: ${details}` : ''}`;
  });
}
