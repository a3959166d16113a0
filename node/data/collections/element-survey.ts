/**
 * Surveys the datasets and jobs of a collection. It uses the summaries in the record index where they exist, because one
 * page of a history can show collections with tens of thousands of elements in total.
 */
import type { DatasetTraits } from '../../../protocol/account/item-summary.js';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import type { JobState } from '../datasets/job-state.js';
import { getShownTraits, type LostSuffixes } from '../datasets/lost-content.js';
import { findProducingJob } from '../provenance/lineage.js';
import { COLLECTION_NESTING_MAX } from './traversal.js';

/** The fields of a collection that the survey reads. */
interface CollectionStructure extends Pick<CollectionRecord, 'job' | 'discovered'> {
  elements: readonly { kind: string; id: string }[];
}

export interface CollectionElementSurvey {
  /** The number of summarised datasets with each `traits` object. */
  traits: Map<DatasetTraits, number>;
  /** The latest change to those datasets or their jobs. */
  applied: number;
  /** The datasets that have no summary. */
  records: DatasetRecord[];
  /** The jobs of `getProducingJobIds`, each with its final state if a summary has it. */
  jobs: Map<string, JobState | undefined>;
  /** Whether all elements exist, and all jobs that discover elements have succeeded. False if that is uncertain. */
  isComplete: boolean;
  /** Whether an unfinished job has yet to discover some of the elements. */
  isBeingDiscovered: boolean;
}

export function surveyCollectionElements(
  view: AccountView,
  record: CollectionRecord,
  lost?: LostSuffixes,
): CollectionElementSurvey {
  const survey: CollectionElementSurvey = {
    traits: new Map(),
    applied: 0,
    records: [],
    jobs: new Map(),
    isComplete: true,
    isBeingDiscovered: false,
  };
  const { traits, jobs } = survey;

  /** `producer` is the job of the outermost enclosing collection that has one. */
  const visitDataset = (id: string, producer: string | undefined) => {
    const summary = view.summaryOf?.('dataset', id);
    const dataset = summary ? undefined : view.get('dataset', id);
    if (summary) {
      const shown = getShownTraits(summary, lost);
      traits.set(shown, (traits.get(shown) ?? 0) + 1);
      survey.applied = Math.max(survey.applied, summary.applied);
    } else if (dataset) survey.records.push(dataset);
    else survey.isComplete = false;
    if (producer === undefined ? !record.implicit : jobs.get(producer) !== undefined) return;
    const job = dataset?.job ?? summary?.from?.[0]?.slice('job/'.length);
    if (job !== undefined && job === (producer ?? job)) jobs.set(job, summary?.traits.job?.state);
  };

  const visit = (
    { job, discovered, elements }: CollectionStructure,
    outerProducer: string | undefined,
    depth: number,
  ) => {
    const producer = outerProducer ?? job;
    if (producer !== undefined && !jobs.has(producer)) jobs.set(producer, undefined);
    for (const { kind, id } of elements) {
      if (kind === 'dataset') {
        visitDataset(id, producer);
        continue;
      }
      const inner = depth < COLLECTION_NESTING_MAX ? findStructure(view, id) : undefined;
      if (inner) visit(inner, producer, depth + 1);
      else survey.isComplete = false;
    }
    if (!discovered || job === undefined) return;
    const discoverer = jobs.get(job) === undefined ? view.get('job', job) : undefined;
    if ((jobs.get(job) ?? discoverer?.outcome?.state) !== 'ok') survey.isComplete = false;
    if (discoverer && !discoverer.outcome && !discoverer.cancelled) survey.isBeingDiscovered = true;
  };

  visit(record, undefined, 0);
  return survey;
}

/** Loads the records that the survey will read, yielding after each so that the caller can pause. */
export function* preloadUnsummarisedElements(
  view: AccountView,
  { elements }: CollectionStructure,
  depth = 0,
): Generator<void, void> {
  for (const { kind, id } of elements) {
    if (kind === 'collection') {
      const inner = depth < COLLECTION_NESTING_MAX ? findStructure(view, id) : undefined;
      if (inner) yield* preloadUnsummarisedElements(view, inner, depth + 1);
    } else if (view.summaryOf?.('dataset', id) === undefined) {
      const dataset = view.get('dataset', id);
      const producer = dataset && findProducingJob(view, dataset);
      if (producer) view.get('job', producer.job);
      yield;
    }
  }
}

function findStructure(view: AccountView, id: string): CollectionStructure | undefined {
  const summary = view.summaryOf?.('collection', id);
  if (summary === undefined) return view.get('collection', id);
  const elements = (summary.from ?? []).map((name) => {
    const slash = name.indexOf('/');
    return { kind: name.slice(0, slash), id: name.slice(slash + 1) };
  });
  const job = elements[0]?.kind === 'job' ? elements.shift()?.id : undefined;
  return { job, discovered: summary.traits.discovered, elements };
}
