/**
 * Lets the command of a finished job be rendered although its inputs are gone, so that the job cache can compare it. A
 * template that reads an input fails or gives another command, and the job is then not reused.
 */
import { join } from 'node:path';
import type { AccountView } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { overrideRecords } from '../submit/renamed-inputs.js';

/** Returns a view in which no dataset or collection is deleted. */
export function withoutDeletions(view: AccountView): AccountView {
  const get: AccountView['get'] = (kind, id) => {
    const record = view.get(kind, id);
    const isItem = record !== undefined && (kind === 'dataset' || kind === 'collection');
    const isGone = isItem && (('deleted' in record && record.deleted) || ('purged' in record && record.purged));
    return isGone ? { ...record, deleted: false, purged: false } : record;
  };
  return overrideRecords(view, get);
}

/** Gives an absent blob a path that does not exist, with the last two parts that a fingerprint retains. */
export function withAbsentPaths(blobs: Pick<BlobStore, 'has' | 'path'>, folder: string): Pick<BlobStore, 'path'> {
  return { path: (blob) => (blobs.has(blob) ? blobs.path(blob) : join(folder, 'absent', blob.slice(-2), blob)) };
}
