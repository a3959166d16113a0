/** Decides whether a collection operation can run now, or which inputs it must wait for. */

import { getPrimaryFile } from '../../../protocol/account/entries.js';
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getHistoryItemNumber,
  type JobRecord,
} from '../../../protocol/account/records.js';
import {
  checkCollectionsPopulated,
  type InputReadiness,
  listJobInputDatasets,
  waitForUnknownInput,
} from '../rules/job-inputs.js';
import type { InputSubstitutes } from './elements.js';
import { type CollectionOperation, getOperationInputFiles, readsDeferredInput } from './operations.js';
import { getDatatypeOverrides } from './step-effects.js';

export interface CollectionOpReadinessContext {
  /** PeerId of this node. */
  peerId: string;
  hasBlob(blob: string): boolean;
  isPaused(job: string): boolean;
  substitutes?: InputSubstitutes | undefined;
}

/** Whether an input whose content the operation reads may have to be downloaded or converted first. */
export function mayReadSubstitutes(
  view: AccountView,
  job: Pick<JobRecord, 'inputs'>,
  operation: CollectionOperation,
): boolean {
  if (operation.files?.some((path) => job.inputs[path]?.length)) return true;
  return Object.entries(job.inputs).some(
    ([path, given]) =>
      operation.looksInto !== undefined &&
      listJobInputDatasets(view, { inputs: { [path]: given } }).some(
        ({ dataset }) =>
          dataset && getDatasetContent(view, dataset)?.deferred && readsDeferredInput(operation, path, dataset),
      ),
  );
}

/** Whether the job that produces the dataset has yet to finish. */
function isPending(view: AccountView, dataset: DatasetRecord): boolean {
  if (getDatasetContent(view, dataset) !== undefined || dataset.job === undefined) return false;
  const job = view.get('job', dataset.job);
  return job === undefined || (job.outcome === undefined && !job.cancelled);
}

export function checkCollectionOpReadiness(
  view: AccountView,
  job: Pick<JobRecord, 'inputs' | 'outputChanges' | 'intermediates' | 'invocation'>,
  operation: CollectionOperation,
  { hasBlob, isPaused, peerId, substitutes }: CollectionOpReadinessContext,
): InputReadiness {
  const found = listJobInputDatasets(view, job);
  const unknown = found.find(({ dataset }) => dataset === undefined);
  const unfilled = checkCollectionsPopulated(view, job);
  if (unfilled) return unfilled;
  if (unknown) return waitForUnknownInput(unknown.id);
  const datasets = found.flatMap(({ dataset }) => dataset ?? []);
  // The copy of a purged intermediate can be computed again only in its own run. Any other run could pass it on to a
  // marked output, which would then have no file. An ordinary run has those that its owner has freed.
  const isRecomputable = (dataset: DatasetRecord) =>
    isIntermediate(dataset) &&
    (job.intermediates?.run === dataset.intermediateOf || isPartOfRun(view, job.invocation, dataset.intermediateOf));
  const purged = datasets.find((dataset) => dataset.purged && !isRecomputable(dataset));
  if (purged) return { is: 'failed', reason: `Dataset ${getHistoryItemNumber(purged)} (${purged.name}) was purged.` };
  const files = new Set((operation.files ?? []).flatMap((path) => (job.inputs[path] ?? []).map(({ id }) => id)));
  const datatypes = getDatatypeOverrides(job);
  const isRetyped = (dataset: DatasetRecord) => datatypes.some((extension) => extension !== dataset.extension);
  const awaited = datasets.filter((dataset) => {
    if (!isPending(view, dataset)) return false;
    if (files.has(dataset.id)) return true;
    // A copy of an unfinished dataset gets its content by job and output name, so the dataset must have an output name.
    if (operation.needs === 'places') return dataset.output === undefined || isRetyped(dataset);
    const pausedBy = dataset.job !== undefined && isPaused(dataset.job);
    return !(operation.needs === 'ends-or-pause' && pausedBy);
  });
  if (awaited.length > 0) {
    const [first] = awaited;
    const more = awaited.length > 1 ? ` and ${awaited.length - 1} more` : '';
    const jobs = [...new Set(awaited.flatMap((dataset) => dataset.job ?? []))];
    return { is: 'waiting', reason: `waiting for dataset ${first ? getHistoryItemNumber(first) : ''}${more}`, jobs };
  }
  for (const dataset of datasets) {
    const state = getDatasetContent(view, dataset)?.state;
    if (files.has(dataset.id) && state !== 'ok' && state !== 'empty') {
      return {
        is: 'failed',
        reason: `Dataset ${getHistoryItemNumber(dataset)} (${dataset.name}) cannot be read because it failed.`,
      };
    }
    if (operation.needs === 'success' && (state === undefined || state === 'error')) {
      const reason = `Dataset ${getHistoryItemNumber(dataset)} (${dataset.name}) failed. Remove it with "Filter failed datasets" first.`;
      return { is: 'failed', reason };
    }
  }
  const read = getOperationInputFiles(operation, view, job.inputs, datasets, substitutes);
  for (const { dataset, file } of read) {
    if (file.linked === undefined || file.linked.node === peerId) continue;
    const reason = `Dataset ${getHistoryItemNumber(dataset)} (${dataset.name}) is a linked file that can only be read at ${file.linked.nodeName}.`;
    return { is: 'failed', reason };
  }
  const blobs = read.flatMap(({ file }) => (file.linked || hasBlob(file.id) ? [] : [file.id]));
  for (const dataset of datasets.filter(isRetyped)) {
    const file = getPrimaryFile(getDatasetContent(view, dataset));
    if (file && !file.linked && !hasBlob(file.id)) blobs.push(file.id);
  }
  // An intermediate that is only passed on needs no file. A purged one that is read gets a stand-in first.
  const opened = [...new Set([...read.map(({ dataset }) => dataset), ...datasets.filter(isRetyped)])];
  return blobs.length > 0 || opened.some(({ purged }) => purged)
    ? { is: 'fetching', reason: 'fetching an input file from other nodes', blobs, read: opened }
    : { is: 'ready' };
}

function isPartOfRun(view: AccountView, invocation: string | undefined, run: string | undefined): boolean {
  if (invocation === undefined) return false;
  return invocation === run || isPartOfRun(view, view.get('invocation', invocation)?.parent?.invocation, run);
}
