/** Reads datasets and the collections around them from an account's summaries, and from records only where those fail. */
import { type AccountView, getLastChangeTime } from '../../../protocol/account/records.js';
import { INCOMPLETE_NAME_PREFIX } from '../bulk/plan.js';

export interface StoredDataset {
  id: string;
  history: string;
  name: string;
  extension: string;
  deleted: boolean;
  purged: boolean;
  visible: boolean;
  /** The start of its chain of copies, which is the dataset itself if it is no copy. */
  original: string;
  updatedAt: number;
}

export function readStoredDataset(view: AccountView, id: string): StoredDataset | undefined {
  const summary = view.summaryOf?.('dataset', id);
  const record = summary ? undefined : view.get('dataset', id);
  const [item, traits] = [summary ?? record, summary?.traits ?? record];
  if (item === undefined || traits === undefined) return undefined;
  const { deleted = false, purged, visible = true, extension } = traits;
  const { history, name, firstOriginal, copiedFrom } = item;
  const updatedAt = record ? getLastChangeTime(record) : item.applied;
  const original = firstOriginal ?? copiedFrom ?? id;
  return { id, history, name, extension, deleted: deleted || purged, purged, visible, original, updatedAt };
}

/** Returns the ids of a history's unpurged datasets. */
export function* listUnpurgedDatasets(view: AccountView, history: string): Generator<void, string[]> {
  const ids: string[] = [];
  for (const id of view.itemIds(history, 'dataset')) {
    if (readStoredDataset(view, id)?.purged === false) ids.push(id);
    yield;
  }
  return ids;
}

/** A top-level collection that contains a dataset, at any depth. */
export interface OuterCollection {
  id: string;
  history: string;
  /** Whether its owner has deleted it. One that is still being written is marked as deleted too, but does not count. */
  isDiscarded: boolean;
}

/** Finds the collections around datasets. It remembers its results, so use it for one request. */
export class OuterCollections {
  private readonly known = new Map<string, readonly OuterCollection[]>();

  constructor(private readonly view: AccountView) {}

  of(item: string, kind: 'dataset' | 'collection' = 'dataset'): readonly OuterCollection[] {
    return (this.view.collectionsWith?.(item, kind) ?? []).flatMap((id) => this.around(id));
  }

  isInLiveCollection(dataset: string): boolean {
    return this.of(dataset).some(({ isDiscarded }) => !isDiscarded);
  }

  private around(id: string): readonly OuterCollection[] {
    const known = this.known.get(id);
    if (known !== undefined) return known;
    // This ends a cycle of collections.
    this.known.set(id, []);
    const { view } = this;
    const summary = view.summaryOf?.('collection', id);
    const record = summary ? undefined : view.get('collection', id);
    const { history = '', name = '' } = summary ?? record ?? {};
    const isNested = summary ? summary.nested : record?.parent !== undefined;
    const outer = this.of(id, 'collection');
    const isDeleted = (summary?.traits ?? record)?.deleted && !name.startsWith(INCOMPLETE_NAME_PREFIX);
    // A nested collection whose parent has not arrived yet stands for that parent.
    const found =
      isNested && outer.length > 0
        ? outer
        : [{ id, history, isDiscarded: Boolean(isDeleted || view.get('history', history)?.purged) }, ...outer];
    this.known.set(id, found);
    return found;
  }
}
