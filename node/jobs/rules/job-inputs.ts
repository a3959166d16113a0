/**
 * This folder holds rules that several stages of a job share. They read the account log and have no side effects.
 *
 * This file lists the datasets that a job reads, and checks that its input collections are populated.
 */
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';
import { getPopulatedState, iterateNestedCollections } from '../../data/collections/traversal.js';
import { getCopyAccess, hasControlledCopies } from '../../data/sharing/copy-control.js';

export type InputReadiness =
  | { is: 'ready' }
  /** The job waits for the outcomes of `jobs`, or for the records of `missingInputs`. */
  | { is: 'waiting'; reason: string; jobs: string[]; missingInputs?: string[] }
  /** The inputs have finished, but their content must be fetched. `read` lists those that an operation looks into. */
  | { is: 'fetching'; reason: string; blobs: string[]; sizes?: ReadonlyMap<string, number>; read?: DatasetRecord[] }
  /** An input failed, was deleted, or depends on another paused job. */
  | { is: 'paused'; reason: string; jobs: string[]; missingInputs?: string[] }
  /** The job can never run. */
  | { is: 'failed'; reason: string };

/**
 * Returns the state of a job whose input has no record. Each writer's entries are replicated separately, so a job can
 * arrive before the entry that created its input. It is not paused, because filters drop a paused job's element.
 */
export function waitForUnknownInput(id: string): InputReadiness {
  const reason = `waiting for the input ${id}, which was created at another node and has not arrived`;
  return { is: 'waiting', reason, jobs: [], missingInputs: [id] };
}

/** Returns a waiting or paused state if an input collection is not populated yet or failed to populate. */
export function checkCollectionsPopulated(
  view: AccountView,
  job: Pick<JobRecord, 'inputs'>,
): InputReadiness | undefined {
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const record = kind === 'collection' ? view.get('collection', id) : undefined;
    const population = record && getPopulatedState(view, record);
    if (record === undefined || population === undefined || population.is === 'ok') continue;
    const jobs = [...iterateNestedCollections(view, record)].flatMap((one) => one.job ?? []);
    const named = `collection ${getHistoryItemNumber(record)}`;
    return population.is === 'new'
      ? { is: 'waiting', reason: `waiting for ${named}`, jobs }
      : { is: 'paused', reason: `${named} could not be created: ${population.reason}`, jobs };
  }
  return undefined;
}

/**
 * Returns every dataset that the job reads, including collection elements. `instead` maps an input to its substitute.
 */
export function listJobInputDatasets(
  view: AccountView,
  job: Pick<JobRecord, 'inputs'>,
  instead: (path: string, dataset: string) => string | undefined = () => undefined,
): { id: string; dataset: DatasetRecord | undefined }[] {
  const found = new Map<string, DatasetRecord | undefined>();
  let seen = new Set<string>();
  const visit = (path: string, kind: 'dataset' | 'collection', id: string) => {
    if (kind === 'dataset') {
      const read = instead(path, id) ?? id;
      found.set(read, view.get('dataset', read));
      return;
    }
    if (seen.has(id)) return;
    seen.add(id);
    const collection = view.get('collection', id);
    if (collection === undefined) found.set(id, undefined);
    else for (const element of collection.elements) visit(path, element.kind, element.id);
  };
  for (const [path, inputs] of Object.entries(job.inputs)) {
    seen = new Set();
    for (const { kind, id } of inputs) visit(path, kind, id);
  }
  return Array.from(found, ([id, dataset]) => ({ id, dataset }));
}

/** Returns an input that is a controlled copy which the job's owner has lost, or whose roles cannot be checked. */
export function findClosedInput(view: AccountView, job: Pick<JobRecord, 'inputs'>): DatasetRecord | undefined {
  if (!hasControlledCopies(view)) return undefined;
  return listJobInputDatasets(view, job).find(({ dataset }) => dataset && getCopyAccess(view, dataset) !== 'open')
    ?.dataset;
}
