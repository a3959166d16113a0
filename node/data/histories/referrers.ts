/** Finds the jobs, runs, pages and other records that refer to an account's histories and their items. No I/O. */
import { isInvocationInProgress } from '../../../protocol/account/kinds/invocation.js';
import type { AccountView, WorkflowVersionRecord } from '../../../protocol/account/records.js';

/** Returns the definition of a workflow version, or undefined if parts are missing. A removal fetches all first. */
export type WorkflowVersionReader = (view: AccountView, version: WorkflowVersionRecord) => object | undefined;

/** Returns everything in a text that looks like an id here or on a Galaxy server. A needless match only keeps an item. */
export function findPossibleIds(text: string): string[] {
  // The digits of an escape such as `%22` or `\u0022` would become part of the id.
  return (
    text.replace(/%[0-9a-f]{2}|\\u[0-9a-f]{4}/gi, ' ').match(/(?<![0-9a-f])(?:[0-9a-f]{16}){1,2}(?![0-9a-f])/g) ?? []
  );
}

/** Yields values that contain the ids of items in use. Earlier revisions count, because users can return to them. */
export function* iterateReferrers(
  view: AccountView,
  readWorkflow: WorkflowVersionReader,
  ignoredJobs: ReadonlySet<string>,
): Iterable<['unfinished work' | 'referenced', unknown]> {
  const runningVersions = new Set<string>();
  for (const { id, params, valuesFrom, cancelled } of view.openJobs())
    yield ['unfinished work', !cancelled && !ignoredJobs.has(id) && [id, params, valuesFrom]];
  for (const run of view.list('invocation')) {
    if (isInvocationInProgress(run)) runningVersions.add(run.version);
    yield ['unfinished work', isInvocationInProgress(run) && run];
  }
  for (const { outcome, item } of view.list('export')) yield ['unfinished work', outcome === undefined && item];
  for (const { deleted, history, invocation } of view.list('page'))
    yield ['referenced', !deleted && [history, invocation]];
  for (const { page, text } of view.list('pageRevision'))
    yield ['referenced', !view.get('page', page)?.deleted && text?.join('')];
  for (const { visualization, config } of view.list('visualizationRevision'))
    yield ['referenced', !view.get('visualization', visualization)?.deleted && config];
  for (const version of view.list('workflowVersion')) {
    const remains = runningVersions.has(version.id) || !view.get('workflow', version.workflow)?.deleted;
    yield ['referenced', remains && readWorkflow(view, version)];
  }
  for (const { deleted, fasta } of view.list('genomeBuild')) yield ['referenced', !deleted && fasta];
}
