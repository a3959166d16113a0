/**
 * Finds when the sharing of an item began, by the stamps of the account log. Every release has stored those, and
 * they are the same on all nodes. All functions are pure.
 */

import type { DraftLogEntry, HybridTimeWriterStamp, JsonObject } from '../../../protocol/account/entry.js';
import { buildLimitedShareDraft } from '../../../protocol/account/kinds/imported.js';
import type { AccountView, ShareableItemKind, SharingFields } from '../../../protocol/account/records.js';

/** Sorts after every stamp. */
const NEVER_SHARED = '~';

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
