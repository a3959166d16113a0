/**
 * Filters copies from other accounts on reading, for their owners too. Version 0.3.0 copied URL secrets and console text
 * with a dataset, and the copy of a deferred dataset needs its complete URL. All functions are pure.
 */

import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { isUploadJob } from '../datasets/job-state.js';
import { findDataReferencePaths, UNAVAILABLE_INPUT_REF } from '../provenance/job-references.js';
import { findProducingJob } from '../provenance/lineage.js';
import { findContentSources } from './content-sources.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX } from './restrictions.js';
import { withoutSourceSecrets, withoutUrlSecrets } from './url-secrets.js';

/** Whether a dataset was copied or downloaded from one in another account, directly or through others in this one. */
export function isForeignCopy(view: AccountView, dataset: DatasetRecord): boolean {
  let record: DatasetRecord | undefined = dataset;
  for (let depth = 0; record !== undefined && depth < COPIED_FROM_CHAIN_LENGTH_MAX; depth += 1) {
    const id: string | undefined = record.copiedFrom ?? findContentSources(view, record)[0];
    if (id === undefined) return false;
    record = view.get('dataset', id);
  }
  return record === undefined;
}

/** Returns a dataset without what it should not have brought from another account. */
export function withoutForeignSecrets(view: AccountView, record: DatasetRecord): DatasetRecord {
  const { name } = record;
  // A reader's view has already omitted more.
  if (view.unfiltered || !isForeignCopy(view, record)) return record;
  const content = record.content ?? getDatasetContent(view, record);
  if (content === undefined) return { ...record, name: withoutUrlSecrets(name) };
  const hasUrl = [name, content.origin?.uri, content.createdFrom].some((text) => text?.includes('://'));
  if (!hasUrl && content.info === '') return record;
  const job = view.get('job', findProducingJob(view, record)?.job ?? '');
  const shown = { ...record, name: withoutUrlSecrets(name), content: withoutSourceSecrets(content) };
  if (job === undefined || record.copiedFrom === undefined || content.info === '' || !wasConsoleWithheld(view, job))
    return shown;
  const info = record.info?.replaceAll(content.info.trim(), '').trim();
  return { ...shown, info, content: { ...shown.content, info: '' } };
}

/** Whether a job from another account was copied without its console text, because an input was not readable. */
function wasConsoleWithheld(view: AccountView, job: JobRecord): boolean {
  const { stdout, stderr, message } = job.outcome ?? {};
  if (isUploadJob(job) || stdout || stderr || message) return false;
  // A collection keeps its id in the copied job, even if some of its elements were restricted.
  const isOutside = ({ kind, id }: { kind: string; id: string }) => kind === 'collection' && !view.get(kind, id);
  return (
    Object.values(job.inputs).some((list) => list.some(isOutside)) ||
    findDataReferencePaths(job.params, ({ id }) => id === UNAVAILABLE_INPUT_REF.id).size > 0
  );
}
