/** Selects the datasets and collections of an export archive. No I/O. */
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import { getPopulatedState, iterateCollectionDatasets } from '../collections/traversal.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from '../datasets/item-info.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import { isCopyOpen } from '../sharing/copy-control.js';
import { toDiscardedElement } from '../sharing/withheld.js';

export interface UnlistedItemListener {
  add(requested: ComputedHistoryItemState): void;
  addUnlisted(unrequested: ComputedHistoryItemState): void;
  addWithheld(own?: ComputedHistoryItemState): void;
}

/** The part of an archive's options that decides about its items. */
interface ItemSelection {
  includeDeleted: boolean;
  includeHidden: boolean;
  mayRead?: ReadPermissionCheck | undefined;
  isWanted?(item: ComputedHistoryItemState): boolean;
  listsClosedCopies?: boolean;
  omissions?: UnlistedItemListener | undefined;
}

export interface ArchiveItems {
  collections: CollectionRecord[];
  listed: Map<string, ComputedDatasetState>;
  /** The listed datasets that were requested. The others only connect the jobs. */
  wanted: Set<string>;
}

/** Returns the datasets and collections that the options ask for, whether or not they have content yet. */
export function* listRequestedItems(
  ...[view, items, facts, options]: Parameters<typeof selectItems>
): Generator<void, ComputedHistoryItemState[]> {
  const { listed, wanted } = yield* selectItems(view, items, facts, options);
  const collections = items.filter((item) => item.kind === 'collection' && isRequested(item, options));
  return [...[...listed.values()].filter(({ id }) => wanted.has(id)), ...collections];
}

export function isRequested(
  item: ComputedHistoryItemState,
  { isWanted, includeDeleted, includeHidden }: ItemSelection,
): boolean {
  return isWanted?.(item) ?? ((includeDeleted || !item.deleted) && (includeHidden || item.visible));
}

export function* selectItems(
  view: AccountView,
  items: readonly ComputedHistoryItemState[],
  facts: (id: string) => ComputedDatasetState,
  options: ItemSelection,
): Generator<void, ArchiveItems> {
  const { mayRead, omissions } = options;
  const isIncluded = (item: ComputedHistoryItemState) => isRequested(item, options);
  const noteWithheld = (item: ComputedHistoryItemState) => omissions?.addWithheld(mayRead ? undefined : item);
  const isReadable = (id: string) =>
    (options.listsClosedCopies || isCopyOpen(view, view.get('dataset', id) ?? {})) &&
    (mayRead?.('dataset', id) ?? true);
  const collections: CollectionRecord[] = [];
  const listed = new Map<string, ComputedDatasetState>();
  const wanted = new Set<string>();
  for (const item of items) {
    yield;
    if (item.kind === 'dataset' && !isReadable(item.id) && isIncluded(item)) noteWithheld(item);
    if (item.kind !== 'dataset' || !isReadable(item.id) || (item.purged && !isIncluded(item))) continue;
    listed.set(item.id, item);
    if (isIncluded(item)) wanted.add(item.id);
  }
  for (const item of items) {
    if (item.kind !== 'collection' || (item.deleted && !isIncluded(item))) continue;
    const inside: DatasetRecord[] = [];
    let isWhole = true;
    for (const one of iterateCollectionDatasets(view, item.record)) {
      isWhole &&= isReadable(one.id) || toDiscardedElement(view, one) !== undefined;
      inside.push(one);
      yield;
    }
    // Omit a partly readable collection, which would be mistaken for the complete one.
    if (!isWhole) {
      noteWithheld(item);
      continue;
    }
    // The same applies to a collection with unknown elements, but the datasets that it already has are exported.
    if (getPopulatedState(view, item.record).is === 'ok') collections.push(item.record);
    else if (isIncluded(item)) omissions?.add(item);
    else omissions?.addUnlisted(item);
    for (const element of inside) {
      const { id } = element;
      const record = toDiscardedElement(view, element);
      if (!listed.has(id)) listed.set(id, record ? withoutContent({ ...facts(id), record }) : facts(id));
      if (isIncluded(item)) wanted.add(id);
      yield;
    }
  }
  for (const item of omissions ? items : []) {
    if (!item.deleted || isIncluded(item) || listed.has(item.id)) continue;
    const mayName = item.kind === 'dataset' ? isReadable(item.id) : (mayRead?.('collection', item.id) ?? true);
    if (mayName) omissions?.addUnlisted(item);
    yield;
  }
  return { collections, listed, wanted };
}

/** Strips the content from a dataset that was not requested but is listed to connect the jobs. */
export function withoutContent(facts: ComputedDatasetState): ComputedDatasetState {
  const { annotation: _annotation, hashes: _hashes, ...record } = facts.record;
  return { ...facts, record, content: undefined, info: '', metadata: {}, state: 'discarded' };
}
