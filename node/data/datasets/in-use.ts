/** Finds the datasets that unfinished jobs read or write. */
import type { AccountView } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import { isUploadJob } from './job-state.js';

/**
 * Returns the ids of the inputs and outputs of the account's unfinished tool jobs. Their datatype must stay as it is,
 * because each job was validated for it. Uploads do not count: scripts set the datatype straight after uploading.
 */
export function findDatasetsInUse(view: AccountView): Set<string> {
  const ids = new Set<string>();
  const collections = new Set<string>();
  for (const job of view.openJobs()) {
    if (job.outcome || job.cancelled || isUploadJob(job)) continue;
    for (const id of Object.values(job.outputs)) ids.add(id);
    for (const id of Object.values(job.outputCollections ?? {})) collections.add(id);
    for (const { kind, id } of Object.values(job.inputs).flat()) (kind === 'dataset' ? ids : collections).add(id);
  }
  for (const id of collections) {
    const record = view.get('collection', id);
    if (record) for (const dataset of iterateCollectionDatasets(view, record)) ids.add(dataset.id);
  }
  return ids;
}
