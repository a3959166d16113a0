/**
 * Relates copies to their originals. A job refers to the items that it read and wrote, so code that works with copies
 * must know which copy corresponds to each of them. See docs/design/decisions/071-provenance.md.
 */
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { iterateNestedCollections } from '../collections/traversal.js';
import { iterateHistoryRecords } from '../histories/item-walk.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX } from '../sharing/restrictions.js';

export type HistoryItemRecord = DatasetRecord | CollectionRecord;
export type HistoryItemKind = 'dataset' | 'collection';
/**
 * Checks whether the reader may read a record in its owner's account. `elements` means a collection and all its
 * datasets.
 */
export type ReadPermissionCheck = (kind: HistoryItemKind | 'job' | 'elements', id: string) => boolean;

type Records = Pick<AccountView, 'get'>;

export function getHistoryItemKind(item: HistoryItemRecord): HistoryItemKind {
  return 'elements' in item ? 'collection' : 'dataset';
}

export function findHistoryItem(view: Records, id: string): HistoryItemRecord | undefined {
  return view.get('dataset', id) ?? view.get('collection', id);
}

/**
 * Finds the job and output that produced an item. Follows `copiedFrom`, the only link on copies from 0.2.0 or a
 * collection operation.
 */
export function findProducingJob(view: Records, item: HistoryItemRecord): { job: string; output?: string } | undefined {
  let at: HistoryItemRecord | undefined = item;
  for (let depth = 0; at !== undefined && depth < COPIED_FROM_CHAIN_LENGTH_MAX; depth += 1) {
    if (at.job !== undefined) return { job: at.job, ...(at.output === undefined ? {} : { output: at.output }) };
    at = at.copiedFrom === undefined ? undefined : view.get(getHistoryItemKind(item), at.copiedFrom);
  }
  return undefined;
}

/**
 * Returns the item's id followed by those of its originals, nearest first, possibly in other accounts. The chains of
 * related copies end with the same id.
 */
export function getCopiedFromChain(view: Records, id: string): string[] {
  const ids = new Set([id]);
  let last: HistoryItemRecord | undefined;
  for (const at of ids) {
    const item = findHistoryItem(view, at);
    last = item ?? last;
    // A collection operation copies datasets, but its outputs are not substitutes for its inputs.
    if (item?.copiedFrom !== undefined && !('made' in item) && ids.size <= COPIED_FROM_CHAIN_LENGTH_MAX)
      ids.add(item.copiedFrom);
  }
  // Imported copies have no `copiedFrom`, so use their job's output as the common ancestor.
  if (last?.job !== undefined && last.output !== undefined && !('made' in last)) {
    const job = view.get('job', last.job);
    const output = (getHistoryItemKind(last) === 'dataset' ? job?.outputs : job?.outputCollections)?.[last.output];
    if (typeof output === 'string') return [...ids, output];
  }
  return [...ids];
}

/** A set of items that can be searched for a given item or its most closely related copy. */
export class HistoryItemCopyIndex {
  private readonly nearest = new Map<string, { id: string; distance: number }>();

  /** The element identifiers of all collections that were added to this index. */
  readonly identifiers = new Set<string>();

  constructor(private readonly view: Records) {}

  add(id: string): void {
    const item = findHistoryItem(this.view, id);
    if (item && 'elements' in item) for (const { identifier } of item.elements) this.identifiers.add(identifier);
    // Between equally close copies, a visible one wins over the hidden element of a collection.
    const penalty = item?.visible === false ? 0.5 : 0;
    for (const [index, ancestor] of getCopiedFromChain(this.view, id).entries()) {
      const distance = index + penalty;
      if (distance < (this.nearest.get(ancestor)?.distance ?? Infinity)) this.nearest.set(ancestor, { id, distance });
    }
  }

  /**
   * Returns the id of the item or its closest copy in this set. Pass `owner` if the item belongs to another account.
   */
  find(id: string, owner = this.view): string | undefined {
    const known = this.nearest.has(id)
      ? id
      : getCopiedFromChain(owner, id).find((ancestor) => this.nearest.has(ancestor));
    return known === undefined ? undefined : this.nearest.get(known)?.id;
  }
}

/** Builds a lookup of related copies from a history's non-deleted items, including nested collections. */
export async function indexCopiesInHistory(
  view: AccountView,
  history: string,
  mayRead?: ReadPermissionCheck,
): Promise<HistoryItemCopyIndex> {
  const found = new HistoryItemCopyIndex(view);
  const slices = new EventLoopYielder('finding the copies in a history');
  await slices.each(iterateHistoryRecords(view, history, 'dataset'), ({ id, deleted, purged }) => {
    if (!deleted && !purged && (mayRead?.('dataset', id) ?? true)) found.add(id);
  });
  for (const record of iterateHistoryRecords(view, history, 'collection')) {
    if (record.deleted || mayRead?.('collection', record.id) === false) continue;
    await slices.each(iterateNestedCollections(view, record), ({ id }) => found.add(id));
  }
  return found;
}
