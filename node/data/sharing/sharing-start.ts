/**
 * Orders the start of sharing against removals, by the stamps of the account log. Every release has stored those, and
 * they are the same on all nodes. All functions are pure.
 */

import type { DraftLogEntry, HybridTimeWriterStamp, JsonObject } from '../../../protocol/account/entry.js';
import { buildLimitedShareDraft } from '../../../protocol/account/kinds/imported.js';
import type { AccountView, ShareableItemKind, SharingFields } from '../../../protocol/account/records.js';
import { findContentSources } from './content-sources.js';

/** Sorts before every stamp. */
const EARLIEST = '';
/** Sorts after every stamp. */
export const NEVER_SHARED = '~';

/** Returns since when a reader has had uninterrupted access to an item; `NEVER_SHARED` if the reader has none. */
export function getSharingStart(
  view: AccountView,
  kind: ShareableItemKind,
  { id, published, sharedWith, deleted }: SharingFields & { id: string },
  reader: { account: string | undefined; hasLink: boolean },
): HybridTimeWriterStamp {
  const stampOf = (field: string, key?: string) => view.stampOf?.(kind, id, field, key) ?? NEVER_SHARED;
  const isRecipient = reader.account !== undefined && Object.hasOwn(sharedWith, reader.account);
  const [start = NEVER_SHARED] = [
    ...(published ? [stampOf('published')] : []),
    ...(reader.hasLink ? [stampOf('importable')] : []),
    ...(isRecipient ? [stampOf('sharedWith', reader.account)] : []),
  ].sort();
  // Nothing was shared while the item was deleted.
  return deleted === false && stampOf('deleted') > start ? stampOf('deleted') : start;
}

/**
 * Builds the entry that changes a shareable item, if anything is left to write. A setting that already opens the item
 * is not repeated, because its new stamp would restart the sharing.
 */
export function buildShareableUpdate(
  kind: ShareableItemKind,
  record: SharingFields & { id: string },
  change: JsonObject,
): DraftLogEntry[] {
  const fields = { ...change };
  if (record.published && fields.published === true) delete fields.published;
  if (record.importable && fields.importable === true) delete fields.importable;
  if (record.slug && fields.slug === record.slug) delete fields.slug;
  if (!record.deleted && fields.deleted === false) delete fields.deleted;
  if (Object.keys(fields).length === 0) return [];
  // An owner who opens an imported item anew shares it under this network's rules, as older versions would too.
  const isSharedAnew = fields.published === true || (fields.importable === true && !record.published);
  return [
    ...(record.audience && isSharedAnew ? [buildLimitedShareDraft(kind, record.id, { audience: null })] : []),
    { type: `${kind}.updated`, payload: { ...fields, id: record.id } },
  ];
}

/**
 * Returns when a dataset or collection was removed from its history; undefined if it was not. A hidden dataset is
 * removed with the last item through which the owner sees it: its collections, or the dataset that it was made for.
 */
export function getRemovalStamp(
  view: AccountView,
  kind: 'dataset' | 'collection',
  id: string,
): HybridTimeWriterStamp | undefined {
  const own = getDeletionStamp(view, kind, id);
  const record = kind === 'dataset' ? view.get(kind, id) : undefined;
  if (record?.visible !== false) return own;
  const isHere = (item: { history: string } | undefined) => item?.history === record.history;
  const collections = view.collectionsWith?.(id) ?? [];
  const sources = findContentSources(view, record).filter((source) => isHere(view.get('dataset', source)));
  if (sources.length === 0 && !collections.some((one) => isHere(view.get('collection', one)))) return own;
  const stamps = [
    ...collections.map((one) => getDeletionStamp(view, 'collection', one)),
    ...sources.map((source) => getDeletionStamp(view, 'dataset', source)),
  ];
  if (stamps.includes(undefined)) return own;
  const last = stamps.sort().at(-1);
  return own === undefined ? last : [own, last].sort()[0];
}

/** Returns when an item was deleted; undefined if it is not. A nested collection is deleted with the outermost. */
function getDeletionStamp(
  view: AccountView,
  kind: 'dataset' | 'collection',
  id: string,
): HybridTimeWriterStamp | undefined {
  const ids = new Set([id]);
  for (const at of ids) {
    const record = view.get(kind, at);
    if (record === undefined) return undefined;
    if (record.deleted) {
      const stamp = view.stampOf?.(kind, at, 'deleted') ?? EARLIEST;
      // An item that was copied or imported as deleted has never been shown.
      return stamp === view.stampOf?.(kind, at) ? EARLIEST : stamp;
    }
    if ('purged' in record && record.purged) return EARLIEST;
    if ('parent' in record && record.parent !== undefined) ids.add(record.parent);
  }
  return undefined;
}
