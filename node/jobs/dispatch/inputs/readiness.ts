/** Decides whether a job's inputs are ready, from the account view and this node's blobs. Has no side effects. */

import type { DatasetContent } from '../../../../protocol/account/entries.js';
import { isIntermediate } from '../../../../protocol/account/intermediates.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../../protocol/account/records.js';
import { getDatasetContent, getHistoryItemNumber } from '../../../../protocol/account/records.js';
import { describeError } from '../../../../protocol/runtime/errors.js';
import { createCustomGenomeLengthsLookup } from '../../../data/datasets/genome-builds.js';
import { getEffectiveGenomeBuild } from '../../../toolbox/dataset-attributes.js';
import type { CollectionOperation } from '../../collection-ops/operations.js';
import { checkCollectionOpReadiness, mayReadSubstitutes } from '../../collection-ops/readiness.js';
import {
  checkCollectionsPopulated,
  type InputReadiness,
  listJobInputDatasets,
  waitForUnknownInput,
} from '../../rules/job-inputs.js';
import {
  conversionFailedError,
  createConvertedInputLookup,
  type InputConversionStatus,
  indexInputSubstitutes,
  isDeferredDatasetDownload,
} from '../../submit/conversions.js';
import { findRemoteLinkedInput } from '../../submit/refusals.js';
import type { IntermediateReadiness } from '../recompute/readiness.js';
import type { InputRecomputer } from '../recompute/recomputer.js';

export type JobInputReadiness = (InputReadiness | IntermediateReadiness) & {
  /** The conversions that a waiting job needs and that have not been submitted. */
  convert?: (InputConversionStatus & { is: 'absent' })[];
  /** Ids of the inputs whose metadata must be refreshed first. */
  refresh?: string[];
};

export interface JobInputReadinessContext {
  /** PeerId of this node. */
  peerId: string;
  hasBlob(blob: string): boolean;
  isPaused(job: string): boolean;
  /** The reason that a paused job shows. */
  whyPaused?(job: string): string | undefined;
  /** Returns the datatype conversions that the job needs. Called once all inputs have finished. */
  conversions?(job: JobRecord): InputConversionStatus[];
  /** Decides on the intermediates among finished inputs, and among their conversions. Absent for a borrowed job. */
  recomputer?: Pick<InputRecomputer, 'checkInputs' | 'checkConverted'> | undefined;
  /** Whether an input lacks metadata. Called once all input files are on this node. */
  isOutdated?(dataset: DatasetRecord): boolean;
}

const LIST_MAX = 3;
const FIRST_CAUSE = '. First cause: ';

export function checkInputReadiness(
  view: AccountView,
  job: JobRecord,
  context: JobInputReadinessContext,
): JobInputReadiness {
  const waiting: DatasetRecord[] = [];
  const paused: DatasetRecord[] = [];
  const failed: DatasetRecord[] = [];
  const deleted: DatasetRecord[] = [];
  const intermediates: DatasetRecord[] = [];
  const unfilled = checkCollectionsPopulated(view, job);
  for (const { id, dataset } of listJobInputDatasets(view, job)) {
    if (dataset === undefined) return waitForUnknownInput(id);
    if (dataset.intermediateOf !== undefined) intermediates.push(dataset);
    if (dataset.purged && !isIntermediate(dataset)) {
      return { is: 'failed', reason: `${named(dataset)} was deleted before the job started.` };
    }
    const content = getDatasetContent(view, dataset);
    if (dataset.deleted && !dataset.purged) deleted.push(dataset);
    else if (content === undefined) {
      if (dataset.job !== undefined && context.isPaused(dataset.job)) paused.push(dataset);
      else waiting.push(dataset);
    } else if (!isUsable(content)) failed.push(dataset);
  }
  if (deleted.length > 0) {
    // Scripts match Galaxy's phrase "was deleted before the job started", so the subject must be singular for any
    // number of inputs.
    const [subject, pronoun] =
      deleted.length === 1 ? [list(deleted), 'it'] : [`Each of ${list(deleted, false)}`, 'them'];
    return {
      is: 'paused',
      reason: `${subject} was deleted before the job started; undelete ${pronoun} to resume the job`,
      jobs: jobsOf(deleted),
      missingInputs: deleted.map(({ id }) => id),
    };
  }
  if (unfilled) return unfilled;
  if (failed.length > 0) {
    return {
      is: 'paused',
      reason: `${list(failed)} failed; the job is paused until the failed input is produced by a successful rerun`,
      jobs: jobsOf(failed),
    };
  }
  if (paused.length > 0) {
    // Pass the root cause down a chain of paused jobs, because it is the only one that the user can fix.
    const upstream = context.whyPaused?.(paused[0]?.job ?? '');
    const cause = upstream ? FIRST_CAUSE + upstream.split(FIRST_CAUSE).at(-1) : '';
    const reason = `waiting for ${list(paused, false)}, whose job is paused${cause}`;
    return { is: 'paused', reason, jobs: jobsOf(paused) };
  }
  if (waiting.length > 0) {
    return { is: 'waiting', reason: `waiting for ${list(waiting, false)}`, jobs: jobsOf(waiting) };
  }
  const gone = intermediates.length > 0 && context.recomputer?.checkInputs(view, job, intermediates);
  if (gone) return gone;
  const conversions = context.conversions?.(job) ?? [];
  const remote = findRemoteLinkedInput(view, job, conversions, context.peerId);
  if (remote) {
    const reason = `${named(remote.dataset)} is a linked file at ${remote.linked.nodeName}; the job can only run on that node`;
    return { is: 'paused', reason, jobs: [] };
  }
  const unconverted = checkConversions(conversions);
  // A conversion is for the bytes of its source, which may yet turn out to be gone.
  if (unconverted) return checkFiles(view, intermediates, context) ?? unconverted;
  const converted = conversions.flatMap((one) => (one.is === 'made' ? one.dataset : []));
  const inputs = listJobInputDatasets(view, job, createConvertedInputLookup(conversions)).flatMap(
    ({ dataset }) => dataset ?? [],
  );
  const absent = context.recomputer?.checkConverted(view, converted) ?? checkFiles(view, inputs, context);
  if (absent) return absent;
  const outdated = inputs.filter((dataset) => context.isOutdated?.(dataset));
  if (outdated.length === 0) return { is: 'ready' };
  const reason = `waiting for the metadata of ${list(outdated, false)}`;
  return { is: 'waiting', reason, jobs: [], refresh: outdated.map(({ id }) => id) };
}

/** Returns undefined if this node has all files of the datasets. */
function checkFiles(
  view: AccountView,
  inputs: readonly DatasetRecord[],
  context: JobInputReadinessContext,
): JobInputReadiness | undefined {
  const lengthsOf = createCustomGenomeLengthsLookup(view);
  const sizes = new Map<string, number>();
  const absent = inputs.flatMap((dataset) => {
    const content = getDatasetContent(view, dataset);
    // Fetch a custom build's chromosome lengths too, or a tool would treat the build as having no chromosomes.
    const lengths = lengthsOf(getEffectiveGenomeBuild({ record: dataset, content }));
    const needed = [...(content?.files ?? []).map(({ blob }) => blob), ...(lengths === undefined ? [] : [lengths])];
    const blobs = needed.filter((blob) => !context.hasBlob(blob));
    if (blobs.length === 0) return [];
    for (const { blob, size } of content?.files ?? []) sizes.set(blob, size);
    return [{ dataset, blobs }];
  });
  if (absent.length === 0) return undefined;
  const names = list(
    absent.map(({ dataset }) => dataset),
    false,
  );
  return {
    is: 'fetching',
    reason: `fetching ${names} from other nodes`,
    blobs: absent.flatMap(({ blobs }) => blobs),
    sizes,
  };
}

/** Like `checkCollectionOpReadiness`, but also waits for the downloads and conversions that the operation reads. */
export function checkOperationInputs(
  view: AccountView,
  job: JobRecord,
  operation: CollectionOperation,
  context: JobInputReadinessContext,
): JobInputReadiness {
  const ready = checkCollectionOpReadiness(view, job, operation, context);
  const gone = ready.is === 'fetching' && context.recomputer?.checkInputs(view, job, ready.read ?? []);
  if (gone) return gone;
  if (ready.is !== 'ready' || !mayReadSubstitutes(view, job, operation)) return ready;
  const conversions = context.conversions?.(job) ?? [];
  const substitutes = indexInputSubstitutes(conversions);
  return checkConversions(conversions) ?? checkCollectionOpReadiness(view, job, operation, { ...context, substitutes });
}

function checkConversions(conversions: readonly InputConversionStatus[]): JobInputReadiness | undefined {
  for (const one of conversions) {
    if (one.is === 'failed') return { is: 'failed', reason: describeError(conversionFailedError(one, one.reason)) };
  }
  const open = conversions.filter(({ is }) => is !== 'made');
  const [first] = open;
  if (first === undefined) return undefined;
  const sources = new Map(open.map(({ source: { record } }) => [record.id, record]));
  return {
    is: 'waiting',
    reason: `waiting for ${list([...sources.values()], false)} to be ${isDeferredDatasetDownload(first) ? 'fetched' : `converted to ${first.to}`}`,
    // Wait only for the last conversion. They run in order, so this avoids re-checking the job after each one.
    jobs: open.slice(-1).map(({ job }) => job),
    convert: open.filter((one) => one.is === 'absent'),
  };
}

function isUsable(content: DatasetContent): boolean {
  return content.state === 'ok' || content.state === 'empty' || content.state === 'failed_metadata';
}

function jobsOf(datasets: readonly DatasetRecord[]): string[] {
  return [...new Set(datasets.flatMap(({ job }) => (job === undefined ? [] : [job])))];
}

function named(dataset: DatasetRecord): string {
  return `Dataset ${getHistoryItemNumber(dataset)} (${dataset.name})`;
}

function list(datasets: readonly DatasetRecord[], capital = true): string {
  const numbers = datasets.slice(0, LIST_MAX).map((dataset) => String(getHistoryItemNumber(dataset)));
  const more = datasets.length - numbers.length;
  const word = datasets.length === 1 ? 'ataset' : 'atasets';
  return `${capital ? 'D' : 'd'}${word} ${numbers.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}
