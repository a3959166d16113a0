/** Lists the steps of a run as one sequence, with those of its subworkflows in their place. No I/O. */
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { getStepProgress, getSubworkflowInvocation, type ResolvedWorkflowInvocation } from '../invocations/progress.js';

export interface RunStep {
  /** The indices of the enclosing subworkflow steps and of the step itself, such as `2.1`. */
  key: string;
  step: WorkflowStep;
  index: number;
  /** The invocation that has the step. Undefined until its subworkflow has started. */
  invocation: ResolvedWorkflowInvocation | undefined;
  /** The enclosing subworkflow steps, outermost first. */
  enclosing: WorkflowStep[];
}

/** Each step follows those that it depends on. A subworkflow step precedes its own steps. */
export function listRunSteps(run: ResolvedWorkflowInvocation): RunStep[] {
  const list = (
    { steps }: WorkflowDefinition,
    invocation: ResolvedWorkflowInvocation | undefined,
    outer?: RunStep,
  ): RunStep[] =>
    steps.flatMap((step, index) => {
      const key = outer ? `${outer.key}.${index}` : String(index);
      const one = { key, step, index, invocation, enclosing: outer ? [...outer.enclosing, outer.step] : [] };
      if (step.subworkflow === undefined) return [one];
      return [one, ...list(step.subworkflow, invocation && getSubworkflowInvocation(invocation, index), one)];
    });
  return list(run.definition, run);
}

/** Whether a tool step was planned with a job for each element of a collection. */
export function isMappedStep({ invocation, index }: Pick<RunStep, 'invocation' | 'index'>): boolean {
  const { jobs = 1, implicit = [] } = (invocation && getStepProgress(invocation.record, index)) ?? {};
  return jobs !== 1 || implicit.length > 0;
}
