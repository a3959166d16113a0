/** Finds what no clean-up rule may touch in an account. No I/O. The generator yields so that its caller can pause. */
import { isAccountReadOnly, listImportedServers } from '../../../protocol/account/read-only.js';
import {
  type AccountView,
  type DatasetRecord,
  type HistoryRecord,
  isAnonymousAccount,
} from '../../../protocol/account/records.js';
import { iterateNestedCollections } from '../../data/collections/traversal.js';
import { findReferencedIds, iterateReferrers, type WorkflowVersionReader } from '../../data/histories/referrers.js';
import { isExplicitAccessGrant } from '../../data/sharing/restrictions.js';
import { findAbandonedJobs } from './abandoned-jobs.js';

export type CleanupExemption = 'published' | 'shared' | 'archived' | 'unfinished work' | 'referenced';

export interface CleanupExemptions {
  /** Datasets, and histories with all their datasets. */
  items: Map<string, CleanupExemption>;
  /** Histories that must stay because of an item in them. Their other datasets are judged on their own. */
  containers: Map<string, CleanupExemption>;
}

/** Whether the owner cannot keep anything: the account is disabled, anonymous or still being imported. */
export function isAccountExempt(view: AccountView): boolean {
  const owner = view.get('account', view.account);
  return owner === undefined || owner.deleted || owner.purged || isAnonymousAccount(owner) || isAccountReadOnly(view);
}

/** Returns a text that changes whenever the whole account becomes exempt or stops being so, even between reviews. */
export function getAccountExemptionStamps(view: AccountView): string {
  const stampOf = (field: string, key?: string) => view.stampOf?.('account', view.account, field, key);
  const imports = listImportedServers(view).map((server) => stampOf('importedFrom', server));
  return [stampOf('deleted'), ...imports.sort()].join();
}

/**
 * Whether a dataset's own permissions open it to other users, whose pages and visualisations may then show it. For a
 * deleted one, default permissions do not count, or a group that uses them would never have a dataset purged.
 */
export function isDatasetShared(view: AccountView, record: DatasetRecord): boolean {
  if (record.purged || record.access?.includes(view.account)) return false;
  if (record.deleted) return record.grants === true;
  return isExplicitAccessGrant(view, record) || (record.manage ?? []).some((role) => role !== view.account);
}

export function* findCleanupExemptions(
  view: AccountView,
  readWorkflow: WorkflowVersionReader,
): Generator<void, CleanupExemptions> {
  const items = new Map<string, CleanupExemption>();
  const containers = new Map<string, CleanupExemption>();
  for (const history of view.list('history')) {
    const reason = getOwnExemption(history);
    if (reason !== undefined) items.set(history.id, reason);
    yield;
  }
  const abandoned = yield* findAbandonedJobs(view);
  for (const [id, reason] of yield* findReferencedIds(view, iterateReferrers(view, readWorkflow, abandoned))) {
    if (!items.has(id)) items.set(id, reason);
    const item = view.get('dataset', id) ?? view.get('collection', id);
    if (item !== undefined) containers.set(item.history, reason);
    yield;
  }
  for (const { id, history, cancelled } of view.openJobs())
    if (!cancelled && !abandoned.has(id)) containers.set(history, 'unfinished work');
  for (const outer of view.list('collection')) {
    yield;
    if (outer.deleted || outer.parent !== undefined || view.get('history', outer.history)?.purged) continue;
    for (const { elements } of iterateNestedCollections(view, outer)) {
      for (const { kind, id } of elements) {
        if (!items.has(id)) items.set(id, 'referenced');
        // A collection does not keep its own history, since the two go together.
        const history = view.get(kind, id)?.history ?? outer.history;
        if (history !== outer.history) containers.set(history, 'referenced');
        yield;
      }
    }
  }
  return { items, containers };
}

function getOwnExemption({ published, importable, sharedWith, archived }: HistoryRecord): CleanupExemption | undefined {
  if (published) return 'published';
  if (importable || Object.keys(sharedWith).length > 0) return 'shared';
  return archived ? 'archived' : undefined;
}
