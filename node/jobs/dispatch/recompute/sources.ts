/**
 * This folder computes results again whose files are gone. See docs/reference/recomputing.md.
 *
 * A repeat is an ordinary job with hidden outputs of its own, so the first run's datasets never change. A job that needs
 * a missing intermediate is switched to the repeat's output before it starts, so its record names what it has read. A
 * repeat's own inputs may be missing in turn, which gives the recursion. The alternative, a job that takes over the
 * datasets, would misattribute the bytes that earlier jobs have read.
 *
 * This file decides where a job gets an intermediate from. Pure.
 */
import { getPrimaryFile } from '../../../../protocol/account/entries.js';
import { isIntermediate } from '../../../../protocol/account/intermediates.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { getJobOutcomeMessage } from '../../../data/datasets/item-info.js';
import { isUploadJob } from '../../../data/datasets/job-state.js';
import { clipText } from '../../../data/datasets/outcome-size.js';
import { isImportedJob } from '../../../data/provenance/job-references.js';
import { getContentById, hasSameBytes, indexRunOutputs, listRepeats } from '../../../data/provenance/recomputed.js';
import { findCollectionOperation } from '../../collection-ops/operations.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';
import { getObstacleCode } from '../../rules/reuse-obstacles.js';
import { type ConflictContext, findConflict } from './conflicts.js';

export interface SourceContext extends ConflictContext {
  /** Whether the last attempt to fetch the blob has failed. */
  isUnfetchable(blob: string): boolean;
}

export type IntermediateSource =
  /** The dataset itself, once `blobs` have been fetched. */
  | { is: 'own'; blobs: string[] }
  /** The content of `dataset`, which is the intermediate itself if that is purged and its files are still here. */
  | { is: 'stand-in'; dataset: DatasetRecord }
  /** A repeat of `original`, which has not been submitted. `blobs` could not be fetched. */
  | { is: 'absent'; original: JobRecord; blobs: string[] }
  | { is: 'under way'; repeat: string }
  | RecomputeFailure;

/** `reason` is about a repeat of `original`, whose step `explainFailure` names. */
export type RecomputeFailure = { is: 'failed'; reason: string; original?: JobRecord };

/** The run that made a dataset's content. `output` is the id of the original job's dataset. */
export interface ContentOrigin {
  original: JobRecord;
  run: JobRecord;
  output: string;
}

/** Marks the repeats that the node has cancelled, which say nothing about whether the result can be made again. */
export const UNNEEDED_REPEAT_REASON = 'No job needs the result any more.';
const FAILURE_START = 'An input could not be computed again by ';
const FAILURE_CHARS_MAX = 1000;
/** Bounds the search through copies of copies. */
const COPIES_MAX = 100;

/**
 * Whether a job may get other bytes in place of the dataset's. That also holds for an intermediate that was used outside
 * its run, because it may have become ordinary data only after its file was gone.
 */
export function isRecomputable(view: AccountView, dataset: DatasetRecord): boolean {
  if (dataset.intermediateOf === undefined) return false;
  return isIntermediate(dataset) || (!dataset.purged && findOrigin(view, dataset) !== undefined);
}

/** Returns undefined unless another run can give the content, and has no effect outside its folder. */
export function findOrigin(view: AccountView, dataset: DatasetRecord): ContentOrigin | undefined {
  let next: DatasetRecord | undefined = dataset;
  for (let copies = 0; next !== undefined && copies < COPIES_MAX; copies++) {
    const run: JobRecord | undefined = view.get('job', next.job ?? '');
    if (next.copiedFrom !== undefined) next = view.get('dataset', next.copiedFrom);
    else if (run && findCollectionOperation(run.tool)) next = findInputWithContent(view, run, next);
    else {
      const original = run?.repeats === undefined ? run : view.get('job', run.repeats);
      return run && original && canRunAgain(original)
        ? { original, run, output: next.recomputes ?? next.id }
        : undefined;
    }
  }
  return undefined;
}

/** The single output of a collection operation does not name the element that it is. */
function findInputWithContent(view: AccountView, operation: JobRecord, output: DatasetRecord) {
  const blob = getPrimaryFile(getDatasetContent(view, output))?.id;
  return listJobInputDatasets(view, operation).find(({ id }) => getPrimaryFile(getContentById(view, id))?.id === blob)
    ?.dataset;
}

export function canRunAgain(job: JobRecord): boolean {
  if (job.outcome?.state !== 'ok' || isUploadJob(job) || isImportedJob(job) || job.credentials) return false;
  const obstacle = getObstacleCode(job.outcome.digests?.obstacle ?? '');
  return obstacle !== 'network' && obstacle !== 'credentials' && obstacle !== 'side-effects';
}

/** Whether another run of a finished job is likely to give the very same files, as ordinary data requires. */
export function isRepeatable({ outcome }: Pick<JobRecord, 'outcome'>): boolean {
  if (outcome?.state !== 'ok' || outcome.digests === undefined) return false;
  const { fingerprint, obstacle } = outcome.digests;
  // A program of unknown version prevents reuse only because nothing would check the result.
  return obstacle === undefined ? fingerprint !== undefined : getObstacleCode(obstacle) === 'program';
}

export function isUnfinished({ outcome, cancelled }: JobRecord): boolean {
  return outcome === undefined && !cancelled;
}

/**
 * Decides where a reader gets a finished intermediate from. It follows the latest repeat, so that all inputs from one
 * job come from one run. A repeat that was submitted before `since` and was of no use does not keep it from a new one.
 */
export function findIntermediateSource(
  view: AccountView,
  dataset: DatasetRecord,
  since: number,
  context: SourceContext,
): IntermediateSource {
  const missing = listMissingBlobs(view, dataset, context);
  const isHere = missing.length === 0;
  const itself: IntermediateSource = dataset.purged ? { is: 'stand-in', dataset } : { is: 'own', blobs: missing };
  const isObtainable = isHere || (!dataset.purged && !missing.some((blob) => context.isUnfetchable(blob)));
  const origin = findOrigin(view, dataset);
  if (origin === undefined) {
    const reason = `The intermediate "${dataset.name}" is no longer stored, and its job cannot be run again.`;
    return isObtainable ? itself : { is: 'failed', reason };
  }
  const { original, run, output } = origin;
  const absent: IntermediateSource = { is: 'absent', original, blobs: dataset.purged ? [] : missing };
  for (const repeat of listRepeats(view, original.id).reverse()) {
    if (repeat.id === run.id) break;
    if (isUnfinished(repeat)) return isHere ? itself : { is: 'under way', repeat: repeat.id };
    if (repeat.cancelReason === UNNEEDED_REPEAT_REASON && repeat.outcome?.state !== 'ok') continue;
    const made = repeat.outcome?.state === 'ok' ? indexRunOutputs(view, repeat).get(output) : undefined;
    const standIn = view.get('dataset', made ?? '');
    const isSame = hasSameBytes(getContentById(view, made), getDatasetContent(view, dataset));
    if (isSame && isHere && !dataset.purged) return itself;
    const problem = isSame ? undefined : findProblem(view, original, repeat, standIn, context);
    if (standIn !== undefined && problem === undefined) {
      const isGone = standIn.purged && listMissingBlobs(view, standIn, context).length > 0;
      if (!isGone) return { is: 'stand-in', dataset: standIn };
      break;
    }
    if (isHere || repeat.createdAt < since) continue;
    return { is: 'failed', reason: problem ?? '', original };
  }
  return isObtainable ? itself : absent;
}

function listMissingBlobs(view: AccountView, dataset: DatasetRecord, { hasBlob }: SourceContext): string[] {
  return (getDatasetContent(view, dataset)?.files ?? []).flatMap(({ blob }) => (hasBlob(blob) ? [] : blob));
}

/** Returns why the output of a finished repeat cannot stand in, as sentences. */
function findProblem(
  view: AccountView,
  original: JobRecord,
  repeat: JobRecord,
  standIn: DatasetRecord | undefined,
  context: SourceContext,
): string | undefined {
  if (repeat.outcome?.state !== 'ok')
    return repeat.cancelled ? 'The job was cancelled.' : getJobOutcomeMessage(repeat) || 'The job failed.';
  const state = standIn && getDatasetContent(view, standIn)?.state;
  if (state === undefined || state === 'error' || state === 'discarded')
    return 'The job did not make that output again.';
  return findConflict(view, original, repeat, context);
}

/** A chain of repeats passes on the first failure, because that names the step that needs attention. */
export function explainFailure(job: string, problem: string): string {
  if (problem.startsWith(FAILURE_START)) return problem;
  return `${FAILURE_START}${job}. ${clipText(problem.split('\n').join(' '), FAILURE_CHARS_MAX)}`;
}
