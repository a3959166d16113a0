/** Decides whether a run's intermediates may be purged, and builds the entries that do so. No I/O. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { buildKeptDrafts } from '../../../protocol/account/intermediate-uses.js';
import { isUnpurgedIntermediate } from '../../../protocol/account/intermediates.js';
import type { ExportRecord } from '../../../protocol/account/kinds/export.js';
import { isInvocationInProgress } from '../../../protocol/account/kinds/invocation.js';
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import { groupOpenJobsBy } from '../../data/datasets/job-state.js';
import { findUnfinishedReplannedSteps } from '../invocations/forks.js';
import {
  flattenInvocations,
  iterateAllInvocationJobs,
  type ResolvedWorkflowInvocation,
} from '../invocations/progress.js';

/** In a run that was freed afterwards, only the repeats have `intermediates`. */
const OPEN_JOBS_BY_RUN = groupOpenJobsBy(({ intermediates, invocation }) => intermediates?.run ?? invocation);
/** An export on completion is listed under its run. An account has at most 100 others, which share this key. */
const ON_REQUEST = 'on request';
const OPEN_EXPORTS: RecordGrouping<'export'> = {
  kind: 'export',
  keyOf: ({ item, outcome, isOnCompletion }) => (outcome ? undefined : isOnCompletion ? item : ON_REQUEST),
};

/** Whether a run has all its jobs, and nothing of it can read an intermediate any more. Reads no finished job. */
export function isRunAtRest(view: AccountView, run: string): boolean {
  const record = view.get('invocation', run);
  if (record?.ended?.state !== 'scheduled' || isInvocationInProgress(record)) return false;
  if (countRecordGroup(view, OPEN_JOBS_BY_RUN, run) + countRecordGroup(view, OPEN_EXPORTS, run) > 0) return false;
  return listRecordGroup(view, OPEN_EXPORTS, ON_REQUEST).every(
    (one) => findExportedHistory(view, one) !== record.history,
  );
}

export function findExportedHistory(view: AccountView, { of, item }: ExportRecord): string | undefined {
  return of === 'history' ? item : view.get(of, item)?.history;
}

/** Returns the files of a run's kept outputs, or undefined if it has not succeeded. Yields after each job. */
export function* listKeptFiles(run: ResolvedWorkflowInvocation): Generator<undefined, string[] | undefined> {
  const { view } = run;
  if (flattenInvocations(run).some((one) => findUnfinishedReplannedSteps(one).length > 0)) return undefined;
  const blobs = new Set<string>();
  for (const { id, outcome } of iterateAllInvocationJobs(run)) {
    if (outcome?.state !== 'ok' && outcome?.state !== 'skipped') return undefined;
    for (const made of view.madeBy(id)) {
      const dataset = view.get('dataset', made);
      // An intermediate may have lost its file before the user kept or copied it, and that file would be awaited for ever.
      if (dataset === undefined || dataset.purged || (dataset.intermediateOf ?? dataset.copiedFrom)) continue;
      for (const { blob } of getDatasetContent(view, dataset)?.files ?? []) blobs.add(blob);
    }
    yield;
  }
  return [...blobs];
}

/** Builds the purge of those datasets that are still intermediates. A conversion stays with its source. */
export function buildPurgeDrafts(view: AccountView, datasets: readonly string[]): DraftLogEntry[] {
  return datasets.flatMap((id) => {
    const dataset = view.get('dataset', id);
    if (!isUnpurgedIntermediate(dataset)) return [];
    const source = view.get('dataset', dataset?.derivedFrom ?? '');
    return source?.kept && !source.purged ? buildKeptDrafts(view, id) : [createDraftEntry('dataset.purged', { id })];
  });
}
