/**
 * Relates copies to their originals. A job refers to the items that it read and wrote, so code that works with copies
 * must know which copy corresponds to each of them. See docs/decisions/071-provenance.md.
 */
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { collectionsIn } from '../collections/places.js';
import { itemsIn } from '../histories/item-walk.js';
import { COPY_DEPTH_MAX } from '../sharing/restrictions.js';

export type Item = DatasetRecord | CollectionRecord;
export type ItemKind = 'dataset' | 'collection';
/**
 * Checks whether the reader may read a record in its owner's account. `elements` means a collection and all its
 * datasets.
 */
export type MayRead = (kind: ItemKind | 'job' | 'elements', id: string) => boolean;

type Records = Pick<AccountView, 'get'>;

export function kindOf(item: Item): ItemKind {
  return 'elements' in item ? 'collection' : 'dataset';
}

export function itemOf(view: Records, id: string): Item | undefined {
  return view.get('dataset', id) ?? view.get('collection', id);
}

/**
 * Finds the job and output that produced an item. Follows `copiedFrom`, the only link on copies from 0.2.0 or a
 * collection operation.
 */
export function makerOf(view: Records, item: Item): { job: string; output?: string } | undefined {
  let at: Item | undefined = item;
  for (let depth = 0; at !== undefined && depth < COPY_DEPTH_MAX; depth += 1) {
    if (at.job !== undefined) return { job: at.job, ...(at.output === undefined ? {} : { output: at.output }) };
    at = at.copiedFrom === undefined ? undefined : view.get(kindOf(item), at.copiedFrom);
  }
  return undefined;
}

/**
 * Returns the item's id followed by those of its originals, nearest first, possibly in other accounts. The chains of
 * related copies end with the same id.
 */
export function lineageOf(view: Records, id: string): string[] {
  const ids = new Set([id]);
  let last: Item | undefined;
  for (const at of ids) {
    const item = itemOf(view, at);
    last = item ?? last;
    // A collection operation copies datasets, but its outputs are not substitutes for its inputs.
    if (item?.copiedFrom !== undefined && !('made' in item) && ids.size <= COPY_DEPTH_MAX) ids.add(item.copiedFrom);
  }
  // Imported copies have no `copiedFrom`, so use their job's output as the common ancestor.
  if (last?.job !== undefined && last.output !== undefined && !('made' in last)) {
    const job = view.get('job', last.job);
    const output = (kindOf(last) === 'dataset' ? job?.outputs : job?.outputCollections)?.[last.output];
    if (typeof output === 'string') return [...ids, output];
  }
  return [...ids];
}

/** A set of items that can be searched for a given item or its most closely related copy. */
export class Counterparts {
  private readonly nearest = new Map<string, { id: string; distance: number }>();

  /** The element names in the collections of this set. */
  readonly identifiers = new Set<string>();

  constructor(private readonly view: Records) {}

  add(id: string): void {
    const item = itemOf(this.view, id);
    if (item && 'elements' in item) for (const { identifier } of item.elements) this.identifiers.add(identifier);
    // Between equally close copies, a visible one wins over the hidden element of a collection.
    const penalty = item?.visible === false ? 0.5 : 0;
    for (const [index, ancestor] of lineageOf(this.view, id).entries()) {
      const distance = index + penalty;
      if (distance < (this.nearest.get(ancestor)?.distance ?? Infinity)) this.nearest.set(ancestor, { id, distance });
    }
  }

  /**
   * Returns the id of the item or its closest copy in this set. Pass `owner` if the item belongs to another account.
   */
  find(id: string, owner = this.view): string | undefined {
    const known = this.nearest.has(id) ? id : lineageOf(owner, id).find((ancestor) => this.nearest.has(ancestor));
    return known === undefined ? undefined : this.nearest.get(known)?.id;
  }
}

/** Builds a lookup of related copies from a history's non-deleted items, including nested collections. */
export async function counterpartsIn(view: AccountView, history: string, mayRead?: MayRead): Promise<Counterparts> {
  const found = new Counterparts(view);
  const slices = new Slices('finding the copies in a history');
  await slices.each(itemsIn(view, history, 'dataset'), ({ id, deleted, purged }) => {
    if (!deleted && !purged && (mayRead?.('dataset', id) ?? true)) found.add(id);
  });
  for (const record of itemsIn(view, history, 'collection')) {
    if (record.deleted || mayRead?.('collection', record.id) === false) continue;
    await slices.each(collectionsIn(view, record), ({ id }) => found.add(id));
  }
  return found;
}
