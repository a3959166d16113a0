/** Finds the items that the storage dashboard must not offer, because something still needs them. No I/O. */
import { isInvocationInProgress } from '../../../protocol/account/kinds/invocation.js';
import type { AccountView, DatasetRecord, InvocationRecord } from '../../../protocol/account/records.js';
import { findAbandonedJobs } from '../../accounts/cleanup/abandoned-jobs.js';
import { findReferencedIds, iterateReferrers, listReferencedParts } from '../../data/histories/referrers.js';
import { findRoot } from '../intermediates/kept-outputs.js';
import {
  flattenInvocations,
  getProducedOutputs,
  type ResolvedWorkflowInvocation,
  resolveInvocation,
  resolveStepOutput,
} from '../invocations/progress.js';
import { hasAllDefinitionParts, loadCompleteDefinition, loadWorkflowDefinition } from '../versions.js';

/**
 * Returns a test for the datasets that unfinished jobs, runs or exports need, or that pages, visualisations, workflows or
 * custom builds name. Unlike a clean-up rule, it does not spare the rest of their histories: a user whose jobs wait for
 * quota must be able to free space beside them. The runs and notebooks of `goingHistories` need nothing.
 */
export function* findNeededDatasets(
  view: AccountView,
  goingHistories?: ReadonlySet<string>,
): Generator<void, (dataset: { id: string; history: string }) => boolean> {
  const referrers = iterateReferrers(view, loadCompleteDefinition, yield* findAbandonedJobs(view), goingHistories);
  const ids = yield* findReferencedIds(view, referrers, (id) => [
    ...listReferencedParts(view, id),
    ...listNeededOutputs(view, id),
  ]);
  const exported = new Set<string>();
  for (const { outcome, item } of view.list('export')) {
    if (outcome === undefined) exported.add(view.get('invocation', item)?.history ?? item);
    yield;
  }
  return ({ id, history }) => ids.has(id) || exported.has(history);
}

/** Whether the dataset's own permissions open it to other users, whose pages may then show it. */
export function isGrantedToOthers(view: AccountView, record: DatasetRecord | undefined): boolean {
  return record?.grants === true && !record.access?.includes(view.account);
}

/** Returns undefined while parts of the run's workflow have not reached this node. */
export function resolveStoredRun(view: AccountView, record: InvocationRecord): ResolvedWorkflowInvocation | undefined {
  const version = view.get('workflowVersion', findRoot(view, record).root.version);
  if (version === undefined || !hasAllDefinitionParts(version)) return undefined;
  return resolveInvocation(view, record, loadWorkflowDefinition);
}

/** Returns the ids of the datasets and collections that a run's workflow marks as its outputs. */
export function listMarkedItems(run: ResolvedWorkflowInvocation): string[] {
  return run.definition.steps.flatMap(({ outputs }, step) =>
    outputs.flatMap(({ output }) => {
      const result = resolveStepOutput(run, step, output);
      return result.is === 'known' && result.value.kind !== 'value' ? [result.value.id] : [];
    }),
  );
}

/** A later step can read any output of a run in progress, whereas a page shows only the marked ones. */
function listNeededOutputs(view: AccountView, id: string): string[] {
  const record = view.get('invocation', id);
  const run = record && resolveStoredRun(view, record);
  if (run === undefined) return [];
  if (!isInvocationInProgress(run.record)) return listMarkedItems(run);
  return flattenInvocations(run).flatMap((one) =>
    one.definition.steps.flatMap((_, step) =>
      [...(getProducedOutputs(one, step)?.values() ?? [])].flatMap((value) => (value.kind === 'value' ? [] : value.id)),
    ),
  );
}
