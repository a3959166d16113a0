/**
 * Finds the datasets whose content a download or conversion holds. Such a dataset is made without the user's action and
 * is usually hidden, so the user cannot be expected to restrict it separately.
 */
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { deriveEntityId, getTimeFromId } from '../../../protocol/wire/ids.js';

/** Largest expected difference between the time in a job's id and its submission, unless the id was derived. */
const ID_TIME_ERROR_MS = 60_000;
const CONVERTER_ID = /^(CONVERTER_|csv_to_tabular$|tabular_to_csv$)/;

/** Returns the ids of the datasets that a dataset is a download or conversion of. */
export function findContentSources(view: AccountView, record: Partial<DatasetRecord>): readonly string[] {
  const { derivedFrom, visible, output, history = '' } = record;
  if (derivedFrom !== undefined) return [derivedFrom];
  // Up to 0.3.0, no link was stored. The dataset was created hidden, as the only output of its job.
  if (visible === undefined || (output !== 'output0' && output !== 'output1')) return [];
  const job = view.get('job', record.job ?? '');
  if (job && CONVERTER_ID.test(job.tool)) return job.inputs.input1?.map(({ id }) => id) ?? [];
  if (job?.tool !== '__DATA_FETCH__' || job.params.file_count !== 1) return [];
  // An upload's id was issued at submission, so only a download needs the search.
  if (Math.abs(getTimeFromId(job.id) - job.createdAt) < ID_TIME_ERROR_MS) return [];
  return findDeferredSources(view, history, job.id);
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
  for (const id of view.itemIds(history, 'dataset')) {
    if (view.summaryOf?.('dataset', id)?.traits.content?.deferred === false) continue;
    const record = view.get('dataset', id);
    const { origin, deferred } = (record && getDatasetContent(view, record)) ?? {};
    if (deferred === undefined) continue;
    // The job ids that 0.2.0 and 0.3.0 derived for the attempts to download this dataset.
    const key = deriveEntityId(view.account, 'fetched', JSON.stringify([origin, deferred]));
    for (let attempt = 0; view.get('job', deriveEntityId(key, attempt)); attempt += 1) {
      const job = deriveEntityId(key, attempt);
      if (sources.get(job)?.push(id) === undefined) sources.set(job, [id]);
    }
  }
  return sources;
}
