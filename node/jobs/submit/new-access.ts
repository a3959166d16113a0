/**
 * Sets the access restrictions of job outputs. They inherit the inputs' restrictions, or else the history's default.
 * The outputs of an upload into a library get the permissions that its job records.
 */

import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import {
  buildAddedRoleDrafts,
  type DatasetDerivationKind,
  type DerivationSource,
  deriveDatasetAccess,
} from '../../data/sharing/derivation.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';

type Job = Partial<Pick<JobRecord, 'tool' | 'inputs' | 'library' | 'copiedFrom' | 'repeats' | 'valuesFrom'>>;

/**
 * Adds access restrictions to the drafts that create datasets. An existing dataset only gains roles.
 * `pending` stands for the drafts' job, if the log does not have all of it yet.
 */
export function addInheritedDatasetPermissions(
  view: AccountView,
  drafts: readonly DraftLogEntry[],
  pending?: JobRecord,
): DraftLogEntry[] {
  const submitted = new Map<unknown, Job>(pending && [[pending.id, pending]]);
  for (const { type, payload } of drafts) {
    if (type === 'job.submitted') submitted.set(payload.id, payload as Job);
  }
  const sourcesOf = createJobSourceLookup(view);
  return drafts.flatMap((draft) => {
    const { type, payload } = draft;
    if (type !== 'dataset.created' || payload.access !== undefined) return draft;
    const job: Job = submitted.get(payload.job) ?? view.get('job', String(payload.job)) ?? {};
    const existing = view.get('dataset', String(payload.id));
    if (existing) {
      const isReplaced = existing.job !== payload.job;
      return isReplaced
        ? [...buildAddedRoleDrafts('replaced-output', { view, record: existing }, sourcesOf(job)), draft]
        : draft;
    }
    const history = String(payload.history);
    if (job.library) {
      const ofSubfolder = job.library.subfolders?.[history];
      return { ...draft, payload: { ...payload, ...job.library.datasets, ...ofSubfolder } as JsonObject };
    }
    const linked = typeof payload.derivedFrom === 'string' ? view.get('dataset', payload.derivedFrom) : undefined;
    const access = deriveDatasetAccess(
      { kind: getDerivationKind(job, payload), user: view.account, defaults: view.get('history', history)?.newAccess },
      linked ? [{ view, record: linked }, ...sourcesOf(job)] : sourcesOf(job),
      history,
    );
    // A download or conversion has the content of its source, unlike the result of a tool.
    const control = linked?.control as JsonObject | undefined;
    if (control) return { ...draft, payload: { ...payload, ...(access && { access }), control } };
    return access === undefined ? draft : { ...draft, payload: { ...payload, access } };
  });
}

/**
 * Builds the entries that give a finishing job's outputs the roles that its inputs gained after its submission. An
 * output whose roles the user has cleared or granted in the meantime is not changed.
 */
export function buildLateRestrictionDrafts(view: AccountView, job: JobRecord): DraftLogEntry[] {
  const sources = createJobSourceLookup(view)(job);
  return Object.values(job.outputs).flatMap((id) => {
    const output = view.get('dataset', id);
    const isChosen = output?.grants === true || (output?.grants === false && output.access?.length === 0);
    return output === undefined || isChosen
      ? []
      : buildAddedRoleDrafts('tool-output', { view, record: output }, sources);
  });
}

function getDerivationKind({ tool = '', copiedFrom }: Job, { derivedFrom, output }: JsonObject): DatasetDerivationKind {
  if (isUploadJob({ tool })) return derivedFrom === undefined ? 'upload' : 'deferred-download';
  if (derivedFrom !== undefined) return 'conversion';
  if (copiedFrom !== undefined) return 'cached-output';
  return output === undefined ? 'discovered-output' : 'tool-output';
}

/**
 * Creates a lookup of the datasets that a job's outputs are made from: its inputs, the sources of its parameter
 * values, and the outputs that it takes from the job cache or makes again. Datasets of one history with the same roles are listed
 * once, because a job may have thousands of both inputs and outputs.
 */
export function createJobSourceLookup(view: AccountView): (job: Job) => readonly DerivationSource[] {
  const known = new Map<Job | string, DerivationSource[]>();
  const distinct = (key: Job | string, list: () => Iterable<DatasetRecord | undefined>) => {
    if (!known.has(key)) {
      const sources = new Map<string, DerivationSource>();
      for (const record of list()) {
        if (record)
          sources.set(`${record.history} ${getRequiredRoles(view, record)} ${!record.control}`, { view, record });
      }
      known.set(key, [...sources.values()]);
    }
    return known.get(key) as DerivationSource[];
  };
  const datasetsOf = ({ kind, id }: JobRecord['inputs'][string][number]) => {
    const collection = kind === 'collection' ? view.get('collection', id) : undefined;
    if (collection === undefined) return [view.get('dataset', id)];
    return distinct(id, () => iterateCollectionDatasets(view, collection)).map(({ record }) => record);
  };
  return (job) =>
    distinct(job, () => {
      const earlier = job.copiedFrom ?? job.repeats;
      const cached = earlier === undefined ? undefined : view.get('job', earlier);
      const discovered = cached?.outcome?.found
        ? [...view.madeBy(cached.id)].filter((id) => view.get('dataset', id)?.copiedFrom === undefined)
        : [];
      const others = [...Object.values(cached?.outputs ?? {}), ...discovered, ...(job.valuesFrom ?? [])];
      const inputs = Object.values(job.inputs ?? {}).flat();
      return [...inputs.flatMap(datasetsOf), ...others.map((id) => view.get('dataset', id))];
    });
}
