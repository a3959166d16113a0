/**
 * Binds a download id to what it was prepared for, without storing anything. The id has a digest of the events that made
 * its contents: the creation of each item, and the arrival of each dataset's files. Later work only appends events, so the
 * prepared contents still exist if the present events begin with those. No I/O.
 * See docs/design/decisions/142-prepared-downloads.md.
 */
import { createHash } from 'node:crypto';
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from '../datasets/item-info.js';
import { getOwnerView } from '../sharing/owner-view.js';

export const CONTENTS_DIGEST_CHARS = 12;

/** The datasets and collections that a download would have now, and for whom they were selected. */
export interface RequestedContents {
  view: AccountView;
  items: readonly ComputedHistoryItemState[];
  isForOwner: boolean;
}

export interface PreparedContents {
  items: ReadonlySet<string>;
  /** The datasets that had their files when the download was prepared. */
  withFiles: ReadonlySet<string>;
  /** The items that have been added since. */
  later: ReadonlySet<string>;
}

interface ContentsEvent {
  id: string;
  stamp: string;
  /**
   * Identifies the files that arrived and their datatype. Undefined for the creation of the item. It has stamps instead of
   * hashes, because the holder of a link must not be able to test guesses of a restricted dataset's content.
   */
  files?: string;
}

export function hasExportableFile({ state, purged, staysAt, content }: ComputedDatasetState): boolean {
  return state !== 'error' && !purged && staysAt === undefined && getPrimaryFile(content) !== undefined;
}

export function* computeContentsDigest(contents: RequestedContents): Generator<void, string> {
  let digest = getFirstDigest(contents);
  for (const event of yield* listEvents(contents)) {
    digest = extendDigest(digest, event);
    yield;
  }
  return digest.slice(0, CONTENTS_DIGEST_CHARS);
}

/** Returns the contents that had this digest, unless one of them has gone or changed. */
export function* findPreparedContents(
  contents: RequestedContents,
  prepared: string,
): Generator<void, PreparedContents | undefined> {
  const [items, withFiles] = [new Set<string>(), new Set<string>()];
  let digest = getFirstDigest(contents);
  for (const event of yield* listEvents(contents)) {
    if (digest.startsWith(prepared)) break;
    (event.files === undefined ? items : withFiles).add(event.id);
    digest = extendDigest(digest, event);
    yield;
  }
  if (!digest.startsWith(prepared)) return undefined;
  // The elements that a job has found since belong to their collection, like the result of any other unfinished job.
  for (const item of contents.items) {
    if (item.kind !== 'collection' || !items.has(item.id)) continue;
    for (const { id } of iterateCollectionDatasets(contents.view, item.record)) yield void items.add(id);
  }
  const later = contents.items.flatMap((item) => (items.has(item.id) || isTransient(item) ? [] : item.id));
  return { items, withFiles, later: new Set(later) };
}

/**
 * A run purges its intermediates just when its archive is most often requested, so a download does not promise them.
 * Those that have become ordinary data count too, or that change would end the download.
 */
function isTransient(item: ComputedHistoryItemState): boolean {
  return item.kind === 'dataset' && item.record.intermediateOf !== undefined && !item.record.wasOrdinary;
}

/** Orders the events by the log's stamps, which are the same at every node. */
function* listEvents({ view, items }: RequestedContents): Generator<void, ContentsEvent[]> {
  const log = getOwnerView(view);
  const events: ContentsEvent[] = [];
  for (const item of items) {
    if (isTransient(item)) continue;
    const { id, kind } = item;
    const created = log.stampOf?.(kind, id) ?? '';
    events.push({ id, stamp: created });
    if (item.kind === 'dataset' && hasExportableFile(item)) {
      const written = [log.stampOf?.(kind, id, 'content'), item.job && log.stampOf?.('job', item.job.id, 'outcome')];
      const stamp = written.reduce<string>((last, one) => (one !== undefined && one > last ? one : last), created);
      events.push({ id, stamp, files: `${stamp} ${log.stampOf?.(kind, id, 'extension')}` });
    }
    yield;
  }
  const compare = (a = '', b = '') => Number(a > b) - Number(a < b);
  return events.sort((a, b) => compare(a.stamp, b.stamp) || compare(a.id, b.id) || compare(a.files, b.files));
}

/** A reader who has lost a dataset must not be taken for one who got the link from the owner. */
function getFirstDigest({ isForOwner }: RequestedContents): string {
  return extendDigest('', { id: isForOwner ? 'owner' : 'reader' });
}

function extendDigest(digest: string, { id, files = '' }: Omit<ContentsEvent, 'stamp'>): string {
  return createHash('sha256').update(`${digest} ${id} ${files}`).digest('hex');
}
