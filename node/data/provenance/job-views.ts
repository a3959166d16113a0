/** Rewrites a job to refer to the copies of its inputs and outputs that a reader owns or may read. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { getReusableJobParams, type HistoryItemIdMapper, redactJob, remapJobItemIds } from './job-references.js';
import {
  findHistoryItem,
  type HistoryItemCopyIndex,
  indexCopiesInHistory,
  type ReadPermissionCheck,
} from './lineage.js';

/** Creates an id mapper that keeps a readable item's id, and otherwise returns the id of its closest copy. */
export function createAccessibleItemIdMapper(
  mayRead: ReadPermissionCheck,
  counterparts: HistoryItemCopyIndex | undefined,
): HistoryItemIdMapper {
  return (kind, id) => (mayRead(kind, id) ? id : counterparts?.find(id));
}

/** Redacts a job for a reader other than its owner, who may have reached it through a shared copy of its history. */
export async function redactJobForReader(
  view: AccountView,
  job: JobRecord,
  mayRead: ReadPermissionCheck,
): Promise<JobRecord> {
  const isOpen = Object.values(job.inputs).every((list) => list.every(({ kind, id }) => mayRead(kind, id)));
  const history = view.changes?.itemsBehind(job.id).find(({ kind, id }) => mayRead(kind, id))?.history;
  const isDirect = history === undefined || (isOpen && history === job.history);
  const copies = isDirect ? undefined : await indexCopiesInHistory(view, history, mayRead);
  return redactJob(job, createAccessibleItemIdMapper(mayRead, copies), mayRead, copies?.identifiers);
}

/**
 * Chooses the history for rerunning a job. Among the histories with a non-deleted output or a copy of one, it prefers
 * the user's current history, then the job's own.
 */
export function chooseRerunHistory(view: AccountView, job: JobRecord, current: string | undefined): string {
  const histories = new Set<string>();
  for (const { kind, id, history } of view.changes?.itemsBehind(job.id) ?? []) {
    if (!histories.has(history) && isLive(view.get('history', history)) && isLive(view.get(kind, id))) {
      histories.add(history);
    }
  }
  return [current, job.history, ...histories].find((id) => id !== undefined && histories.has(id)) ?? job.history;
}

/**
 * Returns the parameters for rerunning a job of `owner`, with its inputs replaced by their copies in a history of
 * `view`.
 */
export async function buildRerunParams(
  owner: AccountView,
  job: JobRecord,
  view: AccountView,
  history: string,
): Promise<JsonObject> {
  const isInHistory = (id: string) => findHistoryItem(view, id)?.history === history;
  const params = getReusableJobParams(view, job);
  if (Object.values(job.inputs).every((list) => list.every(({ id }) => isInHistory(id)))) return params;
  const copies = await indexCopiesInHistory(view, history);
  return remapJobItemIds({ ...job, params }, (_, id) => (isInHistory(id) ? id : (copies.find(id, owner) ?? id))).params;
}

function isLive(record: { deleted?: boolean | undefined; purged?: boolean } | undefined): boolean {
  return record !== undefined && !record.deleted && !record.purged;
}
