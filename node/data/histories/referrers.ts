/** Finds the jobs, runs, pages and other records that refer to an account's histories and their items. No I/O. */
import { deriveImportedId, type ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { isInvocationInProgress } from '../../../protocol/account/kinds/invocation.js';
import { listImportedServers } from '../../../protocol/account/read-only.js';
import type { AccountView, PageRecord, WorkflowVersionRecord } from '../../../protocol/account/records.js';

/** Returns the definition of a workflow version, or undefined if parts are missing. A removal fetches all first. */
export type WorkflowVersionReader = (view: AccountView, version: WorkflowVersionRecord) => object | undefined;

export type ReferenceReason = 'unfinished work' | 'referenced';

const IMPORTED_KINDS: readonly ImportedIdKind[] = [
  'history',
  'history_dataset_association',
  'history_dataset_collection_association',
  'job',
  'workflow_invocation',
];

/** Returns everything in a text that looks like an id here or on a Galaxy server. A needless match only keeps an item. */
export function findPossibleIds(text: string): string[] {
  // The digits of an escape such as `%22` or `\u0022` would become part of the id.
  return (
    text.replace(/%[0-9a-f]{2}|\\u[0-9a-f]{4}/gi, ' ').match(/(?<![0-9a-f])(?:[0-9a-f]{16}){1,2}(?![0-9a-f])/g) ?? []
  );
}

/**
 * Yields values that contain the ids of items in use. Earlier revisions count, because users can return to them. The
 * runs and notebooks of `ignoredHistories` do not.
 */
export function* iterateReferrers(
  view: AccountView,
  readWorkflow: WorkflowVersionReader,
  ignoredJobs: ReadonlySet<string>,
  ignoredHistories: ReadonlySet<string> = new Set(),
): Iterable<[ReferenceReason, unknown]> {
  const isPageKept = (page: PageRecord | undefined) => !page?.deleted && !ignoredHistories.has(page?.history ?? '');
  const runningVersions = new Set<string>();
  for (const { id, params, valuesFrom, cancelled } of view.openJobs())
    yield ['unfinished work', !cancelled && !ignoredJobs.has(id) && [id, params, valuesFrom]];
  for (const run of view.list('invocation')) {
    const isRunning = isInvocationInProgress(run) && !ignoredHistories.has(run.history);
    if (isRunning) runningVersions.add(run.version);
    yield ['unfinished work', isRunning && run];
  }
  for (const { outcome, item } of view.list('export')) yield ['unfinished work', outcome === undefined && item];
  for (const page of view.list('page')) yield ['referenced', isPageKept(page) && [page.history, page.invocation]];
  for (const { page, text } of view.list('pageRevision'))
    yield ['referenced', isPageKept(view.get('page', page)) && text?.join('')];
  for (const { visualization, config } of view.list('visualizationRevision'))
    yield ['referenced', !view.get('visualization', visualization)?.deleted && config];
  for (const version of view.list('workflowVersion')) {
    const remains = runningVersions.has(version.id) || !view.get('workflow', version.workflow)?.deleted;
    yield ['referenced', remains && readWorkflow(view, version)];
  }
  for (const { deleted, fasta } of view.list('genomeBuild')) yield ['referenced', !deleted && fasta];
}

/** Returns the ids that the referrers name, and in turn those that `listParts` gives for them. */
export function* findReferencedIds(
  view: AccountView,
  referrers: Iterable<[ReferenceReason, unknown]>,
  listParts = (id: string) => listReferencedParts(view, id),
): Generator<void, Map<string, ReferenceReason>> {
  const found = new Map<string, ReferenceReason>();
  for (const [reason, source] of referrers) {
    const named = findPossibleIds(JSON.stringify(source) ?? '');
    // The set grows while it is read, with what its members refer to in turn.
    const ids = new Set(named);
    // Imported pages and visualisations keep some of the old server's ids, which still lead to their items.
    for (const server of listImportedServers(view)) {
      for (const id of named) {
        for (const kind of IMPORTED_KINDS) ids.add(deriveImportedId(server, kind, id));
        yield;
      }
    }
    for (const id of ids) {
      if (found.has(id)) continue;
      found.set(id, reason);
      for (const part of listParts(id)) ids.add(part);
      yield;
    }
    yield;
  }
  return found;
}

/** Returns the ids that a reference to a collection, job or workflow run includes. */
export function listReferencedParts(view: AccountView, id: string): string[] {
  const [job, run] = [view.get('job', id), view.get('invocation', id)];
  if (job) return findPossibleIds(JSON.stringify([job.inputs, job.outputs, job.outputCollections]));
  if (run) return findPossibleIds(JSON.stringify([run.history, run.inputs]));
  return view.get('collection', id)?.elements.map((element) => element.id) ?? [];
}
