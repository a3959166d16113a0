/**
 * Orders the start of sharing against removals, by the stamps of the account log. Every release has stored those, and
 * they are the same on all nodes. All functions are pure.
 */
import { getStampTime, type HybridTimeWriterStamp } from '../../../protocol/account/entry.js';
import type { AccountView, ShareableItemKind, SharingFields } from '../../../protocol/account/records.js';
import { parseHybridTime } from '../../../protocol/log/hybrid-clock.js';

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

/** Returns when a dataset or collection was deleted; undefined if it is not. Nested collections go with the outermost. */
export function getRemovalStamp(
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

export type RevisionKind = 'pageRevision' | 'visualizationRevision' | 'workflowVersion';

/** Whether the revision that `successor` replaced was still the current one when sharing started. */
export function isReplacedAfter(
  view: AccountView,
  kind: RevisionKind,
  successor: { id: string; createdAt: number },
  start: HybridTimeWriterStamp,
): boolean {
  if ((view.stampOf?.(kind, successor.id) ?? EARLIEST) <= start) return false;
  // One request can publish a workflow and replace its version. The version is then logged last, but was created first.
  return kind !== 'workflowVersion' || successor.createdAt > (parseHybridTime(getStampTime(start))?.ms ?? 0);
}
