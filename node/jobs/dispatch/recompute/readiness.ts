/** Decides what a job whose inputs have finished must do about the intermediates among them. Pure. */

import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getHistoryItemNumber,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { hasSameBytes } from '../../../data/provenance/recomputed.js';
import type { InputReadiness } from '../../rules/job-inputs.js';
import { findIntermediateSource, isRecomputable, type RecomputeFailure, type SourceContext } from './sources.js';

/** What must be written to the log before a job can go on. */
export interface RecomputeWork {
  /** The finished jobs to repeat, each with the run whose intermediates the outputs become. */
  repeats: { original: JobRecord; run: string | undefined }[];
  /** The datasets whose content the job is to read, by the id of its input. */
  standIns: Map<string, DatasetRecord>;
  /** Converted intermediates without a file. They are purged, so that the conversion runs again. */
  conversions: string[];
}

export type IntermediateReadiness =
  | RecomputeFailure
  | Extract<InputReadiness, { is: 'paused' }>
  | {
      is: 'recomputing';
      reason: string;
      /** The repeats that are under way. */
      jobs: string[];
      blobs: string[];
      sizes: ReadonlyMap<string, number>;
      work: RecomputeWork | undefined;
    };

export interface IntermediateReadinessContext extends SourceContext {
  /** Returns the reason of a job that is paused. */
  whyPaused(job: string): string | undefined;
}

/** Returns undefined if the job reads each of `inputs` itself, at most after fetching it. */
export function checkIntermediates(
  view: AccountView,
  job: JobRecord,
  inputs: readonly DatasetRecord[],
  context: IntermediateReadinessContext,
): IntermediateReadiness | undefined {
  const work: RecomputeWork = { repeats: [], standIns: new Map(), conversions: [] };
  const jobs = new Set<string>();
  const sizes = new Map<string, number>();
  const gone: DatasetRecord[] = [];
  for (const dataset of inputs) {
    if (!isRecomputable(view, dataset)) continue;
    const source = findIntermediateSource(view, dataset, job.createdAt, context);
    if (source.is === 'failed') return source;
    if (source.is !== 'own') gone.push(dataset);
    if (source.is === 'under way') jobs.add(source.repeat);
    else if (source.is === 'stand-in') work.standIns.set(dataset.id, source.dataset);
    else {
      if (source.is === 'absent') work.repeats.push({ original: source.original, run: dataset.intermediateOf });
      for (const { blob, size } of getDatasetContent(view, dataset)?.files ?? [])
        if (source.blobs.includes(blob)) sizes.set(blob, size);
    }
  }
  const [first] = gone;
  if (first === undefined) return undefined;
  if (hasStaleConversionKey(view, job, work))
    return { is: 'failed', reason: 'The dataset was computed again, and its new content is converted instead.' };
  const more = gone.length > 1 ? ` and ${gone.length - 1} more` : '';
  const reason = `waiting for dataset ${getHistoryItemNumber(first)}${more} to be computed again`;
  const cause = jobs.values().map(context.whyPaused).find(Boolean);
  if (cause) return { is: 'paused', reason: `${reason}. First cause: ${cause}`, jobs: [...jobs] };
  // Switching once, when all are known, makes one twin of a collection instead of one for each element.
  if (jobs.size + work.repeats.length + sizes.size > 0) work.standIns.clear();
  const hasWork = work.repeats.length + work.standIns.size > 0;
  return {
    is: 'recomputing',
    reason,
    jobs: [...jobs],
    blobs: [...sizes.keys()],
    sizes,
    work: hasWork ? work : undefined,
  };
}

/** A conversion's id is derived from its input's bytes, so it must not read other ones. */
function hasStaleConversionKey(view: AccountView, job: JobRecord, { standIns }: RecomputeWork): boolean {
  if (standIns.size === 0 || !Object.values(job.outputs).some((id) => view.get('dataset', id)?.derivedFrom))
    return false;
  return standIns.entries().some(([id, standIn]) => {
    const input = view.get('dataset', id);
    return !hasSameBytes(input && getDatasetContent(view, input), getDatasetContent(view, standIn));
  });
}

/** Returns undefined unless one of the results of a job's conversions is an intermediate that no node provides. */
export function checkConvertedIntermediates(
  view: AccountView,
  converted: readonly DatasetRecord[],
  context: Pick<SourceContext, 'isUnfetchable'>,
): IntermediateReadiness | undefined {
  const sizes = new Map<string, number>();
  const conversions = converted.flatMap((dataset) => {
    const files = dataset.intermediateOf === undefined ? [] : (getDatasetContent(view, dataset)?.files ?? []);
    const gone = files.filter(({ blob }) => context.isUnfetchable(blob));
    for (const { blob, size } of gone) sizes.set(blob, size);
    return gone.length > 0 ? dataset.id : [];
  });
  if (conversions.length === 0) return undefined;
  const work = { repeats: [], standIns: new Map(), conversions };
  const reason = 'waiting for an input to be converted again';
  return { is: 'recomputing', reason, jobs: [], blobs: [...sizes.keys()], sizes, work };
}
