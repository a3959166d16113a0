/** Whether an operation can be done now: what is missing is waited for as other jobs wait. Pure. */
import { mainFile } from '../../../protocol/account/entries.js';
import {
  type AccountView,
  contentOf,
  type DatasetRecord,
  hidOf,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { inputDatasets, type Readiness, unfilledCollections } from '../dispatch/readiness.js';
import { filesRead, type Operation } from './operations.js';
import { newDatatypes } from './step-effects.js';

export interface OperationFacts {
  /** PeerId of this node. */
  peerId: string;
  hasBlob(blob: string): boolean;
  isPaused(job: string): boolean;
}

/** Whether anything is still to come of the job that makes it. */
function isOpen(view: AccountView, dataset: DatasetRecord): boolean {
  if (contentOf(view, dataset) !== undefined || dataset.job === undefined) return false;
  const job = view.get('job', dataset.job);
  return job === undefined || (job.outcome === undefined && !job.cancelled);
}

export function operationReadiness(
  view: AccountView,
  job: Pick<JobRecord, 'inputs' | 'outputChanges'>,
  operation: Operation,
  { hasBlob, isPaused, peerId }: OperationFacts,
): Readiness {
  const found = inputDatasets(view, job);
  const unknown = found.find(({ dataset }) => dataset === undefined);
  const unfilled = unfilledCollections(view, job);
  if (unfilled) return unfilled;
  if (unknown) return { is: 'failed', reason: `An input of this job (${unknown.id}) does not exist.` };
  const datasets = found.flatMap(({ dataset }) => dataset ?? []);
  const purged = datasets.find((dataset) => dataset.purged);
  if (purged) return { is: 'failed', reason: `Dataset ${hidOf(purged)} (${purged.name}) was purged.` };
  const files = new Set((operation.files ?? []).flatMap((path) => (job.inputs[path] ?? []).map(({ id }) => id)));
  const datatypes = newDatatypes(job);
  const isRetyped = (dataset: DatasetRecord) => datatypes.some((extension) => extension !== dataset.extension);
  const awaited = datasets.filter((dataset) => {
    if (!isOpen(view, dataset)) return false;
    if (files.has(dataset.id)) return true;
    // Without the name of an output nothing can be shared yet.
    if (operation.needs === 'places') return dataset.output === undefined || isRetyped(dataset);
    const pausedBy = dataset.job !== undefined && isPaused(dataset.job);
    return !(operation.needs === 'ends-or-pause' && pausedBy);
  });
  if (awaited.length > 0) {
    const [first] = awaited;
    const more = awaited.length > 1 ? ` and ${awaited.length - 1} more` : '';
    const jobs = [...new Set(awaited.flatMap((dataset) => dataset.job ?? []))];
    return { is: 'waiting', reason: `waiting for dataset ${first ? hidOf(first) : ''}${more}`, jobs };
  }
  for (const dataset of datasets) {
    const state = contentOf(view, dataset)?.state;
    if (files.has(dataset.id) && state !== 'ok' && state !== 'empty') {
      return { is: 'failed', reason: `Dataset ${hidOf(dataset)} (${dataset.name}), which is to be read, failed.` };
    }
    if (operation.needs === 'success' && (state === undefined || state === 'error')) {
      const reason = `Dataset ${hidOf(dataset)} (${dataset.name}) failed. Remove it with "Filter failed datasets" first.`;
      return { is: 'failed', reason };
    }
  }
  const read = filesRead(operation, view, job.inputs, datasets);
  for (const { dataset, file } of read) {
    if (file.linked === undefined || file.linked.node === peerId) continue;
    const reason = `Dataset ${hidOf(dataset)} (${dataset.name}), which is to be read, stays at ${file.linked.nodeName}.`;
    return { is: 'failed', reason };
  }
  const blobs = read.flatMap(({ file }) => (file.linked || hasBlob(file.id) ? [] : [file.id]));
  for (const dataset of datasets.filter(isRetyped)) {
    const file = mainFile(contentOf(view, dataset));
    if (file && !file.linked && !hasBlob(file.id)) blobs.push(file.id);
  }
  return blobs.length > 0
    ? { is: 'fetching', reason: 'fetching a file that says what to do from other nodes', blobs }
    : { is: 'ready' };
}
