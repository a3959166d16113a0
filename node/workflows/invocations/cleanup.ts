/**
 * Finds an invocation's intermediate datasets, which are deleted when it finishes if the workflow requests that. No
 * I/O.
 */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets, iterateNestedCollections } from '../../data/collections/traversal.js';
import { flattenWorkflowSteps, type WorkflowDefinition } from '../definition.js';
import { listEarlierOutputs } from '../revisions/earlier-plans.js';
import {
  flattenInvocations,
  getAllInvocationJobs,
  getProducedOutputs,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from './progress.js';

/**
 * Whether a step has a `DeleteIntermediatesAction`. False if no workflow output is marked, as the results are then
 * unknown.
 */
export function shouldDeleteIntermediates({ steps }: WorkflowDefinition): boolean {
  const all = flattenWorkflowSteps({ steps });
  const isRequested = all.some(({ actions }) => actions.some(({ type }) => type === 'DeleteIntermediatesAction'));
  return isRequested && all.some(({ outputs }) => outputs.length > 0);
}

/**
 * Returns the entries that delete an invocation's intermediate datasets, or the last unfinished job that may still need
 * them (waiting for one job avoids repeated checks). If a job failed, nothing is deleted, to allow debugging.
 */
export function planIntermediateCleanup(
  invocation: ResolvedWorkflowInvocation,
): { job: string } | { drafts: DraftLogEntry[] } {
  const { view } = invocation;
  const candidates = new Set(flattenInvocations(invocation).flatMap(intermediates));
  const own = new Set(getAllInvocationJobs(invocation));
  let open: string | undefined;
  for (const { id, cancelled, inputs } of view.openJobs()) {
    if (cancelled) continue;
    if (own.has(id) || Object.values(inputs).some((given) => given.some((one) => candidates.has(one.id)))) open = id;
  }
  if (open !== undefined) return { job: open };
  const allSucceeded = [...own].every((id) => ['ok', 'skipped'].includes(view.get('job', id)?.outcome?.state ?? ''));
  // The collections of several revisions share most of their datasets.
  const drafts = allSucceeded ? [...candidates].flatMap((id) => deletionOf(view, id)) : [];
  return { drafts: [...new Map(drafts.map((draft) => [draft.payload.id, draft])).values()] };
}

/** Returns the ids of the step outputs that feed other steps and are not workflow outputs, superseded ones too. */
function intermediates(invocation: ResolvedWorkflowInvocation): string[] {
  const { steps } = invocation.definition;
  const consumed = new Set(
    steps.flatMap(({ connections }) => connections.map(({ from }) => `${from.step}/${from.output}`)),
  );
  // A pause or a subworkflow can pass a tool's output on as a workflow output, so compare ids instead of names.
  const marked = new Set(
    steps.flatMap(({ outputs }, index) =>
      outputs.flatMap(({ output }) => {
        const result = resolveStepOutput(invocation, index, output);
        return result.is === 'known' && result.value.kind !== 'value' ? [result.value.id] : [];
      }),
    ),
  );
  return steps.flatMap((_, index) => {
    return [...(getProducedOutputs(invocation, index) ?? [])].flatMap(([name, value]) =>
      value.kind === 'value' || marked.has(value.id) || !consumed.has(`${index}/${name}`)
        ? []
        : [value.id, ...listEarlierOutputs(invocation, index, name)],
    );
  });
}

function deletionOf(view: AccountView, id: string): DraftLogEntry[] {
  const collection = view.get('collection', id);
  const collections = collection ? [...iterateNestedCollections(view, collection)] : [];
  const datasets = collection ? [...iterateCollectionDatasets(view, collection)] : [view.get('dataset', id)];
  const deleted = (type: string) => (record: { id: string; deleted?: boolean } | undefined) =>
    record === undefined || record.deleted ? [] : [{ type, payload: { id: record.id, deleted: true } }];
  return [...collections.flatMap(deleted('collection.updated')), ...datasets.flatMap(deleted('dataset.updated'))];
}
