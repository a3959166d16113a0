/**
 * Maps log entries to the objects that users see: datasets, collections, histories, jobs and settings. For example, the
 * four entries of an upload count as one dataset, and a job start or a renumbering is not counted.
 */

import { getLogEntryDefinition } from './entries.js';
import type { AccountLogEntry } from './entry.js';
import { CHANGED_ACCOUNT_OBJECT_KINDS, type ChangedAccountObjectKind, type ChangedAccountObjectRef } from './kind.js';

export { CHANGED_ACCOUNT_OBJECT_KINDS, type ChangedAccountObjectKind, type ChangedAccountObjectRef } from './kind.js';

/** The number of changed objects in each category. */
export type ChangedUserItemCounts = Record<ChangedAccountObjectKind, number>;

export function getChangedObjects({
  account,
  type,
  payload,
}: Pick<AccountLogEntry, 'account' | 'type' | 'payload'>): ChangedAccountObjectRef[] {
  const thing = getLogEntryDefinition(type)?.thing;
  if (thing === undefined || thing === 'nothing') return [];
  if (typeof thing === 'function') return thing(payload, account);
  return [{ kind: thing, id: thing === 'settings' ? account : String(payload.id) }];
}

export function countChangedObjects(objects: Iterable<ChangedAccountObjectRef>): ChangedUserItemCounts {
  const counts: ChangedUserItemCounts = { dataset: 0, collection: 0, history: 0, job: 0, settings: 0 };
  const seen = new Set<string>();
  for (const { kind, id } of objects) {
    const name = `${kind}/${id}`;
    if (!seen.has(name)) counts[kind] += 1;
    seen.add(name);
  }
  return counts;
}

const PLURALS: Record<ChangedAccountObjectKind, [one: string, many: string]> = {
  dataset: ['1 dataset', 'datasets'],
  collection: ['1 collection', 'collections'],
  history: ['1 history', 'histories'],
  job: ['1 job', 'jobs'],
  settings: ['1 change to your settings', 'changes to your settings'],
};

/** Formats the counts, for example "2 datasets and 1 history". Returns an empty string if all are zero. */
export function describeChangedObjects(counts: ChangedUserItemCounts): string {
  const parts = CHANGED_ACCOUNT_OBJECT_KINDS.filter((kind) => counts[kind] > 0).map((kind) => {
    const [one, many] = PLURALS[kind];
    return counts[kind] === 1 ? one : `${counts[kind]} ${many}`;
  });
  const last = parts.pop() ?? '';
  return parts.length > 0 ? `${parts.join(', ')} and ${last}` : last;
}
