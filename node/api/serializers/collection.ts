/** Serialises dataset collections for Galaxy's API. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { SampleSheet } from '../../../protocol/account/entries.js';
import { getCreationTime } from '../../../protocol/account/records.js';
import type { CollectionElementInfo } from '../../data/collections/collections.js';
import type {
  ComputedCollectionState,
  ComputedDatasetState,
  ComputedHistoryItemState,
} from '../../data/datasets/item-info.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { type HDASummary, serializeDatasetSummary } from './dataset.js';
import { formatGalaxyTime } from './time.js';

export type HDCASummary = components['schemas']['HDCASummary'];
export type HDCADetailed = components['schemas']['HDCADetailed'];
type Element = components['schemas']['DCESummary'];
type JobStateSummary = components['schemas']['HDCJobStateSummary'];

export function serializeCollectionSummary(facts: ComputedCollectionState): HDCASummary {
  const { record, population } = facts;
  const url = `/api/histories/${record.history}/contents/dataset_collections/${facts.id}`;
  return {
    id: facts.id,
    // Unlike in Galaxy, a collection and its history association are one record, so they share an id.
    collection_id: facts.id,
    model_class: 'HistoryDatasetCollectionAssociation',
    history_content_type: 'dataset_collection',
    type: 'collection',
    type_id: `dataset_collection-${facts.id}`,
    hid: facts.hid,
    name: escapeActiveMarkup(record.name),
    history_id: record.history,
    collection_type: record.collectionType,
    element_count: record.elements.length,
    elements_datatypes: facts.extensions,
    elements_deleted: facts.elementsDeleted,
    elements_states: facts.states,
    populated_state: population.is,
    populated_state_message: population.is === 'failed' ? population.reason : null,
    ...jobSource(facts),
    job_state_summary: jobStateSummary(facts),
    store_times_summary: null,
    deleted: facts.deleted,
    visible: facts.visible,
    tags: [...facts.tags],
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(facts.updatedAt),
    url,
    contents_url: contentsUrl(facts.id, facts.id),
  };
}

/** Identifies the jobs behind a collection. An implicit collection's own id names its job group in `GET /api/jobs`. */
function jobSource({ record }: ComputedCollectionState): Pick<HDCASummary, 'job_source_id' | 'job_source_type'> {
  if (record.implicit) return { job_source_id: record.id, job_source_type: 'ImplicitCollectionJobs' };
  return { job_source_id: record.job ?? null, job_source_type: record.job === undefined ? null : 'Job' };
}

function jobStateSummary({ jobs }: ComputedCollectionState): JobStateSummary {
  const summary: JobStateSummary = { ...NO_JOBS };
  for (const [state, count] of Object.entries(jobs)) {
    summary.all_jobs += count;
    // Galaxy has no counter for stopped jobs. They count as ok, because their outputs are retained.
    const key = state === 'stopped' ? 'ok' : state;
    if (key in summary) summary[key as keyof JobStateSummary] += count;
  }
  return summary;
}

const NO_JOBS: JobStateSummary = {
  all_jobs: 0,
  deleted: 0,
  deleted_new: 0,
  error: 0,
  failed: 0,
  new: 0,
  ok: 0,
  paused: 0,
  queued: 0,
  resubmitted: 0,
  running: 0,
  skipped: 0,
  upload: 0,
  waiting: 0,
};

/** Serialises a collection with its elements. The extra `state` field is for planemo, which checks uploads with it. */
export function serializeCollectionDetailed(
  facts: ComputedCollectionState,
  elements: readonly CollectionElementInfo[],
): HDCADetailed & { state: string } {
  return {
    ...serializeCollectionSummary(facts),
    state: facts.state,
    populated: facts.population.is === 'ok',
    implicit_collection_jobs_id: facts.record.implicit ? facts.id : null,
    column_definitions: (facts.record.sheet?.columns.length
      ? facts.record.sheet.columns
      : null) as HDCADetailed['column_definitions'],
    elements: elements.map((element) => serializeCollectionElement(element, facts.id, facts.record.sheet)),
  };
}

/** Serialises a collection element. `outer` is the id of the top-level collection in the history. */
export function serializeCollectionElement(
  element: CollectionElementInfo,
  outer: string,
  sheet?: SampleSheet,
): Element {
  const { dataset, collection } = element;
  return {
    id: element.id,
    model_class: 'DatasetCollectionElement',
    element_identifier: element.identifier,
    element_index: element.index,
    columns: sheet?.rows[element.identifier] ?? null,
    element_type: collection ? 'dataset_collection' : 'hda',
    object: collection
      ? innerCollection(collection, element.elements ?? [], outer)
      : dataset === undefined
        ? null
        : elementObject(dataset),
  };
}

function innerCollection(
  facts: ComputedCollectionState,
  elements: readonly CollectionElementInfo[],
  outer: string,
): components['schemas']['DCObject'] {
  return {
    id: facts.id,
    model_class: 'DatasetCollection',
    collection_type: facts.record.collectionType,
    populated: facts.population.is === 'ok',
    element_count: facts.record.elements.length,
    elements_datatypes: facts.extensions,
    elements_deleted: facts.elementsDeleted,
    elements_states: facts.states,
    contents_url: contentsUrl(outer, facts.id),
    elements: elements.map((element) => serializeCollectionElement(element, outer)),
  };
}

function contentsUrl(outer: string, id: string): string {
  return `/api/dataset_collections/${outer}/contents/${id}`;
}

function elementObject(facts: ComputedDatasetState): NonNullable<Element['object']> {
  return Object.assign(serializeDatasetSummary(facts), {
    model_class: 'HistoryDatasetAssociation',
    hda_ldda: 'hda',
    accessible: !facts.record.isWithheld && !facts.isClosed,
    file_ext: facts.extension,
    file_size: facts.size,
    peek: null,
  } as const);
}

export function serializeHistoryItemSummary(item: ComputedHistoryItemState): HDASummary | HDCASummary {
  return item.kind === 'dataset' ? serializeDatasetSummary(item) : serializeCollectionSummary(item);
}
