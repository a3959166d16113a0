/**
 * Finds the datasets whose content a download, materialisation or conversion holds. Such a dataset is usually made
 * without the user's action and hidden, so the user cannot be expected to restrict it separately.
 */
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { deriveEntityId, getTimeFromId } from '../../../protocol/wire/ids.js';

/** Largest expected difference between the time in a job's id and its submission, unless the id was derived. */
const ID_TIME_ERROR_MS = 60_000;
const CONVERTER_ID = /^(CONVERTER_|csv_to_tabular$|tabular_to_csv$)/;

/** Returns the ids of the datasets that a dataset is a download, conversion or recomputation of. */
export function findContentSources(view: AccountView, record: Partial<DatasetRecord>): readonly string[] {
  const { derivedFrom, recomputes, visible, output, history = '' } = record;
  if (derivedFrom !== undefined) return [derivedFrom];
  if (recomputes !== undefined) return [recomputes];
  // Up to 0.3.0, no link was stored. The dataset was the only output of its job, and hidden unless it was materialised.
  if (output !== 'output0' && (output !== 'output1' || visible === undefined)) return [];
  const job = view.get('job', record.job ?? '');
  if (job && CONVERTER_ID.test(job.tool) && visible !== undefined) return job.inputs.input1?.map(({ id }) => id) ?? [];
  if (job?.tool !== '__DATA_FETCH__' || job.params.file_count !== 1) return [];
  // The id of a job that the user requested was issued at submission.
  if (Math.abs(getTimeFromId(job.id) - job.createdAt) < ID_TIME_ERROR_MS)
    return record.copiedFrom === undefined ? findMaterialisedSources(view, job) : [];
  return visible === undefined ? [] : findDeferredSources(view, history, job.id);
}

interface DeferredUrlIndex {
  /** The index has the sources of every job that last changed before this time. */
  coversUntil: number;
  sources: Map<string, string[]>;
}

const urlIndexes = new WeakMap<AccountView, DeferredUrlIndex>();

/** A materialisation looks like an upload, but has the URL and the name of an earlier deferred dataset. */
function findMaterialisedSources(view: AccountView, job: JobRecord): readonly string[] {
  const { origin, deferred } = job.outcome?.outputs.output0 ?? {};
  if (job.isDirect || job.library || deferred || origin?.uri === undefined) return [];
  let index = urlIndexes.get(view);
  if (index === undefined || index.coversUntil < job.applied) {
    index = indexDeferredUrls(view, job.applied);
    urlIndexes.set(view, index);
  }
  const [item] = (job.params.files ?? []) as { name?: string }[];
  const submitted = view.stampOf?.('job', job.id) ?? '';
  return (index.sources.get(origin.uri) ?? []).filter((id) => {
    const isRenamedSince = (view.stampOf?.('dataset', id, 'name') ?? '') > submitted;
    const isEarlier = (view.stampOf?.('dataset', id) ?? '') < submitted;
    return isEarlier && (isRenamedSince || view.get('dataset', id)?.name.slice(0, 255) === item?.name);
  });
}

function indexDeferredUrls(view: AccountView, coversUntil: number): DeferredUrlIndex {
  const index: DeferredUrlIndex = { coversUntil, sources: new Map() };
  for (const { id: container } of [...view.list('history'), ...view.list('libraryFolder')]) {
    index.coversUntil = Math.max(index.coversUntil, view.changedAt(container));
    for (const { id, origin: { uri = '' } = {} } of iterateDeferredDatasets(view, container))
      if (index.sources.get(uri)?.push(id) === undefined) index.sources.set(uri, [id]);
  }
  return index;
}

function* iterateDeferredDatasets(view: AccountView, container: string) {
  for (const id of view.itemIds(container, 'dataset')) {
    if (view.summaryOf?.('dataset', id)?.traits.content?.deferred === false) continue;
    const record = view.get('dataset', id);
    const { origin, deferred } = (record && getDatasetContent(view, record)) ?? {};
    if (deferred !== undefined) yield { id, origin, deferred };
  }
}

interface DownloadIndex {
  changedAt: number;
  /** Ids of a history's deferred datasets, by the id of a job that downloaded them. */
  sources: Map<string, string[]>;
}

const indexes = new WeakMap<AccountView, Map<string, DownloadIndex>>();

function findDeferredSources(view: AccountView, history: string, job: string): readonly string[] {
  const histories = indexes.get(view) ?? new Map<string, DownloadIndex>();
  indexes.set(view, histories);
  const changedAt = view.changedAt(history);
  let index = histories.get(history);
  if (index === undefined || (!index.sources.has(job) && index.changedAt !== changedAt)) {
    index = { changedAt, sources: indexDownloads(view, history) };
    histories.set(history, index);
  }
  return index.sources.get(job) ?? [];
}

function indexDownloads(view: AccountView, history: string): DownloadIndex['sources'] {
  const sources: DownloadIndex['sources'] = new Map();
  for (const { id, origin, deferred } of iterateDeferredDatasets(view, history)) {
    // The job ids that 0.2.0 and 0.3.0 derived for the attempts to download this dataset.
    const key = deriveEntityId(view.account, 'fetched', JSON.stringify([origin, deferred]));
    for (let attempt = 0; view.get('job', deriveEntityId(key, attempt)); attempt += 1) {
      const job = deriveEntityId(key, attempt);
      if (sources.get(job)?.push(id) === undefined) sources.set(job, [id]);
    }
  }
  return sources;
}
