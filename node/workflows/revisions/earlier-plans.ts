/**
 * Finds what earlier revisions of a run have planned. An earlier plan is given as a variant of the invocation's record,
 * which progress.ts reads like any other. No I/O.
 */
import type { AccountView, InvocationRecord, JobRecord } from '../../../protocol/account/records.js';
import {
  deriveStepJobId,
  flattenInvocations,
  getProducedOutputs,
  getRevisedPlan,
  getStepIdBase,
  getStepProgress,
  getSubInvocationId,
  getSubworkflowInvocation,
  isRevisedStep,
  type ResolvedWorkflowInvocation,
} from '../invocations/progress.js';

/** A job with the place from which its id derives. */
export interface EarlierJob {
  base: string;
  number: number;
  job: JobRecord;
}

/** Lists the plans of a step other than the current one. A step that was never revised has none. */
export function listEarlierPlans(invocation: ResolvedWorkflowInvocation, step: number): ResolvedWorkflowInvocation[] {
  const { view, record } = invocation;
  if (!isRevisedStep(record, step)) return [];
  return listPlans(view, record, step)
    .filter((other) => getStepIdBase(other, step) !== getStepIdBase(record, step))
    .map((other) => ({ ...invocation, record: other }));
}

function listPlans(view: AccountView, record: InvocationRecord, step: number): InvocationRecord[] {
  const outer = record.parent && view.get('invocation', record.parent.invocation);
  if (record.parent && outer) {
    // Each plan of a subworkflow step has an invocation of its own, which is never revised afterwards.
    const at = record.parent.step;
    const versions = listPlans(view, outer, at).flatMap(
      (one) => view.get('invocation', getSubInvocationId(one, at)) ?? [],
    );
    return versions.flatMap((one) => (one.revision ? one : withUnforked(one, step)));
  }
  const { revision, ...first } = record;
  const later = Object.keys(record.plans ?? {}).flatMap((key) => {
    const [id = '', index] = key.split('/');
    return revision && index === String(step) ? { ...record, revision: { ...revision, steps: { [step]: id } } } : [];
  });
  return [...withUnforked(first, step), ...later];
}

function withUnforked(record: InvocationRecord, step: number): InvocationRecord[] {
  const { forks, ...unforked } = record;
  return forks?.[step] ? [record, unforked] : [record];
}

/** Yields each job that an earlier plan of a tool step has submitted, once. The current plan may have adopted it. */
export function* iterateEarlierJobs(invocation: ResolvedWorkflowInvocation, step: number): Generator<EarlierJob> {
  for (const { view, record } of listEarlierPlans(invocation, step)) {
    const own = getStepIdBase(record, step);
    const stretches = getRevisedPlan(record, step)?.stretches ?? [[own, 0, getStepProgress(record, step)?.jobs ?? 1]];
    for (const [base, first, length] of stretches) {
      for (let number = first; base === own && number < first + length; number++) {
        const job = view.get('job', deriveStepJobId(base, step, number));
        if (job) yield { base, number, job };
      }
    }
  }
}

/** Lists the invocations that earlier plans of a subworkflow step have started, with their own subworkflows. */
export function listEarlierSubInvocations(
  invocation: ResolvedWorkflowInvocation,
  step: number,
): ResolvedWorkflowInvocation[] {
  return listEarlierPlans(invocation, step).flatMap((plan) => {
    const inner = getSubworkflowInvocation(plan, step);
    return inner ? flattenInvocations(inner) : [];
  });
}

/** Lists the ids of what earlier plans of a step have produced as one of its outputs. */
export function listEarlierOutputs(invocation: ResolvedWorkflowInvocation, step: number, output: string): string[] {
  return listEarlierPlans(invocation, step).flatMap((plan) => {
    const value = getProducedOutputs(plan, step)?.get(output);
    return value && value.kind !== 'value' ? value.id : [];
  });
}

/** Whether this is the invocation of a subworkflow step that a revision has since discarded. */
export function isSupersededInvocation(view: Pick<AccountView, 'get'>, { id, parent }: InvocationRecord): boolean {
  const outer = parent && view.get('invocation', parent.invocation);
  if (parent === undefined || outer === undefined) return false;
  const isReplaced = isRevisedStep(outer, parent.step) && getSubInvocationId(outer, parent.step) !== id;
  return isReplaced || isSupersededInvocation(view, outer);
}
