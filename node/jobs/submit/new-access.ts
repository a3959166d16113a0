/**
 * Sets the access restrictions of job outputs. They inherit the inputs' restrictions, or else the history's default.
 * The outputs of an upload into a library get the permissions that its job records.
 */

import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';

type Job = Partial<Pick<JobRecord, 'inputs' | 'library'>>;

/** Adds access restrictions to the drafts that create datasets. Existing datasets retain their settings. */
export function addInheritedDatasetPermissions(view: AccountView, drafts: readonly DraftLogEntry[]): DraftLogEntry[] {
  const submitted = new Map<unknown, Job>();
  for (const { type, payload } of drafts) {
    if (type === 'job.submitted') submitted.set(payload.id, payload as Job);
  }
  const known = new Map<string, readonly string[]>();
  return drafts.map((draft) => {
    const { type, payload } = draft;
    if (type !== 'dataset.created' || payload.access !== undefined) return draft;
    if (view.get('dataset', String(payload.id))) return draft;
    const { inputs = {}, library }: Job = submitted.get(payload.job) ?? view.get('job', String(payload.job)) ?? {};
    if (library) {
      const ofSubfolder = library.subfolders?.[String(payload.history)];
      return { ...draft, payload: { ...payload, ...library.datasets, ...ofSubfolder } as JsonObject };
    }
    const inherited = new Set(
      Object.values(inputs).flatMap((refs) => refs.flatMap((ref) => accessOf(view, ref, known))),
    );
    const access = inherited.size > 0 ? [...inherited] : view.get('history', String(payload.history))?.newAccess;
    return access === undefined ? draft : { ...draft, payload: { ...payload, access: [...access] } as JsonObject };
  });
}

function accessOf(
  view: AccountView,
  { kind, id }: JobRecord['inputs'][string][number],
  known: Map<string, readonly string[]>,
) {
  const before = known.get(id);
  if (before) return before;
  const collection = kind === 'collection' ? view.get('collection', id) : undefined;
  const datasets = collection ? [...iterateCollectionDatasets(view, collection)] : [view.get('dataset', id)];
  const access = [...new Set(datasets.flatMap((dataset) => (dataset ? getRequiredRoles(view, dataset) : [])))];
  known.set(id, access);
  return access;
}
