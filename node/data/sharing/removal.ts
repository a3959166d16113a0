/** Decides which items an owner has removed, and so withdrawn from all other readers. All functions are pure. */
import type { AccountView } from '../../../protocol/account/records.js';
import { findContentSources } from './content-sources.js';

/**
 * Whether a dataset or collection was removed from its history. A hidden dataset is removed with the last item through
 * which the owner sees it: its collections, or the dataset that it was made for.
 */
export function isItemRemoved(view: AccountView, kind: 'dataset' | 'collection', id: string): boolean {
  if (isDeleted(view, kind, id)) return true;
  const record = kind === 'dataset' ? view.get(kind, id) : undefined;
  if (record?.visible !== false) return false;
  const isHere = (item: { history: string } | undefined) => item?.history === record.history;
  const collections = view.collectionsWith?.(id) ?? [];
  const sources = findContentSources(view, record).filter((source) => isHere(view.get('dataset', source)));
  if (sources.length === 0 && !collections.some((one) => isHere(view.get('collection', one)))) return false;
  return (
    collections.every((one) => isDeleted(view, 'collection', one)) &&
    sources.every((source) => isDeleted(view, 'dataset', source))
  );
}

/** A nested collection is deleted with the outermost. */
function isDeleted(view: AccountView, kind: 'dataset' | 'collection', id: string): boolean {
  const ids = new Set([id]);
  for (const at of ids) {
    const record = view.get(kind, at);
    if (record === undefined) return false;
    if (record.deleted || ('purged' in record && record.purged)) return true;
    if ('parent' in record && record.parent !== undefined) ids.add(record.parent);
  }
  return false;
}
