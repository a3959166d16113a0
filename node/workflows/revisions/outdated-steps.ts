/**
 * Finds the steps whose results a repair has outdated. A tool's job pauses at a failed input, and resumes after the repair.
 * A collection operation or a `pick_value` step finishes instead: it filters the failure out, or copies it. No I/O.
 */
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { hasFailed } from '../../data/provenance/attempts.js';
import { findCollectionOperation } from '../../jobs/collection-ops/operations.js';
import { listJobInputDatasets } from '../../jobs/rules/job-inputs.js';
import {
  flattenInvocations,
  getProducedOutputs,
  getSubworkflowInvocation,
  iterateStepJobs,
  type ResolvedWorkflowInvocation,
} from '../invocations/progress.js';

/** Returns the indices of the outdated steps. A subworkflow step stands for its own steps. Yields after each job. */
export function* listOutdatedSteps(run: ResolvedWorkflowInvocation): Generator<void, number[]> {
  const outdated: number[] = [];
  for (const step of run.definition.steps.keys()) {
    const inner = getSubworkflowInvocation(run, step);
    const parts = inner
      ? flattenInvocations(inner).flatMap((one) => one.definition.steps.map((_, at) => [one, at] as const))
      : [[run, step] as const];
    for (const [invocation, at] of parts) {
      if (!(yield* isOutdatedStep(invocation, at))) continue;
      outdated.push(step);
      break;
    }
  }
  return outdated;
}

function* isOutdatedStep(invocation: ResolvedWorkflowInvocation, step: number): Generator<void, boolean> {
  const { view, definition } = invocation;
  if (definition.steps[step]?.type === 'pick_value') {
    const output = getProducedOutputs(invocation, step)?.get('output');
    return output !== undefined && output.kind !== 'value' && hasCopyOfRepairedFailure(view, output.id);
  }
  for (const job of iterateStepJobs(invocation, step)) {
    if (findCollectionOperation(job.tool) === undefined) break;
    if (isOutdatedOperation(view, job)) return true;
    yield;
  }
  return false;
}

/** Whether a job is a collection operation that has ended, and may give another result after a repair of its inputs. */
export function isOutdatedOperation(view: AccountView, job: JobRecord): boolean {
  const { outcome, outputCollections = {} } = job;
  const needs = findCollectionOperation(job.tool)?.needs;
  if (needs === undefined || outcome === undefined) return false;
  if (needs === 'places' && !hasFailed(job))
    return Object.values(outputCollections).some((id) => hasCopyOfRepairedFailure(view, id));
  // It has waited for the ends of its inputs, so one that ends later was failed or paused when the operation read it.
  return listJobInputDatasets(view, job).some(({ dataset }) => {
    const maker = view.get('job', dataset?.job ?? '');
    if (maker === undefined || (maker.replaces === undefined && needs !== 'ends-or-pause')) return false;
    return maker.outcome === undefined || maker.outcome.endedAt >= outcome.endedAt;
  });
}

function hasCopyOfRepairedFailure(view: AccountView, item: string): boolean {
  const isFailed = (dataset: DatasetRecord) => {
    const state = getDatasetContent(view, dataset)?.state;
    return state === 'error' || state === 'discarded';
  };
  const collection = view.get('collection', item);
  for (const copy of collection ? iterateCollectionDatasets(view, collection) : [view.get('dataset', item)]) {
    const original = copy && isFailed(copy) ? view.get('dataset', copy.copiedFrom ?? '') : undefined;
    if (original && !isFailed(original)) return true;
  }
  return false;
}
